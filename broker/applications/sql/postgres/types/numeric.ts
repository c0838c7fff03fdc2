// PostgreSQL's binary format of `numeric`, whose digits are in base 10,000.
//
//   digit count (u16) · weight of the first digit (i16) · sign (u16) · decimal scale (u16) · digits (u16 each)

import type { SqlParameter } from '../../../../../wire/sql.ts'
import { sqlError } from '../../session/errors.ts'
import { int16, uint16 } from '../messages.ts'

const negative = 0x4000
const specialValues: Readonly<Record<number, string>> = {
  49152: 'NaN',
  53248: 'Infinity',
  61440: '-Infinity',
}
/** The precision of DuckDB's widest DECIMAL. */
const digitsMax = 38

export function numericToBinary(cell: string): Buffer {
  const [whole = '', fraction = ''] = cell.replace('-', '').split('.')
  const wholeDigits = Math.ceil(whole.length / 4)
  const padded =
    whole.padStart(4 * wholeDigits, '0') + fraction.padEnd(4 * Math.ceil(fraction.length / 4), '0')
  const all = (padded.match(/.{4}/g) ?? []).map(Number)
  const first = all.findIndex(Boolean)
  const digits = first < 0 ? [] : all.slice(first, all.findLastIndex(Boolean) + 1)
  return Buffer.concat([
    uint16(digits.length),
    int16(first < 0 ? 0 : wholeDigits - 1 - first),
    uint16(cell.startsWith('-') ? negative : 0),
    uint16(fraction.length),
    ...digits.map(uint16),
  ])
}

/** @throws RangeError */
export function numericFromBinary(bytes: Buffer): string {
  const [count, weight] = [bytes.readUInt16BE(), bytes.readInt16BE(2)]
  const [sign, scale] = [bytes.readUInt16BE(4), bytes.readUInt16BE(6)]
  const special = specialValues[sign]
  if (special !== undefined) return special
  if (bytes.length !== 8 + 2 * count || (sign !== 0 && sign !== negative)) throw new RangeError()
  if (4 * weight > digitsMax || scale > digitsMax) throw tooManyDigits()
  const digit = (i: number): string => {
    const value = i >= 0 && i < count ? bytes.readUInt16BE(8 + 2 * i) : 0
    if (value > 9999) throw new RangeError()
    return String(value).padStart(4, '0')
  }
  const digits = (from: number, length: number): string =>
    Array.from({ length }, (_, i) => digit(from + i)).join('')
  const fraction = digits(weight + 1, Math.ceil(scale / 4)).slice(0, scale)
  return `${sign === 0 ? '' : '-'}${BigInt(digits(0, weight + 1))}${fraction && '.'}${fraction}`
}

/** The DuckDB type that holds `numeric` values exactly. A plain DECIMAL would round them to three places. */
export function decimalTypeOf(values: readonly SqlParameter[]): string {
  const texts = values.filter(value => typeof value === 'string')
  if (texts.length === 0) return `DECIMAL(${digitsMax},9)`
  let [wholeDigits, scale] = [0, 0]
  for (const text of texts) {
    const [found, whole = '', fraction = '', exponent = 0] =
      /^[+-]?(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i.exec(text.trim()) ?? []
    // NaN and infinity. The cast rejects any other text.
    if (found === undefined) return 'DOUBLE'
    scale = Math.max(scale, fraction.length - Number(exponent))
    wholeDigits = Math.max(wholeDigits, whole.replace(/^0+/, '').length + Number(exponent))
  }
  if (wholeDigits + scale > digitsMax) throw tooManyDigits()
  return `DECIMAL(${Math.max(1, wholeDigits + scale)},${scale})`
}

function tooManyDigits(): Error {
  const reason = `a numeric parameter has more than ${digitsMax} digits`
  return sqlError('dataException', reason, 'round it, or send it as float8 or text')
}
