// The JSON form of a record, shared by the HTTP API and the CLI.
//
//   {"key": "user-7", "value": {"total": 42}, "headers": {"trace": "a1"}, "partition": 0, "timestamp": 1767225600000}
//
// Valid UTF-8 is a string; other bytes are `{"base64": "…"}`. Any other key or value is stored as its JSON source, so
// numbers keep their precision. `headers` has one value per name; if that would lose a header or their order,
// `headerList` also lists all of them as `[name, value]` pairs. Input may have `topic` and `offset`, which are ignored,
// so a consumed record can be produced again.

import { isUtf8 } from 'node:buffer'
import { earlyTimestampHint, noTimestamp } from '../../../wire/batches/early-timestamp.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { optUint } from '../../../wire/frames/fields.ts'
import { parseIsoTime, parseTimestamp } from '../../../wire/text/iso-time.ts'
import {
  hasAsciiAt,
  type JsonMember,
  JsonScanner,
  skipWhitespace,
} from '../../../wire/text/json-scanner.ts'
import { minifyJson } from '../../../wire/text/json-text.ts'

export type JsonBytes = string | { readonly base64: string } | null

/** Encodes a key, a value or a header value. */
export function jsonBytes(bytes: Uint8Array | null): JsonBytes {
  if (bytes === null) return null
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  return isUtf8(buffer) ? buffer.toString('utf8') : { base64: buffer.toString('base64') }
}

/** The fields `headers` and, if needed, `headerList`. */
export function jsonHeaders(entries: readonly (readonly [string, Uint8Array])[]): object {
  const headerList = entries.map(([name, bytes]) => [name, jsonBytes(bytes)] as const)
  const headers = Object.fromEntries(headerList)
  return fitsObject(entries) ? { headers } : { headers, headerList }
}

/** Whether an object keeps all these headers, and their order. It moves integer-like keys to the front. */
export function fitsObject(entries: readonly (readonly [string, unknown])[]): boolean {
  if (entries.length < 2) return true
  const names = Object.keys(Object.fromEntries(entries))
  return entries.every(([name], i) => name === names[i])
}

/** The string inside `{"base64": "…"}`, or undefined for any other value. */
export function base64In(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined
  const { base64 } = value as { readonly base64?: unknown }
  return typeof base64 === 'string' && Object.keys(value).length === 1 ? base64 : undefined
}

type Header = readonly [name: string, value: string | Uint8Array]

export interface JsonRecord {
  readonly key: string | Uint8Array | null
  readonly value: string | Uint8Array | null
  readonly headers?: readonly Header[]
  readonly timestamp?: number
  readonly partition?: number
}

export interface ParseOptions {
  readonly unknownFieldHint: string
  /** Gets each field that a record does not have, with the source of its value. @returns whether it is allowed */
  readonly acceptsField?: (name: string, source: string) => boolean
  /** Whether a key or value that is stored as JSON loses the whitespace between its tokens. */
  readonly minifies?: boolean
}

const fields = 'value key headers partition timestamp headerList topic offset'.split(' ')
const listedFields = 'topic, partition, offset, timestamp, key, value, headers, headerList'
const example = '{"key": "user-7", "value": "text", "headers": {"name": "text"}}'
const quotedLengthMax = 60
/** A longer source cannot be a number or a time, and is not parsed. */
const scalarLengthMax = 100
const ascii = { quote: 0x22, backslash: 0x5c, n: 0x6e, brace: 0x7b, bracket: 0x5b } as const

/** The scan of one record, which finds its fields while it validates the JSON. */
export class JsonRecordScan {
  /** The caller runs it until it is done. */
  readonly scanner: JsonScanner
  private readonly bytes: Buffer
  private readonly options: ParseOptions
  /** In the order of `fields`. */
  private readonly members: (JsonMember | undefined)[] = fields.map(() => undefined)
  private unknownField: string | undefined

  /** The record starts at `from`. The bytes MUST be UTF-8. */
  constructor(bytes: Buffer, from: number, to: number, options: ParseOptions) {
    this.bytes = bytes
    this.options = options
    const visit = bytes[from] === ascii.brace ? (member: JsonMember) => this.add(member) : undefined
    this.scanner = new JsonScanner(bytes, from, to, visit)
  }

