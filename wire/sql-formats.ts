// Formats the rows of a SQL result as lines of CSV or JSON. The lines have no terminator.

import { cellJson, cellKindOf, type SqlCell, type SqlColumn } from './sql.ts'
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
  const taken = new Set(columns.map(({ name }) => name))
  const members = columns.map(({ name, type }, i) => {
    let unique = name
    if (columns.findIndex(each => each.name === name) < i)
      for (let n = 1; taken.has(unique); n++) unique = `${name}_${n}`
    taken.add(unique)
    return { prefix: `${JSON.stringify(unique)}:`, kind: cellKindOf(type) }
  })
  // In valid JSON, a line break can only be white space.
  return row =>
    `{${members.map(({ prefix, kind }, i) => prefix + cellJson(kind, row[i] ?? null)).join()}}`.replace(
      /[\r\n]/g,
      ' ',
    )
}
