// What is known of a connection, and what becomes of a statement before the session gets it.

import type { SqlCell, SqlColumn } from '../../../../../wire/sql.ts'
import type { SqlSession } from '../../session/session.ts'
import type { Settings } from './settings.ts'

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
  /** Closes the portals that wait for the client to fetch more rows. */
  closeCursors(): Promise<void>
}

/** A statement that the session does not run. It has no parameters. */
export interface Command {
  readonly tag: string
  /** Undefined without a result set. */
  readonly columns: readonly SqlColumn[] | undefined
  readonly warning?: string
  /** Has the statement's effect. @returns its rows @throws SQL_ERROR */
  run(): Promise<readonly (readonly SqlCell[])[]>
}
