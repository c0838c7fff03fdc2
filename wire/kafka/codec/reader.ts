// Reads the primitive types of the Kafka protocol. Lengths are checked against the remaining bytes before use, and the
// number of elements is limited, because a few bytes can declare many.
//
// `flexible` selects the encoding of flexible versions (KIP-482): lengths are varints of n + 1, and every struct ends
// with tagged fields.

import { viewOf } from '../../bytes/view.ts'

/** The bytes are not a valid request of this version. The client gets no response. */
export class KafkaFormatError extends Error {
  override readonly name = 'KafkaFormatError'
}

/** Limit on array elements and tagged fields in a request, since each becomes at least one object. */
export const kafkaElementsMax = 100_000
/** Number of elements between time slice checks. They take a fraction of a millisecond to process. */
export const elementsPerStep = 256

const utf8 = new TextDecoder('utf-8', { ignoreBOM: true })

export class KafkaReader {
  readonly version: number
  readonly flexible: boolean
  private readonly bytes: Uint8Array
  private readonly view: DataView
  private readonly elementsMax: number
  private plain: Uint8Array | undefined
  private at = 0
  /** Number of elements declared so far. */
  elements = 0
  private steps = 0

  constructor(
    bytes: Uint8Array,
    version: number,
    flexible: boolean,
    elementsMax = kafkaElementsMax,
  ) {
    this.elementsMax = elementsMax
    this.bytes = bytes
    this.view = viewOf(bytes)
    this.version = version
    this.flexible = flexible
  }

  get remaining(): number {
    return this.bytes.length - this.at
  }

  int8(): number {
    return this.view.getInt8(this.advance(1))
  }

  int16(): number {
    return this.view.getInt16(this.advance(2))
  }

  uint16(): number {
    return this.view.getUint16(this.advance(2))
  }

  int32(): number {
    return this.view.getInt32(this.advance(4))
  }

  /** Exact up to 2^53. The broker issues no larger offsets, timestamps or ids. */
  int64(): number {
    const at = this.advance(8)
    return this.view.getInt32(at) * 2 ** 32 + this.view.getUint32(at + 4)
  }

  float64(): number {
    return this.view.getFloat64(this.advance(8))
  }

  uvarint(): number {
    let value = 0
    for (let scale = 1; scale < 2 ** 35; scale *= 128) {
      const byte = this.view.getUint8(this.advance(1))
      value += (byte & 0x7f) * scale
      if (byte < 0x80) return value
    }
    throw new KafkaFormatError('a varint is longer than five bytes')
  }

  /** 32 hexadecimal digits. */
  uuid(): string {
    return this.take(16).toHex()
  }

  string(): string | null {
    const length = this.flexible ? this.uvarint() - 1 : this.int16()
    return length < 0 ? null : utf8.decode(this.take(length))
  }

  /** A string with an i16 length in all versions, as in headers. */
  plainString(): string | null {
    const length = this.int16()
    return length < 0 ? null : utf8.decode(this.take(length))
  }

  /** A bytes field, as a view of the request. */
  data(): Uint8Array | null {
    const length = this.flexible ? this.uvarint() - 1 : this.int32()
    return length < 0 ? null : this.take(length)
  }

  /** Like {@link data}, but never a Buffer, whose views take twice as long to create. */
  plainData(): Uint8Array | null {
    const length = this.flexible ? this.uvarint() - 1 : this.int32()
    if (length < 0) return null
    this.plain ??= new Uint8Array(this.bytes.buffer, this.bytes.byteOffset, this.bytes.length)
    const start = this.advance(length)
    return this.plain.subarray(start, start + length)
  }

  /** Number of elements, or -1 for null. */
  arrayLength(): number {
    const length = this.flexible ? this.uvarint() - 1 : this.int32()
    if (length < 0) return -1
    return this.countElements(length)
  }

  /** Number of tagged fields. */
  tagCount(): number {
    const length = this.uvarint()
    return length === 0 ? 0 : this.countElements(length)
  }

  /** Call after each element. Returns true once every `elementsPerStep` calls. */
  shouldYield(): boolean {
    return ++this.steps % elementsPerStep === 0
  }

  private countElements(length: number): number {
    // Every element takes at least one byte.
    if (length > this.remaining) this.tooShort(length)
    this.elements += length
    if (this.elements > this.elementsMax)
      throw new KafkaFormatError(`more than ${this.elementsMax} elements (kafkaElementsMax)`)
    return length
  }

  skip(length: number): void {
    this.advance(length)
  }

  take(length: number): Uint8Array {
    const start = this.advance(length)
    return this.bytes.subarray(start, start + length)
  }

  private advance(length: number): number {
    const { at } = this
    if (length > this.bytes.length - at) this.tooShort(length)
    this.at = at + length
    return at
  }

  private tooShort(length: number): never {
    throw new KafkaFormatError(
      `expected ${length} bytes or elements, but only ${this.remaining} bytes remain`,
    )
  }
}
