// Operates on JSON source text, for code that displays it or extracts a key. Parsing and reserializing would alter
// numbers such as `1.0`, `1e400` and integers beyond 2^53. The input must be valid JSON, because these functions scan
// only for strings and brackets. They run in linear time at any nesting depth.

const quote = 0x22
const backslash = 0x5c
const comma = 0x2c

export interface Member {
  /** Start of the quoted member name. */
  readonly nameFrom: number
  readonly nameTo: number
  /** Position of the comma or closing brace that follows the member. */
  readonly to: number
}

/** Yields the members of an object in order. The text must have no leading or trailing whitespace. */
export function* membersOf(text: string): Generator<Member, void, void> {
  const end = text.length - 1
  for (let at = 1; at < end; ) {
    const member = memberAt(text, at, end)
    if (member.nameTo > member.nameFrom) yield member
    at = member.to + 1
  }
}

/** Like {@link membersOf}, with each member's name and the source text of its value. */
export function* entriesOf(object: string): Generator<readonly [name: string, source: string]> {
  for (const { nameFrom, nameTo, to } of membersOf(object)) {
    const name = JSON.parse(object.slice(nameFrom, nameTo)) as string
    yield [name, object.slice(object.indexOf(':', nameTo) + 1, to).trim()]
  }
}

/**
 * Yields the source text of each array element, including surrounding whitespace. If the input is bracketed but is not
 * valid JSON, at least one element is invalid too.
 */
export function* elementsOf(array: string): Generator<string, void, void> {
  const text = array.trim()
  const end = text.length - 1
  if (text.slice(1, end).trim() === '') return
  for (let at = 1; at <= end; ) {
    const { to } = memberAt(text, at, end)
    yield text.slice(at, to)
    at = to + 1
  }
}

/** Like {@link memberText}, with insignificant whitespace removed. */
export function memberSource(text: string, name: string): string | undefined {
  const found = memberText(text, name)
  return found === undefined ? undefined : minifyJson(found)
}

/** The source text of the value of member `name`. If the name repeats, the last one wins, as in `JSON.parse`. */
function memberText(text: string, name: string): string | undefined {
  const object = text.trim()
  const quoted = `"${name}"`
  const end = object.length - 1
  let found: string | undefined
  for (let at = 1; at < end; ) {
    const { nameFrom, nameTo, to } = memberAt(object, at, end)
    if (isName(object, nameFrom, nameTo, name, quoted))
      found = object.slice(object.indexOf(':', nameTo) + 1, to).trim()
    at = to + 1
  }
  return found
}

/** Names rarely contain escapes, so only those with escapes are parsed. */
function isName(text: string, from: number, to: number, name: string, quoted: string): boolean {
  if (to - from === quoted.length && text.startsWith(quoted, from)) return !name.includes('\\')
  const written = text.slice(from, to)
  return written.includes('\\') && JSON.parse(written) === name
}

/** Like `JSON.stringify(value, null, 2)`, but keeps the source's digits and stops after `lengthMax` characters. */
export function indentJson(text: string, lengthMax: number): string {
  let output = ''
  let depth = 0
  let previous = ''
  for (const token of tokensOf(text)) {
    if (token === '}' || token === ']') {
      depth--
      if (previous !== '{' && previous !== '[') output += newlineAndIndent(depth, lengthMax)
    } else if (previous === '{' || previous === '[' || previous === ',')
      output += newlineAndIndent(depth, lengthMax)
    if (token === '{' || token === '[') depth++
    // Show an é that was written as \u00e9 as é.
    output += token.startsWith('"') ? JSON.stringify(JSON.parse(token)) : token
    if (token === ':') output += ' '
    if (output.length >= lengthMax) break
    previous = token
  }
  return output
}

function newlineAndIndent(depth: number, lengthMax: number): string {
  return `\n${' '.repeat(Math.min(depth * 2, lengthMax))}`
}

