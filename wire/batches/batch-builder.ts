// Builds an uncompressed batch record by record in one growing buffer (protocol.md 4.1). It is a msgpack writer
// specialized for this format and allocates no object per record.
//
// Guarantees: an accepted record is stored exactly as given, and a rejected one leaves the batch unchanged. The builder
// reports when a batch is full; the caller decides when to send it.

import { crc32 } from '../bytes/crc32.ts'
import { putU32, putU64 } from '../bytes/u64.ts'
import { invalidRequest, LogloomError } from '../errors.ts'
import { wireLimits } from '../limits.ts'

/** Strings are stored as UTF-8. Use the array form to repeat a header name. */
export type HeadersInput =
  | Readonly<Record<string, string | Uint8Array>>
  | readonly (readonly [string, string | Uint8Array])[]

type HeaderPairs = readonly (readonly [string, string | Uint8Array])[]

/** A record to produce. Strings are stored as UTF-8. */
export interface RecordInput {
  readonly key?: Uint8Array | string | null
  /** null is a tombstone. */
  readonly value?: Uint8Array | string | null
  readonly headers?: HeadersInput
  /** ms since 1970; default: the builder's `now`. */
  readonly timestamp?: number
}

/** The producer's identity and the batch's sequence number (protocol.md 5). */
export interface BatchProducer {
  readonly producerId: number
  readonly producerEpoch: number
  /** 0 … 2^31 − 1 */
  readonly baseSequence: number
}

export interface BatchBuilderOptions {
  /** Maximum batch size, including the header. */
  readonly bytesMax: number
  /** Maximum number of records plus headers; default: `batchElementsMax`. */
  readonly elementsMax?: number
  /** Timestamp for records without one, in ms. */
  readonly now: number
  /**
   * Base of the timestamp deltas; no record may be older. Defaults to the first record's timestamp, or one day earlier
   * if that timestamp was set explicitly. A negative base allows times before 1970, which a broker does not store.
   */
  readonly baseTimestamp?: number
  /** A buffer to reuse until the batch outgrows it. */
  readonly memory?: Uint8Array<ArrayBuffer> | undefined
}

/** Options of a builder that never reports a full batch. */
export const unlimited = { bytesMax: Infinity, elementsMax: Infinity } as const

export const batchHeaderBytes = 64
/** Leaves space for the array header, which is written once the record count is known. */
const bodyStart = batchHeaderBytes + 5
/** Explicit timestamps may be out of order. This slack keeps them in one batch, at four more bytes per record. */
const timestampSlackMs = 86_400_000
const recordOverheadMax = 64
const utf8 = /* @__PURE__ */ new TextEncoder()
const noHeaders: HeaderPairs = []
const noProducer: BatchProducer = { producerId: 0, producerEpoch: 0, baseSequence: 0 }

/** A batch being filled. Call `tryAppend` until it returns false, then `build` once. */
export class BatchBuilder {
  private readonly bytesMax: number
  private readonly elementsMax: number
  private readonly now: number
  private readonly fixedBaseTimestamp: number | undefined
  private buffer: Uint8Array<ArrayBuffer>
  private at = bodyStart
  private records = 0
  private elements = 0
  private baseTimestamp = 0
  private maxTimestamp = 0
  private sparse = false
  private keyed = true
  private lastDelta = 0

  constructor(options: BatchBuilderOptions) {
    this.bytesMax = options.bytesMax
    this.elementsMax = options.elementsMax ?? wireLimits.batchElementsMax
    this.now = options.now
    this.fixedBaseTimestamp = options.baseTimestamp
    this.buffer = options.memory ?? new Uint8Array(Math.min(options.bytesMax, 4096) + bodyStart)
  }

  get count(): number {
    return this.records
  }

  /** Upper bound on the size of the batch if it were built now. */
  get bytes(): number {
    return this.at
  }

