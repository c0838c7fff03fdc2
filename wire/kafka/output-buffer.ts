// Output buffer for LZ77-style decompression. It grows up to a limit and supports back-references. With `onFull`, it
// passes on its content at the limit instead of failing.

import { allocate } from '#platform'
import { corrupt } from '../batches/batch-body.ts'
import { OutputLimitError } from './decompress.ts'

/** Maximum output between yields. */
const stepBytes = 32 << 10
/** Maximum number of literals and matches between yields, since many tiny ones are also expensive. */
const stepPartsMax = 1024
/** The buffer doubles up to this size. Beyond it, the full limit is allocated, since untouched pages cost nothing. */
const grownBytesMax = 4 << 20
/** Shorter literals and matches are copied byte by byte, which is faster than a call. */
const shortCopyBytes = 32
/** Overlapping matches shorter than this are copied byte by byte. */
const longMatchBytes = 256

/** The longest match distance of LZ4, and of the encoders of Snappy. */
const windowBytes = 64 << 10

/** Receives output that is valid only during the call. */
export type OnOutput = (bytes: Uint8Array) => void

export class OutputBuffer {
  private memory: Uint8Array
  private readonly bytesMax: number
  private readonly onFull: OnOutput | undefined
  private at = 0
  /** The start of the output that `onFull` has not received. */
  private start = 0
  /** The number of output bytes before those in `memory`. */
  private dropped = 0
  private stepEnd = stepBytes
  private parts = 0

  /** Starts with a capacity of `expected` bytes and grows up to `bytesMax`. */
  constructor(expected: number, bytesMax: number, onFull?: OnOutput) {
    this.onFull = onFull
    this.bytesMax = bytesMax
    this.memory = allocate(Math.min(expected, bytesMax))
  }

  get length(): number {
    return this.dropped + this.at
  }

  /** Call after each literal or match. True if enough work has been done since the last yield. */
  shouldYield(): boolean {
    if (this.length < this.stepEnd && ++this.parts < stepPartsMax) return false
    this.stepEnd = this.length + stepBytes
    this.parts = 0
    return true
  }

  bytes(): Uint8Array {
    return this.memory.subarray(this.start, this.at)
  }

  /** @throws BATCH_CORRUPT, OutputLimitError */
  literal(from: Uint8Array, start: number, length: number): void {
    if (start + length > from.length) corrupt('literals extend past the end')
    this.reserve(length)
    const { memory, at } = this
    if (length >= shortCopyBytes) memory.set(from.subarray(start, start + length), at)
    else for (let i = 0; i < length; i++) memory[at + i] = from[start + i] as number
    this.at = at + length
  }

  /** Copies `length` bytes from `distance` bytes back, overlap allowed. @throws BATCH_CORRUPT, OutputLimitError */
  repeat(distance: number, length: number): void {
    this.reserve(length)
    if (distance < 1 || distance > this.at)
      corrupt(`invalid match distance ${distance} at output byte ${this.length}`)
    const { memory, at } = this
    const from = at - distance
    if (distance >= length && length >= shortCopyBytes) memory.copyWithin(at, from, from + length)
    else if (length < longMatchBytes)
      for (let i = 0; i < length; i++) memory[at + i] = memory[from + i] as number
    // Double the repeated part until it is long enough.
    else
      for (let done = 0; done < length; ) {
        const available = distance + done
        const next = Math.min(available, length - done)
        memory.copyWithin(at + done, from, from + next)
        done += next
      }
    this.at = at + length
  }

  /** Like {@link repeat}, but yields between chunks. */
  *repeatInSteps(distance: number, length: number): Generator<void, void> {
    for (let left = length; left > 0; left -= stepBytes) {
      this.repeat(distance, Math.min(left, stepBytes))
      if (left > stepBytes) yield
    }
  }

  private reserve(length: number): void {
    if (this.at + length <= this.memory.length) return
    if (this.at + length > this.bytesMax && this.onFull !== undefined) this.flush(this.onFull)
    const needed = this.at + length
    if (needed <= this.memory.length) return
    if (needed > this.bytesMax) throw new OutputLimitError()
    const capacity = Math.max(2 * this.memory.length, needed)
    const grown = allocate(capacity > grownBytesMax ? this.bytesMax : capacity)
    grown.set(this.memory.subarray(0, this.at))
    this.memory = grown
  }

  private flush(onFull: OnOutput): void {
    onFull(this.bytes())
    const kept = Math.min(this.at, windowBytes)
    this.memory.copyWithin(0, this.at - kept, this.at)
    this.dropped += this.at - kept
    this.at = this.start = kept
  }
}
