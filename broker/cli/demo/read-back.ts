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
  const partitions =
    orders.length === 0 ? [] : (await client.admin().describeTopic(topic)).partitions
  const retained = orders.filter(
    order => order.offset >= (partitions[order.partition]?.startOffset ?? 0),
  )
  const missing: number[] = []
  for (const partition of new Set(retained.map(order => order.partition))) {
    const expected = retained
      .filter(order => order.partition === partition)
      .sort((a, b) => a.offset - b.offset)
    const range = { from: expected[0]?.offset ?? 0, until: (expected.at(-1)?.offset ?? 0) + 1 }
    const options = { partition, ...range, as: 'json', onLost: 'skip' } as const
    const stored = new Map<number, number | undefined>()
    for await (const { offset, value } of client.read<{ id: number }>(topic, options))
      stored.set(offset, value?.id)
    for (const { id, offset } of expected) if (stored.get(offset) !== id) missing.push(id)
  }
  return { checked: retained.length, missing }
}
