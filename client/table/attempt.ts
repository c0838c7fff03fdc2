// Optimistic concurrency control for the tables of a transaction (Kung and Robinson).
//
// An attempt reads without locks, buffers its writes, and commits them together with checks of what it has read. If a
// row has changed, nothing is written and a new attempt starts. An attempt that is going to fail may see rows from
// different moments, so its checks are also tested if it throws or writes nothing.

import { fullJitterMs } from '../../wire/async/backoff.ts'
import { invalidRequest } from '../../wire/errors.ts'
import { type Frame, LogloomError } from '../../wire/index.ts'
import { sleep } from '../base/clock.ts'
import { awaitedLater, type MaybePromise } from '../base/maybe-promise.ts'
import type { CommitRequest, Write } from '../commit/commit-request.ts'
import { findOutdatedError } from '../connection/divergence.ts'
import type { Requirement, TableClient, TableContext } from './context.ts'
import { lookup, type Page } from './lookup.ts'
import { toBytes } from './row.ts'
import { TableView, type TransactionRow } from './table-view.ts'
import type { TransactionWrite } from './transaction-write.ts'

const conflictBackoff = { baseMs: 2, maxMs: 250 }

export class Attempt {
  readonly client: TableClient
  readonly pendingWrite?: TransactionWrite | undefined
  readonly #signal: AbortSignal | undefined
  readonly #views = new Map<string, TableView>()
  /** The keys of the records for topics that have no view, at least so far. */
  readonly #sent = new Map<string, (string | Uint8Array)[]>()
  readonly #divergence: LogloomError | undefined
  /** Set once a step has had to wait for a codec. It rejects if one of those has failed. */
  #deferred: Promise<unknown> | undefined
  #pendingReads = 0
  #hasEnded = false

  constructor(client: TableClient, signal: AbortSignal | undefined, write?: TransactionWrite) {
    this.client = client
    this.pendingWrite = write
    this.#signal = signal
    this.#divergence = client.connection.divergence
  }

