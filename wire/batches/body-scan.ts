// A streaming parser for batch bodies (batch-body.ts gives the grammar). It finds records without a key and can emit
// records to a visitor.
//
// Guarantees: it accepts and rejects the same inputs as `readBody`, however the body is chunked, except that it allows
// any number of records and headers. It retains no chunks, so a small batch that decompresses to a huge body costs time
// but not memory. It copies the key, value and headers of one record at a time, and only if the visitor wants them and
// they are within its limits.

import { viewOf } from '../bytes/view.ts'
import { isString } from '../frames/guard.ts'
import {
  type BatchRecord,
  type BodyShape,
  checkElementCount,
  corrupt,
  decodedElementsMax,
  headerName,
  noHeaders,
} from './batch-body.ts'

/** Length of the longest token including its number, in bytes. */
const longestTokenBytes = 9
/** Parser states, named after the next expected token. */
const states = {
  records: 0,
  record: 1,
  key: 2,
  value: 3,
  headers: 4,
  headerName: 5,
  headerValue: 6,
  timestamp: 7,
  offset: 8,
  end: 9,
} as const
type State = (typeof states)[keyof typeof states]

/** Selects the records to visit. */
export interface RecordWalk {
  /** Offset delta of the first record to visit. */
  readonly from: number
  /** Limit on the combined size of a record's key, value and headers. Larger records are visited without them. */
  readonly recordBytesMax: number
  /**
   * Receives a record and the combined size of its key, value and headers. It runs before the rest of the body is
   * validated, so discard the records if the walk throws.
   * @returns whether to continue with the next record
   */
  readonly visit: (record: BatchRecord, bytes: number) => boolean
  /** The most headers that are decoded for a record; default: as many as `decodedElementsMax` allows. */
  readonly headersMax?: number
  /**
   * Replaces `visit` for a record with more headers, which it gets without them. If it is undefined, such a record
   * fails the walk with BATCH_CORRUPT.
   */
  readonly visitWithoutHeaders?: (record: BatchRecord, headerCount: number) => boolean
  /** Receives the headers of such a record one by one, before the record. Only for Logloom's format. */
  readonly visitHeader?: (name: string, value: Uint8Array) => void
  /** May be called before the headers of a record are scanned. It can throw to save that work. */
  readonly checkHeaderCount?: (headerCount: number) => void
}

/** The default of {@link RecordWalk.headersMax}. */
export const decodedHeadersMax = decodedElementsMax - 1

/** Passes a record with more than `headersMax` headers to its visitor. @throws BATCH_CORRUPT if there is none */
export function visitWithoutHeaders(
  walk: Pick<RecordWalk, 'visitWithoutHeaders'>,
  record: BatchRecord,
  headerCount: number,
): boolean {
  if (walk.visitWithoutHeaders === undefined) checkElementCount(1 + headerCount)
  return walk.visitWithoutHeaders?.(record, headerCount) ?? false
}

/** Shared by all empty fields, since a batch may have millions of them. */
export const noBytes: Uint8Array = /* @__PURE__ */ new Uint8Array(0)

export class BodyScan {
  /** Index of the first record without a key; -1 if none was found yet. */
  keyless = -1
  private next: State = states.records
  private record = 0
  private lastOffset = -1
  private headerItems = 0
  /** The number of headers of the current record. */
  private headerCount = 0
  /** Remaining bytes of the current key, value or header. */
  private skip = 0
  /** The start of a token that continues in the next chunk. */
  private partialToken: Uint8Array = new Uint8Array(0)
  private readonly shape: BodyShape
  /** Undefined if there is no visitor or it has stopped. */
  private visitor: RecordWalk | undefined
  private recordBytes = 0
  private key: Uint8Array | null = null
  private value: Uint8Array | null = null
  private headers: [string, Uint8Array][] | undefined
  private headerName: Uint8Array | null = null
  private timestamp = 0
  /** Destination for the current field's bytes, if the visitor needs them. */
  private copy: Uint8Array | null = null
  private copied = 0

  constructor(shape: BodyShape, visitor?: RecordWalk) {
    this.shape = shape
    this.visitor = visitor
  }

  /** The number of headers that it has copied for the current record. */
  get heldHeaders(): number {
    return this.headers?.length ?? 0
  }

