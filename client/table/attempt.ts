// Optimistic concurrency control for the tables of a transaction (Kung and Robinson).
//
// An attempt reads without locks, buffers its writes, and commits them together with checks of what it has read. If a
// row has changed, nothing is written and a new attempt starts. An attempt that is going to fail may see rows from
// different moments, so its checks are also tested if it throws or writes nothing.

import { fullJitterMs } from '../../wire/async/backoff.ts'
import { type Frame, LogloomError } from '../../wire/index.ts'
import { sleep } from '../base/clock.ts'
import { invalidRequest } from '../base/failures.ts'
import type { CommitRequest } from './commit-request.ts'
import type { TableClient } from './context.ts'
import { lookup, type Page } from './lookup.ts'
import { TableView } from './table-view.ts'

const conflictBackoff = { baseMs: 2, maxMs: 250 }

export class Attempt {
  readonly client: TableClient
  readonly #signal: AbortSignal | undefined
  readonly #views = new Map<string, TableView>()
  #pendingReads = 0
  #hasEnded = false

  constructor(client: TableClient, signal: AbortSignal | undefined) {
    this.client = client
    this.#signal = signal
  }

  get hasRead(): boolean {
    return [...this.#views.values()].some(({ hasRead }) => hasRead)
  }

  /** @throws INVALID_REQUEST if the attempt has ended */
  view(table: string): TableView {
    this.assertOpen()
    const view = this.#views.get(table) ?? new TableView(table, fields => this.#lookup(fields))
    this.#views.set(table, view)
    return view
  }

  /** @throws INVALID_REQUEST if the attempt has ended */
  assertOpen(): void {
    if (this.#hasEnded)
      throw invalidRequest('the transaction has already ended: await everything inside it')
  }

  /**
   * Ends the attempt after its function has returned.
   * @returns the table fields of its commit; undefined if it involves no table
   * @throws INVALID_REQUEST if a read is still pending
   */
  end(): CommitRequest | undefined {
    this.#hasEnded = true
    if (this.#pendingReads === 0) return this.#request(true)
    throw invalidRequest('the transaction function returned while a table read was still pending', {
      hint: 'nothing was written; await every tx.get and tx.list inside the function',
    })
  }

  /** Ends the attempt after its function has thrown. @throws CONFLICT if the rows that it has read have changed */
  async abandon(): Promise<void> {
    if (!this.hasRead) return
    this.#hasEnded = true
    await this.client.committer.validate(this.#request(false) as CommitRequest, this.#signal)
  }

  /** Whether a commit or validation failed only because rows that the attempt has read have changed. */
  canRetry(error: unknown): boolean {
    if (!(error instanceof LogloomError) || error.code !== 'CONFLICT') return false
    const { table, check = 0 } = error.details
    const view = this.#views.get(String(table))
    return view !== undefined && view.hasRead && Number(check) >= view.requirements.length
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

  async #lookup(fields: Frame): Promise<Page> {
    this.assertOpen()
    this.#pendingReads++
    try {
      return await lookup(this.client.connection, fields, this.#signal)
    } finally {
      this.#pendingReads--
    }
  }
}

/**
 * Runs attempts until one commits. After the delivery timeout, it starts no more and throws the last CONFLICT.
 * @param work runs the application's function, and resolves with a function that commits the attempt
 */
export async function retryOnConflict<R>(
  client: TableClient,
  signal: AbortSignal | undefined,
  work: (attempt: Attempt) => Promise<() => Promise<R>>,
): Promise<R> {
  const { clock } = client.connection
  const { deliveryTimeoutMs, closed } = client.committer
  const deadlineMs = clock.nowMs() + deliveryTimeoutMs
  for (let retries = 0; ; retries++) {
    const attempt = new Attempt(client, signal)
    let thrown: unknown
    try {
      const commit = await work(attempt).catch((error: unknown) => void (thrown = error))
      if (commit) return await commit()
      await attempt.abandon()
    } catch (error) {
      const delayMs = fullJitterMs(retries, conflictBackoff, clock)
      if (!attempt.canRetry(error) || clock.nowMs() + delayMs >= deadlineMs) throw error
      await sleep(clock, delayMs, signal, closed)
      signal?.throwIfAborted()
      closed.throwIfAborted()
      continue
    }
    // Outside the try block, because the function's own error is never retried, even if it is a CONFLICT.
    throw thrown
  }
}
