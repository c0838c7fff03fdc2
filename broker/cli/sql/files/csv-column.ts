// Infers the type of a CSV column from all of its values. A column is text unless one notation fits them all.

import type { SqlOptions } from '../sql-options.ts'
import { isPlaceholder } from './cell-forms.ts'
import { type Example, fileError } from './text-file.ts'
import { VersionDetector } from './version-numbers.ts'

/** One way to write the values of a type. */
export interface Notation {
  /** For numbers and dates, the value of the option that selects it. */
  readonly name: 'boolean' | 'point' | 'comma' | 'dmy' | 'mdy'
  /** Returns the value as DuckDB writes it, or undefined if the text is not in this notation. */
  readonly parse: (text: string) => string | undefined
}

/** What decides between two notations that both fit a column. */
export interface NotationContext extends Pick<SqlOptions, 'dateOrder' | 'decimalSeparator'> {
  /** All of the file. */
  readonly columns: readonly CsvColumn[]
  readonly delimiter: string
  /** Names a cell in a message. */
  readonly at: (example: Example) => string
}

const isoTime = /^\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:[\d.]+(Z|[+-][\d:]+)?)?)?$/
const plainInteger = /^[1-9]\d{0,14}$/

const notations: readonly Notation[] = [
  { name: 'boolean', parse: text => (/^(true|false)$/i.test(text) ? text : undefined) },
  { name: 'point', parse: numberParser('.', ',') },
  { name: 'comma', parse: numberParser(',', '.') },
  { name: 'dmy', parse: text => parseDate(text, true) },
  { name: 'mdy', parse: text => parseDate(text, false) },
]

/** What a notation has made of the values so far. */
class Candidate {
  readonly notation: Notation
  /** Whether DuckDB's cast of each value's text gives that value. */
  isPlain = true
  private isRespelled = false
  private scaleMin = Number.POSITIVE_INFINITY
  private integerDigits = 0
  private scale = 0
  private fitsDouble = true
  private hasExponent = false
  private exceedsBigint = false
  private readonly dateTypes = new Set<string>()

  constructor(notation: Notation) {
    this.notation = notation
  }

  add(text: string): string | undefined {
    const { name, parse } = this.notation
    const value = parse(text)
    if (value === undefined) return value
    this.isPlain &&= value === text || isoTime.test(text)
    this.isRespelled ||= value !== text || /[A-Z]|^-[0.]+$|:.*\./.test(text)
    if (name === 'boolean') return value
    if (name === 'dmy' || name === 'mdy') {
      const hasZone = /[Z+-]/.test(value.slice(10))
      this.dateTypes.add(hasZone ? 'TIMESTAMPTZ' : value.length > 10 ? 'TIMESTAMP' : 'DATE')
      return value
    }
    const [, integer = '', fraction = '', exponent] = /(\d+)\.?(\d*)(e)?/i.exec(value) ?? []
    this.hasExponent ||= exponent !== undefined
    this.exceedsBigint ||= integer.length > 18 && BigInt(integer) >= 2n ** 63n
    this.integerDigits = Math.max(this.integerDigits, integer.length)
    this.scale = Math.max(this.scale, fraction.length)
    this.scaleMin = Math.min(this.scaleMin, fraction.length)
    this.fitsDouble &&= isDouble(Math.abs(Number(value)), (integer + fraction).replace(/^0+/, ''))
    return value
  }

  /** Whether DuckDB prints each value as the file has it. */
  get isExact(): boolean {
    const isUniform = this.scaleMin >= this.scale && this.dateTypes.size <= 1
    return isUniform && !this.isRespelled && this.type !== 'DOUBLE' && this.type !== 'TIMESTAMPTZ'
  }

  /** Undefined if no type holds all values exactly. */
  get type(): string | undefined {
    const { dateTypes, scale } = this
    if (this.notation.name === 'boolean') return 'BOOLEAN'
    if (dateTypes.has('TIMESTAMPTZ')) return dateTypes.size === 1 ? 'TIMESTAMPTZ' : undefined
    if (dateTypes.size > 0) return dateTypes.has('TIMESTAMP') ? 'TIMESTAMP' : 'DATE'
    if ((this.hasExponent || scale > 9) && this.fitsDouble) return 'DOUBLE'
    const precision = this.integerDigits + scale
    if (this.hasExponent || precision > 38) return undefined
    if (scale === 0) return this.exceedsBigint ? undefined : 'BIGINT'
    return `DECIMAL(${precision <= 18 ? 18 : 38},${scale})`
  }
}

