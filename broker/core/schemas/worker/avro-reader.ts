// Reads the primitives of Avro's binary encoding. Protobuf's message indexes are the same zigzag varints.

import { isUtf8 } from 'node:buffer'

export class AvroReader {
  private readonly buffer: Buffer
  private readonly hasLengths: boolean
  private at = 0

  constructor(buffer: Buffer, hasLengths = true) {
    this.buffer = buffer
    this.hasLengths = hasLengths
  }

  get remaining(): number {
    return this.buffer.length - this.at
  }

  /** A bigint only if the value is not a safe integer. */
  long(): number | bigint {
    let zigzag = 0
    for (let scale = 1; scale < 2 ** 49; scale *= 128) {
      const byte = this.byte()
      zigzag += (byte & 0x7f) * scale
      if (byte < 0x80) return zigzag % 2 === 0 ? zigzag / 2 : -(zigzag + 1) / 2
    }
    let wide = BigInt(zigzag)
    for (let shift = 49n; shift < 64n; shift += 7n) {
      const byte = this.byte()
      wide |= BigInt(byte & 0x7f) << shift
      if (byte >= 0x80 || wide >> 64n !== 0n) continue
      const value = (wide >> 1n) ^ -(wide & 1n)
      return Number.isSafeInteger(Number(value)) ? Number(value) : value
    }
    throw new Error('an integer has more than 64 bits')
  }

  int(): number {
    const value = Number(this.long())
    if (value !== (value | 0)) throw new Error('an int has more than 32 bits')
    return value
  }

  boolean(): boolean {
    const byte = this.byte()
    if (byte > 1) throw new Error(`a boolean has the value ${byte}`)
    return byte === 1
  }

  double(): number {
    return this.buffer.readDoubleLE(this.advance(8))
  }

  /** An index into `choices`. */
  choose<T>(choices: readonly T[], what: string): T {
    const index = this.long()
    const chosen = choices[Number(index)]
    if (chosen === undefined) throw new Error(`the schema has no ${what} ${index}`)
    return chosen
  }

  /** By default, the length precedes the bytes, or they extend to the end without `hasLengths`. */
  bytes(length = this.hasLengths ? Number(this.long()) : this.remaining): Buffer {
    return this.buffer.subarray(this.advance(length), this.at)
  }

  string(): string {
    const start = this.advance(Number(this.long()))
    const text = this.buffer.toString('utf8', start, this.at)
    if (text.includes('\ufffd') && !isUtf8(this.buffer.subarray(start, this.at)))
      throw new Error('a string is not UTF-8')
    return text
  }

  private byte(): number {
    return this.buffer[this.advance(1)] as number
  }

  /** @returns the previous position */
  private advance(length: number): number {
    if (length < 0 || length > this.remaining) throw new Error('the data ends unexpectedly')
    this.at += length
    return this.at - length
  }
}
