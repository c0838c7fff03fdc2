// Finds chosen members of a JSON object in its UTF-8 bytes, in one pass that allocates nothing. It accepts what
// `JSON.parse` accepts, and as there, the last of two members with the same name wins.

import { isUtf8 } from 'node:buffer'
import { MemberCache } from './member-cache.ts'

/** How a value is written. `absent` includes `null`, and `other` is a boolean, an array or an object. */
export const forms = {
  absent: 0,
  string: 1,
  escapedString: 2,
  integer: 3,
  fraction: 4,
  exponent: 5,
  other: 6,
} as const

const quote = 0x22
const comma = 0x2c
const minus = 0x2d
const zero = 0x30
const nine = 0x39
const colon = 0x3a
const backslash = 0x5c
const openBracket = 0x5b
const openBrace = 0x7b
/** Added to an opening bracket or brace, gives the closing one. */
const closing = 2
const trueBytes = Buffer.from('true')
const falseBytes = Buffer.from('false')
const nullBytes = Buffer.from('null')
/** Returned instead of a position. */
const invalid = 2 ** 30 - 1

/** The index of a member whose name was not asked for: one to ignore, and one to report. */
const [ignored, unknown] = [-1, -2]
const noIndexes: readonly number[] = []

export interface JsonFieldsOptions {
  /** A name that an object lacks then matches a member that differs only in case. */
  readonly ignoresCase?: boolean
  /** Other members than these are reported if they differ only in case from one of the names. */
  readonly known?: { has(name: string): boolean }
  /** Reports all members that are not `known`. */
  readonly isClosed?: boolean
}

export class JsonFields {
  /** For each name, its value's form and its source text `[from, to)` in the last object. */
  readonly forms: Uint8Array
  readonly from: Int32Array
  readonly to: Int32Array
  /** A member of the last object that the options report. */
  unknown: string | undefined
  private readonly names: readonly string[]
  private readonly options: JsonFieldsOptions
  private readonly lowerNames: ReadonlyMap<string, number>
  /** For each name, whether the current object has had a member with exactly that spelling. */
  private readonly isExact: Uint8Array
  private readonly nameBytes: readonly Buffer[]
  private readonly indexesByLength: (number[] | undefined)[] = []
  private readonly cache = new MemberCache()
  /** The form of the value that was skipped last. */
  private form = 0
  /** All bytes of all strings, ORed. */
  private bits = 0

  constructor(names: readonly string[], options: JsonFieldsOptions = {}) {
    this.names = names
    this.options = options
    this.lowerNames = new Map(names.map((name, i) => [name.toLowerCase(), i]))
    this.isExact = new Uint8Array(names.length)
    this.nameBytes = names.map(name => Buffer.from(name))
    this.nameBytes.forEach(({ length }, i) => {
      this.indexesByLength[length] = [...(this.indexesByLength[length] ?? []), i]
    })
    this.forms = new Uint8Array(names.length)
    this.from = new Int32Array(names.length)
    this.to = new Int32Array(names.length)
  }

  /** @returns false unless `[start, end)` is a JSON object */
  parse(bytes: Buffer, start: number, end: number): boolean {
    for (let i = 0; i < this.forms.length; i++) this.forms[i] = this.isExact[i] = forms.absent
    this.bits = 0
    this.unknown = undefined
    const { cache } = this
    cache.use(bytes)
    let at = start
    for (let member = 0; ; member++) {
      let from = cache.match(member, at, end)
      let index: number
      if (from >= 0) index = cache.indexes[member] as number
      else {
        let next = skipBlank(bytes, at, end)
        if (member > 0 && bytes[next] !== comma) return this.isEnd(bytes, start, next, end)
        if (member === 0 && bytes[next] !== openBrace) return false
        const nameFrom = skipBlank(bytes, next + 1, end)
        if (bytes[nameFrom] !== quote)
          return member === 0 && this.isEnd(bytes, start, nameFrom, end)
        next = this.skipString(bytes, nameFrom, end)
        if (next >= end) return false
        index = this.indexOf(bytes, nameFrom, next)
        from = skipBlank(bytes, next, end) + 1
        if (from > end || bytes[from - 1] !== colon) return false
        // A cached name is not checked for UTF-8 again.
        if (this.bits < 0x80 && index !== unknown) cache.set(member, at, from, index)
      }
      from = skipBlank(bytes, from, end)
      at = this.skipValue(bytes, from, end)
      if (at >= end) return false
      if (index < 0) continue
      if (index < this.forms.length) this.isExact[index] = 1
      else if (this.isExact[(index -= this.forms.length)] === 1) continue
      this.forms[index] = this.form
      this.from[index] = from
      this.to[index] = at
    }
  }

  /** Visits the items of a valid array that are not null. @returns the first result */
  findItem<T>(
    bytes: Buffer,
    start: number,
    end: number,
    visit: (form: number, bytes: Buffer, from: number, to: number) => T | undefined,
  ): T | undefined {
    for (let from = skipBlank(bytes, start + 1, end); from < end - 1; ) {
      const to = this.skipValue(bytes, from, end)
      const result = this.form === forms.absent ? undefined : visit(this.form, bytes, from, to)
      if (result !== undefined) return result
      from = skipBlank(bytes, skipBlank(bytes, to, end) + 1, end)
    }
    return undefined
  }

