import { setU64 } from '../../../../wire/bytes/u64.ts'
import { viewOf } from '../../../../wire/bytes/view.ts'

/** Smaller arrays are copied, because a view would pin the socket's whole read buffer. */
export const copyBelowBytes = 4096

/** Uninitialized memory. Not from the shared pool, since a loglet may keep the entry. */
const allocate = (bytes: number): Uint8Array => Buffer.allocUnsafeSlow(bytes)

/** Writes fields into chunks and passes large byte arrays through without a copy. */
export class EntryWriter {
  /** The byte offset of the next write in the entry. */
  position: number
  private readonly buffers: Uint8Array[] = []
  private chunk: Uint8Array
  private view: DataView
  private used = 0
  private flushed = 0

  /** The first chunk has `expectedBytes`. Further ones are added as needed. */
  constructor(expectedBytes: number, position = 0) {
    this.position = position
    this.chunk = allocate(expectedBytes)
    this.view = viewOf(this.chunk)
  }

  /** Ensures `length` contiguous bytes for fields. */
  reserve(length: number): void {
    if (this.chunk.length - this.used >= length) return
    this.flushChunk()
    this.chunk = allocate(Math.max(length, 8192))
    this.view = viewOf(this.chunk)
    this.used = 0
    this.flushed = 0
  }

  u8(value: number): void {
    this.view.setUint8(this.used, value)
    this.advance(1)
  }

  u16(value: number): void {
    this.view.setUint16(this.used, value)
    this.advance(2)
  }

  u32(value: number): void {
    this.view.setUint32(this.used, value)
    this.advance(4)
  }

  u64(value: number): void {
    setU64(this.view, this.used, value)
    this.advance(8)
  }

  f64(value: number): void {
    this.view.setFloat64(this.used, value)
    this.advance(8)
  }

  bytes(value: Uint8Array): void {
    if (value.length >= copyBelowBytes) {
      this.flushChunk()
      this.buffers.push(value)
      this.position += value.length
      return
    }
    this.reserve(value.length)
    this.chunk.set(value, this.used)
    this.advance(value.length)
  }

  finish(): Uint8Array[] {
    this.flushChunk()
    return this.buffers
  }

  private advance(length: number): void {
    this.used += length
    this.position += length
  }

  private flushChunk(): void {
    if (this.used > this.flushed) this.buffers.push(this.chunk.subarray(this.flushed, this.used))
    this.flushed = this.used
  }
}