  /** Scans the next chunk without retaining it. @throws BATCH_CORRUPT */
  add(chunk: Uint8Array): void {
    let rest = chunk
    if (this.partialToken.length > 0) {
      const head = Uint8Array.from([...this.partialToken, ...chunk.subarray(0, longestTokenBytes)])
      const partialBytes = this.partialToken.length
      this.partialToken = new Uint8Array(0)
      const used = this.walk(head, true)
      if (used === 0) {
        this.partialToken = head
        return
      }
      rest = chunk.subarray(used - partialBytes)
    }
    const used = this.walk(rest, false)
    // Copy an incomplete token; `slice` of a Buffer would return a view.
    if (used < rest.length) this.partialToken = new Uint8Array(rest.subarray(used))
  }

  /** Call after the last chunk. @throws BATCH_CORRUPT */
  end(): void {
    if (this.next !== states.end || this.skip > 0 || this.partialToken.length > 0)
      corrupt(`the body ends in record ${this.record} of ${this.shape.count}`)
  }

  /** @returns the number of bytes consumed, stopping before an incomplete token or, with `once`, after one token */
  private walk(bytes: Uint8Array, once: boolean): number {
    const view = viewOf(bytes)
    let at = 0
    for (;;) {
      const skipped = Math.min(this.skip, bytes.length - at)
      if (this.copy !== null && skipped > 0) {
        this.copy.set(bytes.subarray(at, at + skipped), this.copied)
        this.copied += skipped
      }
      this.skip -= skipped
      at += skipped
      if (at === bytes.length) return at
      const token = bytes[at] as number
      const size = numberBytesOf(token)
      if (at + 1 + size > bytes.length) return at
      this.take(token, valueOf(token, view, at + 1))
      at += 1 + size
      if (once) return at
    }
  }

  private take(token: number, value: number): void {
    const { count, sparse } = this.shape
    switch (this.next) {
      case states.records:
        if (arrayOf(token, value) !== count)
          corrupt(`the body does not hold ${count} records, as the header says`)
        this.next = states.record
        return
      case states.record:
        if (arrayOf(token, value) !== (sparse ? 5 : 4))
          corrupt(`record ${this.record} does not have ${sparse ? 5 : 4} fields`)
        this.next = states.key
        return
      case states.key:
        if (token === 0xc0 && this.keyless < 0) this.keyless = this.record
        this.key = this.binOrNil(token, value)
        this.next = states.value
        return
      case states.value:
        this.value = this.binOrNil(token, value)
        this.next = states.headers
        return
      case states.headers:
        this.headerItems = token === 0xc0 ? 0 : arrayOf(token, value)
        if (this.headerItems % 2 !== 0) corrupt(`record ${this.record}: headers do not form pairs`)
        this.headerCount = this.headerItems / 2
        this.visitor?.checkHeaderCount?.(this.headerCount)
        this.next = this.headerItems > 0 ? states.headerName : states.timestamp
        return
      case states.headerName:
        if (!isString(token)) this.unexpected(token)
        this.passHeader()
        this.headerName = this.beginHeaderField(value)
        this.next = states.headerValue
        return
      case states.headerValue:
        this.checkBin(token)
        this.headerValue(this.beginHeaderField(value))
        this.headerItems -= 2
        this.next = this.headerItems > 0 ? states.headerName : states.timestamp
        return
      case states.timestamp:
        this.passHeader()
        this.checkUint(token, value)
        if (!Number.isSafeInteger(this.shape.baseTimestamp + value))
          corrupt(`record ${this.record}: timestamp beyond 2^53 - 1`)
        this.timestamp = this.shape.baseTimestamp + value
        if (sparse) this.next = states.offset
        else this.endRecord(this.record)
        return
      case states.offset:
        this.checkUint(token, value)
        this.endRecord(value)
        return
      case states.end:
        corrupt(`bytes after the last of ${count} records`)
    }
  }

  private endRecord(offset: number): void {
    const { count, span } = this.shape
    if (offset <= this.lastOffset || offset >= span)
      corrupt(`record ${this.record}: offset delta ${offset}, the span is ${span}`)
    this.lastOffset = offset
    if (this.visitor !== undefined) this.emit(this.visitor, offset)
    this.next = ++this.record === count ? states.end : states.record
  }

  private emit(walk: RecordWalk, offsetDelta: number): void {
    const { from, recordBytesMax, headersMax = decodedHeadersMax } = walk
    const { headerCount, recordBytes, timestamp } = this
    const fits = recordBytes <= recordBytesMax
    const key = fits ? this.key : null
    const value = fits ? this.value : null
    const headers = fits ? (this.headers ?? noHeaders) : noHeaders
    this.recordBytes = 0
    this.key = null
    this.value = null
    this.headers = undefined
    if (offsetDelta < from) return
    const record = { offsetDelta, timestamp, key, value, headers }
    const continues =
      headerCount > headersMax
        ? visitWithoutHeaders(walk, record, headerCount)
        : walk.visit(record, recordBytes)
    if (!continues) this.visitor = undefined
  }

