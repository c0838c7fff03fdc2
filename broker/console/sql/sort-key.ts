// The order of a result's cells, which are text (wire/sql.ts). It is that of ORDER BY, so NaN follows all numbers.

import { cellKindOf } from '../../../wire/sql.ts'
import type { SortKey } from '../data-table.ts'

const dayMicros = 86_400e6
const intervalUnits: Readonly<Record<string, number>> = {
  year: 360 * dayMicros,
  month: 30 * dayMicros,
  day: dayMicros,
}

/** The function that gives the cells of a type their keys. A cell that it cannot parse sorts last, as text. */
export function sortKeyOf(type: string): (cell: string) => SortKey {
  const kind = cellKindOf(type)
  // The decimals of a column have the same scale.
  if (kind === 'integer' || kind === 'decimal')
    return cell => (/^-?[\d.]+$/.test(cell) ? BigInt(cell.replace('.', '')) : cell)
  if (kind === 'float') return cell => (Number.isNaN(Number(cell)) ? cell : Number(cell))
  if (type === 'INTERVAL') return intervalKey
  if (type === 'DATE' || type.startsWith('TIMESTAMP')) return dateKey
  return type.startsWith('TIME') ? timeKey : cell => cell
}

/** Nanoseconds since midnight, or those of an interval's hours. */
function timeKey(cell: string): bigint {
  const [, sign, hours = 0, minutes = 0, seconds = 0, fraction = ''] =
    /(?:^|[T ])(-?)(\d+):(\d\d):(\d\d)(?:\.(\d{1,9}))?/.exec(cell) ?? []
  const whole = (BigInt(hours) * 60n + BigInt(minutes)) * 60n + BigInt(seconds)
  return (sign === '-' ? -1n : 1n) * (whole * 10n ** 9n + BigInt(fraction.padEnd(9, '0')))
}

function dateKey(cell: string): SortKey {
  if (/^-?infinity$/i.test(cell)) return cell.startsWith('-') ? -Infinity : Infinity
  const [, year, month = 0, day = 0] = /^([+-]?\d+)-(\d\d)-(\d\d)/.exec(cell) ?? []
  if (year === undefined) return cell
  const years = cell.includes('(BC)') ? 1n - BigInt(year) : BigInt(year)
  return (years * 10_000n + BigInt(month) * 100n + BigInt(day)) * 10n ** 14n + timeKey(cell)
}

function intervalKey(cell: string): SortKey {
  let key = timeKey(cell) / 1000n
  for (const [, amount = 0, unit = ''] of cell.matchAll(/(-?\d+) (year|month|day)/g))
    key += BigInt(amount) * BigInt(intervalUnits[unit] ?? 0)
  return key
}
