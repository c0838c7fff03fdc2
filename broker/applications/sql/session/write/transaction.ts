// A serializable transaction with optimistic concurrency control. It reads at one position of the log, sees its own
// writes, and commits them in one request on the condition that the table rows it has read are unchanged.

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
  /** DDL since the position: the relations that were created, and null for those that were dropped. */
  private readonly redefined = new Map<string, Relation | null>()
  private ddl = new PendingDdl()
  /** Whether it has dropped a relation that it had used, and so forgotten its reads and writes of that. */
  private hasForgotten = false
  private readonly savepoints: { readonly name: string; writes: WriteSet }[] = []

  constructor(request: Requester, asOf?: number) {
    this.request = request
    this.asOf = asOf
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
    this.redefined.clear()
    return this.view
  }

  /** Without this call, the statement's writes are discarded. */
  endStatement(): void {
    this.writes = this.staged ?? this.writes
    this.staged = undefined
  }

  /** Like {@link LogView.relations}. */
  async relations(text: string, signal?: AbortSignal, isListing = false): Promise<Relation[]> {
    const relations = await this.view.relations(text, signal, isListing)
    const redefined = new Map(this.redefined)
    for (const name of this.ddl.drops.keys()) redefined.set(name, null)
    for (const [name, { relation }] of this.ddl.creations) redefined.set(name, relation)
    if (redefined.size === 0) return relations
    const created = [...redefined.values()].filter(each => each !== null)
    const lowerNames = new Set(created.map(({ name }) => name.toLowerCase()))
    const names = await spellingsIn(text, name => lowerNames.has(name))
    return [
      ...relations.filter(({ name }) => !redefined.has(name)),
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
    const isCreated = (name: string): boolean => ddl.creations.has(name)
    if (this.hasWrites && ddl.creations.size > 0) {
      // Finds a conflict while the query can still run again.
      const { succeeded } = committer
      await this.send(new WriteSet(), name => !isCreated(name), committer, signal)
      committer.succeeded = succeeded
    }
    // That check was the serialization point, unless existing relations are written too.
    const isChecked = writes.relations.every(({ name }) => isCreated(name)) ? isCreated : () => true
    const isReplacing = ddl.drops.size > 0 && ddl.creations.size > 0
    const commit = () => this.send(writes, isChecked, committer, isReplacing ? undefined : signal)
    await ddl.apply({ committer, request }, writes.relations, commit, signal)
  }

  /** Makes the pending DDL take effect without committing the writes. */
  async applyDdl(committer: Committer, signal: AbortSignal | undefined): Promise<void> {
    const { ddl, request } = this
    const dropped = [...ddl.drops.keys()]
    await ddl.apply({ committer, request }, this.writes.relations, undefined, signal)
    for (const name of dropped) this.redefined.set(name, null)
    for (const [name, { relation }] of ddl.creations)
      if (relation.topicId >= 0) this.redefined.set(name, relation)
    this.ddl = new PendingDdl()
    this.hasForgotten = false
  }

  /** After a failed query in a transaction that a savepoint may resume. */
  discardDdl(): void {
    for (const name of this.ddl.creations.keys()) this.forget(name)
    if (this.hasForgotten) this.savepoints.length = 0
    this.hasForgotten = false
    this.ddl = new PendingDdl()
  }

  private async send(
    writes: WriteSet,
    isChecked: (table: string) => boolean,
    committer: Committer,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const conditions = await this.reads.conditions(
      async table => (this.isNew(table.name) ? 0 : this.view.endOf(table, signal)),
      isChecked,
    )
    if (writes.isEmpty && conditions.tables.length === 0) return
    const rewrites = writes.findRewrites(table => this.scannedWhole.has(table))
    await writes
      .commit(committer, { ...conditions, ...rewrites }, signal)
      .catch((error: unknown) => {
        if (!(error instanceof LogloomError)) throw error
        if (error.code === 'INVALID_REQUEST' && error.details['field'] === 'expect')
          throw new LogloomError(
            'UNSUPPORTED_VERSION',
            'a write that reads more than 1000 rows (commitCheckedRowsMax) needs a broker of 0.8.0 or newer',
            {},
            { hint: 'upgrade the broker, select the rows by key, or use bulk mode' },
          )
        if (error.code !== 'CONFLICT' && error.code !== 'OFFSET_CONFLICT') throw error
        const table = String(error.details['table'] ?? error.details['topic'])
        const message = `could not serialize the transaction: rows that it read from ${table} have changed`
        const hint = 'nothing was written: run the transaction again'
        throw new LogloomError('CONFLICT', message, { table }, { hint })
      })
  }

  create(relation: Relation, ifNotExists: boolean): void {
    this.ddl.creations.set(relation.name, { relation, ifNotExists })
  }

  /** A drop cannot be undone, so rows that were copied from the relation must not depend on a later commit. */
  checkDrop(name: string): void {
    if (!this.scanned.has(name) || this.isNew(name) || this.writes.copy(name).isEmpty) return
    const message = `cannot drop ${name} in a transaction that has read it and has uncommitted writes`
    throw sqlError('activeTransaction', message, 'COMMIT first: ROLLBACK cannot undo DROP TABLE')
  }

  drop(relation: Relation): void {
    const { name } = relation
    const isWritten = ({ writes }: { writes: WriteSet }): boolean =>
      writes.changesOf(name).length > 0
    if (relation.topicId < 0) this.ddl.creations.delete(name)
    else {
      this.ddl.drops.set(name, relation)
      this.hasForgotten ||= this.scanned.has(name) || this.savepoints.some(isWritten)
    }
    this.forget(name)
  }

  /** Whether it did not exist at the position, so that it has only this transaction's rows. */
  isNew(name: string): boolean {
    return this.redefined.has(name) || this.ddl.creations.has(name)
  }

  private forget(name: string): void {
    this.reads.delete(name)
    this.writes = this.writes.copy(name)
    for (const savepoint of this.savepoints) savepoint.writes = savepoint.writes.copy(name)
  }

  /** Reads stay checked after a rollback to a savepoint, since the client has seen them. */
  savepoint(command: string, name: string): void {
    const { savepoints } = this
    if (command === 'SAVEPOINT') {
      if (savepoints.length < sqlSavepointsMax)
        return void savepoints.push({ name, writes: this.writes })
      const message = `a transaction can have ${sqlSavepointsMax} savepoints (sqlSavepointsMax)`
      const hint = 'RELEASE those that are no longer needed'
      throw new LogloomError('LIMIT_EXCEEDED', message, { limit: sqlSavepointsMax }, { hint })
    }
    const index = savepoints.findLastIndex(each => each.name === name)
    const found = savepoints[index]
    if (found === undefined) throw sqlError('invalidSavepoint', `savepoint ${name} does not exist`)
    if (command === 'ROLLBACK') this.writes = found.writes
    savepoints.length = command === 'ROLLBACK' ? index + 1 : index
  }
}
