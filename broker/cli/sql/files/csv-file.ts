// Converts a CSV file as spreadsheets save it to one that DuckDB reads without guessing. DuckDB's own detection samples
// the file, skips lines that do not fit, and picks one reading of an ambiguous date.

import { appendFile } from 'node:fs/promises'
import { rawCsvField, withoutApostrophes } from '../../../../wire/text/csv.ts'
import { pluralize } from '../../../../wire/text/plural.ts'
import { quoteString } from '../../../applications/sql/session/lexer.ts'
import type { SqlOptions } from '../sql-options.ts'
import { CsvColumn, type Example, type Notation } from './csv-column.ts'
import { type CsvRow, csvRowsOf } from './csv-rows.ts'
import { looksLike, missingHeader, totalsRow } from './csv-suspicions.ts'
import type { TargetTypes } from './insert-target.ts'
import { type FileTable, fileError, type TextFile } from './text-file.ts'

export type CsvOptions = Pick<SqlOptions, 'dateOrder' | 'decimalSeparator'>

interface Survey {
  readonly delimiter: string
  readonly isExport: boolean
  readonly header: CsvRow
  readonly columns: readonly CsvColumn[]
  /** The indexes of the columns that have their name as a value. */
  readonly recurring: Set<number>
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

/** Writes the copy. @throws SQL_ERROR */
export async function convertCsv(
  file: TextFile,
  copy: string,
  options: CsvOptions,
  targetTypes: TargetTypes,
): Promise<FileTable> {
  const { path } = file
  const survey = await surveyOf(file)
  const { header, isExport } = survey
  const columns = typedColumns(path, survey, options, targetTypes)
  // As in `a, b, c`.
  const isPadded = !isExport && header.fields.slice(1).every(name => name?.startsWith(' ') === true)
  const sums = columns.flatMap(({ type }, at) =>
    /^(BIGINT|DECIMAL|DOUBLE)/.test(type) ? [{ at, last: 0, above: 0 }] : [],
  )
  let restored = 0
  const convert = (field: string | null, { index, notation }: TypedColumn): string | undefined => {
    if (field === null || notation !== undefined) return notation?.parse(field?.trim() ?? '')
    if (isPadded && index > 0) return field === ' ' ? '' : rawCsvField(field.replace(/^ /, ''))
    const text = isExport ? withoutApostrophes(field) : field
    if (text !== field) restored++
    return rawCsvField(text)
  }
  let last = header
  let lineLengthMax = 2 ** 20
  for await (const { rows } of csvRowsOf(file)) {
    let text = ''
    for (const row of rows) {
      if (row.line === header.line || isBlankLine(row, survey)) continue
      last = row
      const values = columns.map(column => convert(row.fields[column.index] ?? null, column))
      for (const sum of sums) {
        sum.above += sum.last
        sum.last = Number(values[sum.at] ?? 0)
      }
      const line = `${values.join()}\n`
      lineLengthMax = Math.max(lineLengthMax, line.length)
      text += line
    }
    await appendFile(copy, text)
  }
  const types = columns.map(({ name, type }) => `${quoteString(name)}: '${type}'`).join()
  const table =
    `read_csv(${quoteString(copy)}, columns = {${types}}, auto_detect = false, header = false, quote = '"', ` +
    `escape = '"', new_line = '\\n', allow_quoted_nulls = false, max_line_size = ${3 * lineLengthMax})`
  const names = columns.map(({ name }) => name)
  if (isExport) {
    const message = `removed the apostrophes that --output adds from ${pluralize(restored, 'value')} of ${path}`
    const hint = "use read_csv('FILE') to keep them"
    return { table, names, isExport, suspicions: restored === 0 ? [] : [{ message, hint }] }
  }
  const isText = !survey.columns.some(({ isTyped }) => isTyped)
  const value = columns.find(
    ({ name, index }) =>
      isText &&
      (survey.recurring.has(index) || looksLike(name, survey.columns[index]?.first?.text)),
  )
  const suspicions = [
    value && missingHeader(path, `${JSON.stringify(value.name)} looks like a value`),
    totalsRow(path, last, sums),
  ].filter(each => each !== undefined)
  return { table, names, mayLackHeader: isText && value === undefined, suspicions }
}

/** In an export of one column, it is a null. */
const isBlankLine = ({ fields }: CsvRow, { columns }: Survey): boolean =>
  columns.length > 1 && fields.length === 1 && fields[0] === null

/** Reads all rows, and checks that they fit the header. */
async function surveyOf(file: TextFile): Promise<Survey> {
  let survey: Survey | undefined
  for await (const { delimiter, isExport, rows } of csvRowsOf(file))
    for (const row of rows) {
      const { line, fields } = row
      const used = fields.findLastIndex(field => field?.trim()) + 1
      if (survey === undefined) {
        const columns = Array.from({ length: used }, () => new CsvColumn())
        survey = { delimiter, isExport, header: row, columns, recurring: new Set() }
        continue
      }
      if (isBlankLine(row, survey)) continue
      const { columns, header, recurring } = survey
      const count = fields.length < columns.length ? fields.length : Math.max(used, columns.length)
      if (count !== columns.length)
        throw fileError(
          `line ${line} of ${file.path} has ${pluralize(count, 'field')}, ` +
            `but the header in line ${header.line} has ${columns.length}`,
          `remove any title or footer lines, and quote values that contain ${JSON.stringify(delimiter)}`,
        )
      let repeated = 0
      for (const [i, column] of columns.entries()) {
        column.add(fields[i], line)
        if (fields[i] !== header.fields[i]) continue
        repeated++
        if (fields[i]) recurring.add(i)
      }
      if (repeated > 1 && repeated === columns.length && !isExport)
        throw fileError(
          `line ${line} of ${file.path} repeats the header in line ${header.line}`,
          'remove it, or add a header if both are data',
        )
    }
  if (survey === undefined) throw fileError(`${file.path} is empty`, headerHint)
  return survey
}

function typedColumns(
  path: string,
  survey: Survey,
  options: CsvOptions,
  targetTypes: TargetTypes,
): TypedColumn[] {
  const { header, columns, isExport } = survey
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
    const name = (isExport ? withoutApostrophes(given ?? '') : given) || 'column0'
    const at = ({ line, text }: Example): string =>
      `line ${line} of ${path} has ${JSON.stringify(text)} in column ${JSON.stringify(name)}`
    if (typed.some(each => each.name.toLowerCase() === name.toLowerCase()))
      throw fileError(`${path} has two columns named ${JSON.stringify(name)}`, headerHint)
    const isText = /^(VARCHAR|BLOB)$/.test(targetTypes(name, typed.length) ?? '')
    if (!isText && column.first !== undefined && column.hasShortYears)
      throw fileError(
        `${at(column.first)}, a date with a two-digit year`,
        "save the dates as YYYY-MM-DD, or give their format: read_csv('FILE', dateformat = '%m/%d/%y')",
      )
    if (column.rounded !== undefined && column.hasOnlyIds)
      throw fileError(
        `${at(column.rounded)}, a long number whose last digits a spreadsheet has dropped`,
        "format the column as text and fill it again, or accept the loss with read_csv('FILE')",
      )
    const candidate = isText
      ? undefined
      : column.first && chooseCandidate(column, survey, options, at)
    const type = candidate?.type
    typed.push({
      index,
      name,
      type: type ?? 'VARCHAR',
      notation: type ? candidate.notation : undefined,
    })
  }
  // A year is a plausible name, and other numbers and dates are not.
  const nonText = typed.filter(({ index }) => columns[index]?.isTyped)
  const isValue = ({ name, index }: TypedColumn): boolean =>
    columns[index]?.candidates.some(({ notation }) => notation.parse(name) !== undefined) === true
  if (
    !isExport &&
    nonText.every(isValue) &&
    nonText.some(({ name }) => !/^(19|20)\d\d$/.test(name))
  )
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
