// Builds the vectors of a DuckDB chunk in JavaScript memory, and hands each over in a few native calls.

import type { Vector } from '@duckdb/node-bindings'
import { bindings } from './duckdb-api.ts'

export const rowsMax = bindings.vector_size()

const inlineBytesMax = 12

/** Rows are null until they are set. */
export class VectorBuilder {
  protected readonly words: Uint32Array<ArrayBuffer>
  protected readonly validity = new Uint8Array(rowsMax / 8)
  private readonly rowBytes: number

  constructor(rowBytes: 4 | 8 | 16) {
    this.rowBytes = rowBytes
    this.words = new Uint32Array((rowsMax * rowBytes) / 4)
  }

  /** Takes a safe integer, which it multiplies by `factor` without losing digits. */
  setInteger(row: number, value: number, factor = 1): void {
    this.setValid(row)
    if (this.rowBytes === 4) this.words[row] = value
    else {
      const high = Math.floor(value / 2 ** 32)
      const low = (value - high * 2 ** 32) * factor
      this.words[2 * row] = low
      this.words[2 * row + 1] = high * factor + Math.floor(low / 2 ** 32)
    }
  }

  /** Fills a vector with the first `count` rows, and starts over. */
  flush(vector: Vector, count: number): void {
    bindings.copy_data_to_vector(vector, 0, this.words.buffer, 0, count * this.rowBytes)
    bindings.vector_ensure_validity_writable(vector)
    bindings.copy_data_to_vector_validity(vector, 0, this.validity.buffer, 0, this.validity.length)
    this.validity.fill(0)
    this.words.fill(0)
  }

  protected setValid(row: number): void {
    this.validity[row >> 3] = (this.validity[row >> 3] as number) | (1 << (row & 7))
  }
}

/**
 * A row is a `duckdb_string_t` of DuckDB's C API:
 *
 *   length (u32) · up to 12 bytes, padded with zeros
 *   length (u32) · the first 4 bytes · pointer (u64)
 *
 * The longer strings of a vector are copied to DuckDB as one, and their pointers lead into that copy.
 */
export class TextVectorBuilder extends VectorBuilder {
  /** The size of the longer strings. */
  heapBytes = 0
  private heap = Buffer.allocUnsafe(1 << 12)
  private readonly rows = new Uint8Array(this.words.buffer)

  constructor() {
    super(16)
  }

  /** The bytes MUST be valid UTF-8. */
  setBytes(row: number, bytes: Buffer, from: number, to: number): void {
    const length = to - from
    this.setValid(row)
    this.words[4 * row] = length
    const inlined = length <= inlineBytesMax ? length : 4
    for (let i = 0; i < inlined; i++) this.rows[16 * row + 4 + i] = bytes[from + i] as number
    if (length <= inlineBytesMax) return
    const at = this.heapBytes
    this.heapBytes += length
    if (this.heapBytes > this.heap.length)
      this.heap = Buffer.concat([this.heap], 2 * this.heapBytes)
    const { heap } = this
    if (length > 64) bytes.copy(heap, at, from, to)
    else for (let i = 0; i < length; i++) heap[at + i] = bytes[from + i] as number
    this.words[4 * row + 2] = at
  }

  setText(row: number, text: string): void {
    const bytes = Buffer.from(text)
    this.setBytes(row, bytes, 0, bytes.length)
  }

  override flush(vector: Vector, count: number): void {
    if (this.heapBytes > 0) {
      bindings.vector_assign_string_element_len(vector, 0, this.heap.subarray(0, this.heapBytes))
      const copy = Buffer.from(bindings.vector_get_data(vector, 16))
      // Without this check, a rejected string would leave pointers to arbitrary memory.
      if (copy.readUInt32LE(0) !== this.heapBytes) throw new Error('DuckDB rejected a string')
      const [low, high] = [copy.readUInt32LE(8), copy.readUInt32LE(12)]
      const { words } = this
      for (let at = 0; at < 4 * count; at += 4) {
        if ((words[at] as number) <= inlineBytesMax) continue
        const address = low + (words[at + 2] as number)
        words[at + 2] = address
        words[at + 3] = address < 2 ** 32 ? high : high + 1
      }
      this.heapBytes = 0
    }
    super.flush(vector, count)
  }
}
