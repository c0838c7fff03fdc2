// The records that a queue delivers, and their extraction from a fetch response.

import type { Delivered } from '../../wire/responses/groups.ts'
import type { Offset } from '../base/positions.ts'
import type { RawRecord } from '../consumer/dead-letter.ts'
import { BatchDecoder } from '../reader/batch-decoder.ts'
import type { RecordFields } from '../reader/read-record.ts'

/**
 * A record delivered by a {@link Queue}. Settle it with exactly one of `ack`, `nack` and `reject`. Their promises are
 * safe to ignore: a failure never causes an unhandled rejection.
 */
export interface QueueRecord<V, K = string> extends RecordFields<V, K> {
  /** True if this is a replayed dead letter. It has its original offset, and arrives after later records. */
  readonly replayed?: true
  /** The number of attempts, including this one. An attempt that a crash or a close interrupted may not count. */
  readonly deliveryCount: number
  /** Aborts if this member loses the record's lock, after `maxProcessingMs`, or when a close stops waiting for it. */
  readonly signal: AbortSignal
  /**
   * Acknowledges the record as processed, after the writes that were begun for it.
   * @throws INVALID_RECORD_STATE if this member no longer holds it; the error of such a write if it times out
   */
  ack(): Promise<void>
  /**
   * Releases the record for redelivery after `delayMs` (default 0, at most one day). If it has reached the delivery
   * limit, it is dead-lettered or archived instead.
   * @throws INVALID_RECORD_STATE, INVALID_REQUEST; LIMIT_EXCEEDED if too many records are delayed
   */
  nack(o?: { readonly delayMs?: number }): Promise<void>
  /**
   * Rejects the record without redelivery. It goes to the dead-letter topic if there is one, and is archived otherwise.
   * @throws INVALID_RECORD_STATE, or the error from writing the dead letter
   */
  reject(error?: unknown): Promise<void>
  /**
   * Keeps the record for at least `ms` from now (at most one hour), even beyond `maxProcessingMs`, and even if the
   * event loop is blocked. Once the member disconnects, it is redelivered within `recordLockDurationMs`.
   * @throws INVALID_RECORD_STATE, INVALID_REQUEST
   */
  extend(ms: number): Promise<void>
}

/** Processes one record for {@link Queue.run}. Returning acknowledges the record, and throwing releases it. */
export type QueueHandler<V, K> = (record: QueueRecord<V, K>) => unknown

/** The records by offset, or undefined if the broker has to convert them. @throws BATCH_CORRUPT, UNSUPPORTED_CODEC */
export async function recordsIn({
  topic,
  partition,
  items,
}: Omit<Delivered, 'acquired' | 'topicId'>) {
  const found = new Map<number, { readonly raw: RawRecord; readonly timestamp: number }>()
  const decoder = new BatchDecoder()
  for (const item of items) {
    if (item['batch'] === undefined) continue
    const base = Number(item['offset'])
    const decoded = decoder.decode(item['batch'] as Uint8Array)
    const records = decoded instanceof Promise ? await decoded : decoded
    if (records === undefined) return undefined
    for (const record of records) {
      const { offsetDelta, timestamp, key, value } = record
      const offset = (base + offsetDelta) as Offset
      const headers = [...record.headers]
      found.set(offset, {
        raw: { topic, partition, offset, key, value, headers, timestamp },
        timestamp,
      })
    }
  }
  return found
}
