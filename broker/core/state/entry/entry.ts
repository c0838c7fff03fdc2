// The encoding of a log entry, which is one group commit of the broker (architecture.md 5.1). All big-endian.
//
//   versions 1 and 2:   header   commands (command-format.ts) …
//   version 3:          head prefix (loglets/entry-head.ts)   header   commands …   body: detached batches …
//
//   header:   0 u8 magic 0xE1   1 u8 version   2 u16 flags   4 u32 command count
//             8 u64 session     16 u64 sequence   24 u64 stamp, ms
//             flags: bit 0: opens a session; bit 1, in version 3: rebalances as version 2 does
//
// In version 2, consumer groups are rebalanced once per entry; in version 1, once per command. In version 3, apply
// needs only the head, so other brokers do not download the records. An unknown version or type stops the node,
// because guessing would make brokers diverge.
//
// Large batches remain views of the request frame, so they reach `writev` without a copy.

import { entryBytesMax } from '../../../../loglets/contract.ts'
import {
  headLength,
  headOf,
  headPrefixBytes,
  writeHeadPrefix,
} from '../../../../loglets/entry-head.ts'
import { joinBytes } from '../../../../wire/bytes/join-bytes.ts'
import { viewOf } from '../../../../wire/bytes/view.ts'
import type { Command, EntryHeader, LocatedCommand, ParsedEntry } from '../commands.ts'
import { commandHeaderBytes, EntryFormatError, produceHeaderBytes } from './command-format.ts'
import { CommandParser, safeU64 } from './command-parser.ts'
import {
  batchesOf,
  commandBytes,
  detachableBytes,
  summariesBytes,
  writeCommand,
} from './command-writer.ts'
import { copyBelowBytes, EntryWriter } from './entry-writer.ts'

const magic = 0xe1
const firstVersion = 1
const batchedRebalanceVersion = 2
const headVersion = 3
const flagOpens = 1
const flagTogether = 2
export const entryHeaderBytes = 32
/** A typical size of commands other than `produce`. */
const otherCommandBytes = 256

export interface EncodedEntry {
  /** The header and commands. Large batches are views of the caller's buffers. */
  readonly buffers: Uint8Array[]
  readonly bytes: number
  readonly parsed: ParsedEntry
}

/** Encodes one entry in version 1 or 2. Only small batches are copied. */
export function encodeEntry(header: EntryHeader, commands: readonly Command[]): EncodedEntry {
  const writer = new EntryWriter(expectedChunkBytes(commands))
  const version = header.together === true ? batchedRebalanceVersion : firstVersion
  writeHeader(writer, version, header, commands.length)
  const located = commands.map(command => ({ command, batchStarts: writeCommand(writer, command) }))
  const buffers = writer.finish()
  const bytes = writer.position
  return { buffers, bytes, parsed: { header, bytes, commands: located, head: buffers } }
}

/** Encodes one entry in version 3, unless it would have no body or be too large. */
export function encodeEntryWithHead(
  header: EntryHeader,
  commands: readonly Command[],
): EncodedEntry {
  const detached = commands.map(detachableBytes)
  let bytes = headPrefixBytes + entryHeaderBytes
  let bodyBytes = 0
  commands.forEach((command, i) => {
    bytes += commandBytes(command) + (detached[i] === 0 ? 0 : summariesBytes(command))
    bodyBytes += detached[i] as number
  })
  if (bodyBytes === 0 || bytes > entryBytesMax) return encodeEntry(header, commands)
  const writer = new EntryWriter(bytes - bodyBytes)
  const body = new EntryWriter(copiedBytes(commands), bytes - bodyBytes)
  writer.bytes(emptyPrefix)
  writeHeader(writer, headVersion, header, commands.length)
  const located = commands.map((command, i) => ({
    command,
    batchStarts: writeCommand(writer, command, detached[i] === 0 ? undefined : body),
  }))
  const parts = writer.finish()
  const head = parts.length === 1 ? (parts[0] as Uint8Array) : joinBytes(parts)
  writeHeadPrefix(head)
  const parsed = { header, bytes, commands: located, head: [head] }
  return { buffers: [head, ...body.finish()], bytes, parsed }
}

const emptyPrefix = new Uint8Array(headPrefixBytes)

