// Parses JSON without rounding a number. The SDK decodes all JSON of applications with it.
//
// A number with at most 15 digits and an exponent of at most two always survives as a double. A scan looks for the
// others, and only a text that has one which may not survive pays for a reviver.

import { JsonNumber, survivesAsNumber, unsupportedRuntime } from './json-number.ts'
import { isShortestDouble } from './shortest-double.ts'

const longRun = 16
const longExponent = /\d[eE][-+]?\d{3,}(?![^\s,\]}])/
const encoder = /* @__PURE__ */ new TextEncoder()
const decoder = /* @__PURE__ */ new TextDecoder()

/**
 * Like `JSON.parse`, but a number that a double would change is a {@link JsonNumber}.
 * @param utf8 the bytes of `text`, which are faster to scan
 * @throws SyntaxError
 */
export function parseJson(text: string, utf8: Uint8Array = encoder.encode(text)): unknown {
  const mayRound = hasLongInexact(utf8) || longExponent.test(text)
  return mayRound ? JSON.parse(text, keepDigits) : JSON.parse(text)
}

function keepDigits(_key: string, value: unknown, context?: { readonly source: string }): unknown {
  if (typeof value !== 'number') return value
  if (context === undefined) throw unsupportedRuntime()
  const { source } = context
  return source.length < longRun && !/e/i.test(source) ? value : JsonNumber.from(source)
}

const quote = 34
const minus = 45
const point = 46
const isDigitOrPoint = (byte = 0): boolean => byte <= 57 && (byte >= 48 || byte === point)
const isE = (byte = 0): boolean => (byte | 32) === 101
const isInExponent = (byte = 0): boolean => byte >= 43 && byte <= 57 && byte !== 44
/** A number follows the start, a byte order mark, whitespace, a comma, a colon or a square bracket. */
const mayPrecedeNumber = (byte = 0): boolean =>
  byte <= 32 || byte === 44 || byte === 58 || byte === 91 || byte === 0xbf

/** Whether a long run of digits does not survive. The run may also be inside a string. */
function hasLongInexact(bytes: Uint8Array): boolean {
  const { length } = bytes
  const half = longRun / 2
  for (let at = longRun - 1; at < length; at += longRun) {
    if (!isDigitOrPoint(bytes[at])) continue
    // A long run extends at least half its length in one direction.
    const isLongBefore = isDigitOrPoint(bytes[at - half]) && isDigitOrPoint(bytes[at - half / 2])
    if (!isLongBefore && (at + half >= length || !isDigitOrPoint(bytes[at + half]))) continue
    let from = at
    while (from > 0 && isDigitOrPoint(bytes[from - 1])) from--
    while (at < length && isDigitOrPoint(bytes[at])) at++
    if (at - from < longRun || bytes[at] === quote) continue
    if (!mayPrecedeNumber(bytes[bytes[from - 1] === minus ? from - 2 : from - 1])) continue
    if (isE(bytes[at])) for (at++; isInExponent(bytes[at]); ) at++
    else if (isShortestDouble(bytes, from, at)) continue
    if (!survivesAsNumber(decoder.decode(bytes.subarray(from, at)))) return true
  }
  return false
}
