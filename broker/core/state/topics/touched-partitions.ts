// Tracks changed partitions, to wake their readers. A command that changes a whole topic stores the topic's partition
// list, because adding ten thousand partitions to a set takes milliseconds.

import type { PartitionState } from './topics.ts'

export class TouchedPartitions {
  private readonly single = new Set<PartitionState>()
  /** All partitions of a topic, by its id. */
  private readonly whole = new Map<number, readonly PartitionState[]>()

  get isEmpty(): boolean {
    return this.single.size === 0 && this.whole.size === 0
  }

  add(partition: PartitionState): void {
    this.single.add(partition)
  }

  /** Marks all partitions of a topic. They must be in order. */
  addAll(partitions: readonly PartitionState[]): void {
    const [first] = partitions
    // A topic's later list is a superset of its earlier one.
    if (first !== undefined) this.whole.set(first.topicId, partitions)
  }

  /** Returns the values in `known` for the partitions touched since the last call. */
  take<T>(known: ReadonlyMap<PartitionState, T>): readonly T[] {
    const found: T[] = []
    for (const partition of this.single) {
      const value = known.get(partition)
      if (value !== undefined) found.push(value)
    }
    this.single.clear()
    if (this.whole.size === 0) return found
    // A single pass, however many topics changed.
    for (const [partition, value] of known)
      if (this.whole.get(partition.topicId)?.[partition.partition] === partition) found.push(value)
    this.whole.clear()
    return found
  }
}
