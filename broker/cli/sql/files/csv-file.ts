// Converts a CSV file as spreadsheets save it to one that DuckDB reads without guessing. DuckDB's own detection samples
// the file, skips lines that do not fit, and picks one reading of an ambiguous date.

import { appendFile } from 'node:fs/promises'
import { LogloomError } from '../../../../wire/errors.ts'
import { rawCsvField, withoutApostrophes } from '../../../../wire/text/csv.ts'
import { pluralize } from '../../../../wire/text/plural.ts'
import { quoteString } from '../../../applications/sql/session/lexer.ts'
import type { SqlOptions } from '../sql-options.ts'
import { plainFormOf } from './cell-forms.ts'
import { CsvColumn, chooseCandidate, type Example, isValue, type Notation } from './csv-column.ts'
import { type CsvRow, csvRowsOf } from './csv-rows.ts'
import { looksLike, missingHeader, totalsRow } from './csv-suspicions.ts'
import type { TargetTypes } from './insert-target.ts'
import { withoutLines } from './skipped-lines.ts'
import { type Cell, cellText, type FileTable, fileError, type TextFile } from './text-file.ts'

export type CsvOptions = Pick<
  SqlOptions,
  'dateOrder' | 'decimalSeparator' | 'null' | 'skipLines' | 'columns'
>

interface Survey {
  readonly delimiter: string
  readonly isExport: boolean
  readonly header: CsvRow
  readonly columns: readonly CsvColumn[]
  /** For each column, from a field to the text that a notation can read, or to null. */
  readonly readers: readonly ((field: string | null | undefined) => string | null)[]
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
  'the first line must name all columns: add a header, give the names with --columns a,b,c, or leave out the lines above it with --skip-lines'
const titleLinesMax = 20

/** Writes the copy. @throws SQL_ERROR */
export async function convertCsv(
  file: TextFile,
  copy: string,
  options: CsvOptions,
  targetTypes: TargetTypes,
): Promise<FileTable> {
  try {
    return await writeCopy(file, copy, options, targetTypes)
  } catch (error) {
    if (!(error instanceof TitleError)) throw error
    // A table with numbers or dates shows that its first line is a header, so what is above must be a title.
    const titled = withoutLines(file, [[1, error.headerLine - 1]])
    const table = await writeCopy(titled, copy, options, targetTypes).catch((other: unknown) => {
      throw other instanceof LogloomError || other instanceof TitleError ? error.cause : other
    })
    if (table.mayLackHeader !== false || table.suspicions.length > 0) throw error.cause
    const lines = error.headerLine === 2 ? '1' : `1-${error.headerLine - 1}`
    const message = `the header of ${file.path} is in line ${error.headerLine}, and what is above was left out`
    return {
      ...table,
      suspicions: [{ message, hint: `--skip-lines ${lines} does that without a warning` }],
    }
  }
}

/** A row is wider than the lines above it, which may be a title. */
class TitleError extends Error {
  readonly headerLine: number

