// The binary format of a block, which is an immutable object.
//
//   header    magic | kind (1 byte) | first position (float64) | count | entry bytes | nonce | previous nonce
//   "LLBG"    header | directory bytes | header CRC | directory | count × entry CRC | runs
//   "LLB2"    header | header CRC | count × (entry end | entry CRC) | table CRC | entries
//   "LLB1"    header | count × entry end | entries
//
// "LLBG" is a grouped block: its entries are stored as runs of pieces with the same key (directory.ts).
// "LLB1" has no checksums, and is from releases before 0.3.0. Entry ends are relative to the first entry. Numbers
// are big-endian and 4 bytes unless noted; a nonce is 8 bytes. CRCs are CRC-32.

import { crc32 } from '../../wire/bytes/crc32.ts'
import type { Entry } from '../contract.ts'
import { entryBytes, entryCrc } from '../entry-size.ts'

export interface BlockHeader {
  /** A `seal` has no entries and ends the log. */
  readonly kind: 'entries' | 'seal'
  /** Position of the first entry; 0 in a seal, whose writer may not know it. */
  readonly first: number
  readonly count: number
  /** Total size of the entries. */
  readonly entryBytes: number
  /** 16 hex digits that uniquely identify the block. */
  readonly nonce: string
  /** The nonce of the preceding block; {@link noNonce} for the first block. */
  readonly previous: string
  /** False only in a block that was read. */
  readonly hasChecksums: boolean
  /** Set only in a grouped block. */
  readonly directoryBytes?: number
}

export interface EntryTable {
  /** Where entry `i` begins and ends in the object. */
  bounds(i: number): readonly [number, number]
  /** False if the bytes do not match the checksum of entry `i`. */
  isIntact(i: number, bytes: Uint8Array): boolean
}

const fieldBytes = 37
export const crcBytes = 4
const checksummedHeaderBytes = fieldBytes + crcBytes
/** Enough to decode a header of any format. */
export const headerBytes = checksummedHeaderBytes + 4
export const noNonce = '0'.repeat(16)
const plainMagic = 0x4c4c4231
const checksummedMagic = 0x4c4c4232
/** Not "LLB3", which one flipped bit would turn into the format without checksums. */
const groupedMagic = 0x4c4c4247
const kinds: readonly BlockHeader['kind'][] = ['entries', 'seal']

/** Bytes before the first entry of a block that is not grouped. */
export function preambleBytes(count: number, hasChecksums: boolean): number {
  return hasChecksums ? checksummedHeaderBytes + 8 * count + crcBytes : fieldBytes + 4 * count
}

/** Where the sections of a grouped block start. */
export function groupedLayout(block: { readonly count: number; readonly directoryBytes: number }): {
  readonly directoryAt: number
  readonly crcsAt: number
  readonly runsAt: number
} {
  const crcsAt = headerBytes + block.directoryBytes
  return { directoryAt: headerBytes, crcsAt, runsAt: crcsAt + crcBytes * block.count }
}

/** The object's size. */
export function blockBytes({
  count,
  entryBytes,
  hasChecksums,
  directoryBytes,
}: BlockHeader): number {
  if (directoryBytes === undefined) return preambleBytes(count, hasChecksums) + entryBytes
  return groupedLayout({ count, directoryBytes }).runsAt + entryBytes
}

export function encodeHeader(header: BlockHeader): Buffer {
  const { directoryBytes } = header
  const bytes = Buffer.allocUnsafe(headerBytes)
  bytes.writeUInt32BE(directoryBytes === undefined ? checksummedMagic : groupedMagic, 0)
  bytes.writeUInt8(kinds.indexOf(header.kind), 4)
  bytes.writeDoubleBE(header.first, 5)
  bytes.writeUInt32BE(header.count, 13)
  bytes.writeUInt32BE(header.entryBytes, 17)
  bytes.write(header.nonce, 21, 'hex')
  bytes.write(header.previous, 29, 'hex')
  let at = fieldBytes
  if (directoryBytes !== undefined) at = bytes.writeUInt32BE(directoryBytes, at)
  at = bytes.writeUInt32BE(crc32(bytes.subarray(0, at)), at)
  return bytes.subarray(0, at)
}

