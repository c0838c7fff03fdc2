// Commits the writes of one statement in as many transactions as they need, one at a time, while the engine computes
// the next. Each commit checks only the rows that it replaces, so no concurrent update is lost. Linked changes,
// such as the delete and the put that change a row's key, are never split between commits.

import { LogloomError } from '../../../../../wire/errors.ts'
import { pluralize } from '../../../../../wire/text/plural.ts'
import { duplicateKey } from '../errors.ts'
import type { Change, Relation } from '../messages.ts'
import type { Committer } from './committer.ts'
import { type Limit, WriteSet } from './write-set.ts'

export class BulkWriter {
  private readonly committer: Committer
  private readonly signal: AbortSignal | undefined
  private readonly beforeCommit: (() => Promise<unknown>) | undefined
  private readonly scannedWhole: ReadonlySet<string>
  private relation: Relation | undefined
  private writes = new WriteSet()
  /** How many of the last `writes` are linked to a change that has not been added yet. */
  private linked = 0
  private inFlight: Promise<void> = Promise.resolve()
  private isStopped = false
  private rowsWritten = 0

  constructor(
    committer: Committer,
    signal: AbortSignal | undefined,
    scannedWhole: ReadonlySet<string>,
    beforeCommit?: () => Promise<unknown>,
  ) {
    this.committer = committer
    this.signal = signal
    this.scannedWhole = scannedWhole
    this.beforeCommit = beforeCommit
  }

  async write(relation: Relation, changes: readonly Change[]): Promise<void> {
    this.relation = relation
    for (const change of changes) {
      // The second write of a key must be checked against the first.
      if (this.writes.hasRow(relation.name, change.key)) await this.startCommit()
      for (
        let exceeded;
        (exceeded = this.writes.tryAdd(relation, change));
        await this.startCommit()
      )
        if (this.linked === this.writes.changesOf(relation.name).length)
          throw tooManyLinked(exceeded)
      this.linked = change.isLinked === true ? this.linked + 1 : 0
    }
  }

  /** Resolves once all writes so far are committed. */
  async flush(): Promise<void> {
    this.linked = 0
    await this.startCommit()
    await this.inFlight
  }

  /** Discards the unsent writes, and waits for the commit in flight. @returns `error` with the progress made */
  async stop(error?: unknown): Promise<unknown> {
    this.isStopped = true
    const cause = await this.inFlight.then(
      () => error,
      (failure: unknown) => failure,
    )
    if (!(cause instanceof LogloomError)) return cause
    const { code, message, details, hint } = cause
    const { rowsWritten } = this
    const wire = { ...details, code, message, hint, retriable: false, rowsWritten }
    if (rowsWritten === 0) return LogloomError.fromWire(wire)
    // The cause speaks only of its own request.
    const amend = (text: string): string =>
      text.replace('nothing was written', 'nothing more was written')
    return LogloomError.fromWire({
      ...wire,
      message: `bulk mode had written ${pluralize(rowsWritten, 'row')} before this error: ${amend(message)}`,
      hint: hint && amend(hint),
    })
  }

  private async startCommit(): Promise<void> {
    await this.inFlight
    const { relation, linked } = this
    let { writes } = this
    this.writes = new WriteSet()
    if (relation === undefined || writes.isEmpty || this.isStopped) return
    if (linked > 0) {
      const changes = writes.changesOf(relation.name)
      writes = new WriteSet()
      for (const [i, change] of changes.entries())
        (i < changes.length - linked ? writes : this.writes).tryAdd(relation, change)
    }
    this.inFlight = this.commit(relation, writes)
    // The next call reports it.
    this.inFlight.catch(() => {})
  }

  private async commit({ name, topicId, isTable }: Relation, writes: WriteSet): Promise<void> {
    const changes = writes.changesOf(name)
    const checks = isTable ? changes.map(({ key, revision = null }) => ({ key, revision })) : []
    const tables = isTable ? [{ table: name, topicId, checks }] : []
    await this.beforeCommit?.()
    // The history lists the statement once, at its first commit.
    const rewrites = writes.findRewrites(
      table => this.rowsWritten === 0 && this.scannedWhole.has(table),
    )
    await writes
      .commit(this.committer, { tables, ...rewrites }, this.signal)
      .catch((error: unknown) => {
        const isConflict = error instanceof LogloomError && error.code === 'CONFLICT'
        const failed = isConflict ? checks[Number(error.details['check'])] : undefined
        if (failed === undefined) throw error
        if (failed.revision === null) throw duplicateKey(name, failed.key)
        const message = `row ${JSON.stringify(failed.key)} of ${name} was changed concurrently`
        const hint = 'run the statement again for the remaining rows'
        throw new LogloomError('CONFLICT', message, { table: name }, { hint })
      })
    this.rowsWritten += changes.length
  }
}

function tooManyLinked({ limit, description }: Limit): LogloomError {
  const message = `key changes that must commit together exceed ${limit} ${description}`
  const hint = 'use UPDATE to move the rows to unused keys first, and then to their final keys'
  return new LogloomError('LIMIT_EXCEEDED', message, { limit }, { hint })
}
