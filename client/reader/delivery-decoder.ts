// Turns one delivery into records, applying the reader's policies for gaps, corrupt batches and invalid values.

import {
  type BatchRecord,
  decodeBatch,
  decodeBatchSync,
  LogloomError,
  readBatchHeader,
} from '../../wire/index.ts'
import { isKafkaBatch } from '../../wire/kafka/batch-format.ts'
import { asLogloomError } from '../base/failures.ts'
import { plainBytes, plainHeader } from '../base/plain-bytes.ts'
import type { Offset } from '../base/positions.ts'
import { type Decoder, undecodable } from './decoder.ts'
import { KafkaDecoder } from './kafka-decoder.ts'
import { gapOf, handleLostGap } from './lost-records.ts'
import type { Delivery } from './partition-feed.ts'
import type { ReadGap, ReadSettings } from './read-options.ts'
import { ReadRecord, type RecordSource } from './read-record.ts'

export class DeliveryDecoder<V, K> {
  /** The records decoded so far. They remain valid if `decode` throws. */
  readonly records: ReadRecord<V, K>[] = []
  /** True if `decode` stopped at a Kafka batch that the broker has to convert. */
  needsConversion = false
  readonly #kafka = new KafkaDecoder()
  readonly #settings: ReadSettings
  readonly #decoder: Decoder
  readonly #source: RecordSource

  constructor(
    settings: ReadSettings,
    decoders: ReadonlyMap<string, Decoder>,
    source: RecordSource,
  ) {
    this.#settings = settings
    this.#decoder = decoders.get(source.topic) as Decoder
    this.#source = source
  }

  /** Decodes the offsets in `[from, limit)`. @returns the next offset to read */
  async decode(delivery: Delivery, from: number, limit: number): Promise<Offset> {
    const { topic, partition } = this.#source
    let cursor = from
    for (const [i, item] of delivery.items.entries()) {
      const base = Number(item['offset'])
      if (base >= limit) break
      const following = Number(item['next'] ?? delivery.items[i + 1]?.['offset'] ?? delivery.next)
      const to = Math.min(following, limit)
      if (item['gap'] !== undefined) {
        const offset = Math.max(base, cursor)
        this.#skip({ ...gapOf(topic, partition, item), offset, next: to }, delivery)
        cursor = Math.max(cursor, following)
        continue
      }
      const batch = plainBytes(item['batch'] as Uint8Array)
      const found = await (isKafkaBatch(batch) ? this.#kafka.decode(batch) : recordsIn(batch))
      if (found === undefined) {
        this.needsConversion = true
        return cursor as Offset
      }
      if (found instanceof LogloomError) {
        const range = { topic, partition, offset: base, next: following }
        this.#skip({ ...range, type: 'corrupt' }, delivery, found)
      } else {
        if (this.#settings.asOf !== undefined)
          for (const hole of holesIn(found, base, cursor, to))
            this.#skip({ topic, partition, type: 'compacted', ...hole }, delivery)
        await this.#collect(found, base, cursor, limit)
      }
      cursor = Math.max(cursor, following)
    }
    return Math.min(Math.max(cursor, delivery.next), limit) as Offset
  }

  async #collect(found: readonly BatchRecord[], base: number, from: number, limit: number) {
    const { onInvalid } = this.#settings
    const source = this.#source
    for (const record of found) {
      const offset = base + record.offsetDelta
      // A batch may start before the requested offset and extend beyond the end.
      if (offset < from || offset >= limit) continue
      const { timestamp } = record
      const rawKey = record.key && plainBytes(record.key)
      const rawValue = record.value && plainBytes(record.value)
      // Avoid `map`: this runs for every record, and most have no headers.
      const headers = record.headers.length === 0 ? [] : record.headers.map(plainHeader)
      try {
        const key = rawKey && (this.#decoder.key(rawKey) as K)
        const value = rawValue && (this.#decoder.value(rawValue) as V)
        this.records.push(new ReadRecord<V, K>(source, offset, timestamp, key, value, headers))
      } catch (cause) {
        if (onInvalid === 'skip') continue
        const hint =
          "read with as: 'text' or 'bytes', fix the topic's codec, or pass onInvalid: 'skip'"
        const error = undecodable({ ...source, offset }, cause, hint)
        if (onInvalid === 'error') throw error
        await onInvalid(new ReadRecord(source, offset, timestamp, rawKey, rawValue, headers), error)
      }
    }
  }

  /** Reports a gap, or throws if it must not be skipped. */
  #skip(gap: ReadGap, { compacted }: Delivery, cause?: LogloomError): void {
    const { asOf, onTrimmed, onLost, onCorrupt, onGap } = this.#settings
    const where = `${gap.topic}-${gap.partition} [${gap.offset}, ${gap.next})`
    // Compaction gaps are normally harmless, but not once compaction has passed the `asOf` position.
    if (gap.type === 'compacted' && compacted === true && onTrimmed === 'error') {
      const message = `${where} was compacted, so the read as of position ${asOf} would be incomplete`
      const hint =
        'read as of a newer position, pass onGap to continue, or raise min.compaction.lag.ms'
      throw new LogloomError('OFFSET_TRIMMED', message, { ...gap, start: gap.next }, { hint })
    }
    if (gap.type === 'trimmed' && onTrimmed === 'error')
      throw new LogloomError('OFFSET_TRIMMED', `${where} was trimmed`, { ...gap, start: gap.next })
    if (gap.type === 'lost') handleLostGap(gap, onLost)
    if (gap.type === 'corrupt' && onCorrupt === 'error')
      throw new LogloomError('BATCH_CORRUPT', `${where} cannot be decoded`, { ...gap }, { cause })
    onGap(gap)
  }
}

/** A native batch's records, or the error if it is corrupt. @throws UNSUPPORTED_CODEC */
async function recordsIn(batch: Uint8Array): Promise<readonly BatchRecord[] | LogloomError> {
  try {
    const { codec } = readBatchHeader(batch)
    return codec === 'none' ? decodeBatchSync(batch) : await decodeBatch(batch)
  } catch (error) {
    const failure = asLogloomError(error)
    if (failure.code !== 'BATCH_CORRUPT') throw failure
    return failure
  }
}

/** The ranges within `[from, to)` in which the batch at `base` has no records. */
function* holesIn(
  records: readonly BatchRecord[],
  base: number,
  from: number,
  to: number,
): Generator<Pick<ReadGap, 'offset' | 'next'>> {
  let offset = Math.max(from, base)
  for (const { offsetDelta } of records) {
    const next = Math.min(base + offsetDelta, to)
    if (next > offset) yield { offset, next }
    offset = Math.max(offset, next + 1)
  }
  if (to > offset) yield { offset, next: to }
}
