// Detects that a read-modify-write of a JSON value has rounded one of its numbers.

import { isJsonContainer, numbersIn } from '../../wire/text/json-text.ts'

const doubleDigitsMax = 17
const mayBeLossy = /[\d.]{16}|\d[eE][-+]?\d{3}/
const utf8 = new TextDecoder()

/**
 * The source text of a number in `stored` that a double cannot hold, if `written` has a rounded form of it.
 * @param reencode decodes and encodes `stored`, which shows whether the codec keeps such numbers
 */
export function roundedNumber(
  stored: Uint8Array,
  written: Uint8Array,
  reencode: () => Uint8Array,
): string | undefined {
  const text = utf8.decode(stored)
  if (!mayBeLossy.test(text) || !isJsonContainer(`[${text}]`)) return undefined
  const [before, after] = [new Set(numbersIn(text)), new Set(numbersIn(utf8.decode(written)))]
  const isLarge = (number: string): boolean => Math.abs(Number(number)) > Number.MAX_SAFE_INTEGER
  const hasNewLarge = [...after].some(number => isLarge(number) && !before.has(number))
  const rounded = [...before].find(number => {
    if (after.has(number) || isExact(number)) return false
    return after.has(String(Number(number))) || (hasNewLarge && isLarge(number))
  })
  return rounded !== undefined && !utf8.decode(reencode()).includes(rounded) ? rounded : undefined
}

/** Whether `JSON.stringify` writes the same number again, or else the same double that another printer has written. */
function isExact(number: string): boolean {
  const [value, digits] = [Number(number), digitsOf(number)]
  if (digitsOf(String(value)) === digits) return true
  if (/^-?\d+$/.test(number) || digits.length > doubleDigitsMax) return false
  return digitsOf(value.toPrecision(digits.length || 1)) === digits
}

/** The significant digits. */
const digitsOf = (number: string): string =>
  /[1-9](\d*[1-9])?/.exec(number.replace(/[eE].*/, '').replace('.', ''))?.[0] ?? ''