  /**
   * Call it once the scanner has found a valid object. Keys and values may be views of the bytes. It yields within
   * large headers, so that the caller can use time slices. `label` names the record in errors, such as "line 3".
   * @throws INVALID_REQUEST, NUMBER_OUT_OF_RANGE
   */
  *record(label: string): Generator<void, JsonRecord, void> {
    const { bytes, members, unknownField } = this
    const [value, key, headerMap, partitionField, time, headerList] = members
    if (unknownField !== undefined) {
      const hint = `valid fields: ${listedFields}; ${this.options.unknownFieldHint}`
      throw invalid(label, `unknown field ${quote(unknownField)}`, hint)
    }
    if (value === undefined) {
      const hint = `expected ${example}; a null value is a tombstone`
      throw invalid(label, 'missing field "value"', hint)
    }
    const list = headerList ?? headerMap
    const headers = list && (yield* parseHeaders(bytes, list, list === headerList, label))
    const partition =
      partitionField &&
      optUint({ op: label, partition: scalarOf(sourceOf(bytes, partitionField)) }, 'partition')
    const timestamp = time && parseTime(sourceOf(bytes, time), label)
    const record: { -readonly [Name in keyof JsonRecord]: JsonRecord[Name] } = {
      key: this.contentOf(key, label, 'key'),
      value: this.contentOf(value, label, 'value'),
    }
    if (headers !== undefined && headers.length > 0) record.headers = headers
    if (timestamp !== undefined) record.timestamp = timestamp
    if (partition !== undefined) record.partition = partition
    return record
  }

  private add(member: JsonMember): void {
    const { bytes } = this
    const { nameFrom, nameTo } = member
    let index = fields.findIndex(
      name => name.length === nameTo - nameFrom - 2 && hasAsciiAt(bytes, nameFrom + 1, name),
    )
    if (index < 0) {
      const name = stringAt(bytes, nameFrom, nameTo)
      index = fields.indexOf(name)
      if (index < 0 && this.options.acceptsField?.(name, sourceOf(bytes, member)) !== true)
        this.unknownField ??= name
    }
    // A null field counts as absent, except for a tombstone.
    if (index >= 0)
      this.members[index] = index > 0 && bytes[member.from] === ascii.n ? undefined : member
  }

  private contentOf(
    member: JsonMember | undefined,
    label: string,
    field: string,
  ): JsonRecord['key'] {
    const { bytes } = this
    if (member === undefined || bytes[member.from] === ascii.n) return null
    const content = stringOrBytes(bytes, member, label, field)
    if (content !== undefined) return content
    const minifies = member.hasWhitespace && this.options.minifies === true
    return minifies ? minifyJson(sourceOf(bytes, member)) : slice(bytes, member.from, member.to)
  }
}

/** `mustBeList`: the field is `headerList`. */
function* parseHeaders(
  bytes: Buffer,
  { from, to }: JsonMember,
  mustBeList: boolean,
  label: string,
): Generator<void, readonly Header[], void> {
  const isList = bytes[from] === ascii.bracket
  if (!isList && mustBeList) throw notPairs(label)
  if (!isList && bytes[from] !== ascii.brace) throw invalid(label, 'headers must be an object')
  // In an object, the last of several equal names wins.
  const headers = new Map<string | number, Header>()
  const scanner = new JsonScanner(bytes, from, to, member => {
    const [name, content] = isList
      ? pairOf(bytes, member, label)
      : [stringAt(bytes, member.nameFrom, member.nameTo), member]
    const value = stringOrBytes(bytes, content, label, `header ${name.slice(0, quotedLengthMax)}`)
    if (value === undefined)
      throw invalid(label, 'header values must be strings or {"base64": "…"}')
    headers.set(isList ? headers.size : name, [name, value])
  })
  while (!scanner.step()) yield
  return [...headers.values()]
}

/** The name and the value of a `[name, value]`. */
function pairOf(bytes: Buffer, pair: JsonMember, label: string): [string, JsonMember] {
  const [name, value, extra] =
    bytes[pair.from] === ascii.bracket ? firstMembers(bytes, pair, 3) : []
  if (name === undefined || bytes[name.from] !== ascii.quote || value === undefined || extra)
    throw notPairs(label)
  return [stringAt(bytes, name.from, name.to), value]
}