/** Whether the text is a number, a date or a boolean in some notation. */
export const isValue = (text: string): boolean =>
  notations.some(({ parse }) => parse(text.trim()) !== undefined)

/** The distinct values of the text in the notations of numbers, or else of dates. */
export function readingsOf(text: string, isNumber: boolean): string[] {
  const names = isNumber ? ['point', 'comma'] : ['dmy', 'mdy']
  return [
    ...new Set(
      notations.flatMap(({ name, parse }) => (names.includes(name) ? (parse(text) ?? []) : [])),
    ),
  ]
}

export const hasShortYear = (text: string): boolean =>
  /^(\d\d?([/-])\d\d?\2|\d\d\.\d\d\.)\d\d($| \d)/.test(text)

export const shortYearError = (cell: string): Error =>
  fileError(
    `${cell}, a date with a two-digit year`,
    "save the dates as YYYY-MM-DD, or give their format: strptime(COLUMN, '%m/%d/%y')",
  )

/** A column with more cells that do not fit a notation is ordinary text. */
const oddCellsMax = 100
const oddShareMax = 0.05

export class CsvColumn {
  /** The notations that fit all values so far. */
  candidates = notations.map(notation => new Candidate(notation))
  /** The first value. */
  first: Example | undefined
  /** The first value whose meaning depends on the notation. */
  ambiguous: Example | undefined
  /** The first value that looks like a long id after a spreadsheet has rounded it. */
  rounded: Example | undefined
  /** The first value like `n/a`. It makes the column text, but the notations ignore it. */
  placeholder: Example | undefined
  /** The value that has ruled out the last notation. */
  misfit: Example | undefined
  /** Whether all other values are digits. */
  hasOnlyIds = true
  /** Whether all values are dates with a two-digit year. */
  hasShortYears = true
  /** Whether a cell has spaces around its value, or is an empty string. */
  hasPadding = false
  readonly versions = new VersionDetector()
  private plainIntegerLength = 0
  private count = 0
  /** For the notations that few values have ruled out: how many, and the first. */
  private readonly misses = new Map<Notation, { count: number; readonly first: Example }>()

  get isTyped(): boolean {
    return this.first !== undefined && this.candidates.some(({ type }) => type !== undefined)
  }

  /** A cell that makes the column text, although it and a few others are the only ones that fit no type. */
  get oddCell(): Example | undefined {
    if (this.candidates.length > 0) return this.isTyped ? this.placeholder : undefined
    const [fewest] = [...this.misses.values()].sort((a, b) => a.count - b.count)
    const limit = this.count > 2 ? Math.max(1, this.count * oddShareMax) : 0
    // These are codes and phone numbers, which show that the other values are too.
    const isCode = /^(0|\+)\d+$/.test(fewest?.first.text ?? '')
    return fewest !== undefined && fewest.count <= limit && !isCode ? fewest.first : undefined
  }

  add(field: string | null | undefined, line: number): void {
    const text = field?.trim()
    this.hasPadding ||= text === '' || (text !== undefined && text !== field)
    if (!text) return
    const isPlain = plainInteger.test(text)
    if (!isPlain && isPlaceholder(text)) {
      this.placeholder ??= { text, line }
      return
    }
    this.count++
    for (const [notation, misses] of this.misses)
      if (notation.parse(text) === undefined && ++misses.count > oddCellsMax)
        this.misses.delete(notation)
    // Only a longer one can change the type.
    if (isPlain && text.length <= this.plainIntegerLength) return
    if (isPlain) this.plainIntegerLength = text.length
    this.first ??= { text, line }
    this.hasShortYears &&= hasShortYear(text)
    if (/^\d[.,]\d+E\+0?(1[1-9]|2[0-2])$/.test(text)) this.rounded ??= { text, line }
    else this.hasOnlyIds &&= /^\d+$/.test(text)
    if (this.candidates.length === 0) return
    this.versions.add(text, line)
    const values = this.candidates.map(candidate => candidate.add(text))
    if (values.includes(undefined)) {
      for (const { notation } of this.candidates.filter((_, i) => values[i] === undefined))
        this.misses.set(notation, { count: 1, first: { text, line } })
      this.candidates = this.candidates.filter((_, i) => values[i] !== undefined)
    }
    if (this.candidates.length === 0) this.misfit = { text, line }
    const [one, other = one] = values.filter(value => value !== undefined)
    if (one !== other) this.ambiguous ??= { text, line }
  }
}

