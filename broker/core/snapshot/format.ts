// The snapshot archive format, version 1, big-endian (docs/internals/adr/0007-snapshots.md). An archive is a single
// file, and no name inside it is ever used as a path.
//
//   magic          "LLSNAP"   u8 0   u8 version
//   chunk …        u8 type   u8 0   u16 0   u32 payload length   u32 number, from 0
//                  u32 CRC-32 of these 12 bytes and the payload   payload
//   trailer        "LLSNAPND"   u64 position of the footer chunk   u32 CRC-32 of the preceding 16 bytes
//
// Chunk types, in file order:
//
//   head 1         msgpack map that describes the snapshot
//   topics 2       page of rows (rows.ts); a topic's `index` is its position among all topic rows
//   groups 3, shares 4, producers 5, security 6    pages of rows
//   groupConfigs 8 pages of rows. Releases up to 0.6.0 reject an archive that has any.
//   application 10 msgpack map { application, items, … }: a page of an application's state, such as ZooKeeper nodes.
//                  Releases up to 0.8.1 reject an archive that has any.
//   topicState 11  like application, with the `index` of its topic: state that belongs to that topic.
//                  Releases up to 0.9.1 reject an archive that has any.
//   batches 7      u32 topic index   u32 partition   items (items.ts); ordered by partition, then offset
//   footer 9       msgpack map: totals, and the SHA-256 of everything before it
//
// The CRC covers the number and the length, so a lost, duplicated or reordered chunk is detected. The SHA-256 detects
// changes that preserve the CRC.

import { crc32 } from '../../../wire/bytes/crc32.ts'
import { getU64, setU64 } from '../../../wire/bytes/u64.ts'
import { viewOf } from '../../../wire/bytes/view.ts'
import { LogloomError } from '../../../wire/errors.ts'

export const archiveVersion = 1
export const magicBytes = 8
export const chunkHeaderBytes = 16
export const trailerBytes = 20
export const partitionPrefixBytes = 8
/** Maximum chunk payload. It exceeds the largest batch that a broker can be configured to accept. */
export const chunkBytesMax = 64 << 20
/** File extension of archives. `snapshot list` ignores other files. */
export const archiveSuffix = '.snapshot'
/** Suffix of a file that is still being written. */
export const partialSuffix = '.partial'
/** Follows the name of a partial file in that of its temporary directory. */
export const spoolSuffix = '.spool'

export const chunkTypes = {
  head: 1,
  topics: 2,
  groups: 3,
  shares: 4,
  producers: 5,
  security: 6,
  batches: 7,
  groupConfigs: 8,
  footer: 9,
  application: 10,
  topicState: 11,
} as const
export type ChunkType = keyof typeof chunkTypes

const typeNames = new Map(
  Object.entries(chunkTypes).map(([name, code]) => [code as number, name as ChunkType]),
)
const magic = Uint8Array.of(0x4c, 0x4c, 0x53, 0x4e, 0x41, 0x50, 0, archiveVersion)
const trailerMagic = new TextEncoder().encode('LLSNAPND')

export interface ChunkHeader {
  readonly type: ChunkType
  readonly length: number
  readonly number: number
  readonly crc: number
}

export function archiveMagic(): Uint8Array {
  return magic.slice()
}

/** @throws the result of `fail` */
export function checkMagic(bytes: Uint8Array, fail: (reason: string) => Error): void {
  if (bytes.length < magicBytes || magic.subarray(0, 7).some((byte, i) => bytes[i] !== byte))
    throw fail('not a Logloom snapshot')
  if (bytes[7] !== archiveVersion)
    throw fail(`unsupported format version ${bytes[7]} (expected ${archiveVersion})`)
}

/** Builds the header for a payload that consists of several buffers. */
export function chunkHeader(
  type: ChunkType,
  number: number,
  payload: readonly Uint8Array[],
): Uint8Array {
  const header = new Uint8Array(chunkHeaderBytes)
  const view = new DataView(header.buffer)
  view.setUint8(0, chunkTypes[type])
  view.setUint32(
    4,
    payload.reduce((sum, buffer) => sum + buffer.length, 0),
  )
  view.setUint32(8, number)
  let crc = crc32(header.subarray(0, 12))
  for (const buffer of payload) crc = crc32(buffer, crc)
  view.setUint32(12, crc)
  return header
}

/** @throws the result of `fail` */
export function parseChunkHeader(header: Uint8Array, fail: (reason: string) => Error): ChunkHeader {
  const view = viewOf(header)
  const type = typeNames.get(view.getUint8(0))
  if (type === undefined) throw fail(`unknown chunk type ${view.getUint8(0)}`)
  if (view.getUint8(1) !== 0 || view.getUint16(2) !== 0)
    throw fail('a reserved field of a chunk is not zero')
  const length = view.getUint32(4)
  if (length > chunkBytesMax)
    throw fail(`a chunk of ${length} bytes exceeds the limit of ${chunkBytesMax} (chunkBytesMax)`)
  return { type, length, number: view.getUint32(8), crc: view.getUint32(12) }
}

export function isIntact(header: Uint8Array, payload: Uint8Array, { crc }: ChunkHeader): boolean {
  return crc32(payload, crc32(header.subarray(0, 12))) === crc
}

export function trailer(footerAt: number): Uint8Array {
  const bytes = new Uint8Array(trailerBytes)
  const view = new DataView(bytes.buffer)
  bytes.set(trailerMagic)
  setU64(view, 8, footerAt)
  view.setUint32(16, crc32(bytes.subarray(0, 16)))
  return bytes
}

/** Returns the position of the footer chunk. @throws the result of `fail` */
export function parseTrailer(bytes: Uint8Array, fail: (reason: string) => Error): number {
  const view = viewOf(bytes)
  if (bytes.length !== trailerBytes || trailerMagic.some((byte, i) => bytes[i] !== byte))
    throw fail('the file is truncated or has trailing data')
  if (view.getUint32(16) !== crc32(bytes.subarray(0, 16)))
    throw fail('the trailer does not match its CRC')
  return getU64(view, 8)
}

/** The error for a corrupt or invalid snapshot. `position` is the approximate byte position in the file. */
export function corrupt(
  path: string,
  position: number,
  reason: string,
  cause?: unknown,
): LogloomError {
  return new LogloomError(
    'SNAPSHOT_CORRUPT',
    `${path}: byte ${position}: ${reason}`,
    { path, position },
    cause === undefined ? {} : { cause },
  )
}
