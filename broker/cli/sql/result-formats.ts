// Formats a streamed result as an aligned table, CSV or NDJSON, in bounded memory.

import { cellKindOf, type SqlCell, type SqlColumn } from '../../../wire/sql.ts'
import { csvLineOf, jsonLineOf } from '../../../wire/sql-formats.ts'
import { csvField, rawCsvField } from '../../../wire/text/csv.ts'
import { isJsonContainer } from '../../../wire/text/json-text.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { printableBytes, printableSource } from '../base/printable.ts'

type Row = readonly SqlCell[]

export interface ResultFormat {
  /** Returns the text that is ready. The last call has `isLast`, and may have no rows. */
  format(rows: readonly Row[], isLast: boolean): string
  warning?(): string | undefined
}

export function jsonFormat(columns: readonly SqlColumn[]): ResultFormat {
  const lineOf = jsonLineOf(columns)
  return { format: rows => printableSource(rows.map(row => `${lineOf(row)}\n`).join('')) }
}

export function csvFormat(
  columns: readonly SqlColumn[],
  { isRaw, isFile }: { readonly isRaw: boolean; readonly isFile: boolean },
): ResultFormat {
  let changed = 0
  const quote = (text: string): string => {
    const raw = rawCsvField(text)
    const field = isRaw ? raw : csvField(text)
    if (field !== raw && !isJsonContainer(text)) changed++
    return field
  }
  const lineOf = csvLineOf(columns, quote)
  const newline = isFile ? '\r\n' : '\n'
  // Without the byte order mark, Excel assumes a legacy encoding.
  const bom = isFile && !isRaw ? '\ufeff' : ''
  let head = bom + columns.map(({ name }) => quote(name)).join() + newline
  return {
    format: rows => {
      const text = head + rows.map(row => lineOf(row) + newline).join('')
      head = ''
      return text
    },
    warning: () =>
      changed === 0
        ? undefined
        : `added an apostrophe to ${pluralize(changed, 'value')} that a spreadsheet would evaluate or round; ` +
          'use --raw for the exact text',
  }
}

/** A table holds rows back until it has this much text, to find the column widths. Later rows can widen them. */
const pageLengthMax = 256 * 1024
/** A longer cell shifts only its own row. */
const columnWidthMax = 100

export function tableFormat(columns: readonly SqlColumn[]): ResultFormat {
  const isNumeric = columns.map(({ type }) => /integer|float|decimal/.test(cellKindOf(type)))
  const widths = columns.map(() => 0)
  let page: string[][] = []
  let pageLength = 0
  const add = (row: Row): void => {
    const cells = row.map(cell => (cell === null ? 'NULL' : escaped(cell)))
    for (const [i, cell] of cells.entries()) {
      widths[i] = Math.max(widths[i] ?? 0, Math.min(widthOf(cell), columnWidthMax))
      pageLength += cell.length + 1
    }
    page.push(cells)
  }
  const padded = (cell: string, i: number): string => {
    const padding = ' '.repeat(Math.max(0, (widths[i] ?? 0) - widthOf(cell)))
    return isNumeric[i] ? padding + cell : i === widths.length - 1 ? cell : cell + padding
  }
  add(columns.map(({ name }) => name))
  return {
    format: (rows, isLast) => {
      for (const row of rows) add(row)
      if (!isLast && pageLength < pageLengthMax) return ''
      const text = page.map(cells => `${cells.map(padded).join('  ')}\n`).join('')
      page = []
      pageLength = 0
      return text
    },
  }
}

const plainAscii = /^[ -~]*$/
const zeroWidth = /[\p{Mn}\p{Me}\p{Cf}]/gu
const doubleWidth =
  /[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\uff00-\uff60\u{20000}-\u{3fffd}\p{Emoji_Presentation}]/gu

const escaped = (text: string): string =>
  plainAscii.test(text) ? text : printableBytes(Buffer.from(text))

/** Terminal columns. */
const widthOf = (text: string): number =>
  plainAscii.test(text)
    ? text.length
    : text.replace(zeroWidth, '').replace(doubleWidth, '..').replace(/./gsu, '.').length
