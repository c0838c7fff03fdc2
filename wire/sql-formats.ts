// Formats the rows of a SQL result as lines of CSV or JSON. The lines have no terminator.

import { cellJson, cellKindOf, type SqlCell, type SqlColumn, uniqueNames } from './sql.ts'
import { csvField } from './text/csv.ts'

export type RowFormatter = (row: readonly SqlCell[]) => string

/** Null is an empty field, finite numbers and booleans are bare, and `quote` formats the rest. */
export function csvLineOf(columns: readonly SqlColumn[], quote = csvField): RowFormatter {
  const isText = columns.map(({ type }) => ['text', 'json', 'bytes'].includes(cellKindOf(type)))
  const field = (cell: SqlCell, i: number): string =>
    cell === null ? '' : isText[i] || cell === '-Infinity' ? quote(cell) : cell
  return row => row.map(field).join()
}

/** One object. A repeated column name gets a suffix, such as `id_1`, since parsers keep only one member per name. */
export function jsonLineOf(columns: readonly SqlColumn[]): RowFormatter {
  const names = uniqueNames(columns)
  const members = columns.map(({ type }, i) => ({
    prefix: `${JSON.stringify(names[i])}:`,
    kind: cellKindOf(type),
  }))
  // In valid JSON, a line break can only be white space.
  return row =>
    `{${members.map(({ prefix, kind }, i) => prefix + cellJson(kind, row[i] ?? null)).join()}}`.replace(
      /[\r\n]/g,
      ' ',
    )
}
