// Validates a JSON value (RFC 8259) in one pass over its bytes, and reports where its members are. It can pause.
// `JSON.parse` would block the event loop on a large input, allocate all its values, and round its numbers.
//
// Guarantees: it accepts exactly the values that `JSON.parse` accepts, provided that the bytes are UTF-8.

/** The bytes to scan in one step of a time slice. */
export const jsonStepBytes = 16 << 10

const quote = 0x22
const backslash = 0x5c
const comma = 0x2c
const colon = 0x3a
const openBrace = 0x7b
const openBracket = 0x5b
/** Both closing brackets are this far from their opening ones in ASCII. */
const closeDistance = 2
/** Stands for the end of the input, and for the end of an invalid token. */
const none = -1

/** The next expected token. */
const expects = { value: 0, name: 1, separator: 2 } as const

/** A member of an object, or an element of an array. Its ranges exclude the surrounding whitespace. */
export interface JsonMember {
  /** The name with its quotes; empty for an element. */
  readonly nameFrom: number
  readonly nameTo: number
  readonly from: number
  readonly to: number
  /** Whether the value has whitespace between its tokens. */
  readonly hasWhitespace: boolean
  /** Whether the value has a string with a backslash. */
  readonly hasEscape: boolean
}

export class JsonScanner {
  /** When the scan is done: the position after the value, or that of the first invalid token. */
  at: number
  isValid = false
  /** False if a string so far has other characters. Only then can the bytes be invalid UTF-8. */
  isAscii = true
  private isDone = false
  private readonly bytes: Uint8Array
  private readonly end: number
  private readonly visit: ((member: JsonMember) => void) | undefined
  /** The closing bracket of the innermost open object or array, and those of the others. */
  private closing = none
  private readonly outer: number[] = []
  private expected: number = expects.value
  private nameFrom = 0
  private nameTo = 0
  private memberFrom = 0
  /** Where the last whitespace and the last escape were seen. */
  private whitespaceAt = none
  private escapeAt = none

  /**
   * Scans the first value in `[from, to)`, and ignores what follows it. `visit` receives the value's own members in
   * order, possibly before an error is found.
   */
  constructor(bytes: Uint8Array, from: number, to: number, visit?: (member: JsonMember) => void) {
    this.bytes = bytes
    this.at = from
    this.end = to
    this.visit = visit
  }

  /** Whether any whitespace was skipped. */
  get hasWhitespace(): boolean {
    return this.whitespaceAt !== none
  }

  /** Scans about `length` bytes, and at least one token. @returns whether the scan is done */
  step(length = jsonStepBytes): boolean {
    if (this.isDone) return true
    const { bytes, end, outer } = this
    let { at, closing, expected } = this
    const pauseAt = at + length
    do {
      at = this.skipWhitespace(at)
      const byte = at < end ? (bytes[at] as number) : none
      if (expected === expects.name) {
        const to = byte === quote ? this.skipString(at) : none
        if (to === none) return this.finish(at, false)
        if (outer.length === 1) {
          this.nameFrom = at
          this.nameTo = to
        }
        at = this.skipWhitespace(to)
        if (at === end || bytes[at] !== colon) return this.finish(at, false)
        at++
        expected = expects.value
        continue
      }
      if (expected === expects.separator) {
        if (byte !== comma && byte !== closing) return this.finish(at, false)
        at++
        if (byte === comma) {
          expected = closing === openBrace + closeDistance ? expects.name : expects.value
          continue
        }
        closing = outer.pop() as number
      } else {
        if (outer.length === 1) this.memberFrom = at
        if (byte === openBrace || byte === openBracket) {
          outer.push(closing)
          closing = byte + closeDistance
          at = this.skipWhitespace(at + 1)
          if (at < end && bytes[at] === closing) expected = expects.separator
          else if (byte === openBrace) expected = expects.name
          continue
        }
        const to = byte === quote ? this.skipString(at) : skipScalar(bytes, at, end)
        if (to === none) return this.finish(at, false)
        at = to
      }
      if (outer.length === 0) return this.finish(at, true)
      if (outer.length === 1) this.visit?.(this.memberUpTo(at))
      expected = expects.separator
    } while (at < pauseAt)
    this.at = at
    this.closing = closing
    this.expected = expected
    return false
  }

