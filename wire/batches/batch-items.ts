// Encodes the list of batches sent to a reader (protocol.md 6.2). These lists make up most of a broker's output and
// their maps all have the same four keys, so a specialized encoder pays off: it takes a fifth of the time.
//
// Guarantee: the output is identical to that of `packField` for the same items.

import { allocate } from '#platform'
import { putU32, putU64 } from '../bytes/u64.ts'
import { arrayHeader, type Frame, packField } from '../frames/frame.ts'

export interface BatchItem extends Frame {
  readonly offset: number
  readonly lsn: number
  readonly timestamp: number
  readonly batch: Uint8Array
}

/** A msgpack map of four pairs, and the keys as msgpack strings. */
const mapAndOffset = Uint8Array.of(0x84, ...packedKey('offset'))
const lsnKey = packedKey('lsn')
const timestampKey = packedKey('timestamp')
const batchKey = packedKey('batch')
/** Upper bound for the keys, three integers and the bin header. */
const itemHeaderBytesMax =
  mapAndOffset.length + lsnKey.length + timestampKey.length + batchKey.length + 3 * 9 + 5
const arrayHeaderBytesMax = 5

/**
 * Encodes the list into one buffer from `alloc`, except that each batch of at least `referencedBytesMin` is returned as
 * a chunk of its own. Items that are not batches go through `packField`.
 */
export function packBatchItems(
  items: readonly Frame[],
  referencedBytesMin: number,
  alloc = allocate,
): readonly Uint8Array[] {
  const contents = items.map(item => (isBatch(item) ? item.batch : packField(item)))
  let capacity = arrayHeaderBytesMax
  for (const { length } of contents)
    capacity += itemHeaderBytesMax + (length < referencedBytesMin ? length : 0)
  const bytes = alloc(capacity)
  const chunks: Uint8Array[] = []
  let from = 0
  let at = put(bytes, 0, arrayHeader(items.length))
  items.forEach((item, i) => {
    const content = contents[i] as Uint8Array
    if (isBatch(item)) at = putItemHeader(bytes, at, item)
    if (content.length < referencedBytesMin) {
      bytes.set(content, at)
      at += content.length
      return
    }
    chunks.push(bytes.subarray(from, at), content)
    from = at
  })
  if (at > from) chunks.push(bytes.subarray(from, at))
  return chunks
}

const slotKey = packedKey('slot')
const nextKey = packedKey('next')
const bytesKey = packedKey('bytes')
const endKey = packedKey('end')
const compactedTrue = Uint8Array.of(...packedKey('compacted'), 0xc3)
const itemsKey = packedKey('items')
export const deliveryHeaderBytesMax = 80

/** Encodes an entry of a `deliverMany` push into `header`, except for the value of its last field, `items`. */
export function packDeliveryHeader(
  header: Uint8Array,
  slot: number,
  read: {
    readonly next: number
    readonly bytes: number
    readonly end: number
    readonly compacted: boolean
  },
): Uint8Array {
  header[0] = read.compacted ? 0x86 : 0x85
  let at = putInteger(header, put(header, 1, slotKey), slot)
  at = putInteger(header, put(header, at, nextKey), read.next)
  at = putInteger(header, put(header, at, bytesKey), read.bytes)
  at = putInteger(header, put(header, at, endKey), read.end)
  if (read.compacted) at = put(header, at, compactedTrue)
  return header.subarray(0, put(header, at, itemsKey))
}

function isBatch(item: Frame): item is BatchItem {
  return item.batch !== undefined
}

/** Writes everything that precedes the batch bytes. */
function putItemHeader(bytes: Uint8Array, from: number, item: BatchItem): number {
  let at = put(bytes, from, mapAndOffset)
  at = putInteger(bytes, at, item.offset)
  at = put(bytes, at, lsnKey)
  at = putInteger(bytes, at, item.lsn)
  at = put(bytes, at, timestampKey)
  at = putInteger(bytes, at, item.timestamp)
  at = put(bytes, at, batchKey)
  return putBinHeader(bytes, at, item.batch.length)
}

function packedKey(key: string): Uint8Array {
  return Uint8Array.of(0xa0 | key.length, ...new TextEncoder().encode(key))
}

/** Faster than `set` for a few bytes. */
function put(to: Uint8Array, at: number, bytes: Uint8Array): number {
  for (let i = 0; i < bytes.length; i++) to[at + i] = bytes[i] as number
  return at + bytes.length
}

/** fixint, uint 8, 16 or 32, or int 64 */
function putInteger(to: Uint8Array, at: number, value: number): number {
  if (value < 0x80) {
    to[at] = value
    return at + 1
  }
  if (value < 2 ** 32) return putSized(to, at, 0xcc, value)
  to[at] = 0xd3
  putU64(to, at + 1, value)
  return at + 9
}

/** bin 8, 16 or 32 */
function putBinHeader(to: Uint8Array, at: number, length: number): number {
  return putSized(to, at, 0xc4, length)
}

/** `type` is the 8-bit type tag; the 16- and 32-bit tags follow it. */
function putSized(to: Uint8Array, at: number, type: number, value: number): number {
  if (value < 0x100) {
    to[at] = type
    to[at + 1] = value
    return at + 2
  }
  if (value < 0x1_0000) {
    to[at] = type + 1
    to[at + 1] = value >>> 8
    to[at + 2] = value
    return at + 3
  }
  to[at] = type + 2
  putU32(to, at + 1, value)
  return at + 5
}
