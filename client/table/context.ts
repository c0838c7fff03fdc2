// What a table handle shares with transactions, watches and locks, and hides from applications.

import type { LogloomError } from '../../wire/errors.ts'
import type { Committer } from '../commit/committer.ts'
import type { Connection } from '../connection/connection.ts'
import type { Leases } from './lease.ts'
import type { RevisionTracker } from './revision-tracker.ts'
import type { RowCodec } from './row.ts'
import type { RowReader } from './row-reader.ts'
import type { UpdateQueue } from './update-queue.ts'

/** Shared by all tables of a client. */
export interface TableClient {
  readonly connection: Connection
  readonly committer: Committer
  readonly rows: RowReader
  readonly updates: UpdateQueue
  /** The calls that wait for a lock. */
  readonly waiters: UpdateQueue
  readonly leases: Leases
  /** Aborts when a close starts to wait for lock functions. It ends the watches, which they may be iterating. */
  readonly draining: AbortSignal
  readonly revisions: RevisionTracker
}

export interface TableContext<V = unknown, K = unknown> extends TableClient {
  readonly name: string
  readonly codec: RowCodec<V, K>
  /**
   * The ID of the table from which this handle last got a revision. `ifRevision` is checked against it, because
   * revisions start over when a table is recreated.
   */
  topicId: number | undefined
}

/** The context of each table handle. */
export const tableContexts = new WeakMap<object, unknown>()

/**
 * A condition from `ifRevision` or `tx.require`: a row has a revision (or with null does not exist), and a lease is
 * live. Unlike a read that has become stale, a failed requirement is not retried.
 */
export interface Requirement {
  readonly table: string
  readonly topicId: number | undefined
  readonly key: Uint8Array
  readonly revision: number | null
  readonly lease?: string
  /** Set if the revision may be from a history that the log has lost. */
  readonly outdatedError?: LogloomError | undefined
}

/** The requirement of each lock. */
export const requirements = new WeakMap<object, Requirement>()
