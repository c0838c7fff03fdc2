// Splits a CSV file into rows (RFC 4180), with the delimiter that its `sep=` line names or its first rows suggest.

import { fileError, type TextFile } from './text-file.ts'

export interface CsvRow {
  readonly line: number
  /** An empty field is null unless it is quoted. */
  readonly fields: readonly (string | null)[]
}

export interface CsvRows {
  readonly delimiter: string
  /** Whether the file begins as those of `--output` do. Spreadsheets quote a name only if they must. */
  readonly isExport: boolean
  readonly rows: readonly CsvRow[]
}

const csvRowLengthMax = 16 * 2 ** 20
const sampleLength = 64 * 1024
/** In order of preference: the later ones are more common inside values. */
const delimiters = ['\t', ';', '|', ',']
const exportHeader = /^(?:"[^"]*")+(?:,(?:"[^"]*")+)*\r\n/
const lineBreaks = /\r\n?|\n/g

/**
 * Yields the rows in chunks, and skips empty ones, except in an export. `width` is the number of columns, if known.
 * @throws SQL_ERROR for a misplaced quote
 */
export async function* csvRowsOf(file: TextFile, width?: number): AsyncGenerator<CsvRows> {
  let delimiter: string | undefined
  let isExport = false
  let text = ''
  let line = 1
  const parse = (isLast: boolean): CsvRows => {
    if (delimiter === undefined) {
      const declared = /^"?sep=(.)"?[,;\t]*(?:\r\n?|\n)/i.exec(text)
      if (declared !== null) [text, line] = [text.slice(declared[0].length), 2]
      const sample = text.slice(0, sampleLength)
      isExport = declared === null && file.hasUtf8Bom === true && exportHeader.test(sample)
      delimiter = declared?.[1] ?? (isExport ? ',' : delimiterOf(sample, width))
    }
    const parsed = parseRows(text, delimiter, line, isLast, isExport)
    text = text.slice(parsed.end)
    line = parsed.line
    if (text.length <= (isLast ? 0 : csvRowLengthMax))
      return {
        delimiter,
        isExport,
        rows: parsed.rows.filter(row => file.isSkipped?.(row.line) !== true),
      }
    const limit = isLast ? '' : `, or exceeds ${csvRowLengthMax} characters (csvRowLengthMax)`
    throw fileError(
      `line ${line} of ${file.path} has a misplaced or unclosed quote${limit}`,
      'enclose the whole field in quotes, and double each quote inside it',
    )
  }
  for await (const chunk of file.chunks()) {
    text += chunk
    if (text.length >= sampleLength) yield parse(false)
  }
  yield parse(true)
}

/** Prefers the delimiter that gives most rows as many fields as the header, and then the one with most fields. */
function delimiterOf(sample: string, known: number | undefined): string {
  if (known === 1) return '\0'
  const scored = delimiters.map(delimiter => {
    const counts = parseRows(sample, delimiter, 1, true).rows.map(row => row.fields.length)
    const width = known ?? counts[0] ?? 0
    return { delimiter, width, rows: width > 1 ? counts.filter(n => n === width).length : 0 }
  })
  const [best] = scored.sort((a, b) => b.rows - a.rows || b.width - a.width)
  if (best !== undefined && best.rows > 0) return best.delimiter
  // One column. Its commas are decimal commas if all are between digits; any other delimiter reveals a title line.
  const unquoted = sample.replace(/"[^"]*"|^-?[\d.]+,\d+\r?$/gm, '')
  return delimiters.find(delimiter => unquoted.includes(delimiter)) ?? ';'
}

/** Stops before a row that is malformed, or that may continue in the next chunk. */
export function parseRows(
  text: string,
  delimiter: string,
  firstLine: number,
  isLast: boolean,
  keepsEmpty = false,
): { rows: CsvRow[]; end: number; line: number } {
  const d = `\\u${delimiter.charCodeAt(0).toString(16).padStart(4, '0')}`
  const field = new RegExp(
    `(?: *"([^"]*(?:""[^"]*)*)" *|(?! *")([^${d}\\r\\n]*))(${d}|\\r\\n?|\\n|$)`,
    'y',
  )
  const rows: CsvRow[] = []
  let [end, line, innerLines] = [0, firstLine, 0]
  let fields: (string | null)[] = []
  while (end < text.length) {
    const match = field.exec(text)
    if (match === null || (!isLast && field.lastIndex === text.length)) break
    const quoted = match[1]
    fields.push(quoted?.replaceAll('""', '"') ?? (match[2] || null))
    innerLines += quoted?.match(lineBreaks)?.length ?? 0
    if (match[3] === delimiter) continue
    if (keepsEmpty || fields.some(each => each?.trim())) rows.push({ line, fields })
    end = field.lastIndex
    line += 1 + innerLines
    innerLines = 0
    fields = []
  }
  return { rows, end, line }
}
