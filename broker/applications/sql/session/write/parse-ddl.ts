// Parses `CREATE TABLE` and `DROP TABLE` as far as Logloom must. DuckDB validates the column list.

import { sqlColumnsBytesMax } from '../../../../../wire/sql.ts'
import { checkNewTopicName } from '../../../../../wire/topic-name.ts'
import { sqlError } from '../errors.ts'
import { nameOf } from '../lexer.ts'
import { type NestedToken, nestedTokens } from '../statement.ts'

export interface CreateTable {
  readonly name: string
  readonly ifNotExists: boolean
  /** The column list, or else the query. */
  readonly definition?: string
  readonly query?: string
  readonly key?: string | undefined
}

/** Reserved words, so they cannot be unquoted names. `as` is also part of casts, which are nested more deeply. */
const unsupported = new Map([
  ['unique', 'UNIQUE is not supported: only the primary key can be checked without a full scan'],
  ['references', 'foreign keys are not supported'],
  ['collate', 'COLLATE is not supported in a table: use it in queries'],
  ['as', 'generated and identity columns are not supported: use a DEFAULT such as uuid()'],
])

const tokensMax = sqlColumnsBytesMax + 100

/** @throws SQL_ERROR, INVALID_TOPIC_NAME */
export function parseCreateTable(text: string): CreateTable {
  const tokens = new TokenReader(text, 'CREATE TABLE [IF NOT EXISTS] name (columns) | AS query')
  const ifNotExists = tokens.skip('if', 'not', 'exists')
  const name = tokens.name()
  checkNewTopicName(name)
  if (tokens.skip('as')) return { name, ifNotExists, query: text.slice(tokens.next().start) }
  if (!tokens.skip('(')) tokens.fail()
  const list: NestedToken[] = []
  for (let token = tokens.next(); token.depth > 0; token = tokens.next()) list.push(token)
  const [first = tokens.fail(), last = first] = [list[0], list.at(-1)]
  tokens.end()
  const definition = text.slice(first.start, last.start + last.text.length)
  return { name, ifNotExists, definition, key: primaryKeyOf(list) }
}

/** @throws SQL_ERROR */
export function parseDropTable(text: string): { names: string[]; ifExists: boolean } {
  const tokens = new TokenReader(text, 'DROP TABLE [IF EXISTS] name, …')
  const ifExists = tokens.skip('if', 'exists')
  const names = [tokens.name()]
  while (tokens.skip(',')) names.push(tokens.name())
  // Nothing depends on a table, so these make no difference.
  if (!tokens.skip('cascade')) tokens.skip('restrict')
  tokens.end()
  return { names, ifExists }
}

/** @throws SQL_ERROR for the constraints that are not supported */
function primaryKeyOf(list: readonly NestedToken[]): string | undefined {
  let key: NestedToken | undefined
  let column = list[0]
  for (const [i, { keyword, depth }] of list.entries()) {
    if (depth > 1) continue
    const reason = unsupported.get(keyword)
    if (reason !== undefined) throw sqlError('featureNotSupported', reason)
    if (keyword === ',') column = list[i + 1]
    if (keyword !== 'primary') continue
    const isConstraint = list[i + 2]?.keyword === '('
    key = isConstraint ? list[i + 3] : column
    if (isConstraint && list[i + 4]?.keyword === ',')
      throw sqlError(
        'featureNotSupported',
        'a primary key of several columns is not supported',
        "use one column that combines them, such as 'eu/42'",
      )
  }
  return key && nameOf(key)
}

/** Reads the tokens after the first two. Only a query may be much longer than a column list, and it is not read. */
class TokenReader {
  private readonly tokens: NestedToken[] = []
  private readonly syntax: string
  private at = 2

  constructor(text: string, syntax: string) {
    for (const token of nestedTokens(text)) if (this.tokens.push(token) > tokensMax) break
    this.syntax = syntax
  }

  next(): NestedToken {
    return this.tokens[this.at++] ?? this.fail()
  }

  skip(...keywords: string[]): boolean {
    const isMatch = keywords.every((each, i) => this.tokens[this.at + i]?.keyword === each)
    if (isMatch) this.at += keywords.length
    return isMatch
  }

  name(): string {
    const token = this.tokens[this.at]
    if (token?.kind !== 'word' && token?.kind !== 'quotedName') this.fail()
    this.at++
    return nameOf(token) === 'public' && this.skip('.') ? this.name() : nameOf(token)
  }

  end(): void {
    if (this.at < this.tokens.length || this.at > tokensMax) this.fail()
  }

  fail(): never {
    if (this.at > tokensMax)
      throw sqlError(
        'programLimitExceeded',
        `the list is longer than ${sqlColumnsBytesMax} bytes (sqlColumnsBytesMax)`,
      )
    const near = this.tokens[this.at]?.text.slice(0, 100)
    const message = `syntax error at ${near === undefined ? 'end of input' : `or near "${near}"`}`
    const isName = near === '.' || near === '-'
    throw sqlError('syntaxError', message, isName ? 'quote the name: "a.b"' : `use ${this.syntax}`)
  }
}
