// A serializable transaction with optimistic concurrency control. It reads at one position of the log, sees its own
// writes, and commits them in one request on the condition that the table rows it has read are unchanged.

import { mapSliced } from '../../../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../../../wire/errors.ts'
import { sqlError } from '../errors.ts'
import { spellingsIn } from '../lexer.ts'
import type { Change, Relation, ScanChunk, ScanFilter } from '../messages.ts'
import { LogView, type ScanContext } from '../read/log-view.ts'
import type { Requester } from '../read/requester.ts'
import type { Committer } from './committer.ts'
import { PendingDdl } from './pending-ddl.ts'
import { idOf, ReadSet } from './read-set.ts'
import { WriteSet } from './write-set.ts'

const sqlSavepointsMax = 100

export class Transaction {
  /** Undefined unless a statement has set it. */
  isReadOnly: boolean | undefined
  /** The relations that were read without a key. */
  readonly scannedWhole = new Set<string>()
  private readonly request: Requester
  private readonly asOf: number | undefined
  private view!: LogView
  private readonly scanned = new Set<string>()
  private readonly reads = new ReadSet()
  private writes = new WriteSet()
  /** `writes` with those of the running statement, which its own scans must not see. */
  private staged: WriteSet | undefined
  /** That of another transaction, which this one sees and does not commit. */
  private readonly inherited: PendingDdl | undefined
  private ddl = new PendingDdl()
  /** The dropped relations whose rows it may have copied, by topic id. */
  private readonly copied = new Set<number>()
  private lastNewId = 0
  private readonly savepoints: { name: string; writes: WriteSet; ddl: PendingDdl }[] = []

  /** @param outer a transaction whose `CREATE TABLE` and `DROP TABLE` this one sees */
  constructor(request: Requester, asOf?: number, outer?: Transaction) {
    this.request = request
    this.asOf = asOf
    this.inherited = outer?.ddl
  }

  get hasWrites(): boolean {
    return !this.writes.isEmpty
  }

  get hasPendingDdl(): boolean {
    return !this.ddl.isEmpty
  }

  /** The position follows the log until the first scan. */
  async beginStatement(signal: AbortSignal | undefined): Promise<LogView> {
    this.staged = undefined
    if (this.scanned.size > 0) return this.view
    this.view = await LogView.open(this.request, this.asOf, signal)
    return this.view
  }

  /** Without this call, the statement's writes are discarded. */
  endStatement(): void {
    this.writes = this.staged ?? this.writes
    this.staged = undefined
  }

  /** Like {@link LogView.relations}. */
  async relations(
    text: string | undefined,
    signal?: AbortSignal,
    isListing: boolean = text === undefined,
  ): Promise<Relation[]> {
    const relations = await this.view.relations(text, signal, isListing)
    const { creations, drops } = this.inherited ?? this.ddl
    if (creations.size + drops.size === 0) return relations
    const created = Array.from(creations.values(), ({ relation }) => relation)
    const lowerNames = new Set(created.map(({ name }) => name.toLowerCase()))
    const names = await spellingsIn(text ?? '', name => lowerNames.has(name))
    return [
      ...relations.filter(({ name }) => !creations.has(name) && !drops.has(name)),
      ...created.filter(({ name }) => isListing || names.has(name.toLowerCase())),
    ]
  }

  /** Like {@link LogView.scan}, with this transaction's writes. A sample is not checked at the commit. */
  async *scan(
    relation: Relation,
    filter: ScanFilter,
    context: ScanContext,
  ): AsyncGenerator<ScanChunk, void> {
    const { name, isTable } = relation
    const { isSample = false } = context
    const own = ((filter.isForInsert && this.staged) || this.writes).changesOf(name)
    const replaced = new Set(isTable ? own.map(({ key }) => idOf(key)) : [])
    const keys = filter.keys?.filter(key => !replaced.has(idOf(key)))
    const chunks = this.isNew(name) ? [] : this.view.scan(relation, { ...filter, keys }, context)
    if (!isSample) this.scanned.add(name)
    if (!isSample && keys === undefined) this.scannedWhole.add(name)
    for await (const chunk of isTable && !isSample
      ? this.reads.track(relation, keys, chunks)
      : chunks)
      if (replaced.size === 0) yield chunk
      else yield { rows: (chunk.rows ?? []).filter(({ key }) => !replaced.has(idOf(key))) }
    const wanted = isTable && filter.keys !== undefined ? new Set(filter.keys) : undefined
    const bytesOf = (text: string | null) => (text === null ? null : Buffer.from(text))
    const rows = own
      .filter(({ key, value }) => !isTable || (value !== null && (wanted?.has(key ?? '') ?? true)))
      .map(({ key, value, expiresAt }) => ({ key: bytesOf(key), value: bytesOf(value), expiresAt }))
    if (rows.length > 0) yield { rows }
  }

  /** For the engine. A sample that includes this transaction's writes has no version. */
  withSampleVersions(relations: readonly Relation[], signal?: AbortSignal): Promise<Relation[]> {
    const written = new Set(this.writes.relations.map(({ name }) => name))
    return mapSliced(relations, async relation =>
      relation.topicId < 0 || written.has(relation.name)
        ? relation
        : { ...relation, sampleVersion: await this.view.sampleVersion(relation, signal) },
    )
  }

  /** @throws LIMIT_EXCEEDED */
  write(relation: Relation, changes: readonly Change[]): void {
    this.staged ??= this.writes.copy()
    for (const change of changes) {
      const exceeded = this.staged.tryAdd(relation, change)
      if (exceeded === undefined) continue
      const { limit, description } = exceeded
      const message =
        `the transaction writes more than ${limit} ${description}, so nothing was written: ` +
        'bulk mode commits a large write in several transactions'
      const hint =
        'outside BEGIN, use --bulk (CLI), bulk: true (SDK, HTTP) or SET logloom.bulk = on (PostgreSQL clients)'
      throw new LogloomError('LIMIT_EXCEEDED', message, { limit }, { hint })
    }
  }

