// Rows, and the conversion of their keys and values to and from bytes.
//
// Values are decoded as for `client.read`, and encoded so that the same table handle reads back what it wrote. Unlike
// in a record, `null` is not a tombstone. Bytes are copied in both directions.

import { abortable } from '../../wire/async/abortable.ts'
import { invalidRequest } from '../../wire/errors.ts'
import { encodeUtf8 } from '../../wire/index.ts'
import { tableLimits } from '../../wire/tables.ts'
import { parseJson } from '../../wire/text/parse-json.ts'
import { awaitedLater, isPromise, type MaybePromise, mapValue } from '../base/maybe-promise.ts'
import { bytesOf } from '../base/plain-bytes.ts'
import { stringifyStrict } from '../base/stringify.ts'
import { hasSchema, type Topic, topicName, writeBackChecks } from '../base/topic.ts'
import { typeName } from '../base/values.ts'
import { checkLimit, quoteKey } from '../commit/commit-request.ts'
import { isCodecOutage } from '../reader/codec-outage.ts'
import { type DecodeOptions, type Decoder, decodingError, rowDecoderOf } from '../reader/decoder.ts'
import { findDifferences } from '../schema/differences.ts'
import { withHiddenFields } from '../schema/hidden-fields.ts'
import { stringifyJson } from '../schema/json-values.ts'
import { roundedNumber } from './lossy-numbers.ts'

/** A row of a table. */
export interface Row<V, K = string> {
  readonly key: K
  readonly value: V
  /** The offset of the record that wrote the row. The first revision of a table is 0. */
  readonly revision: number
  /** When the row expires, as Unix time in ms. Present if it was written with `ttlMs`. */
  readonly expiresAt?: number
  /** Present if the row is deleted when a lease ends. */
  readonly leased?: true
}

/** A row as the broker sends it. */
export type RawRow = Row<Uint8Array, Uint8Array>

const encoder = new TextEncoder()
const decoder = new TextDecoder()

/** @throws INVALID_REQUEST, LIMIT_EXCEEDED */
export function encodeKey(key: unknown): Uint8Array {
  const bytes = encodeBound('key', key)
  if (bytes.length === 0) throw invalidRequest('key must not be empty', { field: 'key' })
  return bytes
}

/** Like {@link encodeKey}, for a prefix or a bound of a range, which may be empty. */
export function encodeBound(field: string, key: unknown): Uint8Array {
  // UTF-8 would replace it with U+FFFD, and so map different keys to one row.
  if (typeof key === 'string' && !key.isWellFormed())
    throw invalidRequest(`${field} contains a lone surrogate, which UTF-8 cannot represent`, {
      field,
      hint: 'do not cut a string inside a surrogate pair, or pass the key as bytes',
    })
  const bytes = toBytes(field, key)
  // A bound may be the successor of the longest key.
  const isSuccessor = field !== 'key' && bytes.length === tableLimits.rowKeyBytesMax + 1
  if (!isSuccessor) checkLimit('rowKeyBytesMax', bytes.length, `bytes in ${field}`)
  return bytes
}

/** Encodes and decodes the rows of one table handle. */
export class RowCodec<V, K> {
  readonly #table: string
  readonly #decoder: Decoder
  readonly #serialize: (value: V) => unknown
  readonly #hasSchema: boolean
  /** Whether decoding leaves no reference to the bytes. Otherwise it gets a copy, so that a row pins no page. */
  readonly #parsesKey: boolean
  readonly #parsesValue: boolean

  constructor(table: string | Topic<V>, options: DecodeOptions) {
    this.#table = topicName(table)
    this.#decoder = rowDecoderOf(table, options)
    this.#hasSchema = options.as === undefined && typeof table !== 'string' && hasSchema(table)
    this.#parsesKey = (options.keyAs ?? options.as) !== 'bytes'
    this.#parsesValue =
      options.as === undefined ? typeof table === 'string' : options.as !== 'bytes'
    if (options.as === 'json') this.#serialize = stringifyStrict
    else if (options.as === undefined && typeof table !== 'string')
      this.#serialize = value => table.serialize(value)
    else this.#serialize = value => this.#plain(value)
  }