/**
 * If two notations fit, an option decides, or else the columns that only one of them fits.
 * @throws SQL_ERROR if nothing decides, unless `mayGuess` is set
 */
export function chooseCandidate(
  { candidates, ambiguous }: CsvColumn,
  { columns, delimiter, dateOrder, decimalSeparator, at }: NotationContext,
  mayGuess = false,
): Candidate | undefined {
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
  if (mayGuess) return candidates[0]
  const readings = candidates.map(({ notation }) => notation.parse(ambiguous.text))
  const flag = isNumber ? '--decimal-separator' : '--date-order'
  throw fileError(
    `${at(ambiguous)}, which could be ${readings.join(' or ')}`,
    `pass ${candidates.map(({ notation }) => `${flag} ${notation.name}`).join(' or ')}`,
  )
}

/** Whether a program could have printed `value` with these significant digits, of which it needs at most 17. */
function isDouble(value: number, digits: string): boolean {
  if (digits.length <= 15) return value > 0 || digits === ''
  if (digits.length > 17) return false
  const printed = [value.toExponential(), value.toExponential(digits.length - 1)]
  return printed.some(text => text.replace(/\.|e.*/g, '').padEnd(digits.length, '0') === digits)
}

/** Leading zeros, a plus sign and `12E3` mark codes and phone numbers, which stay text. */
function numberParser(decimal: string, group: string): Notation['parse'] {
  const integer = `0|[1-9]\\d*|[1-9]\\d{0,2}(?:[${group}'’\u00a0\u202f]\\d{3})+`
  const pattern = new RegExp(`^([-−]?)(${integer})(?:[${decimal}](\\d+))?([eE][+-]?\\d{1,3})?$`)
  return text => {
    if (plainInteger.test(text)) return text
    const [, sign, digits, fraction, exponent = ''] = pattern.exec(text) ?? []
    if (digits === undefined || (fraction === undefined && /^e\d/i.test(exponent))) return undefined
    const isAddress = /^[12]?\d\d?(\.[12]\d\d){3}$/.test(text)
    const value = `${sign && '-'}${digits.replace(/\D/g, '')}${fraction ? `.${fraction}` : ''}${exponent}`
    return isAddress || !Number.isFinite(Number(value)) ? undefined : value
  }
}

const timePattern = String.raw`(\d\d?):([0-5]\d)(:[0-5]\d(?:\.\d{1,6})?)?\s?(?:([AP])M|(Z|[+-]\d\d(?::?\d\d)?))?`
const datePattern = new RegExp(
  String.raw`^(\d{4}|\d\d?)([-/.])(\d\d?)\2(\d{4}|\d\d?)(?:(?:T|,? )${timePattern})?$`,
  'i',
)

/** A date with dots always has the day before the month, unless it begins with the year. */
function parseDate(text: string, isDayFirst: boolean): string | undefined {
  const [, a = '', separator, b = '', c = '', hours, minutes, seconds = ':00', half, zone = ''] =
    datePattern.exec(text) ?? []
  const [year, month, day] =
    a.length === 4 ? [a, b, c] : isDayFirst || separator === '.' ? [c, b, a] : [c, a, b]
  const date = `${year}-${month.padStart(2, '0')}-${day.padStart(2, '0')}`
  if (year.length !== 4 || new Date(`${date}T00:00Z`).getUTCDate() !== Number(day)) return undefined
  if (hours === undefined) return date
  if (Number(hours) > (half === undefined ? 23 : 12)) return undefined
  const hour = half === undefined ? hours : (Number(hours) % 12) + (/p/i.test(half) ? 12 : 0)
  return `${date} ${String(hour).padStart(2, '0')}:${minutes}${seconds}${zone.toUpperCase()}`
}
