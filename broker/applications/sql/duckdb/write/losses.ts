// What DuckDB's cast of a number or a time to a type would lose. The cast itself reports text that it cannot read.

import type { DuckDBType } from '@duckdb/node-api'
import { floatText } from '../../session/conversions.ts'
import { DuckDBTypeId } from '../duckdb-api.ts'

export interface Loss {
  readonly reason: string
  /** The values that a declared type may round: only numbers and times, or strings too. */
  readonly roundedIn?: 'typed' | 'all'
  /** A fraction in a floating-point type, which is never an error. */
  readonly isApproximate?: true
}

const number = /^\s*[+-]?(?=\.?\d)([\d_]*)(?:\.([\d_]*))?(?:e([+-]?\d+))?\s*$/i
const time =
  /^\s*(-?\d+[-/\\ ]\d+[-/\\ ]\d+)?(?: \(BC\))?[T\s]*(?:(\d+:\d*(?::\d*)?)(?:\.(\d*))?)?(.*)$/is
const utc = /^\s*(z|utc|gmt|[+-]0+(:?00){0,2})?\s*$/i

/** The digits after the point of a second. */
const precisions: Partial<Record<DuckDBTypeId, number>> = {
  [DuckDBTypeId.DATE]: 0,
  [DuckDBTypeId.TIME]: 6,
  [DuckDBTypeId.TIME_NS]: 9,
  [DuckDBTypeId.TIME_TZ]: 6,
  [DuckDBTypeId.TIMESTAMP]: 6,
  [DuckDBTypeId.TIMESTAMP_S]: 0,
  [DuckDBTypeId.TIMESTAMP_MS]: 3,
  [DuckDBTypeId.TIMESTAMP_NS]: 9,
  [DuckDBTypeId.TIMESTAMP_TZ]: 6,
  [DuckDBTypeId.TIMESTAMP_TZ_NS]: 9,
}

export function lossOf(text: string, type: DuckDBType): Loss | undefined {
  const precision = precisions[type.typeId]
  return precision === undefined ? numberLoss(text, type) : timeLoss(text, String(type), precision)
}

function numberLoss(text: string, type: DuckDBType): Loss | undefined {
  const [, whole, fraction = '', exponent = '0'] = number.exec(text.replaceAll('_', '')) ?? []
  if (whole === undefined) return undefined
  const digits = whole + fraction
  const end = endOfDigits(digits)
  const scale = end === 0 ? 0 : end - whole.length - Number(exponent)
  const value = Number(text.replaceAll('_', ''))
  if (type.typeId === DuckDBTypeId.BOOLEAN)
    return end === 0 || (value === 1 && scale === 0)
      ? undefined
      : { reason: 'it is neither 0 nor 1' }
  if (type.typeId === DuckDBTypeId.DECIMAL)
    return scale > type.scale
      ? { reason: `it has more than ${type.scale} digits after the point`, roundedIn: 'all' }
      : undefined
  if (type.typeId !== DuckDBTypeId.DOUBLE && type.typeId !== DuckDBTypeId.FLOAT)
    return scale > 0 && /^(U?\w*INT|U?INTEGER|BIGNUM)$/.test(String(type))
      ? { reason: 'it has a fraction', roundedIn: 'typed' }
      : undefined
  const isDouble = type.typeId === DuckDBTypeId.DOUBLE
  const stored = isDouble ? value : Math.fround(value)
  if (!Number.isFinite(stored) || (stored === 0 && end > 0)) return { reason: 'it is out of range' }
  const shown = isDouble ? value : Number(floatText(stored))
  if (/^\s*[+-]?\d+\s*$/.test(text)) {
    const isKept = BigInt(stored) === BigInt(text) || String(shown) === text
    return isKept ? undefined : { reason: 'it has too many digits', roundedIn: 'all' }
  }
  const isKept = (shown === value || stored === value) && end - digits.search(/[1-9]/) <= 17
  return isKept ? undefined : { reason: 'it has too many digits', isApproximate: true }
}

function timeLoss(text: string, type: string, precision: number): Loss | undefined {
  const [, date, clock, fraction = '', zone = ''] = time.exec(text) ?? []
  if (date === undefined && clock === undefined) return undefined
  if (/^\d\d?\D/.test(date ?? '')) return { reason: 'it does not start with a year of four digits' }
  if (type === 'DATE')
    return /[1-9]/.test(`${clock}${fraction}`)
      ? { reason: 'it has a time of day', roundedIn: 'typed' }
      : undefined
  if (!/ZONE|TZ/.test(type) && !utc.test(zone))
    return { reason: 'its time zone would be lost; cast it with ::timestamptz to store it in UTC' }
  if (date !== undefined && !type.startsWith('TIMESTAMP'))
    return { reason: 'it has a date', roundedIn: 'typed' }
  return endOfDigits(fraction) > precision
    ? { reason: `its seconds have more than ${precision} digits after the point`, roundedIn: 'all' }
    : undefined
}

/** Without trailing zeros. */
function endOfDigits(digits: string): number {
  let end = digits.length
  while (digits[end - 1] === '0') end--
  return end
}
