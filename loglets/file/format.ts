// The layout of a file loglet's segment file. All numbers are big-endian.
//
//   file header, 64 bytes
//      0 u32 magic "LLFL"       4 u32 format 2       8 u64 first position
//     16 loglet id, 40 bytes, zero padded           56 u32 zero      60 u32 CRC-32 of [0, 60)
//   record, 40 bytes plus body
//      0 u32 magic "LREC"       4 u8 type            5 zero ×3        8 u64 position
//     16 u64 durable watermark                      24 u32 body length
//     28 u32 CRC of the previous record             32 u32 CRC-32 of header [0, 32) and body
//     36 u32 CRC-32 of header [0, 36), seeded with the file's salt   40 body
//   trailer of a closed file, 16 bytes
//      0 u64 offset of the index record              8 u32 magic "LEND"      12 u32 CRC-32 of [0, 12)
//
// Record types: 1 data (body = the entry), 2 seal, 3 watermark, 4 index (body = pairs of u64 position, u64 file
// offset), 5 skip (earlier positions are not in this replica), 6 cut (earlier positions may have been acked, and are
// lost). Records other than data carry the next position. Format 3 and the types 7 and 8 are in sorted/format.ts.
//
// Each record includes the CRC of the previous one, which distinguishes stale bytes from current ones. The header CRC
// keeps the length trustworthy when a body is corrupt. The salt (the CRC of the file header) rejects records from other
// files, since an entry may contain a copy of a segment file. The watermark is the offset up to which this file was
// synced.

import { crc32, extendCrc } from '../../wire/bytes/crc32.ts'
import { getU32, getU64, readU64, setU64 } from '../../wire/bytes/u64.ts'
import { viewOf } from '../../wire/bytes/view.ts'

export const fileHeaderBytes = 64
export const recordHeaderBytes = 40
export const trailerBytes = 16
export const idBytesMax = 40
const fileMagic = 0x4c4c464c
const recordMagic = 0x4c524543
const trailerMagic = 0x4c454e44
const format = 2
export const sortedFormat = 3

export const recordType = {
  data: 1,
  seal: 2,
  watermark: 3,
  index: 4,
  skip: 5,
  cut: 6,
  table: 7,
  sortedIndex: 8,
} as const

export interface RecordHeader {
  readonly type: number
  readonly position: number
  readonly watermark: number
  readonly length: number
  readonly previousCrc: number
  readonly crc: number
}

export function encodeFileHeader(id: string, first: number, version = format): Uint8Array {
  const bytes = new Uint8Array(fileHeaderBytes)
  const view = viewOf(bytes)
  view.setUint32(0, fileMagic)
  view.setUint32(4, version)
  setU64(view, 8, first)
  bytes.set(new TextEncoder().encode(id), 16)
  view.setUint32(60, crc32(bytes.subarray(0, 60)))
  return bytes
}

/** The first position, or undefined if this is not a header of that loglet. */
export function decodeFileHeader(bytes: Uint8Array, id: string): number | undefined {
  if (bytes.length < fileHeaderBytes) return undefined
  const view = viewOf(bytes)
  if (view.getUint32(0) !== fileMagic || view.getUint32(60) !== crc32(bytes.subarray(0, 60)))
    return undefined
  if (view.getUint32(4) !== format && !isSortedHeader(bytes))
    throw new Error(
      `unsupported segment file format ${view.getUint32(4)}: this version reads formats ${format} and ${sortedFormat}`,
    )
  const stored = new TextDecoder().decode(bytes.subarray(16, 56)).replace(/\0+$/, '')
  return stored === id ? getU64(view, 8) : undefined
}

export function isSortedHeader(bytes: Uint8Array): boolean {
  return getU32(bytes, 4) === sortedFormat && getU32(bytes, 60) === crc32(bytes.subarray(0, 60))
}

/** The salt of a file's record headers, and its first record's "previous CRC". Needs no readable file header. */
export function saltOf(id: string, first: number): number {
  return viewOf(encodeFileHeader(id, first)).getUint32(60)
}

