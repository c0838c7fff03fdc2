// Decodes the body of a batch: an array of `[key, value, headers, timestampDelta, offsetDelta?]` (protocol.md 4.1).
//
// The parser accepts exactly this shape and runs in one pass. It checks each length against the remaining bytes before
// using it, allocates only the records, and rejects everything else (extensions, deeper nesting, a wrong count). Keys
// and values are views of the body.

import { getU32 } from '../bytes/u64.ts'
import { viewOf } from '../bytes/view.ts'
import { LogloomError } from '../errors.ts'

export interface BatchRecord {
  /** Offset of the record minus the batch's base offset. */
  readonly offsetDelta: number
  /** ms since 1970 */
  readonly timestamp: number
  readonly key: Uint8Array | null
  /** null is a tombstone. */
  readonly value: Uint8Array | null
  /** In the producer's order; names may repeat. */
  readonly headers: readonly (readonly [string, Uint8Array])[]
}

/** The batch header fields needed to decode the body. */
export interface BodyShape {
  readonly count: number
  readonly span: number
  readonly sparse: boolean
  readonly baseTimestamp: number
}

export const noHeaders: BatchRecord['headers'] = Object.freeze([])
/** Keeps a header name's leading BOM. Typed explicitly, because Node and browsers declare `TextDecoder` differently. */
export const utf8: { decode(bytes: Uint8Array): string } = new TextDecoder('utf-8', {
  ignoreBOM: true,
})

/**
 * The records and headers that a decoder holds as objects. It is above `batchElementsMax`, because the broker accepts a
 * body of 1 MiB without counting its headers, and a header takes at least two bytes.
 */
export const decodedElementsMax = 524_288

/** A body of up to this size, stored and decompressed, is decoded without yielding, in about a millisecond. */
export const syncBodyBytesMax = 256 << 10

/** @throws BATCH_CORRUPT naming the record and the byte */
export function readBody(body: Uint8Array, shape: BodyShape): readonly BatchRecord[] {
  const { count, span, sparse, baseTimestamp } = shape
  const reader = new BodyReader(body)
  const declared = reader.arrayLength('records')
  if (declared !== count) corrupt(`the body has ${declared} records, the header says ${count}`)
  let elements = checkElementCount(count)
  const fields = sparse ? 5 : 4
  const records: BatchRecord[] = []
  let last = -1
  for (let i = 0; i < count; i++) {
    const found = reader.arrayLength('a record')
    if (found !== fields) corrupt(`record ${i} has ${found} fields, not ${fields}`)
    const key = reader.bytesOrNil('a key')
    const value = reader.bytesOrNil('a value')
    const headers = readHeaders(reader, i, elements)
    elements += headers.length
    const timestamp = baseTimestamp + reader.uint('a timestamp delta')
    if (!Number.isSafeInteger(timestamp)) corrupt(`record ${i}: timestamp beyond 2^53 - 1`)
    const offsetDelta = sparse ? reader.uint('an offset delta') : i
    if (offsetDelta <= last || offsetDelta >= span)
      corrupt(`record ${i}: offset delta ${offsetDelta} after ${last}, the span is ${span}`)
    last = offsetDelta
    records.push({ offsetDelta, timestamp, key, value, headers })
  }
  if (reader.remaining > 0) corrupt(`${reader.remaining} bytes after the last record`)
  return records
}

function readHeaders(reader: BodyReader, record: number, elements: number): BatchRecord['headers'] {
  if (reader.takeNil()) return noHeaders
  const items = reader.arrayLength('headers')
  checkElementCount(elements + items / 2)
  if (items % 2 !== 0)
    corrupt(`record ${record}: ${items} header names and values do not form pairs`)
  const headers: (readonly [string, Uint8Array])[] = []
  for (let i = 0; i < items; i += 2) {
    const name = headerName(reader.text('a header name'))
    const value = reader.bytesOrNil('a header value')
    if (value === null) corrupt(`record ${record}: header ${name} has no value`)
    headers.push([name, value])
  }
  return headers
}

/** Decodes a header's name. An empty one needs no call into the runtime. */
export function headerName(bytes: Uint8Array): string {
  return bytes.length === 0 ? '' : utf8.decode(bytes)
}

/** Checks the number of records and headers so far. @returns `elements` @throws BATCH_CORRUPT */
export function checkElementCount(elements: number): number {
  const limit = decodedElementsMax
  if (elements <= limit) return elements
  throw new LogloomError(
    'BATCH_CORRUPT',
    `at least ${Math.ceil(elements)} records and headers, the limit is ${limit} (decodedElementsMax)`,
    { limit, actual: Math.ceil(elements) },
  )
}

