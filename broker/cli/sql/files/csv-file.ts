// Converts a CSV file as spreadsheets save it to one that DuckDB reads without guessing. DuckDB's own detection samples
// the file, skips lines that do not fit, and picks one reading of an ambiguous date.

import { appendFile } from 'node:fs/promises'
import { rawCsvField } from '../../../../wire/text/csv.ts'
import { quoteString } from '../../../sql/lexer.ts'
import type { SqlOptions } from '../sql-options.ts'
import { CsvColumn, type Example, type Notation } from './csv-column.ts'
import { type CsvRow, csvRowsOf } from './csv-rows.ts'
import { fileError, type TextFile } from './text-file.ts'

export type CsvOptions = Pick<SqlOptions, 'dateOrder' | 'decimalSeparator'>

interface Survey {
  readonly delimiter: string
  readonly header: CsvRow
  readonly columns: readonly CsvColumn[]
}

interface TypedColumn {
  readonly index: number
  readonly name: string
  readonly type: string
  /** Undefined for text. */
  readonly notation: Notation | undefined
}

const headerHint =
  'the first line must name all columns: add a header, or remove the lines above it'

/** Writes the copy. @returns the table function that reads it @throws SQL_ERROR */
export async function convertCsv(
  file: TextFile,
  copy: string,
  options: CsvOptions,
): Promise<string> {
  const survey = await surveyOf(file)
  const columns = typedColumns(file.path, survey, options)
  // As in `a, b, c`.
  const isPadded = survey.header.fields.slice(1).every(name => name?.startsWith(' ') === true)
  let lineLengthMax = 2 ** 20
  for await (const { rows } of csvRowsOf(file)) {
    let text = ''
    for (const { line, fields } of rows) {
      if (line === survey.header.line) continue
      const converted = columns.map(({ index, notation }) => {
        const field = fields[index] ?? null
        if (field === null || notation !== undefined) return notation?.parse(field?.trim() ?? '')
        if (!isPadded || index === 0) return rawCsvField(field)
        return field === ' ' ? '' : rawCsvField(field.replace(/^ /, ''))
      })
      const row = `${converted.join()}\n`
      lineLengthMax = Math.max(lineLengthMax, row.length)
      text += row
    }
    await appendFile(copy, text)
  }
  const types = columns.map(({ name, type }) => `${quoteString(name)}: '${type}'`).join()
  return (
    `read_csv(${quoteString(copy)}, columns = {${types}}, auto_detect = false, header = false, quote = '"', ` +
    `escape = '"', new_line = '\\n', allow_quoted_nulls = false, max_line_size = ${3 * lineLengthMax})`
  )
}

/** Reads all rows, and checks that they fit the header. */
async function surveyOf(file: TextFile): Promise<Survey> {
  let survey: Survey | undefined
  for await (const { delimiter, rows } of csvRowsOf(file))
    for (const row of rows) {
      const { line, fields } = row
      if (survey === undefined) {
        const length = fields.findLastIndex(name => name?.trim()) + 1
        survey = { delimiter, header: row, columns: Array.from({ length }, () => new CsvColumn()) }
        continue
      }
      const { columns, header } = survey
      const used = fields.findLastIndex(field => field?.trim()) + 1
      if (fields.length < columns.length || used > columns.length)
        throw fileError(
          `line ${line} of ${file.path} has ${fields.length < columns.length ? fields.length : used} fields, ` +
            `but the header in line ${header.line} has ${columns.length}`,
          `remove any title or footer lines, and quote values that contain ${JSON.stringify(delimiter)}`,
        )
      for (const [i, column] of columns.entries()) column.add(fields[i], line)
    }
  if (survey === undefined) throw fileError(`${file.path} is empty`, headerHint)
  return survey
}

function typedColumns(path: string, survey: Survey, options: CsvOptions): TypedColumn[] {
  const { header, columns } = survey
  const typed: TypedColumn[] = []
  for (const [index, column] of columns.entries()) {
    const given = header.fields[index]?.trim()
    if (!given && column.first === undefined) continue
    // pandas and R leave the first column unnamed.
    if (!given && index > 0)
      throw fileError(
        `column ${index + 1} of ${path} has no name in line ${header.line}`,
        headerHint,
      )
    const name = given || 'column0'
    const at = ({ line, text }: Example): string =>
      `line ${line} of ${path} has ${JSON.stringify(text)} in column ${JSON.stringify(name)}`
    if (typed.some(each => each.name.toLowerCase() === name.toLowerCase()))
      throw fileError(`${path} has two columns named ${JSON.stringify(name)}`, headerHint)
    if (column.first !== undefined && column.hasShortYears)
      throw fileError(
        `${at(column.first)}, a date with a two-digit year`,
        "save the dates as YYYY-MM-DD, or give their format: read_csv('FILE', dateformat = '%m/%d/%y')",
      )
    if (column.rounded !== undefined && column.hasOnlyIds)
      throw fileError(
        `${at(column.rounded)}, a long number whose last digits a spreadsheet has dropped`,
        "format the column as text and fill it again, or accept the loss with read_csv('FILE')",
      )
    const candidate = column.first && chooseCandidate(column, survey, options, at)
    const type = candidate?.type
    typed.push({
      index,
      name,
      type: type ?? 'VARCHAR',
      notation: type ? candidate.notation : undefined,
    })
  }
  // A year is a plausible name, and other numbers and dates are not.
  const nonText = typed.filter(({ notation }) => notation !== undefined)
  const isValue = ({ name, notation }: TypedColumn): boolean => notation?.parse(name) !== undefined
  if (nonText.every(isValue) && nonText.some(({ name }) => !/^(19|20)\d\d$/.test(name)))
    throw fileError(`line ${header.line} of ${path} has values instead of column names`, headerHint)
  return typed
}

/** If two notations fit, an option decides, or else the columns that only one of them fits. */
function chooseCandidate(
  { candidates, ambiguous }: CsvColumn,
  { columns, delimiter }: Survey,
  { dateOrder, decimalSeparator }: CsvOptions,
  at: (example: Example) => string,
): CsvColumn['candidates'][number] | undefined {
  if (candidates.length < 2 || ambiguous === undefined) return candidates[0]
  const evidence = new Set(
    columns.map(each => each.candidates.length === 1 && each.candidates[0]?.notation.name),
  )
  if (delimiter === ',' && ambiguous.text.includes('.')) evidence.add('point')
  const isNumber = candidates[0]?.notation.name === 'point'
  const option = isNumber ? decimalSeparator : dateOrder
  const chosen = candidates.filter(({ notation: { name } }) =>
    option === undefined ? evidence.has(name) : name === option,
  )
  if (chosen.length === 1) return chosen[0]
  const readings = candidates.map(({ notation }) => notation.parse(ambiguous.text))
  const flag = isNumber ? '--decimal-separator' : '--date-order'
  throw fileError(
    `${at(ambiguous)}, which could be ${readings.join(' or ')}`,
    `pass ${candidates.map(({ notation }) => `${flag} ${notation.name}`).join(' or ')}`,
  )
}
