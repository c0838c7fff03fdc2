// Splits SQL text into tokens, to find its statements, names and parameters. Parsing is left to DuckDB.

import { runUnsliced, scanChunkBytes, yieldIfNeeded } from '../../../../wire/async/time-slice.ts'

export interface Token {
  /** `unterminated` is a string, quoted name or comment that is still open at the end of the text. */
  readonly kind: 'word' | 'quotedName' | 'string' | 'parameter' | 'symbol' | 'unterminated'
  readonly text: string
  readonly start: number
}

/** The bound keeps the stack of the match small. */
const blank = /(?:\s+|--[^\n\r]*|\/\*[^*/]*\*\/){1,1000}/y
const opening = /[eE]?'|["`]|\/\*|\$(?:[A-Za-z_\u0080-\uffff][\w\u0080-\uffff]*)?\$/y
const word = /[\w\u0080-\uffff][\w$\u0080-\uffff]*/y
const parameter = /\$\d+|\?\d*/y
/** The most common symbols, which need no pattern. */
const punctuation = '(),;'
const backslash = 0x5c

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
  if (open === '/*') {
    for (let at = from, depth = 1; at < text.length; at++) {
      const char = text[at]
      if (char === '/' && text[at + 1] === '*') depth++
      else if (char === '*' && text[at + 1] === '/') depth--
      else continue
      at++
      if (depth === 0) return at + 1
    }
    return -1
  }
  const quote = open.charCodeAt(open.length - 1)
  const escape = open.length === 2 ? backslash : -1
  for (let at = from; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code === escape) at++
    else if (code === quote && text.charCodeAt(++at) !== quote) return at
  }
  return -1
}

/** The first tokens of a statement, in lower case. A string or a quoted name keeps its quotes. */
export function leadingWords(text: string, count: number): { word: string; start: number }[] {
  const words: { word: string; start: number }[] = []
  for (const token of tokenize(text))
    if (words.push({ word: token.text.toLowerCase(), start: token.start }) === count) break
  return words
}

/** For time slicing: returns a test of whether a token, taken in order, completes another chunk of the text. */
export function chunkCounter(): (token: Token) => boolean {
  let chunkEnd = scanChunkBytes
  return ({ start, text }) => {
    if (start + text.length < chunkEnd) return false
    chunkEnd = start + text.length + scanChunkBytes
    return true
  }
}

/** Visits the tokens in time slices, for a text that may be long. */
export async function forEachToken(text: string, visit: (token: Token) => void): Promise<void> {
  const endsChunk = chunkCounter()
  for (const token of tokenize(text)) {
    if (endsChunk(token)) await yieldIfNeeded()
    visit(token)
  }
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
export const splitStatements = (text: string): Statement[] => runUnsliced(splitSteps(text))

/** {@link splitStatements} for `runSliced`. */
export function* splitSteps(text: string): Generator<void, Statement[]> {
  const statements: Statement[] = []
  let start = -1
  let end = 0
  const endsChunk = chunkCounter()
  for (const token of tokenize(text)) {
    if (endsChunk(token)) yield
    if (token.text !== ';') {
      if (start < 0) start = token.start
      end = token.start + token.text.length
    } else if (start >= 0) {
      statements.push({ text: text.slice(start, end), start, isTerminated: true })
      start = -1
    }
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

/** How a text spells those of its names that `isWanted` accepts, by lower-case name. It runs in time slices. */
export async function spellingsIn(
  text: string,
  isWanted: (name: string) => boolean,
): Promise<Map<string, Set<string>>> {
  const spellings = new Map<string, Set<string>>()
  await forEachToken(text, token => {
    if (token.kind !== 'word' && token.kind !== 'quotedName') return
    const spelling = nameOf(token)
    const name = spelling.toLowerCase()
    if (isWanted(name)) spellings.set(name, (spellings.get(name) ?? new Set()).add(spelling))
  })
  return spellings
}

/** The name that a word or a quoted name stands for. */
export function nameOf({ kind, text }: Token): string {
  const quote = text.charAt(0)
  return kind === 'quotedName' ? text.slice(1, -1).replaceAll(quote + quote, quote) : text
}

export const quoteName = (name: string): string => `"${name.replaceAll('"', '""')}"`
export const quoteString = (text: string): string => `'${text.replaceAll("'", "''")}'`
