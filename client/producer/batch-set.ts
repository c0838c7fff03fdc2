// An unordered set of a producer's unsettled batches.
//
// A built-in Set would keep settled batches alive until the next major GC, as in-flight-map.ts explains for a Map.

import type { OutgoingBatch } from './outgoing-batch.ts'

export class BatchSet {
  readonly items: OutgoingBatch[] = []

  add(batch: OutgoingBatch): void {
    batch.index = this.items.push(batch) - 1
  }

  delete(batch: OutgoingBatch): void {
    const { items } = this
    if (items[batch.index] !== batch) return
    const last = items.pop() as OutgoingBatch
    if (last === batch) return
    last.index = batch.index
    items[last.index] = last
  }
}