const notPairs = (label: string): LogloomError =>
  invalid(label, 'headerList must be a list of pairs', 'expected [["name", "text"]]')

/** The content of a string or of `{"base64": "…"}`; undefined for other values. */
function stringOrBytes(
  bytes: Buffer,
  member: JsonMember,
  label: string,
  field: string,
): string | Uint8Array | undefined {
  const { from, to, hasEscape } = member
  if (bytes[from] === ascii.quote)
    return hasEscape ? stringAt(bytes, from, to) : slice(bytes, from + 1, to - 1)
  if (!mayBeBase64(bytes, from)) return undefined
  const [only, extra] = firstMembers(bytes, member, 2)
  if (only === undefined || extra !== undefined || bytes[only.from] !== ascii.quote)
    return undefined
  if (stringAt(bytes, only.nameFrom, only.nameTo) !== 'base64') return undefined
  const decoded = decodeBase64(stringAt(bytes, only.from, only.to))
  if (decoded !== undefined) return decoded
  throw invalid(
    label,
    `${field} is not base64`,
    'use an alphabet of RFC 4648, section 4 or 5; to store this JSON itself, put it in a string',
  )
}

/** False if the first bytes of the valid JSON value at `from` show that it is not `{"base64": "…"}`. */
export function mayBeBase64(bytes: Uint8Array, from: number): boolean {
  if (bytes[from] !== ascii.brace) return false
  const name = '"base64"'
  const at = skipWhitespace(bytes, from + 1, bytes.length)
  for (let i = 0; i < name.length; i++)
    if (bytes[at + i] !== name.charCodeAt(i)) return bytes[at + i] === ascii.backslash
  return true
}

function firstMembers(bytes: Buffer, { from, to }: JsonMember, count: number): JsonMember[] {
  const members: JsonMember[] = []
  const scanner = new JsonScanner(bytes, from, to, member => void members.push(member))
  while (members.length < count && !scanner.step(1)) continue
  return members
}

/** Decodes the valid JSON string in `[from, to)`. */
function stringAt(bytes: Buffer, from: number, to: number): string {
  const text = bytes.toString('utf8', from + 1, to - 1)
  return text.includes('\\') ? (JSON.parse(`"${text}"`) as string) : text
}

const sourceOf = (bytes: Buffer, { from, to }: JsonMember): string =>
  bytes.toString('utf8', from, to)

/** Faster than `subarray`, which has to look up the array's species. */
const slice = (bytes: Buffer, from: number, to: number): Uint8Array =>
  new Uint8Array(bytes.buffer, bytes.byteOffset + from, to - from)

/** Accepts both alphabets of RFC 4648, with or without padding and line breaks; undefined for anything else. */
function decodeBase64(text: string): Uint8Array | undefined {
  const joined = text.replaceAll(/[\r\n]/g, '')
  // Node skips invalid characters, so detect them by re-encoding.
  const bytes = Buffer.from(joined, 'base64')
  const digits = bytes.toString('base64url')
  const entries = joined.replaceAll('+', '-').replaceAll('/', '_')
  return entries.startsWith(digits) && /^=*$/.test(entries.slice(digits.length)) ? bytes : undefined
}

function parseTime(source: string, label: string): number | undefined {
  const value = scalarOf(source)
  const text = typeof value === 'string' || typeof value === 'number' ? String(value) : source
  const timestamp = parseTimestamp(text)
  if (timestamp !== undefined) return timestamp
  if (value === noTimestamp) return undefined
  if (/^-\d+$/.test(text) || (parseIsoTime(text) ?? 0) < 0)
    throw invalid(label, `timestamp ${quote(text)} is before 1970`, earlyTimestampHint)
  const hint = 'use milliseconds since 1970, or ISO 8601: "2026-01-31T08:00:00Z"'
  throw invalid(label, `timestamp ${quote(text)} is not a valid time`, hint)
}

function scalarOf(source: string): unknown {
  return source.length <= scalarLengthMax ? JSON.parse(source) : source.slice(0, scalarLengthMax)
}

const quote = (text: string): string => JSON.stringify(text.slice(0, quotedLengthMax))

function invalid(label: string, problem: string, hint = `expected ${example}`): LogloomError {
  return new LogloomError('INVALID_REQUEST', `${label}: ${problem}`, {}, { hint })
}