  private headerValue(value: Uint8Array | null): void {
    if (this.headerName !== null && value !== null)
      (this.headers ??= []).push([headerName(this.headerName), value])
    this.headerName = null
  }

  private binOrNil(token: number, value: number): Uint8Array | null {
    if (token === 0xc0) return null
    this.checkBin(token)
    return this.beginField(value)
  }

  private checkBin(token: number): void {
    if (token < 0xc4 || token > 0xc6) this.unexpected(token)
  }

  private get hasTooManyHeaders(): boolean {
    return this.headerCount > (this.visitor?.headersMax ?? decodedHeadersMax)
  }

  /** Call once the previous header's value is complete. */
  private passHeader(): void {
    const header = this.hasTooManyHeaders ? this.headers?.pop() : undefined
    if (header !== undefined) this.visitor?.visitHeader?.(...header)
  }

  private beginHeaderField(length: number): Uint8Array | null {
    if (this.hasTooManyHeaders && this.visitor?.visitHeader === undefined) {
      this.skip = length
      this.copy = null
      return null
    }
    return this.beginField(length)
  }

  /** @returns the buffer that will receive the field's bytes, or null if they are skipped */
  private beginField(length: number): Uint8Array | null {
    const { record, shape, visitor } = this
    this.skip = length
    this.copy = null
    if (visitor === undefined) return null
    this.recordBytes += length
    // In a sparse body, a record's offset comes at its end.
    if (!shape.sparse && record < visitor.from) return null
    if (this.recordBytes > visitor.recordBytesMax) {
      // The record exceeds the visitor's limit, so drop what was copied.
      this.key = null
      this.value = null
      this.headers = undefined
      return null
    }
    this.copy = length === 0 ? noBytes : new Uint8Array(length)
    this.copied = 0
    return this.copy
  }

  private checkUint(token: number, value: number): void {
    const isNumber = token < 0x80 || token >= 0xe0 || (token >= 0xcb && token <= 0xd3)
    if (!isNumber) this.unexpected(token)
    if (!Number.isSafeInteger(value) || value < 0)
      corrupt(`record ${this.record}: ${value} is not a non-negative integer`)
  }

  private unexpected(token: number): never {
    return corrupt(`record ${this.record}: unexpected byte 0x${token.toString(16)}`)
  }
}

/** Length of the number after a token, in bytes. */
function numberBytesOf(token: number): 0 | 1 | 2 | 4 | 8 {
  switch (token) {
    case 0xc4:
    case 0xcc:
    case 0xd0:
    case 0xd9:
      return 1
    case 0xc5:
    case 0xcd:
    case 0xd1:
    case 0xda:
    case 0xdc:
      return 2
    case 0xc6:
    case 0xce:
    case 0xd2:
    case 0xdb:
    case 0xdd:
      return 4
    case 0xcb:
    case 0xcf:
    case 0xd3:
      return 8
    default:
      return 0
  }
}

/** The number, length or count of a token, stored in the token or after it. */
function valueOf(token: number, view: DataView, at: number): number {
  if (token < 0x80) return token
  if (token < 0xa0) return token & 0x0f
  if (token < 0xc0) return token & 0x1f
  if (token >= 0xe0) return token - 0x100
  switch (token) {
    case 0xcb:
      return view.getFloat64(at)
    case 0xcf:
      return view.getUint32(at) * 2 ** 32 + view.getUint32(at + 4)
    case 0xd0:
      return view.getInt8(at)
    case 0xd1:
      return view.getInt16(at)
    case 0xd2:
      return view.getInt32(at)
    case 0xd3:
      return view.getInt32(at) * 2 ** 32 + view.getUint32(at + 4)
    default:
      break
  }
  const size = numberBytesOf(token)
  if (size === 1) return view.getUint8(at)
  if (size === 2) return view.getUint16(at)
  return size === 4 ? view.getUint32(at) : 0
}

/** Number of items if the token begins an array, otherwise -1. */
function arrayOf(token: number, value: number): number {
  return (token >= 0x90 && token < 0xa0) || token === 0xdc || token === 0xdd ? value : -1
}