  /**
   * Adds a record. Returns false, leaving the batch unchanged, if the record does not fit or is older than the base
   * timestamp. The caller should then add it to the next batch.
   * @throws MESSAGE_TOO_LARGE if the record alone exceeds a limit; INVALID_REQUEST, NUMBER_OUT_OF_RANGE
   */
  tryAppend(record: RecordInput, offsetDelta?: number): boolean {
    const { bytesMax, elementsMax, now } = this
    const timestamp = record.timestamp ?? now
    const isTooEarly = timestamp < 0 && timestamp < (this.fixedBaseTimestamp ?? 0)
    if (!Number.isSafeInteger(timestamp) || isTooEarly)
      outOfRange('timestamp', timestamp, Number.MAX_SAFE_INTEGER)
    if (this.records === 0) this.begin(timestamp, record.timestamp !== undefined, offsetDelta)
    if (timestamp < this.baseTimestamp) return false
    // Check this first to avoid growing the buffer needlessly.
    if (this.records > 0 && this.at + sizeMin(record) > bytesMax) return false
    const headers = record.headers === undefined ? noHeaders : entries(record.headers)
    const elements = this.elements + 1 + headers.length
    if (elements > elementsMax) {
      if (this.records > 0) return false
      throw tooManyHeaders(headers.length)
    }
    this.reserve(record, headers)
    const start = this.at
    this.buffer[this.at++] = this.sparse ? 0x95 : 0x94
    this.bytesField(record.key)
    this.bytesField(record.value)
    this.headersField(headers)
    this.uint(timestamp - this.baseTimestamp)
    if (this.sparse) this.uint(offsetDelta ?? this.records)
    if (this.at > bytesMax) {
      const actual = this.at - start + bodyStart
      this.at = start
      if (this.records > 0) return false
      const name =
        bytesMax === wireLimits.topicBatchBytesMax ? 'topicBatchBytesMax' : 'batchBytesMax'
      throw new LogloomError(
        'MESSAGE_TOO_LARGE',
        `the record takes ${actual} bytes in a batch, the limit is ${bytesMax} (${name})`,
        { limit: bytesMax, actual },
      )
    }
    this.records++
    this.elements = elements
    if (record.key === null || record.key === undefined) this.keyed = false
    if (offsetDelta !== undefined) this.lastDelta = offsetDelta
    if (timestamp > this.maxTimestamp) this.maxTimestamp = timestamp
    return true
  }

  private begin(timestamp: number, isExplicit: boolean, offsetDelta: number | undefined): void {
    const slackMs = isExplicit ? timestampSlackMs : 0
    this.baseTimestamp = this.fixedBaseTimestamp ?? Math.max(0, timestamp - slackMs)
    this.sparse = offsetDelta !== undefined
  }

  /**
   * Returns the finished batch; do not use the builder afterwards. `span` applies to sparse batches and by default ends
   * at the last record.
   * @throws INVALID_REQUEST if there are no records; NUMBER_OUT_OF_RANGE
   */
  build(producer: BatchProducer = noProducer, span?: number): Uint8Array {
    const { buffer, records } = this
    if (records === 0) throw invalidRequest('a batch must have at least one record')
    // Use the shortest array header, directly before the first record.
    const start = records < 16 ? 4 : records < 65_536 ? 2 : 0
    const arrayAt = batchHeaderBytes + start
    // The bytes that a short header does not need are overwritten below.
    putU32(buffer, bodyStart - 4, records)
    buffer[arrayAt] = start === 4 ? 0x90 | records : start === 2 ? 0xdc : 0xdd
    const bodyLength = this.at - arrayAt
    putU32(buffer, start, 0xb101_0000)
    putU32(buffer, start + 8, ((this.sparse ? 1 : 0) | (this.keyed ? 2 : 0)) << 16)
    putU32(buffer, start + 12, bodyLength)
    putU32(buffer, start + 16, records)
    putU32(buffer, start + 20, this.sparse ? (span ?? this.lastDelta + 1) : records)
    putU32(buffer, start + 24, bodyLength)
    writeProducer(buffer, start, producer)
    putU64(buffer, start + 32, this.baseTimestamp)
    putU64(buffer, start + 40, this.maxTimestamp)
    putU32(buffer, start + 60, 0)
    putU32(buffer, start + 4, crc32(buffer.subarray(start + 8, this.at)))
    return buffer.subarray(start, this.at)
  }

  /** Grows the buffer to fit the worst-case encoding of this record. */
  private reserve(record: RecordInput, headers: HeaderPairs): void {
    let need = recordOverheadMax + sizeMax(record.key) + sizeMax(record.value)
    if (headers.length > 0) for (const [name, value] of headers) need += headerSizeMax(name, value)
    if (this.at + need <= this.buffer.length) return
    const grown = new Uint8Array(Math.max(this.buffer.length * 2, this.at + need))
    grown.set(this.buffer.subarray(0, this.at))
    this.buffer = grown
  }

  private bytesField(value: Uint8Array | string | null | undefined): void {
    if (value === null || value === undefined) {
      this.buffer[this.at++] = 0xc0
      return
    }
    if (typeof value === 'string') this.text(value, 0xc4)
    else {
      this.lengthHeader(value.length, 0xc4)
      this.buffer.set(value, this.at)
      this.at += value.length
    }
  }

  /** Writes a length-prefixed UTF-8 string. The 8-, 16- and 32-bit type tags are `type`, `type + 1` and `type + 2`. */
  private text(value: string, type: 0xc4 | 0xd9): void {
    if (value.length < 64 && this.ascii(value, type)) return
    const lengthBytes = value.length * 3 < 256 ? 1 : value.length * 3 < 65_536 ? 2 : 4
    const { written } = utf8.encodeInto(value, this.buffer.subarray(this.at + 1 + lengthBytes))
    this.tagged(type + (lengthBytes >> 1), written, lengthBytes)
    this.at += written
  }

