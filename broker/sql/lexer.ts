// Splits SQL text into tokens, to find its statements, names and parameters. Parsing is left to DuckDB.

export interface Token {
  /** `unterminated` is a string, quoted name or comment that is still open at the end of the text. */
  readonly kind: 'word' | 'quotedName' | 'string' | 'parameter' | 'symbol' | 'unterminated'
  readonly text: string
  readonly start: number
}

const blank = /\s+|--[^\n\r]*/y
const opening = /[eE]?'|["`]|\/\*|\$(?:[A-Za-z_\u0080-\uffff][\w\u0080-\uffff]*)?\$/y
const word = /[\w\u0080-\uffff][\w$\u0080-\uffff]*/y
const parameter = /\$\d+|\?\d*/y
/** The most common symbols, which need no pattern. */
const punctuation = '(),;'

/** Yields the tokens without comments and white space. Takes linear time. */
export function* tokenize(text: string): Generator<Token> {
  for (let start = 0, end = 0; start < text.length; start = end) {
    const char = text.charAt(start)
    if (punctuation.includes(char)) {
      end = start + 1
      yield { kind: 'symbol', text: char, start }
      continue
    }
    end = start + (matchAt(blank, text, start)?.length ?? 0)
    if (end > start) continue
    const open = matchAt(opening, text, start)
    if (open === undefined) {
      const token = unquotedAt(text, start)
      end = start + token.text.length
      yield token
      continue
    }
    end = endOf(text, open, start + open.length)
    if (end < 0) {
      yield { kind: 'unterminated', text: text.slice(start), start }
      return
    }
    const kind = open === '"' || open === '`' ? 'quotedName' : 'string'
    if (open !== '/*') yield { kind, text: text.slice(start, end), start }
  }
}

function matchAt(pattern: RegExp, text: string, at: number): string | undefined {
  pattern.lastIndex = at
  return pattern.test(text) ? text.slice(at, pattern.lastIndex) : undefined
}

function unquotedAt(text: string, start: number): Token {
  const name = matchAt(word, text, start)
  const token = name ?? matchAt(parameter, text, start)
  const kind = name !== undefined ? 'word' : token !== undefined ? 'parameter' : 'symbol'
  return { kind, text: token ?? text.charAt(start), start }
}

/** The index after the string, name or comment that `open` starts, or -1. */
function endOf(text: string, open: string, from: number): number {
  if (open.startsWith('$')) {
    const at = text.indexOf(open, from)
    return at < 0 ? -1 : at + open.length
  }
  const quote = open.at(-1)
  for (let at = from, depth = 1; at < text.length; at++)
    if (open === '/*') {
      const step = text.startsWith('/*', at) ? 1 : text.startsWith('*/', at) ? -1 : 0
      depth += step
      if (step !== 0) at++
      if (depth === 0) return at + 1
    } else if (text[at] === '\\' && open.length === 2) at++
    else if (text[at] === quote && text[++at] !== quote) return at
  return -1
}

export interface Statement {
  /** From its first token to its last, without the semicolon. */
  readonly text: string
  /** Its index in the text that was split. */
  readonly start: number
  /** Whether a semicolon ends it. */
  readonly isTerminated: boolean
}

/** Omits empty statements. */
export function splitStatements(text: string): Statement[] {
  const statements: Statement[] = []
  let start = -1
  let end = 0
  for (const token of tokenize(text))
    if (token.text !== ';') {
      if (start < 0) start = token.start
      end = token.start + token.text.length
    } else if (start >= 0) {
      statements.push({ text: text.slice(start, end), start, isTerminated: true })
      start = -1
    }
  if (start >= 0) statements.push({ text: text.slice(start, end), start, isTerminated: false })
  return statements
}

/** The words and quoted names of a text, in lower case, since DuckDB ignores the case of both. */
export function namesIn(text: string): Set<string> {
  const names = new Set<string>()
  for (const token of tokenize(text))
    if (token.kind === 'word' || token.kind === 'quotedName') names.add(nameOf(token).toLowerCase())
  return names
}

/** The name that a word or a quoted name stands for. */
export function nameOf({ kind, text }: Token): string {
  const quote = text.charAt(0)
  return kind === 'quotedName' ? text.slice(1, -1).replaceAll(quote + quote, quote) : text
}

export const quoteName = (name: string): string => `"${name.replaceAll('"', '""')}"`
export const quoteString = (text: string): string => `'${text.replaceAll("'", "''")}'`
