// Parses the numbers or times of a column that may also have other text, such as `n/a`.

import { isNumeric, plainFormOf } from './cell-forms.ts'
import {
  CsvColumn,
  chooseCandidate,
  hasShortYear,
  type NotationContext,
  readingsOf,
  shortYearError,
} from './csv-column.ts'
import { type Example, fileError } from './text-file.ts'

export class CellParser {
  /** Has only the cells that are numbers or times. */
  readonly column = new CsvColumn()
  private readonly isNumeric: boolean
  private readonly rejectsShortYears: boolean
  private readonly plain: (text: string) => string
  private shortYear: Example | undefined
  private ambiguous: Example | undefined
  private hasOtherForms = false

  /**
   * @param type a numeric or temporal SQL type
   * @param mayBeCast a cast would accept a two-digit year, unlike an assignment
   */
  constructor(type: string, mayBeCast = true) {
    this.rejectsShortYears = mayBeCast && !isNumeric(type)
    this.isNumeric = isNumeric(type)
    this.plain = plainFormOf(type)
  }

  add(text: string, line: number): void {
    const plain = this.plain(text).trim()
    const readings = readingsOf(plain, this.isNumeric)
    if (this.rejectsShortYears && hasShortYear(plain)) this.shortYear ??= { text, line }
    if (readings.length === 0) return
    if (readings.length > 1) this.ambiguous ??= { text, line }
    this.hasOtherForms ||= plain !== text.trim()
    this.column.add(plain, line)
  }

  /**
   * @returns a function that leaves other text as it is, or undefined if DuckDB reads all cells correctly
   * @throws SQL_ERROR if the notation is ambiguous
   */
  finish(context: NotationContext): ((text: string) => string) | undefined {
    const { ambiguous, column, shortYear } = this
    if (shortYear !== undefined) throw shortYearError(context.at(shortYear))
    const candidate = chooseCandidate(column, context)
    if (candidate === undefined && ambiguous !== undefined) {
      throw fileError(
        `${context.at(ambiguous)}, which is ambiguous, because line ${column.misfit?.line} ` +
          'has another notation than the lines above it',
        'write all values of the column in one notation',
      )
    }
    if (candidate === undefined || (candidate.isPlain && !this.hasOtherForms)) return undefined
    return text => candidate.notation.parse(this.plain(text).trim()) ?? text
  }
}
