// Builds the file of a SQL result in the browser's memory: CSV for spreadsheets, or NDJSON with exact values.

import type { SqlBatch, SqlColumn } from '../../../client/index.ts'
import { cellKindOf } from '../../../wire/sql.ts'
import { csvLineOf, jsonLineOf } from '../../../wire/sql-formats.ts'
import { csvField } from '../../../wire/text/csv.ts'
import { bytes } from '../format.ts'
import { exportBytesMax } from '../records/export-dialog.ts'

export const resultFormats = ['csv', 'ndjson'] as const
export type ResultFormat = (typeof resultFormats)[number]

type Rows = Pick<SqlBatch, 'columns' | 'cells'>

/** @throws Error above `exportBytesMax`, because a partial file would look complete */
export async function resultFile(
  format: ResultFormat,
  batches: Iterable<Rows> | AsyncIterable<Rows>,
): Promise<Blob> {
  const parts: Blob[] = []
  let names: readonly string[] = []
  let size = 0
  for await (const { columns, cells } of batches) {
    names = columns.map(({ name }) => name)
    const lines = cells.map(
      format === 'csv' ? csvLineOf(columns.map(integersAsText)) : jsonLineOf(columns),
    )
    const part = new Blob([[...lines, ''].join(format === 'csv' ? '\r\n' : '\n')])
    parts.push(part)
    size += part.size
    if (size > exportBytesMax)
      throw new Error(
        `The result exceeds ${bytes(exportBytesMax)}, so nothing was saved. Use logloom sql --output.`,
      )
  }
  if (format === 'ndjson') return new Blob(parts, { type: 'application/x-ndjson' })
  // Without the byte order mark, Excel assumes a legacy encoding.
  const head = `\ufeff${names.map(csvField).join()}\r\n`
  return new Blob([head, ...parts], { type: 'text/csv;charset=utf-8' })
}

/** An integer of more than 15 digits, such as an id, must be marked as text, or a spreadsheet rounds it. */
const integersAsText = (column: SqlColumn): SqlColumn =>
  cellKindOf(column.type) === 'integer' ? { ...column, type: 'VARCHAR' } : column
