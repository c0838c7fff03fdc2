// Transaction control, in PostgreSQL's grammar: DuckDB's has neither savepoints nor isolation levels. Every level is
// accepted, since the SQL standard allows a stricter one than was asked for.

import { sqlError } from './errors.ts'
import { type PostgresNode, parsePostgres } from './postgres-parser.ts'

export interface Control {
  readonly command: 'BEGIN' | 'SET' | 'COMMIT' | 'ROLLBACK' | 'SAVEPOINT' | 'RELEASE'
  readonly isReadOnly?: boolean | undefined
  readonly savepoint?: string | undefined
}

const commands: Partial<Record<string, Control['command']>> = {
  TRANS_STMT_BEGIN: 'BEGIN',
  TRANS_STMT_START: 'BEGIN',
  TRANS_STMT_COMMIT: 'COMMIT',
  TRANS_STMT_ROLLBACK: 'ROLLBACK',
  TRANS_STMT_ROLLBACK_TO: 'ROLLBACK',
  TRANS_STMT_SAVEPOINT: 'SAVEPOINT',
  TRANS_STMT_RELEASE: 'RELEASE',
}

/** @throws SQL_ERROR if the statement is invalid or not supported */
export async function parseControl(text: string): Promise<Control> {
  // The usual statements need not wait for the parser to load.
  if (/^(begin|commit|rollback)$/i.test(text))
    return { command: text.toUpperCase() as Control['command'] }
  const node = await parsePostgres(text)
  if (node instanceof Error) throw node
  if ('VariableSetStmt' in node && node.VariableSetStmt.name === 'TRANSACTION')
    return { command: 'SET', isReadOnly: isReadOnlyIn(node.VariableSetStmt.args) }
  const {
    kind = '',
    chain,
    options,
    savepoint_name,
  } = 'TransactionStmt' in node ? node.TransactionStmt : {}
  const command = commands[kind]
  if (command === undefined || chain === true)
    throw sqlError('featureNotSupported', `${text.slice(0, 100).toUpperCase()} is not supported`)
  return { command, isReadOnly: isReadOnlyIn(options), savepoint: savepoint_name }
}

/** The last access mode in a list of transaction modes, if any. */
export function isReadOnlyIn(modes: readonly PostgresNode[] = []): boolean | undefined {
  const { arg } =
    modes
      .flatMap(mode => ('DefElem' in mode ? mode.DefElem : []))
      .findLast(({ defname }) => defname === 'transaction_read_only') ?? {}
  return arg !== undefined && 'A_Const' in arg ? arg.A_Const.ival?.ival === 1 : undefined
}
