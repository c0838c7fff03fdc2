// Splits the chunks of a JSON or NDJSON file into its records.

import { strictJson } from '../../../../wire/text/json-text.ts'
import { linesOf } from './skipped-lines.ts'
import { fileError } from './text-file.ts'

export const formatHint = 'expected an array of objects, or one per line'
const jsonRecordLengthMax = 16 * 2 ** 20

/** Finds the items of one array, or else the values that follow each other. */
export class JsonSplitter {
  state: 'start' | 'values' | 'array' | 'end' = 'start'
  /** The line at which the text that is not split yet starts. */
  line = 1
  private readonly path: string
  private readonly quotesNonFinite: boolean
  private text = ''

  /** With `quotesNonFinite`, `NaN` and `Infinity` become strings. Otherwise they are rejected. */
  constructor(path: string, { quotesNonFinite = true } = {}) {
    this.path = path
    this.quotesNonFinite = quotesNonFinite
  }

  /** Yields each as valid JSON without line breaks. */
  *split(
    chunk: string,
    isLast: boolean,
  ): Generator<readonly [line: number, json: string, lines: string]> {
    const text = this.text + chunk
    let at = 0
    while (at < text.length) {
      const char = text[at] as string
      if (char === '\n') this.line++
      if (char <= ' ' || (char === ',' && this.state !== 'start')) at++
      else if (this.state === (char === '[' ? 'start' : char === ']' ? 'array' : '')) {
        this.state = char === '[' ? 'array' : 'end'
        at++
      } else {
        if (this.state === 'end') throw this.invalid(text.slice(at), 'after the end of its array')
        if (this.state === 'start') this.state = 'values'
        const end = endOfValue(text, at)
        if (end === text.length && !isLast) break
        const source = text.slice(at, end)
        yield [this.line, this.validated(source), linesOf(this.line, source)]
        for (let i = source.indexOf('\n'); i >= 0; i = source.indexOf('\n', i + 1)) this.line++
        at = end
      }
    }
    this.text = text.slice(at)
    if (this.text.length > jsonRecordLengthMax)
      throw this.invalid(this.text, `which does not end within ${jsonRecordLengthMax} characters`)
    if (isLast && this.state === 'array')
      throw fileError(`${this.path} ends in line ${this.line}, before its array does`, formatHint)
  }

  private validated(source: string): string {
    const json = strictJson(source, this.quotesNonFinite)
    try {
      JSON.parse(json)
      return json
    } catch (error) {
      throw this.invalid(source, `which is not JSON: ${(error as Error).message}`)
    }
  }

  private invalid(text: string, reason: string): Error {
    const lines = text.trim().includes('\n') ? `${this.line}-N` : this.line
    const [start = ''] = text.slice(0, 100).split(/[\n\r]/)
    return fileError(
      `line ${this.line} of ${this.path} has ${start}, ${reason}`,
      `${formatHint}: correct it, or leave its lines out with --skip-lines ${lines}`,
    )
  }
}

/** The end of the text if the value may continue. */
function endOfValue(text: string, from: number): number {
  let depth = 0
  for (let at = from; at < text.length; at++) {
    const char = text[at] as string
    if (char === '"') {
      // A line break ends a string that lacks its closing quote.
      for (at++; at < text.length && text[at] !== '"'; at++)
        if (text[at] === '\\') at++
        else if (text[at] === '\n') return at
    } else if (char === '{' || char === '[') depth++
    else if (char === '}' || char === ']') {
      if (--depth <= 0) return depth < 0 && at > from ? at : at + 1
    } else if (depth === 0 && (char <= ' ' || char === ',')) return Math.max(at, from + 1)
  }
  return text.length
}
