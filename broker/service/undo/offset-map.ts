// Maps a group's offsets in a replaced topic to those in the topic to which its records were appended. A result is
// never past a record that the group has not read. It may be before some that it has.

import { partitionPoint } from '../../../wire/binary-search.ts'

/** The records of one source partition in one target partition. */
interface Marks {
  /** The source offset after each part, and the target offset at which that part begins. */
  sourceEnds: number[]
  targets: number[]
}

/** Beyond this, older parts are joined. */
const marksMax = 200_000

export class OffsetMap {
  /** By target partition, and then by source partition. */
  private readonly marks = new Map<number, Map<number, Marks>>()
  private count = 0
  private limit = marksMax

  /** Records from below `sourceEnd` were appended at `offset`. */
  add(source: number, sourceEnd: number, target: number, offset: number): void {
    const bySource = this.marks.getOrInsertComputed(target, () => new Map())
    const marks = bySource.getOrInsertComputed(source, () => ({ sourceEnds: [], targets: [] }))
    marks.sourceEnds.push(sourceEnd)
    marks.targets.push(offset)
    if (++this.count > this.limit) this.joinPairs()
  }

  /** The first offset in `target` that the group has not read; undefined if it has read all. */
  firstUnread(target: number, committed: (source: number) => number): number | undefined {
    let first: number | undefined
    for (const [source, { sourceEnds, targets }] of this.marks.get(target) ?? []) {
      const read = committed(source)
      const offset = targets[partitionPoint(sourceEnds, end => end <= read)]
      if (offset !== undefined) first = Math.min(first ?? offset, offset)
    }
    return first
  }

  private joinPairs(): void {
    this.count = 0
    for (const marks of this.marks.values().flatMap(bySource => bySource.values())) {
      const { length } = marks.targets
      marks.sourceEnds = marks.sourceEnds.filter((_, i) => i % 2 === 1 || i === length - 1)
      marks.targets = marks.targets.filter((_, i) => i % 2 === 0)
      this.count += marks.targets.length
    }
    // Each pair of partitions keeps one.
    this.limit = Math.max(marksMax, 2 * this.count)
  }
}
