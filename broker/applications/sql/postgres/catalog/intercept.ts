// What PostgreSQL clients send besides queries: session commands, which are handled here, and catalog queries, which
// are rewritten for the engine.

import type { SqlCell, SqlColumn, SqlParameter } from '../../../../../wire/sql.ts'
import type { SqlSession } from '../../../../sql/session.ts'
import { commandOf } from './commands.ts'
import { rewrite } from './rewrite.ts'
import type { Settings } from './settings.ts'
import { parseTree } from './token-tree.ts'

/** Saves parsing most statements. */
const isCandidate =
  /^(set|reset|show|discard|deallocate)\b|\b(pg_|current_|session_user|information_schema|format_type|version\s*\()/i

/** The state of one connection. */
export interface ClientState {
  readonly session: SqlSession
  readonly settings: Settings
  /** For `current_user`. */
  readonly user: string
  /** As in the startup message. */
  readonly database: string
  /** The prepared statements by name, for DEALLOCATE and DISCARD ALL. */
  readonly statements: Map<string, unknown>
}

export type Interception =
  | {
      /** The session describes or executes `text` instead, with the same values. */
      readonly type: 'rewritten'
      readonly text: string
      /** Whether it reads only system catalogs. */
      readonly isSelfContained: boolean
      /** To be sent as notices. */
      readonly warnings: readonly string[]
    }
  | {
      /** The session is not involved, and the statement has no parameters. */
      readonly type: 'handled'
      /** The whole command tag. */
      readonly command: string
      /** Undefined without a result set. */
      readonly columns: readonly SqlColumn[] | undefined
      /** Has the statement's effect. @returns its rows @throws SQL_ERROR */
      run(): readonly (readonly SqlCell[])[]
    }

/**
 * Has no effect by itself. Call it to describe a statement, and again for each execution, since a rewritten text
 * contains the current catalog.
 * @param text one statement, as from `splitStatements`
 * @param values undefined when the statement is only described
 * @returns undefined if the session runs the statement as it is
 */
export async function interceptStatement(
  text: string,
  values: readonly SqlParameter[] | undefined,
  state: ClientState,
  signal?: AbortSignal,
): Promise<Interception | undefined> {
  // The session rejects everything in a failed transaction.
  if (state.session.status === 'failed' || !isCandidate.test(text)) return undefined
  const nodes = parseTree(text)
  // A definition is stored, so it must not contain this connection's values.
  if (nodes === undefined || nodes[0]?.key === 'create') return undefined
  return commandOf(nodes, state) ?? rewrite(text, nodes, values, state, signal)
}