/** Writes a record header at `at` of `target`; returns the record's CRC. */
export function encodeRecordHeader(
  target: Uint8Array,
  at: number,
  header: Omit<RecordHeader, 'crc'>,
  body: readonly Uint8Array[],
  salt: number,
): number {
  const view = new DataView(target.buffer, target.byteOffset + at, recordHeaderBytes)
  view.setUint32(0, recordMagic)
  view.setUint32(4, header.type << 24)
  setU64(view, 8, header.position)
  setU64(view, 16, header.watermark)
  view.setUint32(24, header.length)
  view.setUint32(28, header.previousCrc)
  let crc = crc32(target.subarray(at, at + 32))
  for (const buffer of body) crc = extendCrc(buffer, crc)
  view.setUint32(32, crc)
  view.setUint32(36, crc32(target.subarray(at, at + 36), salt))
  return crc
}

/** The header at `at`, or undefined if there is no intact header of this file. The body is not checked. */
export function decodeRecordHeader(
  bytes: Uint8Array,
  at: number,
  salt: number,
): RecordHeader | undefined {
  if (at + recordHeaderBytes > bytes.length) return undefined
  const view = new DataView(bytes.buffer, bytes.byteOffset + at, recordHeaderBytes)
  if (view.getUint32(0) !== recordMagic) return undefined
  if (view.getUint32(36) !== crc32(bytes.subarray(at, at + 36), salt)) return undefined
  return {
    type: view.getUint8(4),
    position: getU64(view, 8),
    watermark: getU64(view, 16),
    length: view.getUint32(24),
    previousCrc: view.getUint32(28),
    crc: view.getUint32(32),
  }
}

/** Whether the header at `at` names this position. A quick check for a header whose CRC was verified earlier. */
export function isHeaderOf(bytes: Uint8Array, at: number, position: number): boolean {
  return getU32(bytes, at) === recordMagic && readU64(bytes, at + 8) === position
}

/** Whether the body after the header at `at` is the one that was written. */
export function bodyMatches(bytes: Uint8Array, at: number, header: RecordHeader): boolean {
  const end = at + recordHeaderBytes + header.length
  if (end > bytes.length) return false
  const crc = crc32(bytes.subarray(at + recordHeaderBytes, end), crc32(bytes.subarray(at, at + 32)))
  return crc === header.crc
}

/** First offset at or past `from` with an intact record header; -1 if there is none. */
export function findRecord(bytes: Uint8Array, from: number, salt: number): number {
  const last = bytes.length - recordHeaderBytes
  for (let at = from; at <= last; at++) {
    if (bytes[at] !== 0x4c) continue
    if (decodeRecordHeader(bytes, at, salt) !== undefined) return at
  }
  return -1
}

export function encodeTrailer(indexOffset: number): Uint8Array {
  const bytes = new Uint8Array(trailerBytes)
  const view = viewOf(bytes)
  setU64(view, 0, indexOffset)
  view.setUint32(8, trailerMagic)
  view.setUint32(12, crc32(bytes.subarray(0, 12)))
  return bytes
}

/** Offset of the index record, or undefined when the file was not closed. */
export function decodeTrailer(bytes: Uint8Array): number | undefined {
  if (bytes.length < trailerBytes) return undefined
  const view = viewOf(bytes)
  if (view.getUint32(8) !== trailerMagic || view.getUint32(12) !== crc32(bytes.subarray(0, 12)))
    return undefined
  return getU64(view, 0)
}

export function encodeIndex(points: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(points.length * 8)
  const view = viewOf(bytes)
  points.forEach((value, i) => setU64(view, i * 8, value))
  return bytes
}

export function decodeIndex(bytes: Uint8Array): number[] {
  const view = viewOf(bytes)
  return Array.from({ length: bytes.length / 8 }, (_, i) => getU64(view, i * 8))
}
