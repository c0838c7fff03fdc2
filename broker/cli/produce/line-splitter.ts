// Splits a byte stream at a delimiter (newline by default) without decoding it.
//
// Guarantees: every line is returned once, in order and without its delimiter, including a non-empty unterminated last
// line. Carriage returns are kept. Lines are limited to `lineBytesMax` and, where possible, are views of the input
// chunks.

import { LogloomError } from '../../../wire/errors.ts'

const newline: Buffer = Buffer.of(10)
const empty: Buffer = Buffer.alloc(0)

export interface Splitter {
  /** The line number of the last result, if the results are not lines. */
  readonly line?: number | undefined
  split(chunk: Buffer): Iterable<Buffer>
  end(): Iterable<Buffer>
}

export class LineSplitter implements Splitter {
  readonly #lineBytesMax: number
  readonly #delimiter: Buffer
  #rest: Buffer[] = []
  #restBytes = 0
  /** Trailing bytes that may be the start of a multi-byte delimiter. */
  #held = empty

  constructor(lineBytesMax: number, delimiter: Buffer = newline) {
    this.#lineBytesMax = lineBytesMax
    this.#delimiter = delimiter
  }

  /** Yields each line that the chunk `next` completes. @throws MESSAGE_TOO_LARGE */
  *split(next: Buffer): Generator<Buffer, void, void> {
    const chunk = this.#held.length === 0 ? next : Buffer.concat([this.#held, next])
    this.#held = empty
    const { length } = this.#delimiter
    // `indexOf` is faster with a number than with a one-byte buffer.
    const delimiter = length === 1 ? (this.#delimiter[0] as number) : this.#delimiter
    let from = 0
    for (let at = chunk.indexOf(delimiter); at >= 0; at = chunk.indexOf(delimiter, from)) {
      const piece = chunk.subarray(from, at)
      from = at + length
      yield this.#restBytes === 0 ? piece : this.#joined(piece)
    }
    const to = Math.max(from, chunk.length - length + 1)
    this.#held = chunk.subarray(to)
    if (from === to) return
    this.#rest.push(chunk.subarray(from, to))
    this.#restBytes += to - from
    if (this.#restBytes <= this.#lineBytesMax) return
    throw new LogloomError(
      'MESSAGE_TOO_LARGE',
      `an input line exceeds ${this.#lineBytesMax} bytes`,
      { limit: this.#lineBytesMax, actual: this.#restBytes },
    )
  }

  /** The last line, if the stream did not end with a delimiter. */
  *end(): Generator<Buffer, void, void> {
    if (this.#restBytes + this.#held.length > 0) yield this.#joined(this.#held)
  }

  #joined(piece: Buffer): Buffer {
    const whole = Buffer.concat([...this.#rest, piece])
    this.#rest = []
    this.#restBytes = 0
    return whole
  }
}