  /** Commits the writes, and applies the pending DDL. @throws CONFLICT, and like {@link Committer.send} */
  async commit(committer: Committer, signal: AbortSignal | undefined): Promise<void> {
    const { ddl, request, writes } = this
    if (ddl.isEmpty)
      return this.hasWrites ? this.send(writes, () => true, committer, signal) : undefined
    const isCreated = (table: Relation): boolean =>
      ddl.creations.get(table.name)?.relation === table
    const names = writes.relations.map(({ name }) => name)
    const writesExisting = names.some(name => !ddl.creations.has(name))
    if (ddl.creations.size > 0 || !writesExisting) {
      // Finds a conflict before any topic is created. It is the serialization point, unless `writesExisting`.
      const { succeeded } = committer
      await this.send(new WriteSet(), table => table.topicId >= 0, committer, signal)
      committer.succeeded = succeeded
    }
    const commit = async (isToReplacements: boolean, signal: AbortSignal | undefined) => {
      const isIncluded = (name: string): boolean =>
        (ddl.replacedBy(name) !== undefined) === isToReplacements
      const part = writes.copy(isIncluded)
      const isChecked = (table: Relation): boolean =>
        table.topicId >= 0 &&
        (isCreated(table) ? isIncluded(table.name) : writesExisting && !isToReplacements)
      if (!part.isEmpty) await this.send(part, isChecked, committer, signal)
      return !part.isEmpty
    }
    await ddl.apply({ committer, request }, { names, commit }, signal)
  }

  /** For bulk mode, which commits the writes itself. */
  async applyDdl(committer: Committer, signal: AbortSignal | undefined): Promise<void> {
    const { ddl, request } = this
    this.ddl = new PendingDdl()
    await ddl.apply({ committer, request }, undefined, signal)
  }

  private async send(
    writes: WriteSet,
    isChecked: (table: Relation) => boolean,
    committer: Committer,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const conditions = await this.reads.conditions(
      async table =>
        this.ddl.creations.get(table.name)?.relation === table ? 0 : this.view.endOf(table, signal),
      isChecked,
    )
    if (writes.isEmpty && conditions.tables.length === 0) return
    const rewrites = writes.findRewrites(table => this.scannedWhole.has(table))
    await writes
      .commit(committer, { ...conditions, ...rewrites }, signal)
      .catch((error: unknown) => {
        if (!(error instanceof LogloomError)) throw error
        if (error.code !== 'CONFLICT' && error.code !== 'OFFSET_CONFLICT') throw error
        const table = String(error.details['table'] ?? error.details['topic'])
        const message = `could not serialize the transaction: rows that it read from ${table} have changed`
        const hint = 'nothing was written: run the transaction again'
        throw new LogloomError('CONFLICT', message, { table }, { hint })
      })
  }

  /** An id for a relation that does not exist yet. It is negative, and unique in this transaction. */
  nextNewId(): number {
    return --this.lastNewId
  }

  /** @throws SQL_ERROR, LIMIT_EXCEEDED */
  checkCreate(name: string): void {
    this.ddl.requireCapacity(1)
    // The old relation is dropped before the new one is written, and the rows would be lost if that failed.
    if (!this.copied.has(this.ddl.replacedBy(name)?.topicId ?? -1)) return
    const message = `cannot create ${name} again in a transaction that has read it, written rows and dropped it`
    throw sqlError('activeTransaction', message, 'COMMIT the copied rows before DROP TABLE')
  }

  create(relation: Relation, ifNotExists: boolean): void {
    this.ddl.creations.set(relation.name, { relation, ifNotExists })
  }

  /** The reads of an existing relation stay checked. @throws LIMIT_EXCEEDED */
  drop(relations: readonly Relation[]): void {
    this.ddl.requireCapacity(relations.filter(({ topicId }) => topicId >= 0).length)
    for (const relation of relations) {
      const { name, topicId } = relation
      this.writes = this.writes.copy(each => each !== name)
      if (topicId < 0) this.ddl.creations.delete(name)
      else this.ddl.drops.set(name, relation)
      if (topicId >= 0 && this.scanned.has(name) && this.hasWrites) this.copied.add(topicId)
    }
  }

  /** Whether it does not exist yet, so that it has only this transaction's rows. */
  isNew(name: string): boolean {
    return (this.inherited ?? this.ddl).creations.has(name)
  }

  /** Reads stay checked after a rollback to a savepoint, since the client has seen them. */
  savepoint(command: string, name: string): void {
    const { savepoints } = this
    if (command === 'SAVEPOINT') {
      if (savepoints.length < sqlSavepointsMax)
        return void savepoints.push({ name, writes: this.writes, ddl: new PendingDdl(this.ddl) })
      const message = `a transaction can have ${sqlSavepointsMax} savepoints (sqlSavepointsMax)`
      const hint = 'RELEASE those that are no longer needed'
      throw new LogloomError('LIMIT_EXCEEDED', message, { limit: sqlSavepointsMax }, { hint })
    }
    const index = savepoints.findLastIndex(each => each.name === name)
    const found = savepoints[index]
    if (found === undefined) throw sqlError('invalidSavepoint', `savepoint ${name} does not exist`)
    if (command === 'ROLLBACK') {
      this.writes = found.writes
      this.ddl = new PendingDdl(found.ddl)
    }
    savepoints.length = command === 'ROLLBACK' ? index + 1 : index
  }
}
