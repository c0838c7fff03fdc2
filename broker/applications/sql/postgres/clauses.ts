// Translates what DuckDB's parser has no tree for: locking clauses, and the columns of `CREATE TABLE`. The engine
// translates everything else (../duckdb/postgres/).

import { quoteString, tokenize } from '../session/lexer.ts'
import { toDuckDbInput } from '../session/postgres-input.ts'
import { commandLengthMax, type PostgresNode, parsePostgres } from '../session/postgres-parser.ts'
import { classify } from '../session/statement.ts'
import { postgresTypes } from './types/types.ts'

type Fields<Name extends string> = Extract<PostgresNode, Record<Name, unknown>>[Name]
type TypeName = Fields<'TypeName'>

/** Without `NOWAIT` and `SKIP LOCKED`, whose results depend on locks. */
const lockingClause =
  /\bfor\s+(update|no\s+key\s+update|(key\s+)?share)\b(\s+of\s+[\w"]+(\s*,\s*[\w"]+)*)?/gi
/** A definition without these has nothing to translate. */
const definitionWords = /\b(float|similar|extract|date_part|bytea)\b|\\|'\{|'\d\d?[-/ ]| BC/i

/** @returns the text for the session @throws SQL_ERROR */
export async function translateClauses(text: string, warn: (text: string) => void) {
  if (classify(text.slice(0, 1000)).kind === 'create' && definitionWords.test(text))
    return translateDefinition(text, warn)
  return text.length <= commandLengthMax ? withoutLocking(text) : text
}

/** Transactions are serializable, so a row that was read cannot change unnoticed before the commit. */
async function withoutLocking(text: string): Promise<string> {
  const stripped = text.replace(lockingClause, clause => ' '.repeat(clause.length))
  if (stripped === text) return text
  // The pattern also matches inside strings and comments.
  const [before, after] = [await parsePostgres(text), await parsePostgres(stripped)].map(tree =>
    tree instanceof Error
      ? undefined
      : JSON.stringify(tree, (key, value: unknown) =>
          key === 'lockingClause' ? undefined : value,
        ),
  )
  return before !== undefined && before === after ? stripped : text
}

/** A definition is stored as text in DuckDB's dialect, which every protocol reads alike. */
async function translateDefinition(text: string, warn: (text: string) => void): Promise<string> {
  const tree = text.length <= commandLengthMax ? await parsePostgres(text) : new Error()
  if (tree instanceof Error) {
    if (/\bfloat\b|\\/i.test(text) && /^[^(]*(?<!\bas\b[^(]*)\(/i.test(text.slice(0, 1000)))
      warn("these columns are in DuckDB's dialect, where float has 4 bytes, and backslashes differ")
    return text
  }
  if (!('CreateStmt' in tree)) return text
  const bytes = Buffer.from(text)
  /** By the offset of a token in `bytes`. */
  const edits = new Map<number, (token: string) => string>()
  const visit = (value: unknown, type?: TypeName): void => {
    if (typeof value !== 'object' || value === null) return
    const node = value as PostgresNode
    const { typeName, contype } = value as { typeName?: TypeName; contype?: string }
    if (typeName?.location !== undefined && nameOf(typeName) === 'DOUBLE')
      edits.set(typeName.location, token =>
        /^float(?!\s*\()/i.test(bytes.toString('utf8', typeName.location)) && /^float$/i.test(token)
          ? 'double'
          : token,
      )
    if ('A_Const' in node && node.A_Const.sval !== undefined) {
      const own = node.A_Const.sval.sval ?? ''
      const input = type === undefined ? own : toDuckDbInput(own, nameOf(type))
      edits.set(node.A_Const.location ?? 0, () => quoteString(input))
      if (type === undefined && /^\\x|^\d\d?([-/ ])\d\d?\1\d/.test(own))
        warn(`DuckDB's rules apply to ${quoteString(own)}; cast it to its type`)
    }
    // Only a default or the operand of a cast has a known type.
    const inherits = Array.isArray(value) || 'Constraint' in node || contype === 'CONSTR_DEFAULT'
    for (const child of Object.values(value))
      visit(child, typeName ?? (inherits ? type : undefined))
    if ('A_Expr' in node) {
      const { kind, rexpr } = node.A_Expr
      const pattern = rexpr !== undefined && 'A_Const' in rexpr ? rexpr.A_Const : {}
      const { sval = '' } = pattern.sval ?? {}
      if (/^AEXPR_I?LIKE$/.test(kind ?? '') && sval.includes('\\'))
        edits.set(pattern.location ?? 0, () => `${quoteString(sval)} ESCAPE '\\'`)
      if (kind === 'AEXPR_SIMILAR') warn('in a definition, SIMILAR TO takes a regular expression')
    }
    if (
      'FuncCall' in node &&
      /"(extract|date_part)".*"(milli)?seconds?"/.test(JSON.stringify(node))
    )
      warn('in a definition, extracted seconds have no fraction')
  }
  visit(tree)
  let result = ''
  let at = 0
  for (const [offset, edit] of [...edits].sort(([a], [b]) => a - b)) {
    const [token] = tokenize(bytes.toString('utf8', offset))
    // A string with a prefix, like `U&'…'`, is left for DuckDB to reject.
    if (token === undefined || (token.kind === 'word' && !/^float$/i.test(token.text))) continue
    result += bytes.toString('utf8', at, offset) + edit(token.text)
    at = offset + Buffer.byteLength(token.text)
  }
  return result + bytes.toString('utf8', at)
}

/** As DuckDB names it, as far as input differs. */
function nameOf({ names = [], arrayBounds = [] }: TypeName): string {
  const last = names.at(-1)
  const name = last !== undefined && 'String' in last ? (last.String.sval ?? '') : ''
  const type = postgresTypes.find(each => each.name === name)?.cast ?? name.toUpperCase()
  const isList = arrayBounds.length > 0
  return type === 'DOUBLE' || !isList ? type : `${type}[]`
}
