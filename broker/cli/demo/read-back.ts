// Checks that recently acked records are still stored. A live consumer cannot show that, because it may have received
// a record from a node before that node was killed.

import type { Client } from '../../../client/index.ts'
import { hasCode } from '../../../wire/errors.ts'

export interface StoredOrder {
  readonly id: number
  readonly partition: number
  readonly offset: number
}

/** Skips the orders that retention has deleted. `missing` has the ids of those that are not at their acked offsets. */
export async function readBack(
  client: Client,
  topic: string,
  orders: readonly StoredOrder[],
): Promise<{ readonly checked: number; readonly missing: readonly number[] }> {
  const missing: number[] = []
  let checked = 0
  for (const partition of new Set(orders.map(order => order.partition))) {
    const expected = orders
      .filter(order => order.partition === partition)
      .sort((a, b) => a.offset - b.offset)
    const { stored, startOffset } = await readIds(client, topic, partition, {
      from: expected[0]?.offset ?? 0,
      until: (expected.at(-1)?.offset ?? 0) + 1,
    })
    const retained = expected.filter(({ offset }) => stored.has(offset) || offset >= startOffset)
    checked += retained.length
    for (const { id, offset } of retained) if (stored.get(offset) !== id) missing.push(id)
  }
  return { checked, missing }
}

/** The ids by offset, and the start offset after the read, since retention continues meanwhile. */
async function readIds(
  client: Client,
  topic: string,
  partition: number,
  range: { readonly from: number; readonly until: number },
): Promise<{
  readonly stored: ReadonlyMap<number, number | undefined>
  readonly startOffset: number
}> {
  const describe = async (): Promise<{
    readonly startOffset: number
    readonly endOffset: number
  }> =>
    (await client.admin().describeTopic(topic)).partitions[partition] ?? {
      startOffset: 0,
      endOffset: 0,
    }
  const { startOffset, endOffset } = await describe()
  const [from, until] = [Math.max(range.from, startOffset), Math.min(range.until, endOffset)]
  const stored = new Map<number, number | undefined>()
  if (from >= until) return { stored, startOffset }
  const options = { partition, from, until, as: 'json', onLost: 'skip' } as const
  try {
    for await (const { offset, value } of client.read<{ id: number }>(topic, options))
      stored.set(offset, value?.id)
  } catch (error) {
    if (!hasCode(error, ['OFFSET_TRIMMED'])) throw error
    // The start offset has advanced, so this ends.
    return readIds(client, topic, partition, range)
  }
  return { stored, startOffset: (await describe()).startOffset }
}
