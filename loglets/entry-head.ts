// An entry may begin with a head: the part that its readers need in order to follow the log. `readHeads` can then omit
// the rest, the body. All big-endian.
//
//   0 u32 marker   4 u32 length of the head, from byte 0   8 u32 CRC-32 of the content   12 content …   body …
//
// A head has its own CRC because a loglet's checksum covers only the whole entry.

import { crc32 } from '../wire/bytes/crc32.ts'
import { viewOf } from '../wire/bytes/view.ts'
import type { Entry } from './contract.ts'
import { entryBytes } from './entry-size.ts'

const marker = 0xe2_48_44_01
export const headPrefixBytes = 12

/** Fills in the first `headPrefixBytes` of a head whose content is complete. */
export function writeHeadPrefix(head: Uint8Array): void {
  const view = viewOf(head)
  view.setUint32(0, marker)
  view.setUint32(4, head.length)
  view.setUint32(8, crc32(head.subarray(headPrefixBytes)))
}

/** The length that the head at byte `offset` declares, or undefined if there is no head. Reads only the prefix. */
export function headLength(entry: Uint8Array, offset = 0): number | undefined {
  if (entry.length < offset + headPrefixBytes) return undefined
  const view = viewOf(entry)
  return view.getUint32(offset) === marker ? view.getUint32(offset + 4) : undefined
}

/** A view of the entry up to the end of its head, or undefined if it has no intact head at byte `offset`. */
export function headOf(entry: Uint8Array, offset = 0): Uint8Array | undefined {
  const length = headLength(entry, offset)
  if (length === undefined || length < headPrefixBytes || offset + length > entry.length)
    return undefined
  const crc = crc32(entry.subarray(offset + headPrefixBytes, offset + length))
  return crc === viewOf(entry).getUint32(offset + 8)
    ? entry.subarray(0, offset + length)
    : undefined
}

/**
 * A copy of the entry up to the end of its head, or of all of it if it has none. An entry of up to `wholeBytesMax`
 * is not cut either. Undefined if the copy would exceed `bytesMax`, or if the head fails its CRC.
 */
export function copyHead(
  entry: Entry,
  offset: number,
  bytesMax: number,
  wholeBytesMax = 0,
  allocate = (length: number): Uint8Array => new Uint8Array(length),
): Uint8Array | undefined {
  const total = entryBytes(entry)
  const prefixEnd = Math.min(total, offset + headPrefixBytes)
  const [first] = entry
  const start = first && first.length >= prefixEnd ? first : Buffer.concat(entry, prefixEnd)
  const declared = headLength(start, offset)
  const length = declared === undefined || total <= wholeBytesMax ? total : offset + declared
  if (length > Math.min(total, bytesMax)) return undefined
  const copy = allocate(length)
  for (let i = 0, at = 0; at < length; i++) {
    const buffer = entry[i] as Uint8Array
    copy.set(at + buffer.length > length ? buffer.subarray(0, length - at) : buffer, at)
    at += buffer.length
  }
  return declared === undefined || headOf(copy, offset) !== undefined ? copy : undefined
}
