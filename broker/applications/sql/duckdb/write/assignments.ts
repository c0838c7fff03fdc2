// Finds the expressions that a valid statement assigns to columns, in its `SET` and `VALUES` lists.

import { chunkCounter, nameOf, type Token, tokenize } from '../../session/lexer.ts'

/** A token with its number of enclosing brackets. `keyword` is a word in lower case, or a symbol. */
export interface NestedToken extends Token {
  readonly depth: number
  readonly keyword: string
}

const writeVerbs = /^(insert|update|delete|merge|truncate)$/

/** The `INSERT`, `UPDATE` or other verb of a statement that writes: its first token, or the first after its CTEs. */
export function* findWriteVerb(
  tokens: Iterable<NestedToken>,
): Generator<void, NestedToken | undefined> {
  let previous: string | undefined
  const endsChunk = chunkCounter()
  for (const token of tokens) {
    if (endsChunk(token)) yield
    const { keyword, depth } = token
    if (depth > 0) continue
    if ((previous ?? ')') === ')' && writeVerbs.test(keyword)) return token
    if (keyword === 'select' || keyword === 'from') break
    if (previous === undefined && keyword !== 'with') break
    previous = keyword
  }
  return undefined
}

/** A bracket has the depth of what surrounds it. */
export function* nestedTokens(text: string): Generator<NestedToken> {
  let depth = 0
  for (const token of tokenize(text)) {
    const keyword = token.kind === 'word' || token.kind === 'symbol' ? token.text.toLowerCase() : ''
    if (keyword === ')' || keyword === ']' || keyword === '}') depth--
    // Spreading the token would be several times slower.
    yield { kind: token.kind, text: token.text, start: token.start, depth, keyword }
    if (keyword === '(' || keyword === '[' || keyword === '{') depth++
  }
}

/** The tokens `[from, to)`. */
export interface Range {
  readonly from: number
  readonly to: number
}

export interface Assignment extends Range {
  /** Its name in lower case, or its position. */
  readonly column: string | number
}

type Tokens = readonly NestedToken[]

/** The comma-separated items from this token to the end of its clause or brackets. */
function itemsAt(tokens: Tokens, start: number, depth: number): Range[] {
  const items: Range[] = []
  for (let from = start, to = start, cases = 0; ; to++) {
    const token = tokens[to]
    if (token === undefined || token.depth < depth) return [...items, { from, to }]
    const previous = tokens[to - 1]?.keyword
    const isMember = previous === '.' && !/^\d/.test(tokens[to - 2]?.text ?? '')
    if (token.depth > depth || isMember || previous === 'distinct') continue
    const { keyword } = token
    cases += keyword === 'case' ? 1 : keyword === 'end' ? -1 : 0
    if (cases === 0 && /^(from|where|when|returning)$/.test(keyword))
      return [...items, { from, to }]
    if (keyword !== ',') continue
    items.push({ from, to })
    from = to + 1
  }
}

/** The lower-case names in the parentheses that open at this token. */
export function namesAt(tokens: Tokens, at: number): string[] {
  return itemsAt(tokens, at + 1, 1).map(({ from }) => nameAt(tokens, from))
}

export const nameAt = (tokens: Tokens, at: number): string =>
  nameOf(tokens[at] as NestedToken).toLowerCase()

/** The list after the `SET` at this token. */
export function setListAt(tokens: Tokens, at: number): Assignment[] {
  return itemsAt(tokens, at + 1, 0).flatMap(({ from, to }): Assignment[] => {
    if (tokens[from]?.keyword !== '(') return [{ column: nameAt(tokens, from), from: from + 2, to }]
    const names = namesAt(tokens, from)
    const start = from + 2 * names.length + 2
    const open = tokens[start]?.keyword === 'row' ? start + 1 : start
    const isRow = tokens[open]?.keyword === '(' && (open > start || names.length > 1)
    const items = isRow ? itemsAt(tokens, open + 1, 1) : []
    const ranges = items.length === names.length ? items : []
    return names.map((column, i) => ({ column, ...(ranges[i] ?? { from: start, to }) }))
  })
}

/** The rows after the `VALUES` at this token. */
export function rowsAt(tokens: Tokens, at: number, columns?: readonly string[]): Assignment[][] {
  const rows: Assignment[][] = []
  while (tokens[at + 1]?.keyword === '(' && (rows.length === 0 || tokens[at]?.keyword === ',')) {
    const items = itemsAt(tokens, at + 2, 1)
    rows.push(items.map((item, i) => ({ ...item, column: columns?.[i] ?? i })))
    at = (items.at(-1) as Range).to + 1
  }
  return rows
}
