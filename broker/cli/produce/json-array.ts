// Splits the input of `logloom produce --key-field`, which is a JSON array if it starts with a bracket, and otherwise
// has one object per line. The items of an array become compact JSON lines as they arrive.

import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { minifyJson } from '../../../wire/text/json-text.ts'
import { notUtf8 } from '../../../wire/text/text-input.ts'
import { JsonSplitter } from '../sql/files/json-splitter.ts'
import type { Splitter } from './line-splitter.ts'

export class ArraySplitter implements Splitter {
  /** In an array, the line on which the last item started. */
  line: number | undefined
  readonly #lines: Splitter
  readonly #items = new JsonSplitter('stdin', { quotesNonFinite: false })
  readonly #decoder = new TextDecoder('utf-8', { fatal: true })
  /** Undefined while the input has only whitespace. */
  #isArray: boolean | undefined

  constructor(lines: Splitter) {
    this.#lines = lines
  }

  /** @throws INVALID_REQUEST, MESSAGE_TOO_LARGE */
  *split(chunk: Buffer): Generator<Buffer, void, void> {
    if (this.#isArray === undefined) {
      const first = /\S/.exec(chunk.toString())?.[0]
      if (first !== undefined) this.#isArray = first === '['
    }
    // Leading whitespace goes to both, so that each counts its lines.
    if (this.#isArray !== true) yield* this.#lines.split(chunk)
    if (this.#isArray !== false) yield* this.#splitArray(chunk, false)
  }

  end(): Iterable<Buffer> {
    return this.#isArray ? this.#splitArray(Buffer.alloc(0), true) : this.#lines.end()
  }

  *#splitArray(chunk: Buffer, isLast: boolean): Generator<Buffer, void, void> {
    let text: string
    try {
      text = this.#decoder.decode(chunk, { stream: !isLast })
    } catch {
      throw notUtf8(chunk, 'stdin', this.#items.line)
    }
    try {
      for (const [line, json] of this.#items.split(text, isLast)) {
        this.line = line
        yield Buffer.from(minifyJson(json))
      }
    } catch (cause) {
      if (!(cause instanceof LogloomError)) throw cause
      const hint = '--key-field expects one array of JSON objects, or one object per line'
      throw invalidRequest(cause.message, { cause, hint })
    }
  }
}