function writeHeader(
  writer: EntryWriter,
  version: number,
  { session, sequence, stamp, together }: EntryHeader,
  commands: number,
): void {
  const isFlagged = version === headVersion && together === true
  writer.reserve(entryHeaderBytes)
  writer.u8(magic)
  writer.u8(version)
  writer.u16((session < 0 ? flagOpens : 0) + (isFlagged ? flagTogether : 0))
  writer.u32(commands)
  writer.u64(Math.max(session, 0))
  writer.u64(sequence)
  writer.u64(stamp)
}

/** The bytes that the writer will copy: an upper bound for `produce`, and a guess for other commands. */
function expectedChunkBytes(commands: readonly Command[]): number {
  let bytes = entryHeaderBytes
  for (const command of commands) {
    const length = command.type === 'produce' ? command.batch.length : otherCommandBytes
    bytes += commandHeaderBytes + produceHeaderBytes + 8 + (length < copyBelowBytes ? length : 0)
  }
  return bytes
}

function copiedBytes(commands: readonly Command[]): number {
  let bytes = 0
  for (const command of commands)
    for (const { batch } of batchesOf(command))
      if (batch.length < copyBelowBytes) bytes += batch.length
  return bytes
}

/** Parses an entry, or only its head. Batches that are not detached are views of `bytes`. @throws EntryFormatError */
export function parseEntry(bytes: Uint8Array): ParsedEntry {
  try {
    return parse(bytes)
  } catch (cause) {
    if (cause instanceof EntryFormatError) throw cause
    // A read past the end, or an invalid batch or map.
    throw new EntryFormatError(`corrupt entry: ${(cause as Error).message}`, { cause })
  }
}

function parse(entry: Uint8Array): ParsedEntry {
  const hasHead = headLength(entry) !== undefined
  const head = hasHead ? headOf(entry) : entry
  if (head === undefined) throw new EntryFormatError('the head of the entry fails its checksum')
  const start = hasHead ? headPrefixBytes : 0
  const view = viewOf(head.subarray(start))
  const header = parseHeader(view, hasHead)
  const parser = new CommandParser(head, start + entryHeaderBytes)
  const commands: LocatedCommand[] = []
  for (let n = view.getUint32(4); n > 0; n--) commands.push(parser.next())
  if (parser.at !== head.length)
    throw new EntryFormatError(`entry has ${head.length - parser.at} trailing bytes`)
  const bytes = parser.bodyEnd
  const isHeadOnly = hasHead && entry.length === head.length
  if (!isHeadOnly && entry.length !== bytes)
    throw new EntryFormatError(`entry has ${entry.length} bytes, but its commands need ${bytes}`)
  return { header, bytes, commands, head: [head] }
}

function parseHeader(view: DataView, hasHead: boolean): EntryHeader {
  if (view.byteLength < entryHeaderBytes || view.getUint8(0) !== magic)
    throw new EntryFormatError('not a Logloom entry: bad magic')
  const version = view.getUint8(1)
  if (version < firstVersion || version > headVersion)
    throw new EntryFormatError(
      `entry version ${version} is newer than this broker supports (${headVersion})`,
    )
  if (hasHead !== (version === headVersion))
    throw new EntryFormatError(`an entry of version ${version} has ${hasHead ? 'a' : 'no'} head`)
  const flags = view.getUint16(2)
  const isTogether = hasHead ? (flags & flagTogether) !== 0 : version === batchedRebalanceVersion
  return {
    session: (flags & flagOpens) === 0 ? safeU64(view, 8) : -1,
    sequence: safeU64(view, 16),
    stamp: safeU64(view, 24),
    ...(isTogether ? { together: true } : {}),
  }
}

/** The proposer's time, from the header of a whole entry. */
export function stampOf(entry: Uint8Array): number {
  const start = headLength(entry) === undefined ? 0 : headPrefixBytes
  return parseHeader(viewOf(entry.subarray(start)), start > 0).stamp
}

/** Whether the entry holds only relocated or restored batches. */
export function hasOnlyOldBatches({ commands }: ParsedEntry): boolean {
  return commands.every(({ command: { type } }) => type === 'relocate' || type === 'restoreBatches')
}

/** Number of records that an entry appends. */
export function recordsIn(entry: EncodedEntry): number {
  let records = 0
  for (const { command } of entry.parsed.commands) {
    if (command.type === 'produce') records += command.header.count
    else if (command.type === 'publish') for (const b of command.batches) records += b.header.count
    else if (command.type === 'restoreBatches')
      for (const { header } of command.items) records += header?.count ?? 0
  }
  return records
}
