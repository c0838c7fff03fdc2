// Commits the writes of one statement in as many transactions as they need, one at a time, while the engine computes
// the next. Each commit checks only the rows that it replaces, so no concurrent update is lost. A row that has
// changed is skipped, and the engine evaluates it again. Linked changes, such as the delete and the put that change a
// row's key, are never split between commits.

import { LogloomError } from '../../../../../wire/errors.ts'
import { tableLimits } from '../../../../../wire/tables.ts'
import { pluralize } from '../../../../../wire/text/plural.ts'
import { afterPartialWrite, duplicateKey } from '../errors.ts'
import { quoteString } from '../lexer.ts'
import type { Change, Relation } from '../messages.ts'
import { backOff, type Committer } from './committer.ts'
import { type Conditions, type Limit, WriteSet } from './write-set.ts'

type EventFields = Pick<Conditions, 'rewrites' | 'statement'>

/** How often a row is evaluated. */
const sqlBulkAttemptsMax = 50
/** The statement stops once it has given up on this many rows. */
const sqlBulkSkippedMax = 1000
const namedKeysMax = 20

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
  /** Whether all rows but the skipped ones have been written. */
  private isComplete = false
  private rowsWritten = 0
  /** All commits have these fields, so that the history lists them as one event, and undoes them together. */
  private event: EventFields | undefined
  /** Whether the engine will call {@link settle}. */
  private isRetried = false
  /** The keys of the changes that were skipped since then. */
  private conflicts: string[] = []
  private attempts = 0
  /** The keys that will not be evaluated again. */
  private readonly skipped: string[] = []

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

  async write(relation: Relation, changes: readonly Change[], isRetried: boolean): Promise<void> {
    this.relation = relation
    this.isRetried = isRetried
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
    await this.startCommit(true)
    await this.inFlight
  }

  /** See `ParentCalls.settle`. @throws CONFLICT */
  async settle(canRetry: boolean): Promise<{ keys: string[]; isRetried: boolean }> {
    await this.flush()
    const keys = this.conflicts
    this.conflicts = []
    const isRetried = keys.length > 0 && canRetry && ++this.attempts < sqlBulkAttemptsMax
    // The jitter keeps the attempts from following the rhythm of the other writer.
    if (isRetried) await backOff(0, this.signal)
    else {
      this.attempts = 0
      for (const key of keys) this.skipped.push(key)
      if (this.skipped.length > sqlBulkSkippedMax) throw this.skippedError()
    }
    return { keys, isRetried }
  }

  /** Call it once the engine has succeeded. @throws CONFLICT if any rows were skipped for good */
  async finish(): Promise<void> {
    await this.flush()
    if (this.skipped.length === 0) return
    this.isComplete = true
    throw this.skippedError()
  }

  /** Discards the unsent writes, and waits for the commit in flight. @returns `error` with the progress made */
  async stop(error?: unknown): Promise<unknown> {
    this.isStopped = true
    const cause = await this.inFlight.then(
      () => error,
      (failure: unknown) => failure,
    )
    if (!(cause instanceof LogloomError)) return cause
    const { rowsWritten } = this
    if (rowsWritten === 0)
      return LogloomError.fromWire({ ...cause.toWire(), retriable: false, rowsWritten })
    const written = `bulk mode had written ${pluralize(rowsWritten, 'row')}`
    const remedy = this.isComplete
      ? 'limit the statement to the skipped keys, with WHERE … IN (…)'
      : 'exclude the written rows from the statement'
    return afterPartialWrite(cause, written, remedy, { rowsWritten })
  }

  private skippedError(): LogloomError {
    const { relation, skipped } = this
    const keys = skipped.slice(0, sqlBulkSkippedMax)
    const named = skipped.slice(0, this.isComplete ? sqlBulkSkippedMax : namedKeysMax)
    const list = named.map(quoteString).join(', ') + (named.length < skipped.length ? ', …' : '')
    const message =
      `skipped ${pluralize(skipped.length, 'row')} of ${relation?.name} ` +
      `that other clients kept changing: ${list}`
    const hint = 'pause the clients that write these rows'
    return new LogloomError('CONFLICT', message, { table: relation?.name, keys }, { hint })
  }

  private async startCommit(isLast = false): Promise<void> {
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
    this.event ??= this.describeEvent(writes, isLast)
    this.inFlight = this.commit(relation, writes)
    // The next call reports it.
    this.inFlight.catch(() => {})
  }

  /** Undefined until the statement changes an existing row in a table that it reads without a key. */
  private describeEvent(writes: WriteSet, isLast: boolean): EventFields | undefined {
    const { rewrites } = writes.findRewrites(table => this.scannedWhole.has(table))
    if (rewrites === undefined) return undefined
    // A statement that needs several commits counts as a large one.
    const rows = isLast ? {} : { rows: tableLimits.commitWritesMax }
    return {
      rewrites: rewrites.map(each => ({ ...each, ...rows })),
      statement: crypto.randomUUID(),
    }
  }

  private async commit(relation: Relation, writes: WriteSet): Promise<void> {
    const { name, topicId, isTable } = relation
    const changes = writes.changesOf(name)
    const checks = isTable ? changes.map(({ key, revision = null }) => ({ key, revision })) : []
    const tables = isTable ? [{ table: name, topicId, checks }] : []
    await this.beforeCommit?.()
    try {
      await writes.commit(this.committer, { tables, ...this.event }, this.signal)
      this.rowsWritten += changes.length
    } catch (error) {
      const isConflict = error instanceof LogloomError && error.code === 'CONFLICT'
      const failed = isConflict ? changes[Number(error.details['check'])] : undefined
      if (failed === undefined) throw error
      // A row cannot move to a key that is taken, however often it is evaluated.
      const group = groupsOf(changes).find(each => each.includes(failed)) as Change[]
      if (failed.revision === undefined && (!this.isRetried || group.length > 1))
        throw duplicateKey(name, failed.key)
      for (const { key } of group) this.conflicts.push(key as string)
      await this.commitInHalves(
        relation,
        groupsOf(changes).filter(each => !each.includes(failed)),
      )
    }
  }

  /** A rejection names only one row, so the commits get smaller until each has few conflicts. */
  private async commitInHalves(relation: Relation, groups: readonly Change[][]): Promise<void> {
    const middle = groups.length >> 1
    for (const half of [groups.slice(0, middle), groups.slice(middle)]) {
      const writes = new WriteSet()
      for (const change of half.flat()) writes.tryAdd(relation, change)
      if (!writes.isEmpty && !this.isStopped) await this.commit(relation, writes)
    }
  }
}

/** Splits them between changes that are not linked. */
function groupsOf(changes: readonly Change[]): Change[][] {
  const groups: Change[][] = []
  for (const [i, change] of changes.entries())
    if (changes[i - 1]?.isLinked === true) groups.at(-1)?.push(change)
    else groups.push([change])
  return groups
}

function tooManyLinked({ limit, description }: Limit): LogloomError {
  const message = `key changes that must commit together exceed ${limit} ${description}`
  const hint = 'use UPDATE to move the rows to unused keys first, and then to their final keys'
  return new LogloomError('LIMIT_EXCEEDED', message, { limit }, { hint })
}
