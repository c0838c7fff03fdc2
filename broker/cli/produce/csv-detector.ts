// Detects CSV in the input of `logloom produce`, which in line mode stores lines without parsing them.

import { parseRows } from '../sql/files/csv-rows.ts'

const quote = 0x22
const delimiters = ['\t', ';', '|', ',']
/** The first lines that are compared, and the length up to which a line counts as a row. */
const sampleLines = 3
const lineBytesMax = 4096
const columnName = /^\s*[\p{L}_][\p{L}\p{N} _.#%()/-]{0,63}$/u
const number = /^\s*-?\d[\d.,:/-]*\s*$/

/** Warns at most once. */
export class CsvDetector {
  readonly #keyDelimiter: string | undefined
  #warn: ((warning: string) => void) | undefined
  /** Undefined once it has been checked. */
  #sample: string[] | undefined = []

  constructor(keyDelimiter: string | undefined, warn: (warning: string) => void) {
    this.#keyDelimiter = keyDelimiter
    this.#warn = warn
  }

  /** `lineNumber` starts at 1. */
  add(line: Buffer, lineNumber: number): void {
    if (this.#warn === undefined) return
    if (lineNumber === 1 && /^"?sep=[,;|\t]/i.test(line.toString('latin1', 0, 6))) {
      this.#report('line 1 is the sep= line of a CSV file, and is stored as a record')
    }
    const quoted = this.#keyDelimiter && describeQuotes(line, this.#keyDelimiter)
    if (quoted) this.#report(`line ${lineNumber} ${quoted}`)
    if (this.#sample === undefined || line.length === 0) return
    if (line.length > lineBytesMax || this.#sample.push(line.toString()) === sampleLines) this.end()
  }

  /** Checks the first lines, unless that has been done. */
  end(): void {
    const lines = this.#sample ?? []
    this.#sample = undefined
    if (lines.length < 2 || lines.some(line => /[{[]"|^\s*[{[<]/.test(line))) return
    for (const delimiter of delimiters) {
      const rows = parseRows(lines.join('\n'), delimiter, 1, true).rows.map(({ fields }) => fields)
      const [first = []] = rows
      if (rows.length < 2 || first.length < 2 || rows.some(row => row.length !== first.length))
        continue
      const reason = this.#describeRows(lines, rows, delimiter)
      if (reason !== undefined) this.#report(`stdin looks like CSV${reason}`)
    }
  }

  #describeRows(
    lines: readonly string[],
    [first = [], second = []]: readonly (readonly (string | null)[])[],
    delimiter: string,
  ): string | undefined {
    const keyDelimiter = this.#keyDelimiter
    const hasNames = first.every(field => columnName.test(field ?? ''))
    if (keyDelimiter === undefined) {
      // In a log message, a space follows the comma.
      const hasFields = first.length > 2 && !lines[0]?.includes(`${delimiter} `)
      return hasNames || hasFields ? ', but each line is stored as text' : undefined
    }
    if (delimiter === keyDelimiter) {
      const hasHeader = hasNames && second.some(field => number.test(field ?? ''))
      return hasHeader ? ', and its header is stored as a record' : undefined
    }
    const isInKeys = lines.every(line => line.split(keyDelimiter, 1)[0]?.includes(delimiter))
    if (!isInKeys || !(hasNames || delimiters.includes(keyDelimiter))) return undefined
    const [own, other] = [keyDelimiter, delimiter].map(each => JSON.stringify(each))
    return ` with the delimiter ${other}, but is split at ${own}`
  }

  #report(reason: string): void {
    this.#warn?.(
      `${reason}; to parse it, use --input csv --key-field NAME, or import it with logloom sql`,
    )
    this.#warn = undefined
  }
}

/** What a line loses by being split at a delimiter of CSV without being parsed. */
function describeQuotes(line: Buffer, delimiter: string): string | undefined {
  if (!delimiters.includes(delimiter)) return undefined
  const byte = delimiter.charCodeAt(0)
  const at = line.indexOf(quote)
  // In a JSON object or array, the first quote follows a bracket.
  const valueStart = String.fromCharCode(line[line.indexOf(byte) + 1] ?? 0)
  if (at < 0 || (at > 0 && line[at - 1] !== byte) || valueStart === '{' || valueStart === '[') {
    return undefined
  }
  return line.filter(each => each === quote).length % 2 === 0
    ? 'has a quoted CSV field, whose quotes are stored'
    : 'ends inside a quoted CSV field, whose line break starts another record'
}
