// PostgreSQL's own parser, for the statements that DuckDB's cannot serialize, such as SET and transaction control.
//
// It is WebAssembly, loaded on first use. A parse cannot yield, so its input is limited. The package turns a stack
// overflow into an error, and then replaces its instance.

import type { Node } from 'libpg-query'
import { sqlError } from './errors.ts'

export type PostgresNode = Node

/** In characters. The densest text takes about 3 µs for each. */
export const commandLengthMax = 16_384
/** So that callers can walk a tree recursively. */
const depthMax = 500

/**
 * Parses one statement, and does not look up names. Locations in the tree count UTF-8 bytes.
 * @returns the syntax error if PostgreSQL's grammar rejects the text, which may still be valid in DuckDB's
 * @throws SQL_ERROR if the text is too long
 */
export async function parsePostgres(text: string): Promise<PostgresNode | Error> {
  if (text.length > commandLengthMax) {
    const reason = `the statement has ${text.length} characters, and its kind can have ${commandLengthMax}`
    throw sqlError('programLimitExceeded', `${reason} (commandLengthMax)`, 'shorten it')
  }
  if (text.includes('\0')) return sqlError('syntaxError', 'the statement contains a NUL character')
  const { parse, SqlError } = await import('libpg-query')
  try {
    const { stmts: [first, second] = [] } = await parse(text)
    if (first?.stmt === undefined || second !== undefined)
      return sqlError('syntaxError', 'expected one statement')
    if (depthOf(first.stmt) <= depthMax) return first.stmt
    return sqlError('syntaxError', `the statement's tree has more than ${depthMax} levels`)
  } catch (error) {
    if (error instanceof SqlError) return sqlError('syntaxError', error.message)
    throw error
  }
}

function depthOf(tree: object): number {
  let depth = 0
  for (let level: unknown[] = [tree]; level.length > 0; depth++)
    level = level.flatMap(each => (typeof each === 'object' ? Object.values(each ?? {}) : []))
  return depth
}