/** The source text of all numbers, sorted. */
export function numbersIn(text: string): readonly string[] {
  return [...tokensOf(text)].filter(token => /^[-\d]/.test(token)).sort()
}

/** Yields strings, punctuation, numbers and literals, skipping whitespace. */
function* tokensOf(text: string): Generator<string, void, void> {
  for (let at = 0; at < text.length; ) {
    const code = text.charCodeAt(at)
    let to = at + 1
    if (code === quote) to = skipString(text, at)
    else if (isPlain(code)) while (to < text.length && isPlain(text.charCodeAt(to))) to++
    if (!isSpace(code)) yield text.slice(at, to)
    at = to
  }
}

const isSpace = (code: number): boolean => code <= 0x20
const isBracket = (code: number): boolean =>
  code === 0x7b || code === 0x7d || code === 0x5b || code === 0x5d
/** True for characters of numbers and literals. */
const isPlain = (code: number): boolean =>
  !isSpace(code) && !isBracket(code) && code !== comma && code !== 0x3a && code !== quote

function memberAt(text: string, from: number, end: number): Member {
  let [nameFrom, nameTo] = [from, from]
  let depth = 0
  let at = from
  for (; at < end; at++) {
    const code = text.charCodeAt(at)
    if (code === quote) {
      const to = skipString(text, at)
      if (nameTo === nameFrom) [nameFrom, nameTo] = [at, to]
      at = to - 1
    } else if (code === 0x7b || code === 0x5b) depth++
    else if (code === 0x7d || code === 0x5d) depth--
    else if (code === comma && depth === 0) break
  }
  return { nameFrom, nameTo, to: at }
}

/** Removes insignificant whitespace. */
export function minifyJson(text: string): string {
  let output = ''
  let from = 0
  for (let at = 0; at < text.length; ) {
    const code = text.charCodeAt(at)
    if (code === quote) at = skipString(text, at)
    else if (isSpace(code)) {
      output += text.slice(from, at)
      while (at < text.length && isSpace(text.charCodeAt(at))) at++
      from = at
    } else at++
  }
  return from === 0 ? text : output + text.slice(from)
}

/** `at` is the position of the opening quote. */
function skipString(text: string, at: number): number {
  let to = at + 1
  while (to < text.length && text.charCodeAt(to) !== quote)
    to += text.charCodeAt(to) === backslash ? 2 : 1
  return to + 1
}

/** True for a valid JSON object or array. */
export function isJsonContainer(text: string): boolean {
  try {
    return /^\s*[[{]/.test(text) && typeof JSON.parse(text) === 'object'
  } catch {
    return false
  }
}

/**
 * Valid JSON on one line. Like DuckDB's JSON, the input may have trailing commas, `NaN` and `Infinity`. Those numbers
 * become strings, or else stay invalid.
 */
export function strictJson(text: string, quotesNonFinite = true): string {
  if (!/[\n\r]|,\s*[\]}]|nan|inf/i.test(text)) return text
  return text.replace(
    /"[^"\\]*(?:\\.[^"\\]*)*"|(-?(?:nan|inf(?:inity)?))|[\n\r]\s*|,(?=\s*[\]}])/gi,
    (match, number?: string) =>
      match.startsWith('"')
        ? match
        : number === undefined
          ? ''
          : quotesNonFinite
            ? `"${number}"`
            : number,
  )
}

/** The nesting depth, and about how many array elements and members there are. The text may be invalid. */
export function measureJson(text: string): { readonly depth: number; readonly elements: number } {
  let [open, depth, elements] = [0, 0, 0]
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code === quote) at = skipString(text, at) - 1
    else if (code === comma) elements++
    else if (code === 0x7d || code === 0x5d) open--
    else if (code === 0x7b || code === 0x5b) {
      depth = Math.max(depth, ++open)
      elements++
    }
  }
  return { depth, elements }
}
