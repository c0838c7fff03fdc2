// Builds the file of a SQL result in the browser's memory: CSV for spreadsheets, or NDJSON with exact values.

import type { SqlBatch, SqlCell, SqlColumn } from '../../../client/index.ts'
import { type CellKind, cellKindOf, rowJsonOf } from '../../../wire/sql.ts'
import { bytes } from '../format.ts'
import { exportBytesMax } from '../records/export-dialog.ts'
import { csvField } from '../records/file-formats.ts'

export const resultFormats = ['csv', 'ndjson'] as const
export type ResultFormat = (typeof resultFormats)[number]

type Rows = Pick<SqlBatch, 'columns' | 'cells'>

export const isNumeric = (kind: CellKind): boolean =>
  kind === 'integer' || kind === 'float' || kind === 'decimal'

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
    const lines = cells.map(format === 'csv' ? csvLineOf(columns) : rowJsonOf(columns))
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

/** NULL is an empty field, and empty text is `""`. */
function csvLineOf(columns: readonly SqlColumn[]): (row: readonly SqlCell[]) => string {
  const isFloat = columns.map(({ type }) => cellKindOf(type) === 'float')
  // A spreadsheet's numbers are doubles, so these need no protection from rounding.
  const field = (cell: SqlCell, i: number): string =>
    cell === null ? '' : isFloat[i] && Number.isFinite(Number(cell)) ? cell : csvField(cell)
  return row => row.map(field).join()
}
