// The records and batches that a reader delivers.
//
// A record's resume token is formatted lazily. With `as: 'bytes'`, keys, values and header values are views into the
// received buffer, so copy any that you retain.

import {
  formatResumeToken,
  type Offset,
  type TopicPartition,
  timelineKey,
} from '../base/positions.ts'
import { headerText } from './decoder.ts'
import type { ReadPositions } from './read-positions.ts'

/** A reader's positions when a batch was delivered. Each record's token overrides the position of its own partition. */
export interface PositionSnapshot {
  readonly positions: ReadPositions
  /** Index of the batch's partition in `positions`. */
  readonly at: number
  /** The timeline that the positions are part of. */
  readonly timeline?: string
}

export interface RecordSource extends TopicPartition {
  readonly snapshot: PositionSnapshot
  /** The log append time of the stored batch. */
  readonly appendTime?: number
}

/** A record's timestamp, or the time at which it was written if that is earlier. It is not part of the API. */
export let boundedTimestamp: (record: ReadRecord<unknown, unknown>) => number

/** A token that resumes at `next` in the batch's own partition. */
function resumeTokenAt({ positions, at, timeline }: PositionSnapshot, next: number): string {
  return [
    formatResumeToken(positions.with(at, next).list()),
    ...(timeline ? timeline.split('.', 3) : []),
  ].join(timelineKey)
}

/** A record delivered by a {@link Reader}. `K` and `V` depend on the topic's codec and on `as` and `keyAs`. */
export class ReadRecord<V, K = string> {
  readonly topic: string
  readonly partition: number
  readonly offset: Offset
  /** The record's timestamp, as Unix time in ms. */
  readonly timestamp: number
  readonly key: K | null
  /** The decoded value, or null for a tombstone. */
  readonly value: V | null
  /** The headers in the order in which they were written. Names can repeat. */
  readonly headers: readonly (readonly [string, Uint8Array])[]
  readonly #source: RecordSource

  static {
    boundedTimestamp = record => Math.min(record.timestamp, record.#source.appendTime ?? Infinity)
  }

  constructor(
    source: RecordSource,
    offset: number,
    timestamp: number,
    key: K | null,
    value: V | null,
    headers: readonly (readonly [string, Uint8Array])[],
  ) {
    this.topic = source.topic
    this.partition = source.partition
    this.offset = offset as Offset
    this.timestamp = timestamp
    this.key = key
    this.value = value
    this.headers = headers
    this.#source = source
  }

  /** Pass this as `from` to resume after this record. It covers all of the reader's partitions. */
  get resumeToken(): string {
    return resumeTokenAt(this.#source.snapshot, this.offset + 1)
  }

  /** The first value of the named header, as a string. Like a key, it stays bytes if it is not valid UTF-8. */
  header(name: string): string | undefined {
    return headerText(this.headers, name)
  }
}

/** The fields that the records of readers, consumers and queues have in common. */
export type RecordFields<V, K> = Omit<ReadRecord<V, K>, 'resumeToken'>

/** Consecutive records from one partition. Never empty. */
export interface ReadBatch<V, K = string> extends TopicPartition {
  readonly records: readonly ReadRecord<V, K>[]
  /** The first offset after this batch. */
  readonly next: Offset
  /** The partition's end offset when the batch was sent. `end − next` is the lag. */
  readonly end: Offset
  /** Pass this as `from` to resume after this batch. */
  readonly resumeToken: string
}

export class DeliveredBatch<V, K> implements ReadBatch<V, K> {
  readonly topic: string
  readonly partition: number
  readonly records: readonly ReadRecord<V, K>[]
  readonly next: Offset
  readonly end: Offset
  readonly #snapshot: PositionSnapshot

  constructor(
    topic: string,
    partition: number,
    records: readonly ReadRecord<V, K>[],
    next: Offset,
    end: Offset,
    snapshot: PositionSnapshot,
  ) {
    this.topic = topic
    this.partition = partition
    this.records = records
    this.next = next
    this.end = end
    this.#snapshot = snapshot
  }

  get resumeToken(): string {
    return resumeTokenAt(this.#snapshot, this.next)
  }

  /** Splits it into batches of at most `maxRecords`, each with its own `next` and resume token. */
  *split(maxRecords: number): Generator<DeliveredBatch<V, K>, undefined> {
    const { topic, partition, records, end } = this
    for (let from = 0; from < records.length; from += maxRecords) {
      const next = records[from + maxRecords]?.offset ?? this.next
      const part = records.length <= maxRecords ? records : records.slice(from, from + maxRecords)
      yield new DeliveredBatch(topic, partition, part, next, end, this.#snapshot)
    }
  }
}
