// Gives DuckDB's errors a SQLSTATE and a hint. Its API has only their text, which starts with the kind of error.

import { LogloomError } from '../../../../wire/errors.ts'
import { formatBytes } from '../../../../wire/text/units.ts'
import { sqlError, sqlStates } from '../session/errors.ts'
import { quoteName, quoteString } from '../session/lexer.ts'
import type { Execution } from '../session/messages.ts'
import { options } from './duckdb.ts'
import { maskArrows, precedenceHint } from './postgres/arrows.ts'
import { invalidDefinitions } from './relations.ts'

/** The first match applies. */
const states: readonly (readonly [RegExp, keyof typeof sqlStates])[] = [
  [/^Parser /, 'syntaxError'],
  [/^(Catalog|Binder) .*(Table with name|Referenced table)/, 'undefinedTable'],
  [/^Catalog .*already exists/, 'duplicateTable'],
  [/^(Catalog|Binder) .*(Function|function with name|No function matches)/, 'undefinedFunction'],
  [/^Catalog /, 'undefinedObject'],
  [/^Binder .*(Referenced (update )?column|does not have a column)/, 'undefinedColumn'],
  [/^Binder .*Ambiguous reference/, 'ambiguousColumn'],
  [/^Binder .*(GROUP BY clause|aggregate)/, 'groupingError'],
  [/^(Binder|Mismatch Type|Invalid type|Parameter Not) /, 'syntaxErrorOrAccessRuleViolation'],
  [/^Constraint .*NOT NULL/, 'notNullViolation'],
  [/^Constraint .*CHECK/, 'checkViolation'],
  [/^Constraint /, 'uniqueViolation'],
  [/^[\w ]+: Division by zero/i, 'divisionByZero'],
  [/^Invalid Input Error: (value out of range|the numeric .* exceeds)/, 'numericValueOutOfRange'],
  [/^Out of Range |^Conversion .*out of range for the destination/, 'numericValueOutOfRange'],
  [/^Conversion /, 'invalidTextRepresentation'],
  [/^Invalid Input /, 'dataException'],
  [/^Out of Memory |bad_alloc/, 'outOfMemory'],
  [/^Permission /, 'insufficientPrivilege'],
  [/^(Not implemented|Missing Extension|Extension Autoloading) /i, 'featureNotSupported'],
  [/^(IO|HTTP) /, 'ioError'],
]

const tooDeep =
  /^([\w ]+ Error: )?(Max expression depth limit|Maximum call stack size|memory exhausted at)/

const clauseHints = [
  [/\bemit\s+changes\b/i, 'there are no continuous queries: use a consumer to follow a topic'],
  [
    /\bfor\s+(update|share)\b/i,
    'remove the FOR clause: transactions are serializable without locks',
  ],
] as const

/** Whether DuckDB has rejected the names or types of a statement. */
export const isBindError = (error: unknown): boolean =>
  /^(Failed to [a-z ]+: )?Binder Error/.test((error as Error).message)

/** Whether DuckDB has rejected a statement for its syntax, names, types or constants. */
export const isStatementError = (error: unknown): boolean =>
  /^(42|22|0A)/.test(sqlStates[stateOf(textOf(error)) ?? 'internalError'])

const textOf = (error: unknown): string =>
  (error as Error).message.replace(/^Failed to [a-z ]+: (?=[\w ]+ Error: )/, '')

const stateOf = (text: string) => states.find(([pattern]) => pattern.test(text))?.[1]

export function toSqlError(error: unknown, execution: Execution): LogloomError {
  if (error instanceof LogloomError) return error
  const text = textOf(error)
  const known = stateOf(text)
  // DuckDB's own message suggests a SET, which is not available.
  if (tooDeep.test(text)) {
    return sqlError(
      known ?? 'statementTooComplex',
      'the statement is nested too deeply, the limit is 1000 levels (max_expression_depth)',
      'each operator in a chain such as a + b + c is a level: group the terms in parentheses, or split the statement',
    )
  }
  const state = known ?? 'internalError'
  // The excerpt after the message may be of our own SQL.
  const [, message = text, excerpt = '', line = ''] =
    /^(?:[\w ]+ Error: )?(.*?)(\n+LINE \d+: (?:\.\.\.)?([^\n]*?)(?:\.\.\.)?\n *\^+)?\s*$/s.exec(
      text,
    ) ?? []
  const [summary = ''] = message.split('\n')
  if (/extension/i.test(message) && /\b(INSTALL|LOAD)\b/.test(message))
    return sqlError('featureNotSupported', summary, "DuckDB's extensions are not available")
  if (state === 'outOfMemory') {
    const { memoryBytes } = options
    const limit = memoryBytes === undefined ? '' : ` ${formatBytes(memoryBytes)}`
    return sqlError(
      state,
      `the statement needs more than the memory limit${limit}`,
      'sort, join or group fewer rows',
    )
  }
  if (state === 'divisionByZero')
    return sqlError(state, 'division by zero', 'nullif(divisor, 0) or try(…) gives null instead')
  if (state === 'insufficientPrivilege')
    return sqlError(state, summary, 'SQL in the broker cannot use files; logloom sql can')
  const relation = /^Table with name "?(.+?)"? does not exist/.exec(summary)?.[1]
  if (relation !== undefined) {
    const invalid = invalidDefinitions.get(relation.toLowerCase())
    if (invalid !== undefined) return invalid
    // DuckDB knows only the topics that the statement names, so it would suggest system tables.
    const hint = unquotedNameHint(execution.text) ?? 'SHOW TABLES lists the topics and tables'
    const details = { sqlState: sqlStates.undefinedTable, relation }
    return new LogloomError(
      'SQL_ERROR',
      `relation ${quoteName(relation)} does not exist`,
      details,
      { hint },
    )
  }
  const isOwn = execution.text.includes(line) && !line.includes('logloom_scan')
  const hints = [hintOf(state, summary, execution.text), arrowHint(summary, execution)].filter(
    Boolean,
  )
  return sqlError(state, message + (isOwn ? excerpt : ''), hints.join('; ') || undefined)
}

function arrowHint(summary: string, { text, postgres, isPostgres }: Execution): string | undefined {
  const mayBeMisparsed = /json|bool|syntax error|lambda|convert|cannot compare/i.test(summary)
  if (!mayBeMisparsed || postgres !== undefined || isPostgres || maskArrows(text) === text)
    return undefined
  return precedenceHint
}

function hintOf(state: string, summary: string, statement: string): string | undefined {
  if (state === 'syntaxError')
    return (
      clauseHints.find(([clause]) => clause.test(statement))?.[1] ?? unquotedNameHint(statement)
    )
  if (summary.startsWith('Malformed JSON'))
    return state === 'invalidTextRepresentation'
      ? "a->'b' is JSON, in which a string has quotes: read it as text with (a->>'b')"
      : 'skip such records with json_valid(_value), or use try(…)'
  if (summary.includes('best candidate')) return 'cast the string or parameter, as in $1::int'
  const column = /(?:column|named) "([^"]+)"/.exec(summary)?.[1]
  if (state !== 'undefinedColumn' || column === undefined) return undefined
  return `DESCRIBE lists the columns; read any other JSON field with _value->>${quoteString(column)}`
}

function unquotedNameHint(statement: string): string | undefined {
  const pattern =
    /\b(?:from|join|into|update|describe|summarize)\s+(?:public\.|(?!public\.))(\w+(?:[.-]\w+)+)/i
  const name = pattern.exec(statement)?.[1]
  return name === undefined ? undefined : `quote a name with dots or hyphens: ${quoteName(name)}`
}
