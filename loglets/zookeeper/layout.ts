// The nodes of a loglet in ZooKeeper:
//
//   PATH/ID                 {"format":1,"trim":N}: positions below N are trimmed; or {"format":1,"removed":true}
//   PATH/ID/open            exists until the loglet is sealed
//   PATH/ID/freed           N: the entries below N are deleted
//   PATH/ID/e/nNNNNNNNNNN   an entry; a sequential node whose number is the position
//   PATH/ID/w/W             exists while writer W may append
//   PATH/ID/d/W.S           draft: entry S of writer W is being written in parts; {"parts":N,"tail":N}
//   PATH/ID/p/W.S.I         part I of that entry
//
//   inline entry     kind u8 | W (8 bytes) | S u32 | entry | node CRC
//   entry in parts   kind u8 | W (8 bytes) | S u32 | length u32 | part size u32 | entry CRC | node CRC
//
// CRCs are CRC-32. Kinds 0 and 1 have none, and are from releases before 0.3.0.
//
// Large entries are split because servers keep their last 500 requests in memory, regardless of size.

import { crc32 } from '../../wire/bytes/crc32.ts'
import { viewOf } from '../../wire/bytes/view.ts'
import type { Entry } from '../contract.ts'
import { entryCrc } from '../entry-size.ts'

/** Maximum entry bytes per node. Unsplit entries of 512 KiB made a leader with 1.5 GB run out of memory. */
export const partBytes = 128 << 10

/** No single-bit error turns a checksummed kind into one without checksums. */
const kinds = { whole: 0, parts: 1, checkedWhole: 0x3c, checkedParts: 0xcc } as const
const crcBytes = 4
const headerBytes = 13
const manifestBytes = headerBytes + 8
/** The possible data sizes of a manifest, the node of an entry in parts. */
export const manifestSizes: readonly number[] = [manifestBytes, manifestBytes + 2 * crcBytes]
const formatVersion = 1
const utf8 = new TextEncoder()
const fromUtf8 = new TextDecoder()

/** The node paths of one loglet. */
export class Layout {
  readonly root: string
  readonly open: string
  readonly freed: string
  readonly entries: string
  readonly writers: string
  readonly drafts: string
  readonly parts: string

  /** `root` is an absolute path. */
  constructor(root: string) {
    this.root = root
    this.open = `${root}/open`
    this.freed = `${root}/freed`
    this.entries = `${root}/e`
    this.writers = `${root}/w`
    this.drafts = `${root}/d`
    this.parts = `${root}/p`
  }

  entry(position: number): string {
    return `${this.entries}/n${String(position).padStart(10, '0')}`
  }

  /** The prefix to which ZooKeeper appends the sequence number. */
  get nextEntry(): string {
    return `${this.entries}/n`
  }

  writer(writer: string): string {
    return `${this.writers}/${writer}`
  }

  draft({ writer, number }: AppendId): string {
    return `${this.drafts}/${writer}.${number}`
  }

  part({ writer, number }: AppendId, i: number): string {
    return `${this.parts}/${writer}.${number}.${i}`
  }
}

/** Parses the position from the path that ZooKeeper assigned to a new entry. */
export function positionOf(path: string | undefined): number {
  const digits = /n(\d+)$/.exec(path ?? '')?.[1]
  if (digits === undefined) throw new Error(`"${path}" is not the name of an entry`)
  return Number(digits)
}

/** Uniquely identifies an append: the writer and its sequence number. */
export interface AppendId {
  /** 16 hexadecimal digits. */
  readonly writer: string
  readonly number: number
}

export interface StoredEntry {
  /** Bytes of the entry. */
  readonly length: number
  /** A view of the node's data; undefined if the entry is stored in parts. */
  readonly bytes: Uint8Array | undefined
  /** Bytes of each part but the last. */
  readonly partBytes: number
  /** The checksum of an entry in parts, if it has one. */
  readonly crc?: number
}

/** Encodes an entry that fits in one node. */
export function encodeInline(id: AppendId, entry: Entry, length: number): Uint8Array {
  const data = new Uint8Array(headerBytes + length + crcBytes)
  writeHeader(data, kinds.checkedWhole, id)
  let at = headerBytes
  for (const buffer of entry) {
    data.set(buffer, at)
    at += buffer.length
  }
  viewOf(data).setUint32(at, entryCrc(entry, crc32(data.subarray(0, headerBytes))))
  return data
}

