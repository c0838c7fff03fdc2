// Translates what DuckDB's parser has no tree for: locking clauses, and the columns of `CREATE TABLE`. The engine
// translates everything else (../duckdb/postgres/).

import { sqlError } from '../session/errors.ts'
import { leadingWords, quoteName, quoteString, tokenize } from '../session/lexer.ts'
import { isTypeDependent, toDuckDbInput } from '../session/postgres-input.ts'
import { unconstrainedType } from '../session/postgres-numeric.ts'
import { commandLengthMax, type PostgresNode, parsePostgres } from '../session/postgres-parser.ts'
import { postgresTypes } from './types/types.ts'

type Fields<Name extends string> = Extract<PostgresNode, Record<Name, unknown>>[Name]
type TypeName = Fields<'TypeName'>

/** Without `NOWAIT` and `SKIP LOCKED`, whose results depend on locks. */
const lockingClause =
  /\bfor\s+(update|no\s+key\s+update|(key\s+)?share)\b(\s+of\s+[\w"]+(\s*,\s*[\w"]+)*)?/gi
/** A definition without these has nothing to translate. */
const definitionWords =
  /\b(float|similar|extract|date_part|bytea|numeric|dec|decimal|\w*char|character)\b|\/|\\|'\{|'\d\d?[-/ ]|'-\d+ | BC/i