  private finish(at: number, isValid: boolean): true {
    this.at = at
    this.isValid = isValid
    this.isDone = true
    return true
  }

  private memberUpTo(to: number): JsonMember {
    const { nameFrom, nameTo, memberFrom: from } = this
    const hasWhitespace = this.whitespaceAt > from
    return { nameFrom, nameTo, from, to, hasWhitespace, hasEscape: this.escapeAt > from }
  }

  private skipWhitespace(from: number): number {
    const at = skipWhitespace(this.bytes, from, this.end)
    if (at > from) this.whitespaceAt = from
    return at
  }

  /** The position after the string whose opening quote is at `from`, or `none`. */
  private skipString(from: number): number {
    const { bytes, end } = this
    let bits = 0
    for (let at = from + 1; at < end; at++) {
      const byte = bytes[at] as number
      bits |= byte
      if (byte > quote && byte !== backslash) continue
      if (byte === quote) {
        if (bits >= 0x80) this.isAscii = false
        return at + 1
      }
      if (byte < 0x20) return none
      if (byte !== backslash) continue
      this.escapeAt = at++
      if (bytes[at] === 0x75) {
        for (const last = at + 4; at < last; ) if (!isHexDigit(bytes[++at])) return none
      } else if (!shortEscapes.includes(bytes[at] as number)) return none
    }
    return none
  }
}

/**
 * The position of the first invalid token, or undefined if the bytes are one JSON value. Like a string's index, it
 * counts UTF-16 code units. Yields regularly.
 */
export function* findJsonError(bytes: Uint8Array): Generator<void, number | undefined, void> {
  const scanner = new JsonScanner(bytes, 0, bytes.length)
  while (!scanner.step()) yield
  const at = skipWhitespace(bytes, scanner.at, bytes.length)
  if (scanner.isValid && at === bytes.length) return undefined
  return new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes.subarray(0, at)).length
}

/** The position of the first byte in `[from, end)` that is not JSON's whitespace, or else `end`. */
export function skipWhitespace(bytes: Uint8Array, from: number, end: number): number {
  let at = from
  for (; at < end; at++) {
    const byte = bytes[at] as number
    if (byte > 0x20 || (byte !== 0x20 && byte !== 0x0a && byte !== 0x0d && byte !== 0x09)) break
  }
  return at
}

/** Whether the bytes from `at` on start with this ASCII text. */
export function hasAsciiAt(bytes: Uint8Array, at: number, text: string): boolean {
  for (let i = 0; i < text.length; i++) if (bytes[at + i] !== text.charCodeAt(i)) return false
  return true
}

const shortEscapes = /* @__PURE__ */ Array.from('"\\/bfnrt', each => each.charCodeAt(0))
const isDigit = (byte: number): boolean => byte >= 0x30 && byte <= 0x39
const isHexDigit = (byte = 0): boolean =>
  isDigit(byte) || ((byte | 32) > 0x60 && (byte | 32) < 0x67)

/** The position after the longest number or literal at `from`, or `none`. */
function skipScalar(bytes: Uint8Array, from: number, end: number): number {
  if (from === end) return none
  const first = bytes[from] as number
  if (first !== 0x2d && !isDigit(first)) {
    const literal = first === 0x74 ? 'true' : first === 0x66 ? 'false' : 'null'
    const to = from + literal.length
    return to <= end && hasAsciiAt(bytes, from, literal) ? to : none
  }
  const start = first === 0x2d ? from + 1 : from
  let at = start < end && bytes[start] === 0x30 ? start + 1 : skipDigits(bytes, start, end, none)
  if (at === none) return none
  if (at < end && bytes[at] === 0x2e) at = skipDigits(bytes, at + 1, end, at)
  if (at + 1 >= end || ((bytes[at] as number) | 32) !== 0x65) return at
  const hasSign = bytes[at + 1] === 0x2b || bytes[at + 1] === 0x2d
  return skipDigits(bytes, at + (hasSign ? 2 : 1), end, at)
}

/** The position after the digits at `from`, or `otherwise` if there are none. */
function skipDigits(bytes: Uint8Array, from: number, end: number, otherwise: number): number {
  let at = from
  while (at < end && isDigit(bytes[at] as number)) at++
  return at === from ? otherwise : at
}