  constructor(headerLine: number, cause: Error) {
    super(cause.message, { cause })
    this.headerLine = headerLine
  }
}

async function writeCopy(
  file: TextFile,
  copy: string,
  options: CsvOptions,
  targetTypes: TargetTypes,
): Promise<FileTable> {
  const { path } = file
  const survey = await surveyOf(file, options, targetTypes)
  const { header, isExport, readers } = survey
  const columns = typedColumns(path, survey, options, targetTypes)
  // As in `a, b, c`.
  const isPadded = !isExport && header.fields.slice(1).every(name => name?.startsWith(' ') === true)
  const sums = columns.flatMap(({ type }, at) =>
    /^(BIGINT|DECIMAL|DOUBLE)/.test(type) ? [{ at, last: 0, above: 0 }] : [],
  )
  let restored = 0
  const convert = ({ fields }: CsvRow, { index, notation }: TypedColumn): string | undefined => {
    const field = readers[index]?.(fields[index]) ?? null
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
      const values = columns.map(column => convert(row, column))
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
  async function* cells(): AsyncGenerator<Cell> {
    for await (const { rows } of csvRowsOf(file))
      for (const { line, fields } of rows)
        for (const { index, name, notation } of line === header.line ? [] : columns) {
          const field = readers[index]?.(fields[index])
          if (!field) continue
          const { misfit } = survey.columns[index] as CsvColumn
          const cause =
            misfit && isValue(field) && !isValue(misfit.text) ? { ...misfit, name } : undefined
          yield {
            line,
            name,
            text: fields[index] as string,
            value: notation?.parse(field.trim()) ?? field,
            cause,
          }
        }
  }
  const names = columns.map(({ name }) => name)
  const copied = { path, table, names, lines: names.map(() => header.line), cells }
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

/** In an export of one column, it is a null. */
const isBlankLine = ({ fields }: CsvRow, { columns }: Survey): boolean =>
  columns.length > 1 && fields.length === 1 && fields[0] === null

/** Reads all rows, and checks that they fit the header. */
async function surveyOf(
  file: TextFile,
  options: CsvOptions,
  targetTypes: TargetTypes,
): Promise<Survey> {
  let survey: Survey | undefined
  let hasRows = false
  const nulls = new Set(options.null)
  for await (const { delimiter, isExport, rows } of csvRowsOf(file))
    for (const row of rows) {
      const { line, fields } = row
      const used = fields.findLastIndex(field => field?.trim()) + 1
      if (survey === undefined) {
        const header = options.columns === undefined ? row : { line: 0, fields: options.columns }
        const names = header === row ? fields.slice(0, used) : header.fields
        const readers = names.map((name, i) => {
          const plain = plainFormOf(targetTypes(name?.trim() ?? '', i))
          return (field: string | null = null) =>
            field === null || nulls.has(field.trim()) ? null : plain(field)
        })
        const columns = names.map(() => new CsvColumn())
        survey = { delimiter, isExport, header, columns, readers, recurring: new Set() }
        if (header === row) continue
      }
      if (isBlankLine(row, survey)) continue
      const { columns, header, readers, recurring } = survey
      const count = fields.length < columns.length ? fields.length : Math.max(used, columns.length)
      if (count !== columns.length) {
        const expected = header.line === 0 ? '--columns' : `the header in line ${header.line}`
        const above = count > columns.length && line <= titleLinesMax && header.line > 0
        const title = above ? `a title with --skip-lines 1-${line - 1}, or ` : ''
        const error = fileError(
          `line ${line} of ${file.path} has ${pluralize(count, 'field')}, but ${expected} has ${columns.length}: ` +
            JSON.stringify(fields.join(delimiter).slice(0, 100)),
          `quote values that contain ${JSON.stringify(delimiter)}; leave out ${title}a footer or note with --skip-lines ${line}`,
        )
        const isTitle =
          columns.length === 1 ||
          (!hasRows && header.fields.slice(0, columns.length).includes(null))
        throw above && isTitle ? new TitleError(line, error) : error
      }
      hasRows = true
      let repeated = 0
      for (const [i, column] of columns.entries()) {
        column.add(readers[i]?.(fields[i]), line)
        if (fields[i] !== header.fields[i]) continue
        repeated++
        if (fields[i]) recurring.add(i)
      }
      if (repeated > 1 && repeated === columns.length && !isExport)
        throw fileError(
          `line ${line} of ${file.path} repeats the header in line ${header.line}`,
          `leave it out with --skip-lines ${line}, or use --columns a,b,c if both are data`,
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
      throw new TitleError(
        header.line + 1,
        fileError(`column ${index + 1} of ${path} has no name in line ${header.line}`, headerHint),
      )
    const name = (isExport ? withoutApostrophes(given ?? '') : given) || 'column0'
    const at = (example: Example): string => cellText(path, { ...example, name })
    if (typed.some(each => each.name.toLowerCase() === name.toLowerCase()))
      throw fileError(
        `line ${header.line} of ${path} has two columns named ${JSON.stringify(name)}`,
        headerHint,
      )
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
  const fits = ({ name, index }: TypedColumn): boolean =>
    columns[index]?.candidates.some(({ notation }) => notation.parse(name) !== undefined) === true
  if (
    !isExport &&
    header.line > 0 &&
    nonText.every(fits) &&
    nonText.some(({ name }) => !/^(19|20)\d\d$/.test(name))
  )
    throw fileError(
      `line ${header.line} of ${path} has values instead of column names, such as ${JSON.stringify(nonText[0]?.name)}`,
      headerHint,
    )
  return typed
}
