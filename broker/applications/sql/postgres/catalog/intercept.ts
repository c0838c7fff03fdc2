// What PostgreSQL clients send besides queries: session commands, which are handled here, and catalog queries, which
// are rewritten for the engine.

import type { SqlParameter } from '../../../../../wire/sql.ts'
import type { ClientState, Interception } from './client-state.ts'
import { commandOf } from './commands.ts'
import { rewrite } from './rewrite.ts'
import { parseTree } from './token-tree.ts'

/** These save parsing most statements. */
const commandStart = /^(set|reset|show|discard|deallocate)\b/i
const catalogWord =
  /\b(pg_|current_(?!date|time)|session_user|information_schema|format_type|version\s*\()/i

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
  if (state.session.status === 'failed') return undefined
  if (!commandStart.test(text) && !catalogWord.test(text)) return undefined
  const nodes = parseTree(text)
  // A definition is stored, so it must not contain this connection's values.
  if (nodes === undefined || nodes[0]?.key === 'create') return undefined
  return commandOf(nodes, state) ?? rewrite(text, nodes, values, state, signal)
}
