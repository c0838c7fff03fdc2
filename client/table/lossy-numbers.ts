// Detects that a table's own codec or schema has rounded a number of a JSON value in a read-modify-write.

import { isPrintedDouble, survivesAsNumber } from '../../wire/text/json-number.ts'
import { isJsonContainer, numbersIn } from '../../wire/text/json-text.ts'

const mayBeLossy = /[\d.]{16}|\d[eE][-+]?\d{3}/
const utf8 = new TextDecoder()

/** The source text of a number in `stored` that a double cannot hold, if `written` seems to have it rounded. */
export function roundedNumber(stored: Uint8Array, written: Uint8Array): string | undefined {
  const text = utf8.decode(stored)
  if (!mayBeLossy.test(text) || !isJsonContainer(`[${text}]`)) return undefined
  const [before, after] = [new Set(numbersIn(text)), new Set(numbersIn(utf8.decode(written)))]
  const isLarge = (number: string): boolean => Math.abs(Number(number)) > Number.MAX_SAFE_INTEGER
  const hasNewLarge = [...after].some(number => isLarge(number) && !before.has(number))
  return [...before].find(number => {
    if (after.has(number) || survivesAsNumber(number) || isPrintedDouble(number)) return false
    return after.has(String(Number(number))) || (hasNewLarge && isLarge(number))
  })
}
