// Finds an `ifRevision` that the application may have read before the log lost it, because a restored log gives the
// same revision to another value.
//
// A revision is a plain number, so its history is unknown. After a divergence, each revision up to the highest that the
// client had received counts as outdated until it is received again. It is rejected only once, because the
// application may get its revisions from another process.

import type { LogloomError } from '../../wire/errors.ts'
import type { Connection } from '../connection/connection.ts'
import { divergedError } from '../connection/divergence.ts'

interface TableRevisions {
  /** The highest revision that the client has received. */
  highest: number
  divergence: LogloomError | undefined
  /** The value of `highest` at that divergence. */
  highestOutdated: number
  /** The revisions up to `highestOutdated` that were received or rejected since. */
  readonly confirmed: Set<number>
}

/** Beyond this, the oldest table is forgotten. */
const tablesMax = 10_000
/** Once a table has this many, all of its revisions count as confirmed. */
const confirmedMax = 100_000

export class RevisionTracker {
  readonly #connection: Pick<Connection, 'divergence'>
  readonly #tables = new Map<string, TableRevisions>()

  constructor(connection: Pick<Connection, 'divergence'>) {
    this.#connection = connection
  }

  /** Call it when a revision arrives: the application may get it only after a divergence. */
  add(table: string, revision: number): void {
    const revisions = this.#get(table)
    revisions.highest = Math.max(revisions.highest, revision)
    if (revision > revisions.highestOutdated) return
    if (revisions.confirmed.add(revision).size < confirmedMax) return
    revisions.highestOutdated = -1
    revisions.confirmed.clear()
  }

  /** Returns CONFLICT for the first use of an outdated revision. */
  check(table: string, revision: number): LogloomError | undefined {
    const { confirmed, divergence, highestOutdated } = this.#get(table)
    if (!divergence || revision > highestOutdated || confirmed.has(revision)) return undefined
    this.add(table, revision)
    return divergedError('CONFLICT', divergence)
  }

  #get(table: string): TableRevisions {
    const { divergence } = this.#connection
    const tables = this.#tables
    let revisions = tables.get(table)
    if (revisions === undefined || revisions.divergence !== divergence) {
      const highest = revisions?.highest ?? -1
      revisions = { highest, divergence, highestOutdated: highest, confirmed: new Set() }
      tables.set(table, revisions)
      if (tables.size > tablesMax) tables.delete(tables.keys().next().value as string)
    }
    return revisions
  }
}
