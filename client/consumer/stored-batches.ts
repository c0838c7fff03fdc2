// The stored bytes of a consumer's delivery, from which the dead letters of its records are built.
//
// Rereading a record would download its batch for each failure, and retention, compaction or a new topic of the same
// name may have replaced it by then. The bytes are a copy, because codecs and handlers may change their views.

import type { Frame } from '../../wire/index.ts'
import type { TopicPartition } from '../base/positions.ts'
import { recordsIn } from '../queue/queue-record.ts'
import type { RawRecord } from './dead-letter.ts'

interface StoredBatch extends Frame {
  readonly offset: number
  readonly batch: Uint8Array
  /** Decoded for the first dead letter. */
  records?: ReturnType<typeof recordsIn>
}

export class StoredBatches {
  readonly bytes: number = 0
  readonly #batches: StoredBatch[] = []
  readonly #source: TopicPartition

  constructor(source: TopicPartition, items: readonly Frame[]) {
    this.#source = source
    for (const { offset, batch } of items as readonly Partial<StoredBatch>[]) {
      if (batch === undefined) continue
      this.#batches.push({ offset: offset as number, batch: new Uint8Array(batch) })
      this.bytes += batch.length
    }
  }

  /** The record at this stored offset MUST have been decoded from these batches. */
  async read(offset: number): Promise<RawRecord> {
    const { topic, partition } = this.#source
    const item = this.#batches.findLast(each => each.offset <= offset) as StoredBatch
    item.records ??= recordsIn({ topic, partition, items: [item] })
    return (await item.records)?.get(offset)?.raw as RawRecord
  }
}