  /** Any other value would be stored as JSON, and read back as text or bytes. */
  #plain(value: unknown): unknown {
    const isText = typeof value === 'string'
    if (value === null || bytesOf(value) || (isText && value.isWellFormed())) return value
    const what = isText ? 'a string with a lone surrogate' : `this ${typeName(value)}`
    throw invalidRequest(`${what} would not read back from ${this.#table} as it was written`, {
      field: 'value',
      hint: `use client.table('${this.#table}', { as: 'json' }), or pass a string or bytes`,
    })
  }

  /** @throws INVALID_REQUEST, LIMIT_EXCEEDED, or whatever the table's codec throws */
  encodeValue(value: unknown): MaybePromise<Uint8Array> {
    const serialized = value === undefined ? undefined : this.#serialize(value as V)
    if (!isPromise(serialized)) return this.#checkedValue(value, serialized)
    return awaitedLater(mapValue(serialized, result => this.#checkedValue(value, result)))
  }

  #checkedValue(value: unknown, serialized: unknown): Uint8Array {
    if (serialized === undefined || serialized === null)
      throw invalidRequest(`a row of ${this.#table} needs a value, but got ${typeName(value)}`, {
        field: 'value',
        hint: "to delete the row, call delete(); to store null, use as: 'json'",
      })
    const bytes = toBytes('value', serialized)
    checkLimit('rowValueBytesMax', bytes.length, 'bytes in value')
    return bytes
  }

  /** Like {@link encodeValue} for the new value of `stored`. It keeps the fields that the schema does not know. */
  encodeUpdate(value: unknown, stored: RawRow | undefined): MaybePromise<Uint8Array> {
    const bytes = this.encodeValue(value)
    if (!this.#hasSchema || stored === undefined || bytes instanceof Promise) return bytes
    const decode = this.#decoder.value
    const written = parseJson(decoder.decode(bytes), bytes)
    const merged = withHiddenFields(
      parseJson(decoder.decode(stored.value), stored.value),
      decode(stored.value),
      written,
    )
    if (merged === written) return bytes
    const complete = encoder.encode(stringifyJson(merged))
    // A schema that renames a field does know it, and the update may have removed it.
    if (findDifferences(decode(bytes), decode(complete)).length > 0) return bytes
    checkLimit('rowValueBytesMax', complete.length, 'bytes in value')
    return complete
  }

  /** Call it for a row that was read before `written` was encoded. @throws INVALID_REQUEST if a number was rounded */
  checkNumbers({ key, value }: RawRow, written: Uint8Array): MaybePromise<void> {
    const number = roundedNumber(value, written)
    if (number === undefined) return
    // A round trip shows whether the codec keeps such numbers.
    const read = this.#decoder.value(new Uint8Array(value))
    const encoded = mapValue(read, each => this.encodeValue(each)) as MaybePromise<Uint8Array>
    return mapValue(encoded, bytes => {
      if (!decoder.decode(bytes).includes(number)) throw this.#roundingError(key, number)
    })
  }

  #roundingError(key: Uint8Array, number: string): Error {
    const message =
      `row ${quoteKey(key)} of ${this.#table} has the number ${number.slice(0, 100)}, ` +
      `which JavaScript rounds to ${Number(number)}`
    return invalidRequest(message, {
      field: 'value',
      hint: "nothing was written; store such numbers as strings, or change the row with as: 'text' or in SQL",
    })
  }

  /** Like {@link checkNumbers}. @throws INVALID_REQUEST if a transform would repeat */
  checkWriteBack({ value }: RawRow, input: unknown, written: Uint8Array): void {
    const decode = this.#decoder.value
    const check = writeBackChecks.get(decode)
    if (check === undefined) return
    let read: unknown
    try {
      read = decode(value)
    } catch {
      // The row is not an output of this schema. It was read through another handle, as in a migration.
      return
    }
    check({ read, input, output: decode(written) })
  }

  /** The value of a row that was written as `value` and encoded as `bytes`. A schema may have transformed it. */
  writtenValue(value: unknown, bytes: Uint8Array): V {
    return (this.#hasSchema ? this.#decoder.value(bytes) : value) as V
  }

  decodeKey(key: Uint8Array): K {
    return this.#decoder.key(this.#parsesKey ? key : new Uint8Array(key)) as K
  }

  /**
   * Replaces the row's key and value, and keeps its other fields. The signals end the wait for an asynchronous codec.
   * @throws INVALID_REQUEST naming the key; the codec's own error if it has an outage; a signal's reason
   */
  decode<R extends Pick<RawRow, 'key' | 'value'>>(
    row: R,
    signal?: AbortSignal,
    closed?: AbortSignal,
  ): MaybePromise<Omit<R, 'key' | 'value'> & { readonly key: K; readonly value: V }> {
    const key = this.decodeKey(row.key)
    try {
      const value = this.#decoder.value(
        this.#parsesValue ? row.value : new Uint8Array(row.value),
      ) as V
      if (!isPromise(value)) return { ...row, key, value }
      const decoded = Promise.resolve(value).then(
        result => ({ ...row, key, value: result as V }),
        (cause: unknown) => {
          throw isCodecOutage(cause) ? cause : this.#undecodable(row.key, cause)
        },
      )
      return abortable(decoded, signal, closed)
    } catch (cause) {
      throw this.#undecodable(row.key, cause)
    }
  }

  #undecodable(key: Uint8Array, cause: unknown): Error {
    const hint = "overwrite or delete the row, or read it with as: 'bytes'"
    return decodingError(`key ${quoteKey(key)} in table ${this.#table}`, {}, cause, hint)
  }
}

/** Copies bytes. @throws INVALID_REQUEST for another type */
export function toBytes(field: string, given: unknown): Uint8Array {
  if (typeof given === 'string') return encodeUtf8(given)
  const bytes = bytesOf(given)
  if (bytes !== undefined) return new Uint8Array(bytes)
  const message = `${field}: expected a string or bytes, got ${typeName(given)}`
  throw invalidRequest(message, { field })
}
