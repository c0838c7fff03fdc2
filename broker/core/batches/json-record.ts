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
import { elementsOf, entriesOf } from '../../../wire/text/json-text.ts'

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
  // JavaScript objects move integer-like keys to the front.
  const names = headerList.length < 2 ? undefined : Object.keys(headers)
  const isLossless = names === undefined || headerList.every(([name], i) => name === names[i])
  return isLossless ? { headers } : { headers, headerList }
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
  /** Names the record in errors, such as "line 3". */
  readonly label: string
  readonly unknownFieldHint: string
  /** Additional fields that are not an error. */
  readonly ignoredFields?: readonly string[]
  /** Transforms the source of a key or value that is stored as JSON. Default: keep it verbatim. */
  readonly format?: (source: string) => string
}

const fields = 'topic partition offset timestamp key value headers headerList'.split(' ')
const example = '{"key": "user-7", "value": "text", "headers": {"name": "text"}}'
const quotedLengthMax = 60
/** A longer source cannot be a number or a time, and is not parsed. */
const scalarLengthMax = 100

/**
 * Parses `source`, which MUST be a valid JSON object without surrounding whitespace. Yields after each header, so that
 * the caller can use time slices.
 * @throws INVALID_REQUEST, NUMBER_OUT_OF_RANGE
 */
export function* parseJsonRecord(
  source: string,
  { label, unknownFieldHint, ignoredFields, format }: ParseOptions,
): Generator<void, JsonRecord, void> {
  const sources = new Map<string, string>()
  for (const [name, member] of entriesOf(source)) {
    if (!fields.includes(name) && ignoredFields?.includes(name) !== true)
      throw invalid(
        label,
        `unknown field ${quote(name)}`,
        `valid fields: ${fields.join(', ')}; ${unknownFieldHint}`,
      )
    // A null field counts as absent, except for a tombstone.
    if (member === 'null' && name !== 'value') sources.delete(name)
    else sources.set(name, member)
  }
  if (!sources.has('value'))
    throw invalid(
      label,
      'missing field "value"',
      `expected ${example}; a null value is a tombstone`,
    )
  const bytesOf = (name: string): string | Uint8Array | null => {
    const member = sources.get(name) ?? 'null'
    if (member === 'null') return null
    return stringOrBytes(member, label, name) ?? format?.(member) ?? member
  }
  const headers = yield* parseHeaders(sources, label)
  const partition = optUint(
    { op: label, partition: scalarOf(sources.get('partition')) },
    'partition',
  )
  const time = sources.get('timestamp')
  const timestamp = time === undefined ? undefined : parseTime(time, label)
  return {
    key: bytesOf('key'),
    value: bytesOf('value'),
    ...(headers.length === 0 ? {} : { headers }),
    ...(timestamp === undefined ? {} : { timestamp }),
    ...(partition === undefined ? {} : { partition }),
  }
}

function* parseHeaders(
  sources: ReadonlyMap<string, string>,
  label: string,
): Generator<void, readonly Header[], void> {
  const source = sources.get('headerList') ?? sources.get('headers') ?? '{}'
  const isList = sources.has('headerList') || source.startsWith('[')
  if (!isList && !source.startsWith('{')) throw invalid(label, 'headers must be an object')
  // In an object, the last of several equal names wins.
  const headers = new Map<string | number, Header>()
  for (const [name, member] of isList ? pairsOf(source, label) : entriesOf(source)) {
    const value = stringOrBytes(member, label, `header ${name.slice(0, quotedLengthMax)}`)
    if (value === undefined)
      throw invalid(label, 'header values must be strings or {"base64": "…"}')
    headers.set(isList ? headers.size : name, [name, value])
    yield
  }
  return [...headers.values()]
}

/** The names and value sources in a list of `[name, value]`. */
function* pairsOf(list: string, label: string): Generator<readonly [name: string, source: string]> {
  const malformed = (): Error =>
    invalid(label, 'headerList must be a list of pairs', 'expected [["name", "text"]]')
  if (!list.startsWith('[')) throw malformed()
  for (const pair of elementsOf(list)) {
    const [name = '', value, extra] = pair.trimStart().startsWith('[') ? elementsOf(pair) : []
    if (!name.trimStart().startsWith('"') || value === undefined || extra !== undefined)
      throw malformed()
    yield [JSON.parse(name) as string, value.trim()]
  }
}

/** A string, or the bytes of `{"base64": "…"}`; undefined for other values. */
function stringOrBytes(
  source: string,
  label: string,
  field: string,
): string | Uint8Array | undefined {
  if (source.startsWith('"')) return JSON.parse(source) as string
  if (!source.startsWith('{')) return undefined
  const entries = entriesOf(source)
  const [name, text] = entries.next().value ?? []
  if (name !== 'base64' || text?.startsWith('"') !== true || entries.next().done !== true)
    return undefined
  const bytes = decodeBase64(JSON.parse(text) as string)
  if (bytes !== undefined) return bytes
  throw invalid(
    label,
    `${field} is not base64`,
    'use an alphabet of RFC 4648, section 4 or 5; to store this JSON itself, put it in a string',
  )
}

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

function scalarOf(source: string | undefined): unknown {
  if (source === undefined) return undefined
  return source.length <= scalarLengthMax ? JSON.parse(source) : source.slice(0, scalarLengthMax)
}

const quote = (text: string): string => JSON.stringify(text.slice(0, quotedLengthMax))

function invalid(label: string, problem: string, hint = `expected ${example}`): LogloomError {
  return new LogloomError('INVALID_REQUEST', `${label}: ${problem}`, {}, { hint })
}
