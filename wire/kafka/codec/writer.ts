// Writes the primitive types of the Kafka protocol. Large values remain separate chunks, so that batches reach the
// socket without being copied.

import { viewOf } from '../../bytes/view.ts'
import { elementsPerStep } from './reader.ts'

/** Size of the first chunk. Node allocates it from its pool, which serves only sizes below 4 KiB. */
const chunkBytes = 1024
const sizeBytes = 4
/** Values of at least this size are not copied. */
const copyBelowBytes = 4096

/** Longer strings are faster with TextEncoder. */
const asciiLengthMax = 64

/** Kafka's limit in all versions. An error message that quotes a long name is truncated to it. */
const stringBytesMax = 32_767

const utf8 = new TextEncoder()

export class KafkaWriter {
  readonly version: number
  readonly flexible: boolean
  /** Bytes written. */
  length = 0
  private readonly finished: Uint8Array[] = []
  private chunk: Uint8Array
  private view: DataView
  private start = 0
  private used = 0
  private steps = 0
  /** The view into which the length prefix is written. */
  private readonly size: DataView | undefined

  /** With `framed`, the output starts with an i32 length prefix. */
  constructor(version: number, flexible: boolean, framed = false) {
    this.version = version
    this.flexible = flexible
    this.chunk = Buffer.allocUnsafe(chunkBytes)
    this.view = viewOf(this.chunk)
    if (!framed) return
    this.size = this.view
    this.used = sizeBytes
  }

  /** Like {@link KafkaReader.shouldYield}. */
  shouldYield(): boolean {
    return ++this.steps % elementsPerStep === 0
  }

  int8(value: number): void {
    const at = this.advance(1)
    this.view.setInt8(at, value)
  }

  private uint8(value: number): void {
    // `advance` may replace the view.
    const at = this.advance(1)
    this.view.setUint8(at, value)
  }

  int16(value: number): void {
    const at = this.advance(2)
    this.view.setInt16(at, value)
  }

  uint16(value: number): void {
    const at = this.advance(2)
    this.view.setUint16(at, value)
  }

  int32(value: number): void {
    const at = this.advance(4)
    this.view.setInt32(at, value)
  }

  /** A safe integer. */
  int64(value: number): void {
    const at = this.advance(8)
    this.view.setInt32(at, Math.floor(value / 2 ** 32))
    this.view.setUint32(at + 4, value >>> 0)
  }

  float64(value: number): void {
    const at = this.advance(8)
    this.view.setFloat64(at, value)
  }

  uvarint(value: number): void {
    let rest = value
    while (rest >= 0x80) {
      this.uint8((rest % 0x80) | 0x80)
      rest = Math.floor(rest / 0x80)
    }
    this.uint8(rest)
  }

  /** 32 hexadecimal digits. */
  uuid(value: string): void {
    const at = this.advance(16)
    for (let i = 0; i < 16; i++)
      this.view.setUint8(at + i, Number.parseInt(value.slice(2 * i, 2 * i + 2), 16))
  }

  string(value: string | null): void {
    if (value !== null && value.length <= asciiLengthMax && isAscii(value)) {
      this.ascii(value)
      return
    }
    const bytes = value === null ? null : utf8.encode(value).subarray(0, stringBytesMax)
    const length = bytes?.length ?? -1
    if (this.flexible) this.uvarint(length + 1)
    else this.int16(length)
    if (bytes !== null) this.raw(bytes)
  }

  /** Writes ASCII without TextEncoder, which allocates off-heap memory for each string. */
  private ascii(value: string): void {
    const { length } = value
    if (this.flexible) this.uvarint(length + 1)
    else this.int16(length)
    const at = this.advance(length)
    for (let i = 0; i < length; i++) this.chunk[at + i] = value.charCodeAt(i)
  }

  data(value: Uint8Array | null): void {
    this.dataLength(value?.length ?? -1)
    if (value !== null) this.raw(value)
  }

  /** Writes the length of a bytes field whose content follows through {@link raw}. */
  dataLength(length: number): void {
    if (this.flexible) this.uvarint(length + 1)
    else this.int32(length)
  }

  /** -1 for null. */
  arrayLength(length: number): void {
    this.dataLength(length)
  }

  raw(bytes: Uint8Array): void {
    if (bytes.length < copyBelowBytes) {
      const at = this.advance(bytes.length)
      this.chunk.set(bytes, at)
      return
    }
    this.finishChunk()
    this.finished.push(bytes)
    this.length += bytes.length
  }

  /** All chunks in order. A small message is a single chunk. */
  chunks(): readonly Uint8Array[] {
    this.finishChunk()
    this.size?.setInt32(0, this.length)
    return this.finished
  }

  private advance(length: number): number {
    if (this.used + length > this.chunk.length) {
      this.finishChunk()
      this.chunk = Buffer.allocUnsafe(Math.max(length, Math.min(4 * this.chunk.length, 1 << 16)))
      this.view = viewOf(this.chunk)
      this.start = 0
      this.used = 0
    }
    const at = this.used
    this.used += length
    this.length += length
    return at
  }

  private finishChunk(): void {
    if (this.used > this.start) this.finished.push(this.chunk.subarray(this.start, this.used))
    this.start = this.used
  }
}

function isAscii(value: string): boolean {
  for (let i = 0; i < value.length; i++) if (value.charCodeAt(i) >= 0x80) return false
  return true
}

/** Formats an id of 32 hexadecimal digits as Kafka's tools show it. */
export function uuidText(id: string): string {
  return Buffer.from(id, 'hex').toString('base64url')
}
