// Decodes record keys, values and headers.
//
// Invalid UTF-8 is never decoded to replacement characters. It stays bytes, so an application that ignores, logs or
// forwards it keeps working, and one that converts it to a string gets an error. Equal binary keys are interned, so
// `===`, `Map` and `Set` treat them like strings.

import { invalidRequest } from '../../wire/errors.ts'
import { LogloomError } from '../../wire/index.ts'
import { interner } from '../../wire/intern.ts'
import { warnOnce } from '../../wire/text/did-you-mean.ts'
import { parseJson } from '../../wire/text/parse-json.ts'
import { jsonDeserializers, jsonNull } from '../base/json-null.ts'
import type { PartitionOffset } from '../base/positions.ts'

/** How to decode an untyped topic's values. `text` means UTF-8. */
export type ReadAs = 'bytes' | 'text' | 'json'

/** The options that choose a decoder. */
export interface DecodeOptions {
  /** How to decode values. Default: the typed topic's codec, otherwise `'text'`. */
  readonly as?: ReadAs
  /**
   * How to decode keys. Default: `'text'`, or `'bytes'` with `as: 'bytes'`. With `'text'`, a key that is not valid
   * UTF-8 stays a `Uint8Array`: you can forward it unchanged, but converting it to a string throws.
   */
  readonly keyAs?: 'bytes' | 'text'
}

export const decodeOptionNames = { as: ['text', 'json', 'bytes'], keyAs: ['text', 'bytes'] }

/** Decoding functions, which are never called for null. */
export interface Decoder {
  readonly key: (bytes: Uint8Array) => unknown
  readonly value: (bytes: Uint8Array) => unknown
  /** Called at the end of a stream. @throws if its last value is incomplete */
  readonly end?: (() => void) | undefined
}

/** A topic name, or the part of a typed topic that reading needs. */
export type ReadableTopic =
  | string
  | (Pick<Decoder, 'end'> & { readonly name: string; readonly deserialize: Decoder['value'] })

const lenient = new TextDecoder('utf-8', { ignoreBOM: true })
const strict = new TextDecoder('utf-8', { ignoreBOM: true, fatal: true })
const encoder = new TextEncoder()

/** Like {@link rowDecoderOf}, for records, in which only a tombstone has the value `null`. */
export function decoderOf(topic: ReadableTopic, options: DecodeOptions): Decoder {
  const decoder = rowDecoderOf(topic, options)
  const { value, end } = decoder
  // A stream has no tombstones.
  const isJson = options.as === 'json' || (jsonDeserializers.has(value) && end === undefined)
  if (!isJson) return decoder
  return {
    key: decoder.key,
    value: bytes => {
      const decoded = value(bytes)
      return decoded === null ? jsonNull : decoded
    },
  }
}

/** The decoder for a table or topic: its codec, unless `as` overrides it. */
export function rowDecoderOf(topic: ReadableTopic, { as, keyAs }: DecodeOptions): Decoder {
  const name = typeof topic === 'string' ? topic : topic.name
  const key =
    (keyAs ?? as) === 'bytes' ? unchanged : textDecoder(`a key of ${name}`, "use keyAs: 'bytes'")
  if (as === 'bytes') return { key, value: unchanged }
  if (as === 'json') return { key, value: bytes => parseJson(strict.decode(bytes), bytes) }
  if (as === undefined && typeof topic !== 'string')
    return { key, value: topic.deserialize, end: topic.end }
  return { key, value: textDecoder(`a value of ${name}`, "use as: 'bytes'") }
}

/**
 * The first value of the named header, decoded like a key but with any byte order mark stripped. Of a dead letter's
 * headers it is the last value, because releases up to 0.23.0 added them again for each failure.
 */
export function headerText(
  headers: readonly (readonly [string, Uint8Array])[],
  name: string,
): string | undefined {
  const isNamed = (header: (typeof headers)[number]): boolean => header[0] === name
  const found = name.startsWith('__dlq.errors.') ? headers.findLast(isNamed) : headers.find(isNamed)
  const text =
    found && textDecoder(`header ${name}`, 'read its bytes from record.headers')(found[1])
  return typeof text === 'string' && text.startsWith('\uFEFF') ? text.slice(1) : text
}

/** Decodes UTF-8, or returns undefined if the bytes are invalid. */
export function decodeUtf8(bytes: Uint8Array): string | undefined {
  // A fatal decoder would throw for each binary key, which is many times slower.
  const text = lenient.decode(bytes)
  if (!text.includes('\uFFFD')) return text
  const encoded = encoder.encode(text)
  const isSame = encoded.length === bytes.length && encoded.every((byte, i) => byte === bytes[i])
  return isSame ? text : undefined
}

export function undecodable(at: PartitionOffset, cause: unknown, hint: string): LogloomError {
  const { topic, partition, offset } = at
  return decodingError(`${topic}-${partition}@${offset}`, { topic, partition, offset }, cause, hint)
}

/** The error for the value of a record or row. It includes the fields that a schema has rejected. */
export function decodingError(
  source: string,
  details: object,
  cause: unknown,
  hint: string,
): LogloomError {
  const rejection = cause instanceof LogloomError && 'issues' in cause.details ? cause : undefined
  const message = `the value of ${source} cannot be decoded${rejection ? `: ${rejection.message}` : ''}`
  return new LogloomError(
    'INVALID_REQUEST',
    message,
    { ...rejection?.details, ...details },
    { cause, hint },
  )
}

const unchanged = (bytes: Uint8Array): Uint8Array => bytes

/** The result is typed as the string that the application expects. It is bytes only if that expectation is wrong. */
function textDecoder(what: string, hint: string): (bytes: Uint8Array) => string {
  const message = `${what} is not UTF-8 text`
  const throwNotText = (): never => {
    throw invalidRequest(message, { hint })
  }
  return bytes => {
    const text = decodeUtf8(bytes)
    if (text !== undefined) return text
    warnOnce('binary', what, () => `${message}, so it is returned as bytes: ${hint}`)
    // Copy, because applications retain strings freely, and a view would keep the whole batch in memory.
    const copy = (): Uint8Array =>
      Object.defineProperty(new Uint8Array(bytes), 'toString', { value: throwNotText })
    if (bytes.length > internedBytesMax) return copy() as unknown as string
    const id = Reflect.apply(String.fromCharCode, undefined, bytes) as string
    return intern(id, copy) as unknown as string
  }
}

/** Longer byte arrays are payloads, not identifiers. */
const internedBytesMax = 1024
const intern = /* @__PURE__ */ interner<Uint8Array>()