  get hasRead(): boolean {
    return [...this.#views.values()].some(({ hasRead }) => hasRead)
  }

  /** @throws INVALID_REQUEST if the attempt has ended */
  view(table: string): TableView {
    this.assertOpen()
    const view = this.#views.get(table) ?? this.#newView(table)
    this.#views.set(table, view)
    for (const key of this.#sent.get(table) ?? []) view.send(toBytes('key', key))
    this.#sent.delete(table)
    return view
  }

  /** Notes a record of the transaction, whose topic may be a table. */
  send(topic: string, key: string | Uint8Array): void {
    const keys = this.#sent.get(topic) ?? []
    keys.push(key)
    this.#sent.set(topic, keys)
    if (this.#views.has(topic)) this.view(topic)
  }

  /**
   * Runs a step that adds to the attempt, once its value and those of the earlier steps are serialized. If it has to
   * wait, its error fails the attempt instead of being thrown.
   */
  step<V>(value: MaybePromise<V>, add: (value: V) => MaybePromise<void>): void {
    void awaitedLater(value)
    this.assertOpen()
    const done = this.client.committer.serializing.run(
      this,
      value,
      take => add(take()),
      this.#signal,
    )
    if (done instanceof Promise) this.#deferred = awaitedLater(Promise.all([this.#deferred, done]))
  }

  /** Resolves once the steps so far have run. Undefined if none has had to wait. @throws the error of a step */
  get deferred(): Promise<unknown> | undefined {
    return this.#deferred
  }

  /** Transactions that have read nothing commit in the order in which their functions have returned. */
  commitInOrder<R>(commit: () => Promise<R>): Promise<R> {
    if (this.hasRead) return commit()
    return this.client.committer.serializing.run(
      Attempt,
      this.#deferred,
      take => (take(), commit()),
      this.#signal,
    )
  }

  /**
   * A {@link step} that writes a row.
   * @param input the value before it was encoded
   * @throws CONFLICT; INVALID_REQUEST if a field of the row that was read would be rounded or transformed again
   */
  write<V, K>(
    { name, codec }: TableContext<V, K>,
    pending: MaybePromise<Write>,
    input: unknown,
    condition?: Requirement,
  ): void {
    this.step(pending, write => {
      const view = this.view(name)
      const stored = view.seen(write.key)
      if (stored && write.value) codec.checkWriteBack(stored, input, write.value)
      const checked = stored && write.value && awaitedLater(codec.checkNumbers(stored, write.value))
      view.write(write, condition)
      if (!(checked instanceof Promise)) return undefined
      // The queue bounds the wait.
      return this.client.committer.serializing.run(checked, checked, take => take(), this.#signal)
    })
  }

  /** Reads a row through a handle, which notes the table that the revision belongs to. */
  async get<V, K>(
    context: TableContext<V, K>,
    key: Uint8Array,
  ): Promise<TransactionRow<V, K> | undefined> {
    const view = this.view(context.name)
    const row = await this.afterSteps(() => view.get(key))
    context.topicId = view.topicId ?? context.topicId
    return row && this.decode(context, row)
  }

  /** Starts a read once it would see the earlier writes. */
  afterSteps<R>(read: () => Promise<R>): Promise<R> {
    const { serializing } = this.client.committer
    if (!serializing.mustWait(this)) return read()
    return this.#read(() => serializing.run(this, undefined, take => (take(), read())))
  }

  decode<V, K>(
    { codec }: TableContext<V, K>,
    row: TransactionRow<Uint8Array, Uint8Array>,
  ): MaybePromise<TransactionRow<V, K>> {
    const decoded = codec.decode(row, this.#signal, this.client.committer.closed)
    if (!(decoded instanceof Promise)) return decoded
    void awaitedLater(decoded)
    return this.#read(() => decoded)
  }

  /** @throws INVALID_REQUEST if the attempt has ended */
  assertOpen(): void {
    if (this.#hasEnded)
      throw invalidRequest('the transaction has already ended: await everything inside it')
  }

  /**
   * Ends the attempt after its function has returned.
   * @returns the table fields of its commit; undefined if it involves no table
   * @throws INVALID_REQUEST if a read is still pending; CONFLICT if the log has lost what it may have read
   */
  end(): CommitRequest | undefined {
    this.#hasEnded = true
    this.#throwIfOutdated()
    if (this.client.committer.serializing.mustWait(this))
      throw invalidRequest(
        'the transaction was used after its function had returned: await everything inside it',
      )
    if (this.#pendingReads === 0) return this.#request(true)
    throw invalidRequest('the transaction function returned while a table read was still pending', {
      hint: 'nothing was written; await every tx.get and tx.list inside the function',
    })
  }

  /** Ends the attempt after its function has thrown. @returns the error if its reads fail validation */
  async abandon(): Promise<unknown> {
    if (!this.hasRead) return undefined
    this.#hasEnded = true
    return this.validate(this.#request(false) as CommitRequest).catch((error: unknown) => error)
  }

  /** Like `Committer.validate`. The request may have waited for a reconnect, so the history is checked afterwards. */
  async validate(request: CommitRequest): Promise<void> {
    await this.client.committer.validate(request, this.#signal)
    this.#throwIfOutdated()
  }

  /** Whether a commit or validation failed only because rows that the attempt has read have changed. */
  canRetry(error: unknown): boolean {
    if (!(error instanceof LogloomError) || error.code !== 'CONFLICT') return false
    const { table, check = 0, event } = error.details
    // The revision of a requirement is from the lost history in each attempt.
    if (event !== undefined)
      return [...this.#views.values()].every(view => view.requirements.length === 0)
    const view = this.#views.get(String(table))
    return view !== undefined && view.hasRead && Number(check) >= view.requirements.length
  }

  #throwIfOutdated(): void {
    const outdated = this.#findOutdatedError()
    if (outdated !== undefined) throw outdated
  }

  #findOutdatedError(): LogloomError | undefined {
    const { divergence } = this.client.connection
    if (divergence === undefined) return undefined
    if (divergence !== this.#divergence) {
      return findOutdatedError(this.#request(false) ?? {}, divergence)
    }
    const required = [...this.#views.values()].flatMap(view => view.requirements)
    return required.find(({ outdatedError }) => outdatedError)?.outdatedError
  }

  #request(withWrites: boolean): CommitRequest | undefined {
    // The broker reports the first failed check, and a failed requirement must not look like a conflict.
    const views = [...this.#views.values()].sort(
      (a, b) => b.requirements.length - a.requirements.length,
    )
    const tables = views.flatMap(view => view.toCommit(withWrites) ?? [])
    if (tables.length === 0) return undefined
    const leases = views.flatMap(view => view.requirements.flatMap(({ lease }) => lease ?? []))
    return { tables, ...(leases.length > 0 && { leases: [...new Set(leases)] }) }
  }

  #newView(table: string): TableView {
    const { committer, connection, revisions, rows } = this.client
    const [signal, timeoutMs] = [this.#signal, committer.stepTimeoutMs]
    const readPage = async (fields: Frame): Promise<Page> => {
      const page = await lookup(connection, { table, ...fields }, { signal, timeoutMs })
      for (const { revision } of page.rows) revisions.add(table, revision)
      return page
    }
    return new TableView(table, {
      row: key => this.#read(() => rows.read({ table, key, signal, timeoutMs })),
      page: fields => this.#read(() => readPage(fields)),
    })
  }

  async #read<T>(read: () => Promise<T>): Promise<T> {
    this.assertOpen()
    this.#pendingReads++
    this.pendingWrite?.setInFunction(false)
    try {
      return await read()
    } finally {
      if (--this.#pendingReads === 0) this.pendingWrite?.setInFunction(!this.#hasEnded)
    }
  }
}

/** The two phases of an attempt. */
export interface Phases<T, R> {
  /** Runs the application's function. */
  work(): T | PromiseLike<T>
  commit(result: T): Promise<R>
}

/** Runs attempts until one commits. After the delivery timeout, it starts no more and throws the last CONFLICT. */
export async function retryOnConflict<T, R>(
  client: TableClient,
  signal: AbortSignal | undefined,
  write: TransactionWrite | undefined,
  start: (attempt: Attempt) => Phases<T, R>,
): Promise<R> {
  const { clock } = client.connection
  const { deliveryTimeoutMs, closed } = client.committer
  const deadlineMs = clock.nowMs() + deliveryTimeoutMs
  for (let retries = 0; ; retries++) {
    const attempt = new Attempt(client, signal, write)
    const phases = start(attempt)
    let hasReturned = false
    let failure: unknown
    try {
      write?.setInFunction(true)
      const result = await phases.work()
      write?.setInFunction(false)
      // The error of a step counts as the function's own.
      if (attempt.deferred && attempt.hasRead) await attempt.deferred
      hasReturned = true
      return await phases.commit(result)
    } catch (error) {
      // The function's own error is never retried, even if it is a CONFLICT.
      failure = hasReturned ? error : await attempt.abandon()
      if (failure === undefined) throw error
    }
    const delayMs = fullJitterMs(retries, conflictBackoff, clock)
    if (!attempt.canRetry(failure) || clock.nowMs() + delayMs >= deadlineMs) throw failure
    await sleep(clock, delayMs, signal, closed)
    signal?.throwIfAborted()
    closed.throwIfAborted()
  }
}
