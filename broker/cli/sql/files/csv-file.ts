// Converts a CSV file as spreadsheets save it to one that DuckDB reads without guessing. DuckDB's own detection samples
// the file, skips lines that do not fit, and picks one reading of an ambiguous date.

import { appendFile } from 'node:fs/promises'
import { rawCsvField, withoutApostrophes } from '../../../../wire/text/csv.ts'
import { pluralize } from '../../../../wire/text/plural.ts'
import { quoteString } from '../../../applications/sql/session/lexer.ts'
import { isValue } from './csv-column.ts'
import { type CsvRow, csvRowsOf } from './csv-rows.ts'
import { type CsvOptions, isBlankLine, type Survey, type TypedColumn } from './csv-survey.ts'
import { looksLike, missingHeader, totalsRow } from './csv-suspicions.ts'
import { linesOf } from './skipped-lines.ts'
import { type Cell, type FileTable, type TextFile } from './text-file.ts'

interface CopyPlan {
  readonly options: CsvOptions
  readonly survey: Survey
  readonly columns: readonly TypedColumn[]
}

export interface CsvTable extends FileTable {
  /** DuckDB's type of each column. */
  readonly types: readonly string[]
  /** Reads the rows in chunks, with their values as DuckDB writes them. Undefined is null. */
  rows(): AsyncGenerator<readonly (readonly (string | undefined)[])[]>
}

/** Without the path `copy`, only `rows` and `cells` can read the result. */
export async function writeCsvCopy(
  file: TextFile,
  copy: string | undefined,
  { options, survey, columns }: CopyPlan,
): Promise<CsvTable> {
  const { path } = file
  const { header, isExport, readers } = survey
  // As in `a, b, c`.
  const isPadded =
    !isExport &&
    header.line > 0 &&
    header.fields.slice(1).every(name => name?.startsWith(' ') === true)
  const sums = columns.flatMap(({ type }, at) =>
    /^(BIGINT|DECIMAL|DOUBLE)/.test(type) ? [{ at, last: 0, above: 0 }] : [],
  )
  let restored = 0
  const convert = (
    { fields }: CsvRow,
    { index, notation, parse }: TypedColumn,
  ): string | undefined => {
    const field = readers[index]?.(fields[index]) ?? null
    if (field === null || notation !== undefined) return notation?.parse(field?.trim() ?? '')
    if (parse !== undefined) return parse(field) ?? field
    if (isPadded && index > 0) return field === ' ' ? undefined : field.replace(/^ /, '')
    const text = isExport ? withoutApostrophes(field) : field
    if (text !== field) restored++
    return text
  }
  const isData = (row: CsvRow): boolean => row.line !== header.line && !isBlankLine(row, survey)
  const fieldOf = (value: string | undefined, i: number): string | undefined =>
    value === undefined || columns[i]?.notation !== undefined ? value : rawCsvField(value)
  let last = header
  let lineLengthMax = 2 ** 20
  for await (const { rows } of csvRowsOf(file, options.columns?.length)) {
    let text = ''
    for (const row of rows) {
      if (!isData(row)) continue
      last = row
      const values = columns.map(column => convert(row, column))
      for (const sum of sums) {
        sum.above += sum.last
        sum.last = Number(values[sum.at] ?? 0)
      }
      const line = `${values.map(fieldOf).join()}\n`
      lineLengthMax = Math.max(lineLengthMax, line.length)
      text += line
    }
    if (copy !== undefined) await appendFile(copy, text)
  }
  const types = columns.map(({ name, type }) => `${quoteString(name)}: '${type}'`).join()
  const table =
    `read_csv(${quoteString(copy ?? '')}, columns = {${types}}, auto_detect = false, header = false, quote = '"', ` +
    `escape = '"', new_line = '\\n', allow_quoted_nulls = false, max_line_size = ${3 * lineLengthMax})`
  async function* cells(): AsyncGenerator<Cell> {
    for await (const { rows } of csvRowsOf(file, options.columns?.length))
      for (const { line, fields } of rows)
        for (const { index, name, notation, parse, column } of line === header.line
          ? []
          : columns) {
          const field = readers[index]?.(fields[index])
          const cause = parse === undefined ? (column.misfit ?? column.placeholder) : undefined
          yield {
            line,
            lines: linesOf(line, fields.join()),
            name,
            text: fields[index] ?? '',
            value: field ? (notation?.parse(field.trim()) ?? parse?.(field) ?? field) : null,
            causeLine:
              field && cause && isValue(field) && !isValue(cause.text) ? cause.line : undefined,
          }
        }
  }
  async function* dataRows(): ReturnType<CsvTable['rows']> {
    for await (const { rows } of csvRowsOf(file, options.columns?.length)) {
      yield rows.filter(isData).map(row => columns.map(column => convert(row, column)))
    }
  }
  const names = columns.map(({ name }) => name)
  const copied = {
    path,
    table,
    names,
    lines: names.map(() => header.line),
    cells,
    types: columns.map(({ type }) => type),
    rows: dataRows,
  }
  if (isExport) {
    const message = `removed the apostrophes that --output adds from ${pluralize(restored, 'value')} of ${path}`
    const hint = "use read_csv('FILE') to keep them"
    return { ...copied, isExport, suspicions: restored === 0 ? [] : [{ message, hint }] }
  }
  // A year is a plausible name, but also a plausible value.
  const isText =
    options.columns === undefined &&
    columns.every(({ index, name }) => !survey.columns[index]?.isTyped || isValue(name))
  const value = columns.find(
    ({ name, index }) =>
      isText &&
      (survey.recurring.has(index) || looksLike(name, survey.columns[index]?.first?.text)),
  )
  const suspicions = [
    value && missingHeader(path, `${JSON.stringify(value.name)} looks like a value`),
    totalsRow(path, last, sums),
  ].filter(each => each !== undefined)
  return { ...copied, mayLackHeader: isText && value === undefined, suspicions }
}
