// Writes the JSON of keys and values as UTF-8 into one growing buffer, without a string for each.

import { isUtf8 } from 'node:buffer'
import { JsonScanner, skipWhitespace } from '../../../wire/text/json-scanner.ts'
import { base64In, jsonBytes, mayBeBase64 } from '../../core/batches/json-record.ts'

const initialBytes = 1024
/** The runtime encodes a longer string faster than a loop, despite its copies. */
const loopBytesMax = 512
const nullJson = Buffer.from('null')
const quote = 0x22
const backslash = 0x5c
/** As `JSON.stringify` writes the bytes up to the backslash. */
const escapes = Array.from({ length: backslash + 1 }, (_, byte) =>
  JSON.stringify(String.fromCharCode(byte)).slice(1, -1),
)

export class JsonWriter {
  length = 0
  private buffer = Buffer.allocUnsafe(initialBytes)

  /** A view of what was written in `[from, to)`. */
  slice(from: number, to: number): Buffer {
    return this.buffer.subarray(from, to)
  }

  toString(from = 0, to = this.length): string {
    return this.buffer.toString('utf8', from, to)
  }

  /** Appends JSON source that is already encoded. */
  raw(json: Uint8Array): void {
    this.reserve(json.length).set(json, this.length)
    this.length += json.length
  }

  /** Appends a safe integer. */
  integer(value: number): void {
    if (value < 0) return this.text(String(value))
    // Nine digits at a time fit in 32-bit arithmetic.
    const high = Math.floor(value / 1e9)
    if (high > 0) this.integer(high)
    let rest = (value - high * 1e9) | 0
    let digits = high > 0 ? 9 : 1
    for (let limit = 10; digits < 9 && rest >= limit; limit *= 10) digits++
    const buffer = this.reserve(digits)
    const from = this.length
    this.length += digits
    for (let at = this.length - 1; at >= from; at--, rest = (rest / 10) | 0)
      buffer[at] = 0x30 + (rest % 10)
  }

  /** Appends JSON source. */
  text(json: string): void {
    this.length += this.reserve(Buffer.byteLength(json)).write(json, this.length)
  }

  /** Appends a string if the bytes are UTF-8, or else `{"base64": "…"}`. */
  bytes(bytes: Uint8Array | null): void {
    if (bytes === null) this.raw(nullJson)
    else if (bytes.length > loopBytesMax || !this.tryString(bytes))
      this.text(JSON.stringify(jsonBytes(bytes)))
  }

  /** Like {@link bytes}, but a JSON value is embedded on one line, unless it looks like encoded bytes. */
  embedded(bytes: Uint8Array | null): void {
    if (bytes === null) return this.bytes(bytes)
    const { length } = bytes
    const scanner = new JsonScanner(bytes, 0, length)
    scanner.step(length + 1)
    const isJson =
      scanner.isValid &&
      skipWhitespace(bytes, scanner.at, length) === length &&
      (scanner.isAscii || isUtf8(bytes))
    if (!isJson || isEncodedBytes(bytes)) return this.bytes(bytes)
    const from = this.length
    this.raw(bytes)
    if (!scanner.hasWhitespace && scanner.at === length) return
    const { buffer } = this
    for (let at = from; at < from + length; at++)
      if (buffer[at] === 0x0a || buffer[at] === 0x0d) buffer[at] = 0x20
  }

  /** @returns false, and appends nothing, unless the bytes are UTF-8 */
  private tryString(bytes: Uint8Array): boolean {
    const { length } = bytes
    const start = this.length
    let buffer = this.reserve(length + 2)
    let at = start
    let isChecked = false
    buffer[at++] = quote
    for (let i = 0; i < length; i++) {
      const byte = bytes[i] as number
      if (byte >= 0x80 && !isChecked) {
        isChecked = isUtf8(bytes)
        this.length = start
        if (!isChecked) return false
      }
      if (byte >= 0x20 && byte !== quote && byte !== backslash) {
        buffer[at++] = byte
        continue
      }
      const escape = escapes[byte] as string
      this.length = at
      buffer = this.reserve(escape.length + length - i)
      for (let j = 0; j < escape.length; j++) buffer[at++] = escape.charCodeAt(j)
    }
    buffer[at++] = quote
    this.length = at
    return true
  }

  private reserve(bytes: number): Buffer {
    const needed = this.length + bytes
    if (needed <= this.buffer.length) return this.buffer
    const larger = Buffer.allocUnsafe(Math.max(needed + initialBytes, 2 * this.buffer.length))
    this.buffer.copy(larger, 0, 0, this.length)
    this.buffer = larger
    return larger
  }
}

/** The bytes MUST be JSON. */
function isEncodedBytes(json: Uint8Array): boolean {
  if (!mayBeBase64(json, skipWhitespace(json, 0, json.length))) return false
  return base64In(JSON.parse(jsonBytes(json) as string)) !== undefined
}

/** The JSON text of a value, on one line. With `asJson`, a JSON value is embedded verbatim. */
export function valueText(value: Uint8Array | null, asJson: boolean): string {
  const writer = new JsonWriter()
  if (asJson) writer.embedded(value)
  else writer.bytes(value)
  return writer.toString()
}
