// The encoding of one partition's batches in an archive and in `restoreBatches` (protocol.md 13.3), big-endian:
//
//   { u64 offset, u64 next offset, u64 append time ms, u32 length, batch } …
//
// Length 0 marks lost offsets, 2^31 removed offsets, and 2^32 - 2 or 2^32 - 1 a short jump. The parser validates
// everything that does not depend on the partition: numbers, order, and each batch's header and CRC. It does not
// decompress.

import { getU64, setU64 } from '../../../wire/bytes/u64.ts'
import { viewOf } from '../../../wire/bytes/view.ts'
import type { StoredHeader } from '../../../wire/kafka/kafka-batch.ts'
import { checkStored } from '../batches/stored-batch.ts'
import { type RestoredBatch, removedLength } from '../state/restore/commands.ts'
import { isJumpMark } from '../state/topics/lost-ranges.ts'

export const itemHeaderBytes = 28

/** Invalid item bytes. The caller adds their source to the message. */
export class ItemsError extends Error {
  override readonly name = 'ItemsError'
}

/** Header of an item; the batch follows. */
export function itemHeader(item: RestoredBatch): Uint8Array {
  const bytes = new Uint8Array(itemHeaderBytes)
  const view = new DataView(bytes.buffer)
  setU64(view, 0, item.offset)
  setU64(view, 8, item.next)
  setU64(view, 16, item.timestamp)
  view.setUint32(24, item.removed === true ? removedLength : (item.jumpMark ?? item.batch.length))
  return bytes
}

/** The batches are views of `bytes`. @throws ItemsError, BATCH_CORRUPT, UNSUPPORTED_CODEC, MESSAGE_TOO_LARGE */
export function parseItems(bytes: Uint8Array, batchBytesMax: number): RestoredBatch[] {
  const view = viewOf(bytes)
  const items: RestoredBatch[] = []
  let last: RestoredBatch | undefined
  for (let at = 0; at < bytes.length; ) {
    if (at + itemHeaderBytes > bytes.length) throw new ItemsError('an item header is truncated')
    const [offset, next, timestamp] = [0, 8, 16].map(i => getU64(view, at + i)) as [
      number,
      number,
      number,
    ]
    const start = at + itemHeaderBytes
    const length = view.getUint32(at + 24)
    const isRemoved = length === removedLength
    const jump = isJumpMark(length) && { jumpMark: length }
    at = isRemoved || jump ? start : start + length
    if (at > bytes.length) throw new ItemsError('a batch is truncated')
    for (const value of [offset, next, timestamp])
      if (!Number.isSafeInteger(value)) throw new ItemsError(`${value} exceeds 2^53 - 1`)
    if (next <= offset) throw new ItemsError(`the offset range [${offset}, ${next}) is empty`)
    if (last !== undefined && offset < last.next)
      throw new ItemsError(`offset ${offset} follows ${last.next}`)
    if (last !== undefined && timestamp < last.timestamp)
      throw new ItemsError(`append time ${timestamp} follows ${last.timestamp}`)
    const batch = bytes.subarray(start, at)
    const header = batch.length === 0 ? undefined : checkStored(batch, { bytesMax: batchBytesMax })
    const removed = isRemoved ? { removed: true as const } : {}
    last = {
      offset,
      next,
      timestamp,
      batch,
      ...removed,
      ...jump,
      ...checkSpan(header, offset, next),
    }
    items.push(last)
  }
  return items
}

function checkSpan(
  header: StoredHeader | undefined,
  offset: number,
  next: number,
): { readonly header?: StoredHeader } {
  if (header === undefined) return {}
  if (header.span === next - offset) return { header }
  throw new ItemsError(
    `a batch of ${header.span} offsets does not match the range [${offset}, ${next})`,
  )
}
