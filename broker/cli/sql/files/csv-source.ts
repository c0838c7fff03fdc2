// Describes the columns of a CSV file to the engine, and reads them as a statement needs them.

import { LogloomError } from '../../../../wire/errors.ts'
import { quoteName } from '../../../applications/sql/session/lexer.ts'
import type { ColumnRead, FileColumn } from '../../../applications/sql/session/messages.ts'
import { isNumeric, isTemporal, nullHint } from './cell-forms.ts'
import { CellParser } from './cell-parser.ts'
import { type CsvColumn, chooseCandidate, type NotationContext } from './csv-column.ts'
import { type CsvTable, writeCsvCopy } from './csv-file.ts'
import { csvRowsOf } from './csv-rows.ts'
import {
  type CsvOptions,
  type NamedColumn,
  namedColumns,
  notationContext,
  type Survey,
  surveyOf,
  TitleError,
  typedColumns,
} from './csv-survey.ts'
import type { TargetTypes } from './insert-target.ts'
import { withoutLines } from './skipped-lines.ts'
import { explainTextColumn } from './text-columns.ts'
import {
  cellText,
  type Example,
  fileError,
  type Parser,
  type Suspicion,
  type TextFile,
} from './text-file.ts'

export class CsvSource {
  private readonly file: TextFile
  private readonly options: CsvOptions
  private readonly survey: Survey
  private readonly named: readonly NamedColumn[]
  /** Set if lines above the header were left out. */
  private readonly title: TitleError | undefined

  private constructor(file: TextFile, options: CsvOptions, survey: Survey, title?: TitleError) {
    this.file = file
    this.options = options
    this.survey = survey
    this.named = namedColumns(file.path, survey)
    this.title = title
  }

  /** Reads all rows. @throws SQL_ERROR */
  static async open(file: TextFile, options: CsvOptions, title?: TitleError): Promise<CsvSource> {
    try {
      return new CsvSource(file, options, await surveyOf(file, options), title)
    } catch (error) {
      if (error instanceof TitleError && title === undefined) {
        return CsvSource.open(withoutLines(file, [[1, error.headerLine - 1]]), options, error)
      }
      throw title && (error instanceof LogloomError || error instanceof TitleError)
        ? title.cause
        : error
    }
  }

  describe(): FileColumn[] {
    return this.named.map(({ name, column }) => {
      const candidate = isText(column)
        ? undefined
        : chooseCandidate(column, this.context(name), true)
      if (candidate?.type === undefined) {
        return { name, kind: 'text', isEmpty: (column.first ?? column.placeholder) === undefined }
      }
      const { type, isPlain, isExact } = candidate
      const kind =
        type === 'BIGINT'
          ? 'integer'
          : isNumeric(type)
            ? 'fraction'
            : isTemporal(type)
              ? 'time'
              : 'boolean'
      const mayBeVersion = isPlain && column.versions.example !== undefined
      return { name, kind, isPlain, isExact: isExact && !column.hasPadding, mayBeVersion }
    })
  }

  /** Writes the copy, if it has a path. @throws SQL_ERROR */
  async convert(
    copy: string | undefined,
    types: TargetTypes,
    reads: readonly ColumnRead[],
  ): Promise<CsvTable> {
    const { file, options, title } = this
    const converted = this.named.flatMap(({ name, index, column }, i) => {
      const type = types(name, i) ?? ''
      return isText(column) && column.first && (isNumeric(type) || isTemporal(type))
        ? [[index, type] as const]
        : []
    })
    const targets = new Map(converted)
    const survey = targets.size === 0 ? this.survey : await surveyOf(file, options, targets)
    const columns = typedColumns(file.path, survey, options, types)
    const suspicions: Suspicion[] = []
    for (const [i, column] of columns.entries()) {
      const { name, index } = column
      const read = reads[i]
      if (read?.isStoredAsInferred) suspicions.push(...this.checkVersions(name))
      if (column.type !== 'VARCHAR') continue
      if (read?.isStoredAsInferred && read.type === undefined)
        this.rejectOddCell(name, `keep the text with ${quoteName(name)}::text`)
      const odd = types(name, i) === undefined ? this.oddCellOf(name) : undefined
      if (odd !== undefined && reads.length > 0) suspicions.push(odd)
      const cause = read?.isCompared ? await this.explain(name) : undefined
      if (cause?.isCertain) throw fileError(cause.message, cause.hint)
      if (targets.has(index)) {
        columns[i] = { ...column, parse: (await this.parser(name, targets.get(index))).parse }
      }
    }
    const table = await writeCsvCopy(file, copy, { options, survey, columns })
    if (title !== undefined) {
      // A table with numbers or dates shows that its first line is a header, so what is above must be a title.
      if (table.mayLackHeader !== false || table.suspicions.length > 0) throw title.cause
      const lines = title.headerLine === 2 ? '1' : `1-${title.headerLine - 1}`
      const message = `the header of ${file.path} is in line ${title.headerLine}, and what is above was left out`
      suspicions.push({ message, hint: `--skip-lines ${lines} does that without a warning` })
    }
    return { ...table, suspicions: [...table.suspicions, ...suspicions] }
  }

