// PostgreSQL's `numeric` has any number of digits, and DuckDB's DECIMAL has 38 with a fixed scale. Wide decimals stand
// for it: a value that they cannot hold exactly is an error, and their trailing zeros mean nothing.

import { sqlError } from './errors.ts'

export const decimalDigitsMax = 38
/** The scale of a column without a precision. It leaves room for all 64-bit integers. */
export const unconstrainedScale = 19
export const unconstrainedType = `DECIMAL(${decimalDigitsMax},${unconstrainedScale})`
/** PostgreSQL gives a quotient at most this many digits after the point, unless it is below 1e-8. */
export const quotientScale = 24

/** The value is `units / 10 ** scale`. */
export interface Numeric {
  readonly units: bigint
  readonly scale: number
}

/** Whether a type, as DuckDB names it, stands for a `numeric` whose scale varies. */
export function hasVaryingScale(type: string): boolean {
  const [, scale] = /^DECIMAL\(38, ?(\d+)\)$/.exec(type) ?? []
  return Number(scale) >= unconstrainedScale
}

export const withoutTrailingZeros = (text: string): string =>
  text.includes('.') ? text.replace(/\.?0*$/, '') || '0' : text

/** Undefined unless it is a finite number. @throws SQL_ERROR for a huge exponent */
export function parseNumeric(text: string): Numeric | undefined {
  const [, sign, whole, fraction = '', exponent = 0] =
    /^([+-]?)(?=\.?\d)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i.exec(text.trim()) ?? []
  if (whole === undefined) return undefined
  const scale = fraction.length - Number(exponent)
  if (Math.abs(scale) + whole.length > 1000) throw tooManyDigits(text)
  const units = BigInt(`${sign}${whole}${fraction}`)
  return scale < 0 ? { units: units * power(-scale), scale: 0 } : { units, scale }
}

export function numericText({ units, scale }: Numeric): string {
  const digits = String(abs(units)).padStart(scale + 1, '0')
  const point = digits.length - scale
  return `${units < 0n ? '-' : ''}${digits.slice(0, point)}${scale > 0 ? '.' : ''}${digits.slice(point)}`
}

/** The narrowest decimal that holds it, or undefined if none does. */
export function exactTypeOf({ units, scale }: Numeric): string | undefined {
  const width = Math.max(String(abs(units)).length, scale + 1)
  return width > decimalDigitsMax ? undefined : `DECIMAL(${width},${scale})`
}

export function multiply(a: Numeric, b: Numeric): Numeric {
  return { units: a.units * b.units, scale: a.scale + b.scale }
}

/**
 * As in PostgreSQL, the quotient has at least 16 significant digits, by an estimate from the leading digits in base
 * 10,000, and at least the scale of each operand.
 * @throws SQL_ERROR
 */
export function divide(a: Numeric, b: Numeric): Numeric {
  if (b.units === 0n) throw sqlError('divisionByZero', 'division by zero')
  const [first, second] = [leadingDigitOf(a), leadingDigitOf(b)]
  const weight = first.weight - second.weight - (first.digit <= second.digit ? 1 : 0)
  const scale = Math.max(16 - 4 * weight, a.scale, b.scale)
  return { units: roundedQuotient(a.units * power(scale - a.scale + b.scale), b.units), scale }
}

/** The text of a value for `DECIMAL(38, scale)`. @throws SQL_ERROR if it does not fit */
export function toDecimalText(value: Numeric, scale: number, mayRound: boolean): string {
  const excess = power(Math.max(0, value.scale - scale))
  const units = roundedQuotient(value.units * power(Math.max(0, scale - value.scale)), excess)
  if (abs(units) >= power(decimalDigitsMax) || (!mayRound && value.units % excess !== 0n))
    throw tooManyDigits(numericText(value), scale)
  return numericText({ units, scale })
}

/** DuckDB passes on only the message of a function's error, so that has the remedy. */
export function tooManyDigits(text: string, scale?: number): Error {
  const limit =
    scale === undefined
      ? `${decimalDigitsMax} digits`
      : `${decimalDigitsMax - scale} digits before the point and ${scale} after it`
  const message = `the numeric ${text.slice(0, 100)} exceeds ${limit}: use round(), or compute with float8`
  return sqlError('numericValueOutOfRange', message)
}

/** In base 10,000. */
function leadingDigitOf({ units, scale }: Numeric): { weight: number; digit: bigint } {
  if (units === 0n) return { weight: 0, digit: 0n }
  const weight = Math.floor((String(abs(units)).length - 1 - scale) / 4)
  const shift = scale + 4 * weight
  return { weight, digit: shift < 0 ? abs(units) * power(-shift) : abs(units) / power(shift) }
}

/** Rounds a half away from zero. */
function roundedQuotient(a: bigint, b: bigint): bigint {
  const magnitude = (2n * abs(a) + abs(b)) / (2n * abs(b))
  return a < 0n === b < 0n ? magnitude : -magnitude
}

const abs = (value: bigint): bigint => (value < 0n ? -value : value)
const powers: bigint[] = []
const power = (exponent: number): bigint => (powers[exponent] ??= 10n ** BigInt(exponent))
