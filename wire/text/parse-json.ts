// Parses JSON without rounding a number. The SDK decodes all JSON of applications with it.
//
// A number with at most 15 digits and an exponent of at most two always survives as a double. A scan looks for the
// others, and only a text that has one which does not survive pays for a reviver.

import { JsonNumber, survivesAsNumber, unsupportedRuntime } from './json-number.ts'

/** Like `JSON.parse`, but a number that a double would change is a {@link JsonNumber}. @throws SyntaxError */
export function parseJson(text: string): unknown {
  return mayRound(text) ? JSON.parse(text, keepDigits) : JSON.parse(text)
}

function keepDigits(_key: string, value: unknown, context?: { readonly source: string }): unknown {
  if (typeof value !== 'number') return value
  if (context === undefined) throw unsupportedRuntime()
  const { source } = context
  return source.length < longRun && !/e/i.test(source) ? value : JsonNumber.from(source)
}

const longRun = 16
const longExponent = 3

const isDigitOrPoint = (code: number): boolean => (code >= 48 && code <= 57) || code === 46
const isSign = (code: number): boolean => code === 43 || code === 45
const isE = (code: number): boolean => (code | 32) === 101
const isInNumber = (code: number): boolean => isDigitOrPoint(code) || isSign(code) || isE(code)
/** Whitespace, a comma, a colon, a square bracket or a closing brace. */
const isDelimiter = (code: number): boolean =>
  code <= 32 || code === 44 || code === 58 || code === 91 || code === 93 || code === 125

/** False if every number survives. A string that contains such a number between delimiters also makes it true. */
function mayRound(text: string): boolean {
  const { length } = text
  // Both kinds of suspect have three digits in a row.
  for (let at = longExponent - 1; at < length; at += longExponent) {
    if (!isDigitOrPoint(text.charCodeAt(at))) continue
    let from = at
    while (from > 0 && isDigitOrPoint(text.charCodeAt(from - 1))) from--
    while (at < length && isDigitOrPoint(text.charCodeAt(at))) at++
    if (at - from < longExponent || (at - from < longRun && !startsExponent(text, from))) continue
    while (from > 0 && isInNumber(text.charCodeAt(from - 1))) from--
    while (at < length && isInNumber(text.charCodeAt(at))) at++
    const isToken =
      (from === 0 || isDelimiter(text.charCodeAt(from - 1))) &&
      (at === length || isDelimiter(text.charCodeAt(at)))
    if (isToken && !survivesAsNumber(text.slice(from, at))) return true
  }
  return false
}

function startsExponent(text: string, at: number): boolean {
  if (at < 2) return false
  const before = text.charCodeAt(at - 1)
  return isE(isSign(before) ? text.charCodeAt(at - 2) : before)
}
