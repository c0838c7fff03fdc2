// The next offset in each partition of a reader, as an immutable value: a record keeps the version in which it was
// delivered, for its resume token.
//
// A version is a base array and a list of later changes, so an update takes amortized constant time, however many
// partitions there are.

import type { Position, TopicPartition } from '../base/positions.ts'

/** `topicId` is set once the partition's subscription has started. */
type PartitionOfTopic = TopicPartition & { readonly topicId?: number | undefined }

interface Change {
  readonly at: number
  readonly next: number
  readonly previous: Change | undefined
  /** The length of the list that starts here. */
  readonly count: number
}

export class ReadPositions {
  readonly #partitions: readonly PartitionOfTopic[]
  readonly #base: readonly number[]
  readonly #latest: Change | undefined

  /** `base` has the next offset of each of the `partitions`. Neither may be modified afterwards. */
  constructor(partitions: readonly PartitionOfTopic[], base: readonly number[], latest?: Change) {
    this.#partitions = partitions
    this.#base = base
    this.#latest = latest
  }

  /** The version in which the partition at index `at` has advanced to `next`. */
  with(at: number, next: number): ReadPositions {
    const previous = this.#latest
    const change = { at, next, previous, count: (previous?.count ?? 0) + 1 }
    const changed = new ReadPositions(this.#partitions, this.#base, change)
    if (change.count < this.#base.length) return changed
    return new ReadPositions(this.#partitions, changed.#nexts())
  }

  list(): Position[] {
    const nexts = this.#nexts()
    return this.#partitions.map(({ topic, partition, topicId }, i) => ({
      topic,
      partition,
      next: nexts[i] as number,
      ...(topicId !== undefined && { topicId }),
    }))
  }

  #nexts(): number[] {
    const changes: Change[] = []
    for (let change = this.#latest; change !== undefined; change = change.previous)
      changes.push(change)
    const nexts = this.#base.slice()
    for (const { at, next } of changes.reverse()) nexts[at] = next
    return nexts
  }
}