  /** Whether the object ends at `at`, and is valid UTF-8. */
  private isEnd(bytes: Buffer, start: number, at: number, end: number): boolean {
    if (bytes[at] !== openBrace + closing || skipBlank(bytes, at + 1, end) !== end) return false
    return this.bits < 0x80 || isUtf8(bytes.subarray(start, end))
  }

  /** Returns the index of the name that was just skipped, plus the number of names if its letter case differs. */
  private indexOf(bytes: Buffer, from: number, to: number): number {
    if (this.form === forms.escapedString)
      return this.indexOfText(JSON.parse(bytes.toString('utf8', from, to)) as string)
    const length = to - from - 2
    const { indexesByLength } = this
    const indexes = (length < indexesByLength.length && indexesByLength[length]) || noIndexes
    let isSimilar = this.options.isClosed === true
    for (let i = 0; i < indexes.length; i++) {
      const name = this.nameBytes[indexes[i] as number] as Buffer
      let same = 0
      while (same < length && name[same] === bytes[from + 1 + same]) same++
      if (same === length) return indexes[i] as number
      const [a, b] = [name[same] as number, bytes[from + 1 + same] as number]
      isSimilar ||= (a ^ b) === 0x20 || (a & b) >= 0x80
    }
    return isSimilar ? this.indexOfText(bytes.toString('utf8', from + 1, to - 1)) : ignored
  }

  private indexOfText(name: string): number {
    const { ignoresCase, known, isClosed } = this.options
    const similar = this.lowerNames.get(name.toLowerCase())
    if (similar !== undefined && this.names.includes(name)) return this.names.indexOf(name)
    if (similar !== undefined && ignoresCase === true) return similar + this.names.length
    if (known?.has(name) !== false || (similar === undefined && isClosed !== true)) return ignored
    this.unknown ??= name
    return unknown
  }

  private skipValue(bytes: Buffer, at: number, end: number): number {
    if (at >= end) return invalid
    const first = bytes[at]
    if (first === quote) return this.skipString(bytes, at, end)
    if (first === openBrace || first === openBracket) return this.skipNested(bytes, at, end)
    if ((first as number) <= nine) return this.skipNumber(bytes, at, end)
    const word = first === 0x74 ? trueBytes : first === 0x66 ? falseBytes : nullBytes
    for (let i = 0; i < word.length; i++) if (bytes[at + i] !== word[i]) return invalid
    this.form = word === nullBytes ? forms.absent : forms.other
    return at + word.length
  }

  private skipString(bytes: Buffer, from: number, end: number): number {
    let bits = 0
    this.form = forms.string
    for (let at = from + 1; at < end; at++) {
      const byte = bytes[at] as number
      bits |= byte
      if (byte > quote && byte !== backslash) continue
      if (byte === quote) {
        this.bits |= bits
        return at + 1
      }
      if (byte < 0x20) break
      if (byte !== backslash) continue
      this.form = forms.escapedString
      const escaped = String.fromCharCode(bytes[++at] ?? 0)
      const isValid =
        escaped === 'u'
          ? /^[\da-f]{4}$/i.test(bytes.toString('latin1', at + 1, at + 5))
          : '"\\/bfnrt'.includes(escaped)
      if (!isValid) break
    }
    return invalid
  }

  private skipNumber(bytes: Buffer, from: number, end: number): number {
    let at = bytes[from] === minus ? from + 1 : from
    at = bytes[at] === zero ? at + 1 : skipDigits(bytes, at, end)
    this.form = forms.integer
    if (at < end && bytes[at] === 0x2e) {
      this.form = forms.fraction
      at = skipDigits(bytes, at + 1, end)
    }
    if (at < end && ((bytes[at] as number) | 0x20) === 0x65) {
      this.form = forms.exponent
      const isSigned = bytes[at + 1] === minus || bytes[at + 1] === 0x2b
      at = skipDigits(bytes, at + (isSigned ? 2 : 1), end)
    }
    return at
  }

  /** Does not recurse, so any depth is safe. */
  private skipNested(bytes: Buffer, from: number, end: number): number {
    const open: number[] = []
    for (let at = from; at < end; ) {
      const first = bytes[at] as number
      const isOpening = first === openBrace || first === openBracket
      if (isOpening) open.push(first)
      at = skipBlank(bytes, isOpening ? at + 1 : this.skipValue(bytes, at, end), end)
      if (!isOpening || bytes[at] === first + closing) {
        while (at < end && bytes[at] === (open[open.length - 1] as number) + closing) {
          open.pop()
          this.form = forms.other
          if (open.length === 0) return at + 1
          at = skipBlank(bytes, at + 1, end)
        }
        if (bytes[at] !== comma) break
        at = skipBlank(bytes, at + 1, end)
      }
      if (open[open.length - 1] === openBracket) continue
      if (bytes[at] !== quote) break
      at = skipBlank(bytes, this.skipString(bytes, at, end), end)
      if (bytes[at] !== colon) break
      at = skipBlank(bytes, at + 1, end)
    }
    return invalid
  }
}

function skipBlank(bytes: Buffer, from: number, end: number): number {
  let at = from
  for (; at < end; at++) {
    const byte = bytes[at] as number
    if (byte > 0x20 || (byte !== 0x20 && byte !== 0x0a && byte !== 0x0d && byte !== 0x09)) break
  }
  return at
}

/** Without any, the result is beyond every `end`. */
export function skipDigits(bytes: Buffer, from: number, end: number): number {
  let at = from
  while (at < end && ((bytes[at] as number) - zero) >>> 0 < 10) at++
  return at > from ? at : invalid
}