  /** Writes short ASCII text without leaving JavaScript; returns false if the text is not ASCII. */
  private ascii(value: string, type: number): boolean {
    const { buffer } = this
    const start = this.at + 2
    for (let i = 0; i < value.length; i++) {
      const code = value.charCodeAt(i)
      if (code > 0x7f) return false
      buffer[start + i] = code
    }
    buffer[this.at] = type
    buffer[this.at + 1] = value.length
    this.at = start + value.length
    return true
  }

  private headersField(pairs: HeaderPairs): void {
    if (pairs.length === 0) {
      this.buffer[this.at++] = 0xc0
      return
    }
    const items = pairs.length * 2
    if (items < 16) this.buffer[this.at++] = 0x90 | items
    else this.tagged(0xdd, items, 4)
    for (const [name, value] of pairs) {
      this.text(name, 0xd9)
      this.bytesField(value)
    }
  }

  private lengthHeader(length: number, type: number): void {
    if (length < 256) this.tagged(type, length, 1)
    else if (length < 65_536) this.tagged(type + 1, length, 2)
    else this.tagged(type + 2, length, 4)
  }

  private uint(value: number): void {
    if (value < 128) this.buffer[this.at++] = value
    else if (value < 65_536) this.tagged(0xcd, value, 2)
    else if (value < 2 ** 32) this.tagged(0xce, value, 4)
    else {
      this.buffer[this.at] = 0xcf
      putU64(this.buffer, this.at + 1, value)
      this.at += 9
    }
  }

  /** Writes a type tag and a big-endian integer of up to four bytes. A DataView would be slow to create. */
  private tagged(type: number, value: number, bytes: number): void {
    const { buffer } = this
    buffer[this.at++] = type
    for (let shift = 8 * bytes - 8; shift >= 0; shift -= 8) buffer[this.at++] = value >>> shift
  }
}

/** The error for a record that alone exceeds `batchElementsMax`. It has no `limit`, which producers take for bytes. */
export function tooManyHeaders(actual: number): LogloomError {
  const limit = wireLimits.batchElementsMax - 1
  return new LogloomError(
    'MESSAGE_TOO_LARGE',
    `a record has ${actual} headers, the limit is ${limit} (batchElementsMax): put the data in its value`,
    { actual },
  )
}

/** Writes the producer's fields into the header at `start`. @throws NUMBER_OUT_OF_RANGE */
export function writeProducer(batch: Uint8Array, start: number, producer: BatchProducer): void {
  const { producerId, producerEpoch, baseSequence } = producer
  checkRange('producerId', producerId, Number.MAX_SAFE_INTEGER)
  checkRange('producerEpoch', producerEpoch, 2 ** 32 - 1)
  checkRange('baseSequence', baseSequence, 2 ** 31 - 1)
  putU32(batch, start + 28, baseSequence)
  putU64(batch, start + 48, producerId)
  putU32(batch, start + 56, producerEpoch)
}

function checkRange(field: string, value: number, max: number): void {
  if (!Number.isSafeInteger(value) || value < 0 || value > max) outOfRange(field, value, max)
}

function outOfRange(field: string, actual: number, limit: number): never {
  throw new LogloomError(
    'NUMBER_OUT_OF_RANGE',
    `${field} must be an integer from 0 to ${limit}, got ${actual}`,
    { field, limit, actual },
  )
}

/** Lower bound on the encoded size of a record, in bytes. */
function sizeMin({ key, value }: RecordInput): number {
  return (key?.length ?? 0) + (value?.length ?? 0)
}

/** Upper bound on the encoded size of a value. Also checks its type, for callers that use plain JavaScript. */
function sizeMax(value: unknown): number {
  if (typeof value === 'string') return value.length * 3 + 5
  if (value instanceof Uint8Array) return value.length + 5
  if (value === null || value === undefined) return 1
  throw new LogloomError(
    'INVALID_REQUEST',
    `keys, values and header values must be strings or byte arrays, got a ${typeof value}`,
    { actual: typeof value },
  )
}

function headerSizeMax(name: unknown, value: unknown): number {
  if (typeof name === 'string' && value !== null && value !== undefined)
    return sizeMax(name) + sizeMax(value)
  throw new LogloomError(
    'INVALID_REQUEST',
    `header names must be strings and header values strings or byte arrays, got ${String(name)}`,
    { actual: String(name) },
  )
}

function entries(headers: HeadersInput): HeaderPairs {
  return Array.isArray(headers)
    ? (headers as HeaderPairs)
    : Object.entries(headers as Readonly<Record<string, string | Uint8Array>>)
}
