// The messages of the native loglet's two streams (protocol.md 9.3). All numbers are big-endian.
//
// `log.store`, opened by a sequencer with { id, store, incarnation, references? }:
//
//   store    u48 position   u48 knownTail   u32 count   count × u32 length   the entries …
//              With bit 31 of its length set, an entry is replaced by a reference: u48 request
//   ack      u48 tail: everything that was sent below it is durable
//   offer    u48 0   the server's incarnation in UTF-8: its reply to `references`, if it resolves them
//
// `log.append`, opened by a client with { id, incarnation, origin? }. `origin` is the client's incarnation, if it keeps
// its entries for references:
//
//   append   u48 request   u48 limit + 1, or 0 without a limit   the entry …
//              With bit 47 of the limit set, the entry ends its stripe unit
//   results  u48 knownTail, then for each result: u48 request   u8 kind   and by kind
//              0 committed: u48 position    1 conflict: u48 next    2 error: u16 length, `CODE message` in UTF-8
//              3 committed after padding: u48 the first position of the padding. The entry ends that stripe unit
//
// A store without entries is a commit notice. Entries are encoded without a copy, and decoded as views.

import { type Conflict, type Entry, type Position, position } from '../contract.ts'
import { entryBytes } from '../entry-size.ts'
import { ChunkReader } from '../ports/chunk-reader.ts'
import { NativeError } from './messages.ts'

/** Stands for the entry of an append that came from the receiver's process. */
export interface EntryReference {
  readonly request: number
  /** The length of the entry. */
  readonly bytes: number
}

export interface StoreMessage<T = Entry> {
  /** Position of the first entry. */
  readonly at: number
  readonly knownTail: number
  readonly entries: readonly T[]
}

/** See the contract's `appendBelow`. Without a limit it is `append`. */
export interface Append {
  readonly entry: Entry
  readonly limit?: number | undefined
  readonly endsUnit?: boolean | undefined
}

export interface AppendMessage extends Append {
  readonly request: number
}

export interface AppendResult {
  readonly request: number
  readonly outcome: Position | Padded | Conflict | NativeError
}

/** The entry has the last position of the stripe unit, after padding from this position on. */
export interface Padded {
  readonly paddedFrom: Position
}

export interface ResultsMessage {
  readonly knownTail: number
  readonly results: readonly AppendResult[]
}

export const storeEntriesMax = 8192
const errorCharsMax = 1000
const u48 = 6
const storeHeaderBytes = 2 * u48 + 4
const referenceBit = 2 ** 31
const endsUnitBit = 2 ** 47
const resultKinds = { committed: 0, conflict: 1, error: 2, padded: 3 } as const

export function isReference(entry: Entry | EntryReference): entry is EntryReference {
  return !Array.isArray(entry)
}

export function encodeStore(message: StoreMessage<Entry | EntryReference>): readonly Uint8Array[] {
  const { at, knownTail, entries } = message
  const header = Buffer.allocUnsafe(storeHeaderBytes + 4 * entries.length)
  header.writeUIntBE(at, 0, u48)
  header.writeUIntBE(knownTail, u48, u48)
  let offset = header.writeUInt32BE(entries.length, 2 * u48)
  const chunks: Uint8Array[] = [header]
  for (const entry of entries) {
    if (isReference(entry)) {
      offset = header.writeUInt32BE(referenceBit + entry.bytes, offset)
      chunks.push(encodeU48(entry.request))
    } else {
      offset = header.writeUInt32BE(entryBytes(entry), offset)
      for (const buffer of entry) chunks.push(buffer)
    }
  }
  return chunks
}

/** @throws {NativeError} */
export function decodeStore(chunks: readonly Buffer[]): StoreMessage<Entry | EntryReference> {
  const input = new ChunkReader(chunks)
  requireBytes(input, storeHeaderBytes)
  const at = input.uint(u48)
  const knownTail = input.uint(u48)
  const count = input.uint(4)
  if (count > storeEntriesMax) throw malformed(`${count} entries exceed ${storeEntriesMax}`)
  requireBytes(input, 4 * count)
  const lengths: number[] = []
  while (lengths.length < count) lengths.push(input.uint(4))
  const entries = lengths.map(length => {
    if (length === 0) throw malformed('an entry is empty')
    requireBytes(input, length < referenceBit ? length : u48)
    if (length < referenceBit) return input.views(length)
    return { request: input.uint(u48), bytes: length - referenceBit }
  })
  if (input.remaining > 0) throw malformed(`${input.remaining} bytes follow its entries`)
  return { at, knownTail, entries }
}

export function encodeAck(tail: number): readonly Uint8Array[] {
  return [encodeU48(tail)]
}