export class BodyReader {
  readonly #bytes: Uint8Array
  /** Its getter is not inlined. */
  readonly #buffer: ArrayBufferLike
  #at = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
    this.#buffer = bytes.buffer
  }

  get remaining(): number {
    return this.#bytes.length - this.#at
  }

  takeNil(): boolean {
    const isNil = this.#bytes[this.#at] === 0xc0
    if (isNil) this.#at++
    return isNil
  }

  arrayLength(expected: string): number {
    const token = this.#token(expected)
    if (token >= 0x90 && token < 0xa0) return token & 0x0f
    if (token === 0xdc) return this.#number(2, expected)
    if (token === 0xdd) return this.#number(4, expected)
    return this.#unexpected(expected, token)
  }

  bytesOrNil(expected: string): Uint8Array | null {
    const token = this.#token(expected)
    if (token === 0xc0) return null
    if (token === 0xc4) return this.#take(this.#number(1, expected), expected)
    if (token === 0xc5) return this.#take(this.#number(2, expected), expected)
    if (token === 0xc6) return this.#take(this.#number(4, expected), expected)
    return this.#unexpected(expected, token)
  }

  /** UTF-8 bytes of a str. */
  text(expected: string): Uint8Array {
    const token = this.#token(expected)
    if (token >= 0xa0 && token < 0xc0) return this.#take(token & 0x1f, expected)
    if (token === 0xd9) return this.#take(this.#number(1, expected), expected)
    if (token === 0xda) return this.#take(this.#number(2, expected), expected)
    if (token === 0xdb) return this.#take(this.#number(4, expected), expected)
    return this.#unexpected(expected, token)
  }

  /** A non-negative integer in any msgpack integer encoding, or an integral float64. */
  uint(expected: string): number {
    const token = this.#token(expected)
    if (token < 0x80) return token
    const value = this.#wideNumber(token, expected)
    return Number.isSafeInteger(value) && value >= 0
      ? value
      : corrupt(`${expected} is ${value}, not a non-negative integer`)
  }

  #wideNumber(token: number, expected: string): number {
    switch (token) {
      case 0xcc:
        return this.#number(1, expected)
      case 0xcd:
        return this.#number(2, expected)
      case 0xce:
        return this.#number(4, expected)
      case 0xcf:
        return this.#number(4, expected) * 2 ** 32 + this.#number(4, expected)
      case 0xd0:
        return (this.#number(1, expected) << 24) >> 24
      case 0xd1:
        return (this.#number(2, expected) << 16) >> 16
      case 0xd2:
        return this.#number(4, expected) | 0
      case 0xd3:
        return (this.#number(4, expected) | 0) * 2 ** 32 + this.#number(4, expected)
      case 0xcb:
        this.#requireBytes(8, expected)
        this.#at += 8
        return viewOf(this.#bytes).getFloat64(this.#at - 8)
      default:
        return token >= 0xe0 ? token - 0x100 : this.#unexpected(expected, token)
    }
  }

  #token(expected: string): number {
    const token = this.#bytes[this.#at]
    if (token === undefined) corrupt(`the body ends where ${expected} is expected`)
    this.#at++
    return token
  }

  #number(size: 1 | 2 | 4, expected: string): number {
    this.#requireBytes(size, expected)
    const at = this.#at
    this.#at += size
    const first = this.#bytes[at] as number
    if (size === 1) return first
    return size === 2 ? (first << 8) | (this.#bytes[at + 1] as number) : getU32(this.#bytes, at)
  }

  #take(length: number, expected: string): Uint8Array {
    this.#requireBytes(length, expected)
    this.#at += length
    // The hot spot for small records. Twice as fast as `subarray`, which has to look up the array's species.
    return new Uint8Array(this.#buffer, this.#bytes.byteOffset + this.#at - length, length)
  }

  #requireBytes(length: number, expected: string): void {
    if (length > this.remaining)
      corrupt(`${expected} needs ${length} bytes, ${this.remaining} are left`)
  }

  #unexpected(expected: string, token: number): never {
    return corrupt(`byte ${this.#at - 1}: expected ${expected}, found 0x${token.toString(16)}`)
  }
}

export function corrupt(reason: string): never {
  throw new LogloomError('BATCH_CORRUPT', reason)
}
