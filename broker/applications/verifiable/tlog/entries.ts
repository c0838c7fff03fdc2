// The entry that stands for an offset in the tree. It holds a digest, so that it is small and outlives its record.
//
//   entry   0x01 · SHA-256(record), or 0x00 for an offset of an aborted transaction
//   record  i64 timestamp · field key · field value · { field name · field value } for each header, in order
//   field   i32 length (−1 for null) · bytes
//
// All numbers are big-endian. Records are hashed instead of batches, because the broker converts and rewrites batches.

import { type BatchRecord, corrupt } from '../../../../wire/batches/batch-body.ts'
import { getU64, setU64 } from '../../../../wire/bytes/u64.ts'
import { viewOf } from '../../../../wire/bytes/view.ts'
import { wireLimits } from '../../../../wire/limits.ts'
import { exceedsWholeBatch } from '../../../core/batches/batch-part.ts'
import { decodeBlocking } from '../../../core/batches/decode-blocking.ts'
import { readStoredHeader } from '../../../core/batches/stored-batch.ts'
import { sha256 } from './merkle.ts'

export type HashedRecord = Omit<BatchRecord, 'offsetDelta'>

/** A stored batch, or the offsets `[offset, next)` without one. The items of a read have this form. */
export type SourceItem =
  | { readonly offset: number; readonly batch: Uint8Array }
  | { readonly offset: number; readonly gap: string; readonly next: number }

export const abortedEntry = '\0'

/** Reused for all records that fit. */
const scratch = Buffer.allocUnsafeSlow(64 << 10)
const scratchView = viewOf(scratch)

/** The result is valid only until the next call. */
export function encodeRecord({ timestamp, key, value, headers }: HashedRecord): Buffer {
  const fields = [key, value]
  for (const [name, bytes] of headers) fields.push(Buffer.from(name), bytes)
  let length = 8
  for (const field of fields) length += 4 + (field?.length ?? 0)
  const bytes = length <= scratch.length ? scratch : Buffer.allocUnsafeSlow(length)
  setU64(bytes === scratch ? scratchView : viewOf(bytes), 0, Math.max(0, timestamp))
  let at = 8
  for (const field of fields) {
    at = bytes.writeInt32BE(field?.length ?? -1, at)
    if (field === null) continue
    bytes.set(field, at)
    at += field.length
  }
  return bytes.subarray(0, length)
}

/** The reverse of {@link encodeRecord}. Undefined if the bytes are malformed. */
export function decodeRecord(bytes: Buffer): HashedRecord | undefined {
  const fields: (Buffer | null)[] = []
  let at = 8
  while (at + 4 <= bytes.length) {
    const [start, length] = [at + 4, bytes.readInt32BE(at)]
    at = start + Math.max(0, length)
    fields.push(length < 0 ? null : bytes.subarray(start, at))
  }
  if (at !== bytes.length || fields.length < 2 || fields.length % 2 !== 0) return undefined
  const headers: [string, Uint8Array][] = []
  for (let i = 2; i < fields.length; i += 2)
    headers.push([fields[i]?.toString() ?? '', fields[i + 1] ?? new Uint8Array()])
  const [key = null, value = null] = fields
  const record = { timestamp: getU64(viewOf(bytes), 0), key, value, headers }
  // Otherwise a receipt could be verified as a record that differs from its bytes.
  return encodeRecord(record).equals(bytes) ? record : undefined
}

/** The entry as a Latin-1 string. */
export function entryOf(record: HashedRecord | undefined): string {
  return record === undefined ? abortedEntry : `\x01${sha256(encodeRecord(record))}`
}

/** Whether the gap's offsets were aborted. After a restore, brokers up to 0.9.1 report them as `compacted`. */
export const isAbortedGap = (gap: string): boolean => gap === 'aborted' || gap === 'compacted'

export function endOfItem(item: SourceItem): number {
  return 'gap' in item ? item.next : item.offset + readStoredHeader(item.batch).span
}

/**
 * Yields the record of each offset of a batch or an aborted gap within `[from, to)`; undefined if it has none.
 * @throws BATCH_CORRUPT, before the first record
 */
export function* recordsIn(
  item: SourceItem,
  from: number,
  to: number,
): Generator<HashedRecord | undefined> {
  const end = Math.min(to, endOfItem(item))
  let next = Math.max(from, item.offset)
  for (const record of 'gap' in item ? [] : decodeWhole(item.batch)) {
    const offset = item.offset + record.offsetDelta
    if (offset < next) continue
    if (offset >= end) break
    for (; next < offset; next++) yield undefined
    next++
    yield record
  }
  for (; next < end; next++) yield undefined
}

/** A tree has no hashes for a batch above the limits of a write, so it counts as corrupt. @throws BATCH_CORRUPT */
function decodeWhole(batch: Uint8Array): readonly BatchRecord[] {
  const header = readStoredHeader(batch)
  const records: BatchRecord[] = []
  let headers = 0
  for (const record of decodeBlocking(batch, 0, Infinity, wireLimits.batchRawBytesMax)) {
    headers += record.headers.length
    if (exceedsWholeBatch(header, headers))
      corrupt(`it has at least ${headers} headers (batchElementsMax)`)
    records.push(record)
  }
  return records
}
