// What the catalog knows of a connection, and what it makes of a statement.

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