export function encodeOffer(incarnation: string): readonly Uint8Array[] {
  return [encodeU48(0), Buffer.from(incarnation)]
}

/** The incarnation, or undefined if the message is not an offer. */
export function decodeOffer(bytes: Buffer): string | undefined {
  const isOffer = bytes.length > u48 && readUint(bytes, 0, u48) === 0
  return isOffer ? bytes.toString('utf8', u48) : undefined
}

/** @throws {NativeError} */
export function decodeAck(bytes: Buffer): number {
  requireEnd(bytes, u48)
  return readUint(bytes, 0, u48)
}

export function encodeAppend(message: AppendMessage): readonly Uint8Array[] {
  const { request, limit = -1, endsUnit, entry } = message
  const header = Buffer.allocUnsafe(2 * u48)
  header.writeUIntBE(request, 0, u48)
  header.writeUIntBE(limit + 1 + (endsUnit ? endsUnitBit : 0), u48, u48)
  return [header, ...entry]
}

/** @throws {NativeError} */
export function decodeAppend(chunks: readonly Buffer[]): AppendMessage {
  const input = new ChunkReader(chunks)
  if (input.remaining <= 2 * u48) throw malformed('an entry is empty')
  const request = input.uint(u48)
  const condition = input.uint(u48)
  const limit = condition % endsUnitBit
  return {
    request,
    limit: limit === 0 ? undefined : limit - 1,
    endsUnit: condition >= endsUnitBit,
    entry: input.views(input.remaining),
  }
}

export function encodeResults({ knownTail, results }: ResultsMessage): readonly Uint8Array[] {
  return [encodeU48(knownTail), ...results.map(encodeResult)]
}

function encodeResult({ request, outcome }: AppendResult): Buffer {
  const text =
    outcome instanceof NativeError
      ? Buffer.from(`${outcome.code} ${outcome.message.slice(0, errorCharsMax)}`)
      : undefined
  const bytes = Buffer.allocUnsafe(u48 + 1 + (text === undefined ? u48 : 2 + text.length))
  bytes.writeUIntBE(request, 0, u48)
  if (text !== undefined) {
    bytes[u48] = resultKinds.error
    text.copy(bytes, bytes.writeUInt16BE(text.length, u48 + 1))
  } else if (typeof outcome === 'number') {
    bytes[u48] = resultKinds.committed
    bytes.writeUIntBE(outcome, u48 + 1, u48)
  } else if ('paddedFrom' in outcome) {
    bytes[u48] = resultKinds.padded
    bytes.writeUIntBE(outcome.paddedFrom, u48 + 1, u48)
  } else {
    bytes[u48] = resultKinds.conflict
    bytes.writeUIntBE((outcome as Conflict).next, u48 + 1, u48)
  }
  return bytes
}

/** @throws {NativeError} */
export function decodeResults(bytes: Buffer): ResultsMessage {
  const knownTail = readUint(bytes, 0, u48)
  const results: AppendResult[] = []
  let offset = u48
  while (offset < bytes.length) {
    const request = readUint(bytes, offset, u48)
    const kind = readUint(bytes, offset + u48, 1)
    offset += u48 + 1
    if (kind === resultKinds.error) {
      const end = offset + 2 + readUint(bytes, offset, 2)
      const [code = '', ...words] = bytes.toString('utf8', offset + 2, end).split(' ')
      results.push({ request, outcome: new NativeError(code, words.join(' ')) })
      offset = end
      continue
    }
    const at = position(readUint(bytes, offset, u48))
    if (kind === resultKinds.conflict) results.push({ request, outcome: { next: at } })
    else if (kind === resultKinds.committed && at < knownTail)
      results.push({ request, outcome: at })
    else if (kind === resultKinds.padded && at < knownTail)
      results.push({ request, outcome: { paddedFrom: at } })
    else throw malformed(`result ${kind} at position ${at} is invalid at the tail ${knownTail}`)
    offset += u48
  }
  requireEnd(bytes, offset)
  return { knownTail, results }
}

function encodeU48(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(u48)
  bytes.writeUIntBE(value, 0, u48)
  return bytes
}

function requireBytes(input: ChunkReader, length: number): void {
  if (length > input.remaining) throw malformed(`${length - input.remaining} bytes are missing`)
}

function readUint(bytes: Buffer, offset: number, length: number): number {
  if (offset + length > bytes.length) throw malformed(`${bytes.length} bytes are too few`)
  return bytes.readUIntBE(offset, length)
}

function requireEnd(bytes: Buffer, end: number): void {
  if (end !== bytes.length) throw malformed(`it has ${bytes.length} bytes instead of ${end}`)
}

function malformed(reason: string): NativeError {
  return new NativeError('INVALID_REQUEST', `malformed stream message: ${reason}`)
}