/** Encodes the header and the entry table of a block that is not grouped. */
export function encodePreamble(header: BlockHeader, entries: readonly Entry[]): Uint8Array {
  const bytes = Buffer.allocUnsafe(preambleBytes(entries.length, true))
  let at = encodeHeader(header).copy(bytes)
  let end = 0
  for (const entry of entries) {
    end += entryBytes(entry)
    at = bytes.writeUInt32BE(end, at)
    at = bytes.writeUInt32BE(entryCrc(entry), at)
  }
  bytes.writeUInt32BE(crc32(bytes.subarray(checksummedHeaderBytes, at)), at)
  return bytes
}

export function encodeSealBlock(nonce: string): Uint8Array {
  const empty = { first: 0, count: 0, entryBytes: 0, previous: noNonce }
  return encodePreamble({ kind: 'seal', nonce, hasChecksums: true, ...empty }, [])
}

/** @throws {Error} if the bytes do not start with a valid header */
export function decodeHeader(key: string, bytes: Uint8Array): BlockHeader {
  const header = headerOf(asBuffer(bytes))
  if (header !== undefined) return header
  throw new Error(
    `the object ${key} is corrupt or was written by another program: restore it from a backup or an earlier version`,
  )
}

/** Decodes the entry table of a block with `count` entries. Undefined if the table or the header is corrupt. */
export function decodeTable(preamble: Uint8Array, count: number): EntryTable | undefined {
  const view = asBuffer(preamble)
  const header = headerOf(view)
  if (header?.count !== count || header.directoryBytes !== undefined) return undefined
  const { hasChecksums } = header
  const base = preambleBytes(count, hasChecksums)
  if (view.length < base) return undefined
  if (hasChecksums && !endsWithCrc(view.subarray(checksummedHeaderBytes, base))) return undefined
  const [start, step] = hasChecksums ? [checksummedHeaderBytes, 8] : [fieldBytes, 4]
  const endOf = (i: number): number => base + (i < 0 ? 0 : view.readUInt32BE(start + step * i))
  return {
    bounds: i => [endOf(i - 1), endOf(i)],
    isIntact: (i, bytes) =>
      !hasChecksums || crc32(bytes) === view.readUInt32BE(start + step * i + 4),
  }
}

/** Whether the bytes start with the header of a grouped block. */
export const isGroupedBlock = (bytes: Uint8Array): boolean =>
  headerOf(asBuffer(bytes))?.directoryBytes !== undefined

/** Whether the last four bytes are the CRC of the preceding ones. */
export function endsWithCrc(bytes: Buffer): boolean {
  const at = bytes.length - crcBytes
  return crc32(bytes.subarray(0, at)) === bytes.readUInt32BE(at)
}

function headerOf(view: Buffer): BlockHeader | undefined {
  const kind = view.length < fieldBytes ? undefined : kinds[view.readUInt8(4)]
  if (kind === undefined) return undefined
  const magic = view.readUInt32BE(0)
  const isGrouped = magic === groupedMagic
  const length = isGrouped ? headerBytes : checksummedHeaderBytes
  const hasChecksums =
    (isGrouped || magic === checksummedMagic) &&
    view.length >= length &&
    endsWithCrc(view.subarray(0, length))
  if (!hasChecksums && magic !== plainMagic) return undefined
  return {
    kind,
    first: view.readDoubleBE(5),
    count: view.readUInt32BE(13),
    entryBytes: view.readUInt32BE(17),
    nonce: view.toString('hex', 21, 29),
    previous: view.toString('hex', 29, 37),
    hasChecksums,
    ...(isGrouped && { directoryBytes: view.readUInt32BE(fieldBytes) }),
  }
}

export const asBuffer = ({ buffer, byteOffset, length }: Uint8Array): Buffer =>
  Buffer.from(buffer, byteOffset, length)
