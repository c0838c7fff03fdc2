// Reads a CSV file once to check its rows, and to find its header and the types of its columns.

import { withoutApostrophes } from '../../../../wire/text/csv.ts'
import { pluralize } from '../../../../wire/text/plural.ts'
import type { SqlOptions } from '../sql-options.ts'
import { isPlaceholder, plainFormOf } from './cell-forms.ts'
import {
  CsvColumn,
  chooseCandidate,
  type Notation,
  type NotationContext,
  shortYearError,
} from './csv-column.ts'
import { type CsvRow, csvRowsOf } from './csv-rows.ts'
import type { TargetTypes } from './insert-target.ts'
import { linesOf } from './skipped-lines.ts'
import { cellText, fileError, type Parser, type TextFile } from './text-file.ts'

export type CsvOptions = Pick<
  SqlOptions,
  'dateOrder' | 'decimalSeparator' | 'null' | 'skipLines' | 'columns'
>

export interface Survey {
  readonly delimiter: string
  readonly isExport: boolean
  readonly header: CsvRow
  readonly columns: readonly CsvColumn[]
  /** For each column, from a field to the text that a notation can read, or to null. */
  readonly readers: readonly ((field: string | null | undefined) => string | null)[]
  /** The indexes of the columns that have their name as a value. */
  readonly recurring: Set<number>
}

export interface NamedColumn {
  readonly index: number
  readonly name: string
  readonly column: CsvColumn
}

export interface TypedColumn extends NamedColumn {
  readonly type: string
  /** Undefined for text. */
  readonly notation: Notation | undefined
  /** For text whose numbers or dates the statement converts. */
  readonly parse?: Parser['parse']
}

const headerHint =
  'the first line must name all columns: add a header, give the names with --columns a,b,c, ' +
  'or leave out the lines above it with --skip-lines'
const titleLinesMax = 20

/** A row is wider than the lines above it, which may be a title. */
export class TitleError extends Error {
  readonly headerLine: number

  constructor(headerLine: number, cause: Error) {
    super(cause.message, { cause })
    this.headerLine = headerLine
  }
}

/** In an export of one column, it is a null. */
export const isBlankLine = ({ fields }: CsvRow, { columns }: Survey): boolean =>
  columns.length > 1 && fields.length === 1 && fields[0] === null

/** Reads all rows, and checks that they fit the header. `targets` has the types that columns are converted to. */
export async function surveyOf(
  file: TextFile,
  options: CsvOptions,
  targets?: ReadonlyMap<number, string>,
): Promise<Survey> {
  let survey: Survey | undefined
  let hasRows = false
  const nulls = new Set(options.null)
  for await (const { delimiter, isExport, rows } of csvRowsOf(file, options.columns?.length))
    for (const row of rows) {
      const { line, fields } = row
      const used = fields.findLastIndex(field => field?.trim()) + 1
      if (survey === undefined) {
        const header = options.columns === undefined ? row : { line: 0, fields: options.columns }
        const names = header === row ? fields.slice(0, used) : header.fields
        const readers = names.map((_, i) => {
          const plain = plainFormOf(targets?.get(i))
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
        const title = above
          ? `give the names with --columns a,b,c, leave out a title with --skip-lines 1-${line - 1}, or `
          : ''
        const names = header.line === 0 ? 'give one name for each column; ' : ''
        const error = fileError(
          `line ${line} of ${file.path} has ${pluralize(count, 'field')}, but ${expected} has ${columns.length}: ` +
            JSON.stringify(fields.join(delimiter).slice(0, 100)),
          `${names}quote values that contain ${JSON.stringify(delimiter)}; ${title}` +
            `leave out a footer or note with --skip-lines ${linesOf(line, fields.join())}`,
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

/** Leaves out empty columns without a name. @throws SQL_ERROR, TitleError */
export function namedColumns(path: string, { header, columns, isExport }: Survey): NamedColumn[] {
  const named: NamedColumn[] = []
  for (const [index, column] of columns.entries()) {
    const given = header.fields[index]?.trim()
    if (!given && (column.first ?? column.placeholder) === undefined) continue
    // pandas and R leave the first column unnamed.
    if (!given && index > 0)
      throw new TitleError(
        header.line + 1,
        fileError(`column ${index + 1} of ${path} has no name in line ${header.line}`, headerHint),
      )
    const name = (isExport ? withoutApostrophes(given ?? '') : given) || 'column0'
    if (named.some(each => each.name.toLowerCase() === name.toLowerCase()))
      throw fileError(
        `line ${header.line} of ${path} has two columns named ${JSON.stringify(name)}`,
        headerHint,
      )
    named.push({ index, name, column })
  }
  return named
}

export function notationContext(
  path: string,
  name: string,
  { columns, delimiter }: Pick<Survey, 'columns' | 'delimiter'>,
  options: CsvOptions,
): NotationContext {
  return { ...options, columns, delimiter, at: example => cellText(path, { ...example, name }) }
}

export function typedColumns(
  path: string,
  survey: Survey,
  options: CsvOptions,
  targetTypes: TargetTypes,
): TypedColumn[] {
  const { header, columns, isExport } = survey
  const typed: TypedColumn[] = []
  for (const { index, name, column } of namedColumns(path, survey)) {
    const context = notationContext(path, name, survey, options)
    const { at } = context
    const target = targetTypes(name, typed.length)
    // An export has the text of each JSON value. A common type would turn 5 into 5.0.
    const isText = target === 'VARCHAR' || (isExport && target === 'JSON')
    if (!isText && column.first !== undefined && column.hasShortYears)
      throw shortYearError(at(column.first))
    if (column.rounded !== undefined && column.hasOnlyIds)
      throw fileError(
        `${at(column.rounded)}, a long number whose last digits a spreadsheet has dropped`,
        "format the column as text and fill it again, or accept the loss with read_csv('FILE')",
      )
    const candidate =
      isText || column.placeholder !== undefined
        ? undefined
        : column.first && chooseCandidate(column, context)
    const type = candidate?.type
    typed.push({
      index,
      name,
      column,
      type: type ?? 'VARCHAR',
      notation: type ? candidate.notation : undefined,
    })
  }
  // A year is a plausible name, and other numbers and dates are not.
  const nonText = typed.filter(({ index }) => columns[index]?.isTyped)
  const fits = ({ name, index }: TypedColumn): boolean =>
    isPlaceholder(name) ||
    options.null?.includes(name) === true ||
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