/** Encodes the node of an entry that is stored in parts. */
export function encodeManifest(id: AppendId, entry: Entry, length: number): Uint8Array {
  const data = new Uint8Array(manifestBytes + 2 * crcBytes)
  writeHeader(data, kinds.checkedParts, id)
  const view = viewOf(data)
  view.setUint32(headerBytes, length)
  view.setUint32(headerBytes + 4, partBytes)
  view.setUint32(manifestBytes, entryCrc(entry))
  view.setUint32(manifestBytes + crcBytes, crc32(data.subarray(0, -crcBytes)))
  return data
}

/** Returns undefined if the data is corrupt or not an entry. */
export function decodeEntry(data: Uint8Array): StoredEntry | undefined {
  const [kind] = data
  const hasChecksum = kind === kinds.checkedWhole || kind === kinds.checkedParts
  const content = hasChecksum ? data.subarray(0, -crcBytes) : data
  if (content.length <= headerBytes) return undefined
  const view = viewOf(data)
  if (hasChecksum && crc32(content) !== view.getUint32(content.length)) return undefined
  if (kind === kinds.whole || kind === kinds.checkedWhole) {
    const bytes = content.subarray(headerBytes)
    return { length: bytes.length, bytes, partBytes: bytes.length }
  }
  if (!hasChecksum && kind !== kinds.parts) return undefined
  if (content.length !== manifestBytes + (hasChecksum ? crcBytes : 0)) return undefined
  const sizes = { length: view.getUint32(headerBytes), partBytes: view.getUint32(headerBytes + 4) }
  if (sizes.length === 0 || sizes.partBytes === 0) return undefined
  return {
    ...sizes,
    bytes: undefined,
    ...(hasChecksum ? { crc: view.getUint32(manifestBytes) } : {}),
  }
}

/** Returns undefined if the data is too short to be an entry. */
export function appendIdOfEntry(data: Uint8Array): AppendId | undefined {
  if (data.length < headerBytes) return undefined
  const view = viewOf(data)
  const writer = view.getBigUint64(1).toString(16).padStart(16, '0')
  return { writer, number: view.getUint32(9) }
}

export function partCount({ length, partBytes: size }: Omit<StoredEntry, 'bytes'>): number {
  return Math.ceil(length / size)
}

/** Splits the entry into parts of {@link partBytes}, copying each lazily. */
export function* splitIntoParts(entry: Entry, length: number): Generator<Uint8Array> {
  let part = new Uint8Array(Math.min(partBytes, length))
  let filled = 0
  let remaining = length
  for (const buffer of entry)
    for (let at = 0; at < buffer.length; ) {
      const chunk = buffer.subarray(at, at + part.length - filled)
      part.set(chunk, filled)
      at += chunk.length
      filled += chunk.length
      if (filled < part.length) continue
      remaining -= filled
      yield part
      part = new Uint8Array(Math.min(partBytes, remaining))
      filled = 0
    }
}

export function encodeRoot(trim: number): Uint8Array {
  return utf8.encode(JSON.stringify({ format: formatVersion, trim }))
}

/** Marks the loglet as being removed. This must differ from a trim, because its entries may survive in a copy. */
export function encodeRemoved(): Uint8Array {
  return utf8.encode(JSON.stringify({ format: formatVersion, removed: true }))
}

/** Returns the trim point; undefined if the loglet is removed or has an unknown format. */
export function decodeRoot(data: Uint8Array): number | undefined {
  const { format, trim } = decodeJson(data)
  return format === formatVersion && typeof trim === 'number' ? trim : undefined
}

export function encodeFreed(freed: number): Uint8Array {
  return utf8.encode(String(freed))
}

export function decodeFreed(data: Uint8Array): number {
  return Number(fromUtf8.decode(data))
}

export interface Draft {
  readonly parts: number
  /** The tail when the write began: a lower bound for the entry's position. */
  readonly tail: number
}

export function encodeDraft({ parts, tail }: Draft): Uint8Array {
  return utf8.encode(JSON.stringify({ parts, tail }))
}

export function decodeDraft(data: Uint8Array): Draft {
  const { parts, tail } = decodeJson(data)
  return { parts: Number(parts) || 0, tail: Number(tail) || 0 }
}

/** Parses a draft name, `W.S`. */
export function appendIdOfDraft(name: string): AppendId {
  const [writer = '', number] = name.split('.')
  return { writer, number: Number(number) }
}

function writeHeader(data: Uint8Array, kind: number, { writer, number }: AppendId): void {
  const view = viewOf(data)
  view.setUint8(0, kind)
  view.setBigUint64(1, BigInt(`0x${writer}`))
  view.setUint32(9, number)
}

function decodeJson(data: Uint8Array): Record<string, unknown> {
  try {
    const value: unknown = JSON.parse(fromUtf8.decode(data))
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {}
  } catch {
    return {}
  }
}