  /** From the text of a column to `type`, by default its inferred one. @throws SQL_ERROR */
  async parser(name: string, type: string | undefined): Promise<Parser> {
    const { column } = this.find(name)
    if (type === undefined) {
      const candidate = chooseCandidate(column, this.context(name))
      const parse = (text: string): string | null =>
        candidate?.notation.parse(text.trim()) ?? (text.trim() || null)
      return {
        type: candidate?.type ?? 'VARCHAR',
        parse: candidate?.isPlain && !column.hasPadding ? undefined : parse,
      }
    }
    const parser = new CellParser(type)
    for await (const cells of this.cells(name)) {
      for (const { text, line } of cells) parser.add(text, line)
    }
    return { type, parse: parser.finish(this.context(name)) }
  }

  /** @returns undefined unless the column's inferred type is text */
  async explain(name: string): Promise<Suspicion | undefined> {
    const { column } = this.find(name)
    return isText(column)
      ? explainTextColumn(this.file.path, name, column, this.cells(name))
      : undefined
  }

  /** For a column that is stored with its inferred type. @throws SQL_ERROR if that is text because of a few cells */
  rejectOddCell(name: string, textRemedy: string): void {
    const odd = this.oddCellOf(name)
    if (odd !== undefined) throw fileError(odd.message, `${odd.hint}, or ${textRemedy}`)
  }

  private oddCellOf(name: string): Suspicion | undefined {
    const cell = this.survey.isExport ? undefined : this.find(name).column.oddCell
    if (cell === undefined) return undefined
    const message = `${cellText(this.file.path, { ...cell, name })}, so that column is text`
    return { message, hint: `correct the value, or ${nullHint(cell.text)}` }
  }

  /** @throws SQL_ERROR if two different cells would be stored as one number */
  private checkVersions(name: string): Suspicion[] {
    const { column } = this.find(name)
    const { collision, example } = column.versions
    if (isText(column) || example === undefined) return []
    const [quoted, cell] = [
      quoteName(name),
      cellText(this.file.path, { ...(collision ?? example), name }),
    ]
    const hint = `choose its type: SELECT * REPLACE (${quoted}::text AS ${quoted}), or ::${column.candidates[0]?.type}`
    if (collision !== undefined) {
      throw fileError(`${cell}, which as a number equals "${collision.other}" above it`, hint)
    }
    return [
      { message: `${cell}, which was read as a number, but may be a version or a code`, hint },
    ]
  }

  private async *cells(name: string): AsyncGenerator<Example[]> {
    const { header, readers } = this.survey
    const { index } = this.find(name)
    for await (const { rows } of csvRowsOf(this.file, this.options.columns?.length)) {
      yield rows.flatMap(({ line, fields }) => {
        const text = line === header.line ? null : readers[index]?.(fields[index])
        return text ? { text, line } : []
      })
    }
  }

  private find(name: string): NamedColumn {
    return this.named.find(each => each.name === name) as NamedColumn
  }

  private context(name: string): NotationContext {
    return notationContext(this.file.path, name, this.survey, this.options)
  }
}

const isText = ({ isTyped, placeholder }: CsvColumn): boolean =>
  !isTyped || placeholder !== undefined
