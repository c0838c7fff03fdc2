// A JSON number that a `number` would change, such as a 64-bit id. It wraps `JSON.rawJSON`, whose own objects can be
// neither printed nor compared.

import { invalidRequest, type LogloomError } from '../errors.ts'
import { interner } from '../intern.ts'

const intern = /* @__PURE__ */ interner<JsonNumber>()
/** Enough for 256 bits. */
const paddedDigits = 78
const doubleDigitsMax = 17

/**
 * A JSON number whose digits a `number` cannot hold. `String`, `BigInt` and `JSON.stringify` give it exactly, and
 * `Number` rounds it. Numbers with the same text are one object, so `===`, `Map` and `Set` work.
 */
export class JsonNumber {
  /** The number as it was written. */
  readonly rawJSON: string

  private constructor(text: string) {
    this.rawJSON = text
    Object.freeze(this)
  }

  /**
   * The value that a reader gets for this JSON number: a `number` if that keeps its digits.
   * @throws INVALID_REQUEST if it is not a JSON number
   */
  static from(given: string | bigint): number | JsonNumber {
    const text = String(given)
    if (!/^-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?$/.test(text))
      throw invalidRequest(`${JSON.stringify(text.slice(0, 100))} is not a JSON number`)
    if (survivesAsNumber(text)) return Number(text)
    // `text` may be a slice, which would keep its whole document in memory.
    const copy = JSON.parse(`"${text}"`) as string
    return intern(copy, () => new JsonNumber(copy))
  }

  toString(): string {
    return this.rawJSON
  }

  /** @throws INVALID_REQUEST in a runtime without `JSON.rawJSON` */
  toJSON(): object {
    const { rawJSON } = JSON as { readonly rawJSON?: (text: string) => object }
    if (rawJSON === undefined) throw unsupportedRuntime()
    return rawJSON(this.rawJSON)
  }

  [Symbol.toPrimitive](hint: string): string | number | bigint {
    const text = this.rawJSON
    if (hint === 'string') return text
    if (!/^-?\d+$/.test(text)) return Number(text)
    // `BigInt(id)` and `time / 1e6` both ask for a number, and only a string serves both. The zeros make `<` correct.
    if (hint === 'number' && text[0] !== '-' && text.length <= paddedDigits)
      return text.padStart(paddedDigits, '0')
    // With a bigint, `'user ' + id` is exact, and `id + 1` throws instead of rounding.
    return BigInt(text)
  }
}

/** Whether `JSON.stringify(JSON.parse(text))` has the same decimal value as the number `text`. */
export function survivesAsNumber(text: string): boolean {
  const printed = JSON.stringify(Number(text))
  // The two are within a rounding error, or else one is zero or null. So equal digits imply an equal exponent.
  return printed === text || (printed !== 'null' && digitsOf(printed) === digitsOf(text))
}

/** Whether `text` is a fraction or a power that results from printing a double with at most 17 digits. */
export function isPrintedDouble(text: string): boolean {
  const digits = digitsOf(text)
  if (/^-?\d+$/.test(text) || digits.length > doubleDigitsMax) return false
  return digitsOf(Number(text).toPrecision(digits.length || 1)) === digits
}

/** The error for a runtime that has neither `JSON.rawJSON` nor the source text in `JSON.parse`. */
export function unsupportedRuntime(): LogloomError {
  return invalidRequest(
    'this runtime has no JSON.rawJSON, so it would round a number of the value',
    {
      hint: "use a newer browser, or read and write the value with as: 'text'",
    },
  )
}

/** The significant digits. */
function digitsOf(number: string): string {
  const digits = number.replace(/[eE].*/, '').replace('.', '')
  let end = digits.length
  while (digits[end - 1] === '0') end--
  return digits.slice(0, end).replace(/^-?0*/, '')
}