/** @returns the text for the session @throws SQL_ERROR */
export async function translateClauses(text: string) {
  if (/^create\b/i.test(text) && definitionWords.test(text)) return translateDefinition(text)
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

/** What becomes of the tokens at these offsets, which count UTF-8 bytes. */
type Edits = Map<number, (token: string, rest: string) => string>

/** A definition is stored as text in DuckDB's dialect, which every protocol reads alike. */
async function translateDefinition(text: string): Promise<string> {
  const tree = text.length <= commandLengthMax ? await parsePostgres(text) : undefined
  if (tree === undefined || tree instanceof Error) {
    const body = leadingWords(text, 9).find(({ word }) => word === '(' || word === 'as')
    const [differing] = /\b(float|numeric|decimal)\b(?!\s*\()|\\/i.exec(text) ?? []
    if (body?.word === '(' && differing !== undefined)
      throw unsupported(
        `these columns are in DuckDB's dialect, where ${differing} has another meaning`,
        'use double, real or numeric(p, s), or create the table with `logloom sql`',
      )
    return text
  }
  if (!('CreateStmt' in tree)) return text
  const bytes = Buffer.from(text)
  let result = ''
  let at = 0
  for (const [offset, edit] of [...editsOf(tree)].sort(([a], [b]) => a - b)) {
    const rest = bytes.toString('utf8', offset)
    const [{ text: token = '' } = {}] = tokenize(rest)
    result += bytes.toString('utf8', at, offset) + edit(token, rest)
    at = offset + Buffer.byteLength(token)
  }
  result += bytes.toString('utf8', at)
  const checks = (tree.CreateStmt.tableElts ?? []).flatMap(lengthCheckOf)
  const end = [...tokenize(result)].findLast(({ text: token }) => token === ')')?.start
  return checks.length === 0
    ? result
    : `${result.slice(0, end)}, ${checks.join(', ')}${result.slice(end)}`
}

/** DuckDB ignores the length of a text type. `char(n)` would pad a shorter value, which therefore fails too. */
function lengthCheckOf(element: PostgresNode): string[] {
  const { colname = '', typeName = {} } = 'ColumnDef' in element ? element.ColumnDef : {}
  const [modifier] = typeName.typmods ?? []
  const length =
    modifier !== undefined && 'A_Const' in modifier ? modifier.A_Const.ival?.ival : undefined
  const [, kind, brackets] = /^(VARCHAR|BPCHAR)(\[\])?$/.exec(nameOf(typeName)) ?? []
  if (length === undefined || kind === undefined) return []
  const column = quoteName(colname)
  if (brackets === undefined)
    return [`CHECK (length(${column}) ${kind === 'BPCHAR' ? '=' : '<='} ${length})`]
  // A constraint cannot have a lambda, and a pattern repeats at most 1000 times.
  const tooLong =
    '[^\\x01]{1000}'.repeat(Math.min(length / 1000, 100)) + `[^\\x01]{${length % 1000}}[^\\x01]`
  return [`CHECK (NOT regexp_matches(list_aggr(${column}, 'string_agg', chr(1)), '${tooLong}'))`]
}

function editsOf(tree: PostgresNode): Edits {
  const edits: Edits = new Map()
  // A string like `U&'…'` is several tokens, and is left for DuckDB to reject.
  const replaceString = (location = 0, sql: string): void =>
    void edits.set(location, token => (/['$]$/.test(token) ? sql : token))
  /** @param type that of a default, or of the operand of a cast */
  const visit = (value: unknown, type?: TypeName): void => {
    if (typeof value !== 'object' || value === null) return
    const node = value as PostgresNode
    const { typeName, contype } = value as { typeName?: TypeName; contype?: string }
    if (typeName?.location !== undefined && nameOf(typeName).startsWith('DOUBLE'))
      edits.set(typeName.location, (token, rest) =>
        /^float\b(?!\s*\()/i.test(rest) ? 'double' : token,
      )
    if (
      typeName?.location !== undefined &&
      nameOf(typeName).startsWith('DECIMAL') &&
      !typeName.typmods
    )
      edits.set(typeName.location, token =>
        /^pg_catalog$/i.test(token) ? token : unconstrainedType,
      )
    const isTyped = Array.isArray(value) || 'Constraint' in node || contype === 'CONSTR_DEFAULT'
    for (const child of Object.values(value)) visit(child, typeName ?? (isTyped ? type : undefined))

    const { text, location } = stringOf(node)
    if (text !== undefined) {
      const name = type === undefined ? '' : nameOf(type)
      const isConverted = name === 'BLOB' || isTypeDependent(text)
      // Only PostgreSQL's parser knows all escapes of `E'…'`.
      replaceString(location, quoteString(isConverted ? toDuckDbInput(text, name) : text))
      if (type === undefined && isConverted)
        throw unsupported(`cannot tell the type of ${quoteString(text)}`, 'cast it to its type')
    } else if ('A_Expr' in node) {
      const { kind = '', name = [], location: at = -1, rexpr } = node.A_Expr
      // It divides integers as integers.
      if (name.some(each => 'String' in each && each.String.sval === '/')) edits.set(at, () => '//')
      const pattern = stringOf(rexpr)
      if (/^AEXPR_I?LIKE$/.test(kind) && pattern.text?.includes('\\'))
        replaceString(pattern.location, `${quoteString(pattern.text)} ESCAPE '\\'`)
      if (kind === 'AEXPR_SIMILAR')
        throw unsupported('SIMILAR TO is not supported in a definition', 'use LIKE or ~')
    } else if ('FuncCall' in node) {
      const field = stringOf(node.FuncCall.args?.[0]).text ?? ''
      if (/^(milli)?seconds?$/i.test(field))
        throw unsupported(`the field ${field} is not supported in a definition`, 'use microseconds')
    }
  }
  visit(tree)
  return edits
}

const unsupported = (message: string, hint: string): Error =>
  sqlError('featureNotSupported', message, hint)

function stringOf(node: PostgresNode | undefined): { text?: string; location?: number } {
  const { sval, location = -1 } = node !== undefined && 'A_Const' in node ? node.A_Const : {}
  return sval === undefined || location < 0 ? {} : { text: sval.sval ?? '', location }
}

/** As DuckDB names it, as far as input differs. */
function nameOf({ names = [], arrayBounds = [] }: TypeName): string {
  const last = names.at(-1)
  const name = last !== undefined && 'String' in last ? (last.String.sval ?? '') : ''
  const type = postgresTypes.find(each => each.name === name)?.cast ?? name.toUpperCase()
  return arrayBounds.length > 0 ? `${type}[]` : type
}
