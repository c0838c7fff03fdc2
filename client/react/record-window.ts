// The newest records of a topic, and the gaps among them.
//
// Each partition is held without holes from its `from` offset on, so older pages can be put in front of it:
//
//   start            from                     end
//     |--- older -----|------- records --------|
//
// Partitions are merged by timestamp, but each keeps its offset order, since producers' clocks may disagree. So that a
// wrong timestamp hides no other record, it counts as at most the append time, and at least that of its predecessor.

import type { LogloomError } from '../../wire/index.ts'
import type { ReadGap } from '../reader/read-options.ts'
import { boundedTimestamp, type ReadRecord } from '../reader/read-record.ts'

/** Offsets `[offset, next)` whose records are missing. `invalid` is a value that the codec rejected with `error`. */
export interface RecordGap
  extends Pick<ReadGap, 'topic' | 'partition' | 'offset' | 'next' | 'cause'> {
  readonly type: 'trimmed' | 'lost' | 'corrupt' | 'invalid'
  readonly error?: LogloomError
}

/** The offsets `[from, to)` of a partition. */
export interface OffsetRange {
  readonly partition: number
  readonly from: number
  readonly to: number
}

export interface Page<V> extends OffsetRange {
  readonly records: readonly ReadRecord<V>[]
  readonly gaps: readonly RecordGap[]
}

interface HeldPartition<V> {
  /** Retention has removed the offsets before this one, as far as is known. */
  start: number
  from: number
  records: ReadRecord<V>[]
}

const gapsMax = 100

export class RecordWindow<V> {
  /** The number of records to keep. Up to twice as many are held between two calls of {@link trim}. */
  capacity: number
  /** The latest gaps to be found. It is replaced, not modified. */
  gaps: readonly RecordGap[] = []
  readonly #partitions = new Map<number, HeldPartition<V>>()
  #size = 0

  constructor(capacity: number) {
    this.capacity = capacity
  }

  get hasOlder(): boolean {
    return this.olderRanges(1).length > 0
  }

  /** Sets the offset at which reading a partition begins, and drops its records. The default is 0. */
  begin(partition: number, from: number): void {
    const held = this.#partition(partition)
    this.#size -= held.records.length
    held.records = []
    held.from = from
  }

  append(partition: number, records: readonly ReadRecord<V>[]): void {
    const held = this.#partition(partition).records
    for (const record of records) held.push(record)
    this.#size += records.length
    if (this.#size > 2 * this.capacity) this.trim()
  }

  /** Ignores a gap that it has, since a read that resumes reports the gaps after its last record again. */
  addGap(gap: RecordGap): void {
    const { partition, offset } = gap
    if (this.gaps.some(each => each.partition === partition && each.offset === offset)) return
    this.gaps = [...this.gaps.slice(1 - gapsMax), gap]
  }

  /** Up to `count` offsets before the held ones, for each partition that may have any. */
  olderRanges(count: number): OffsetRange[] {
    return [...this.#partitions]
      .filter(([, { start, from }]) => from > start)
      .map(([partition, { start, from }]) => ({
        partition,
        from: Math.max(start, from - count),
        to: from,
      }))
  }

  /** Ignores a page that would leave a hole, because records were dropped while it was loading. */
  prepend({ partition, from, to, records, gaps }: Page<V>): void {
    const held = this.#partition(partition)
    if (held.from !== to) return
    held.from = from
    held.records = [...records, ...held.records]
    this.#size += records.length
    for (const gap of gaps) {
      // Retention before the oldest record is the start of the history, not a gap in it.
      if (gap.type === 'trimmed') held.start = gap.next
      else this.addGap(gap)
    }
  }

  /** Drops all but the newest `count` records. @returns those, oldest first, in a new array */
  trim(count: number = this.capacity): ReadRecord<V>[] {
    const cursors = [...this.#partitions.values()].map(held => {
      let time = 0
      const times = held.records.map(record => (time = Math.max(time, boundedTimestamp(record))))
      return { held, times, at: times.length }
    })
    const kept: ReadRecord<V>[] = []
    while (kept.length < count) {
      let newest: ReadRecord<V> | undefined
      let newestTime = 0
      let chosen: { at: number } | undefined
      for (const cursor of cursors) {
        const record = cursor.held.records[cursor.at - 1]
        const time = cursor.times[cursor.at - 1] as number
        if (!record || (newest && (time - newestTime || record.timestamp - newest.timestamp) < 0))
          continue
        newest = record
        newestTime = time
        chosen = cursor
      }
      if (newest === undefined || chosen === undefined) break
      kept.push(newest)
      chosen.at--
    }
    for (const { held, at } of cursors) {
      const dropped = held.records.splice(0, at).at(-1)
      if (dropped !== undefined) held.from = dropped.offset + 1
    }
    this.#size = kept.length
    const gaps = this.gaps.filter(gap => gap.next > this.#partition(gap.partition).from)
    if (gaps.length < this.gaps.length) this.gaps = gaps
    return kept.reverse()
  }

  #partition(partition: number): HeldPartition<V> {
    const held = this.#partitions.get(partition) ?? { start: 0, from: 0, records: [] }
    this.#partitions.set(partition, held)
    return held
  }
}
