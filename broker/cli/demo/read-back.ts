// Checks that recently acked records are still stored. A live consumer cannot show that, because it may have received
// a record from a node before that node was killed.

import type { Client } from '../../../client/index.ts'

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
    const describe = async (): Promise<{ startOffset?: number; endOffset?: number }> =>
      (await client.admin().describeTopic(topic)).partitions[partition] ?? {}
    const { endOffset = 0 } = await describe()
    const range = {
      from: Math.min(expected[0]?.offset ?? 0, endOffset),
      until: (expected.at(-1)?.offset ?? 0) + 1,
    }
    const options = { partition, ...range, as: 'json', onLost: 'skip' } as const
    const stored = new Map<number, number | undefined>()
    for await (const { offset, value } of client.read<{ id: number }>(topic, options))
      stored.set(offset, value?.id)
    // Retention continues during the read, so only a later start offset explains what was skipped.
    const { startOffset = 0 } = await describe()
    const retained = expected.filter(({ offset }) => stored.has(offset) || offset >= startOffset)
    checked += retained.length
    for (const { id, offset } of retained) if (stored.get(offset) !== id) missing.push(id)
  }
  return { checked, missing }
}
