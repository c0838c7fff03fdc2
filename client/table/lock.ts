// Locks and leader election. A lock is a row with a lease: put if absent, or else watch until it is gone and try again.
// The row's revision is the fencing token. Locks are neither fair nor reentrant.
//
// Only one of a client's waiters for a key watches it, and the broker wakes one such watch per release. Mutual
// exclusion depends on neither: the conditional put alone decides.

import { abortable, linkSignals, onFirstAbort } from '../../wire/async/abortable.ts'
import { hasCode, invalidRequest } from '../../wire/errors.ts'
import { classifyFailure } from '../../wire/failure-kind.ts'
import { callLockFunction, LogloomError, warn } from '../../wire/index.ts'
import { compareKeys } from '../../wire/tables.ts'
import { checkOptions, type KnownOptions } from '../base/check-options.ts'
import { sleep } from '../base/clock.ts'
import { asLogloomError, closedError, isMissingTopic, isTransient } from '../base/failures.ts'
import type { MaybePromise } from '../base/maybe-promise.ts'
import { numberOption } from '../base/validate-number.ts'
import { typeName } from '../base/values.ts'
import { quoteKey } from '../commit/commit-request.ts'
import type { UnitResult } from '../producer/merged-request.ts'
import { type Requirement, requirements, type TableContext } from './context.ts'
import { abandon, Lease } from './lease.ts'
import { lookup } from './lookup.ts'
import { encodeKey, RowCodec } from './row.ts'
import { watchRows } from './watch.ts'

/** A lock while it is held. Pass it to `tx.require` to fence a transaction. */
export interface Lock {
  /** The fencing token, which is higher for each later holder. */
  readonly token: number
  /** Aborts when the lock is lost or released. Like {@link Lease.signal}, reading it checks the clock. */
  readonly signal: AbortSignal
}

export interface TryLockOptions<V = string> {
  /** The TTL of the lock's own lease: how long a crashed holder keeps the lock. Default: 10,000. */
  readonly ttlMs?: number | undefined
  /** Uses this lease instead. If only its end can release the lock, it is ended after its other locks' functions. */
  readonly lease?: Lease
  /** The row's value, such as a leader's address. Default: the JSON text `null`. */
  readonly value?: V
  /** Stops acquiring the lock. It has no effect once the function runs. */
  readonly signal?: AbortSignal | undefined
}

export interface LockOptions<V = string> extends TryLockOptions<V> {
  /** Throws TIMEOUT if the lock is not acquired in this time. Default: no limit. */
  readonly timeoutMs?: number | undefined
}

export type TryLockResult<R> =
  | { readonly acquired: true; readonly result: R }
  | { readonly acquired: false; readonly result?: never }

export const tryLockOptions: KnownOptions<TryLockOptions> = {
  call: 'table.tryLock',
  names: { ttlMs: true, lease: true, value: true, signal: true },
  aliases: { ttl: 'ttlMs', timeout: 'timeoutMs' },
}
export const lockOptions: KnownOptions<LockOptions> = {
  ...tryLockOptions,
  call: 'table.lock',
  names: { ...tryLockOptions.names, timeoutMs: true },
}

interface LockRow extends Requirement {
  readonly topicId: number
  readonly revision: number
}

interface Acquisition {
  readonly row: LockRow
  readonly lease: Lease
}

/** A holder starts to watch its row only after this time, because most locks are released sooner. */
const watchDelayMs = 20
const defaultValue = new TextEncoder().encode('null')
/** For each lease, the puts of the locks that are being acquired or held with it. */
const putsByLease = new WeakMap<Lease, Set<Promise<LockRow>>>()

/** One call of {@link Table.lock} or {@link Table.tryLock}. */
export class LockRequest<V, K, R> {
  readonly #context: TableContext<V, K>
  readonly #key: Uint8Array
  /** It is bytes from the first attempt on. */
  #value: MaybePromise<Uint8Array>
  readonly #work: (lock: Lock) => R | PromiseLike<R>
  readonly #options: LockOptions<unknown>
  #lastPut: Promise<LockRow> | undefined
  /** The attempt's lease once it is known to have no row, so that it can serve another lock. */
  #emptyLease: Lease | undefined

  /** @throws INVALID_REQUEST, LIMIT_EXCEEDED, CONNECTION_CLOSED */
  constructor(
    context: TableContext<V, K>,
    key: K,
    work: (lock: Lock) => R | PromiseLike<R>,
    options: LockOptions<unknown>,
    known: KnownOptions,
  ) {
    checkOptions(known, options)
    const { lease, ttlMs, value } = options
    if (typeof work !== 'function')
      throw invalidRequest(`${known.call} expects a function, not ${typeName(work)}`)
    if (lease !== undefined && (ttlMs !== undefined || !(lease instanceof Lease)))
      throw invalidRequest('a lock takes either ttlMs or the awaited result of client.lease()', {
        field: 'lease',
      })
    context.committer.assertOpen()
    this.#context = context
    this.#key = encodeKey(key)
    this.#value = value === undefined ? defaultValue : context.codec.encodeValue(value)
    this.#work = work
    this.#options = options
  }

  async run(): Promise<R> {
    const timeoutMs = numberOption('timeoutMs', this.#options.timeoutMs, Infinity, 1)
    const timeout = this.#startTimeout(
      timeoutMs,
      'its timeoutMs',
      'another client holds it, or the broker is unreachable: wait longer, or use tryLock',
    )
    const { signal, lease } = this.#options
    const stop = linkSignals(signal, lease?.signal, timeout.signal)
    try {
      const { waiters, name } = this.#context
      const acquired =
        (await this.#acquire(stop.signal)) ??
        (await waiters.run(name, this.#key, () => this.#wait(stop.signal), stop.signal))
      return await this.#runWith(acquired, stop.signal)
    } finally {
      timeout.cancel()
      stop.release()
    }
  }

  async tryRun(signal: AbortSignal | undefined): Promise<TryLockResult<R>> {
    const timeout = this.#startTimeout(
      this.#context.connection.requestTimeoutMs,
      'the requestTimeoutMs',
      'the broker is unreachable or slow: try again, or use lock',
    )
    const stop = linkSignals(signal, timeout.signal)
    const acquired = await this.#acquire(stop.signal).finally(() => {
      timeout.cancel()
      stop.release()
    })
    if (acquired === undefined) return { acquired: false }
    return { acquired: true, result: await this.#runWith(acquired, signal) }
  }

  #startTimeout(ms: number, option: string, hint: string) {
    const timeout = new AbortController()
    const cancel = this.#context.connection.clock.schedule(ms, () => {
      const message = `${this.#name} was not acquired within ${option} of ${ms}`
      timeout.abort(new LogloomError('TIMEOUT', message, { outcome: 'not-written' }, { hint }))
    })
    return { signal: timeout.signal, cancel }
  }

  async #wait(signal: AbortSignal): Promise<Acquisition> {
    for (;;) {
      await this.#untilChange(undefined, signal)
      const acquired = await this.#acquire(signal)
      if (acquired !== undefined) return acquired
    }
  }

  /**
   * Repeats the attempts that an outage ends, until `signal` aborts.
   * @returns undefined if the lock is taken
   */
  async #acquire(signal: AbortSignal): Promise<Acquisition | undefined> {
    const { committer, connection, leases } = this.#context
    const { clock, retries } = connection
    if (this.#value instanceof Promise)
      this.#value = await abortable(this.#value, signal, committer.closed)
    for (let attempt = 0; ; attempt++) {
      try {
        return await this.#attempt(signal)
      } catch (error) {
        signal.throwIfAborted()
        committer.assertOpen()
        leases.assertOpen()
        const hasOwnLeaseExpired = !this.#options.lease && hasCode(error, ['LEASE_EXPIRED'])
        if (!hasOwnLeaseExpired && !isTransient(error)) throw error
        if (attempt === 0)
          warn(`cannot acquire ${this.#name}, retrying: ${String(error)}`, 'LOGLOOM_CONNECTION')
        await sleep(clock, retries.delayMs(attempt), signal, committer.closed)
      }
    }
  }

  async #attempt(signal: AbortSignal | undefined): Promise<Acquisition | undefined> {
    const { ttlMs, lease: given } = this.#options
    signal?.throwIfAborted()
    const { leases } = this.#context
    const lease = given ?? leases.takeIdle(ttlMs) ?? (await leases.grant(ttlMs, signal))
    this.#emptyLease = undefined
    let row: LockRow | undefined
    try {
      row = await this.#put(lease, signal)
      return row && { row, lease }
    } finally {
      if (row === undefined) await this.#endAttempt(lease, signal)
    }
  }

  async #runWith({ row, lease }: Acquisition, signal: AbortSignal | undefined): Promise<R> {
    try {
      return await this.#hold(row, lease)
    } finally {
      await this.#endAttempt(lease, signal)
    }
  }

  async #endAttempt(lease: Lease, signal: AbortSignal | undefined): Promise<void> {
    if (this.#lastPut !== undefined) putsByLease.get(lease)?.delete(this.#lastPut)
    if (lease === this.#options.lease) return
    if (lease === this.#emptyLease && !lease.signal.aborted)
      return this.#context.leases.keepIdle(lease)
    const ended = abandon(lease)
    // After an abort, the log may be too slow to wait for.
    if (signal?.aborted !== true) await ended
  }

  /** @returns undefined if the lock is taken */
  async #put(lease: Lease, signal: AbortSignal | undefined): Promise<LockRow | undefined> {
    const { committer, name: table } = this.#context
    const key = this.#key
    committer.assertOpen()
    lease.signal.throwIfAborted()
    const writes = [{ key, value: this.#value as Uint8Array, lease: lease.id }]
    const put = committer
      .commit({ tables: [{ table, checks: [{ key, revision: null }], writes }] })
      .then(({ tables }) => {
        const { topicId, revision } = tables[0] as UnitResult['tables'][number]
        return { table, topicId, key, revision, lease: lease.id }
      })
    this.#lastPut = put
    putsByLease.set(lease, (putsByLease.get(lease) ?? new Set()).add(put))
    try {
      const row = await abortable(put, signal, lease.signal)
      // The lease may have run out while the response was on its way.
      lease.signal.throwIfAborted()
      this.#context.revisions.add(table, row.revision)
      return row
    } catch (error) {
      // The put may still take effect, and nobody would release that row.
      void put.then<unknown, unknown>(
        row => this.#release(row, lease),
        (cause: unknown) => isInDoubt(asLogloomError(cause)) && abandon(lease),
      )
      if (!hasCode(error, ['CONFLICT']) || error === signal?.reason) throw error
      this.#emptyLease = lease
      return undefined
    }
  }

  async #hold(row: LockRow, lease: Lease): Promise<R> {
    const ended = new AbortController()
    const lock: Lock = {
      token: row.revision,
      get signal() {
        if (lease.signal.aborted) ended.abort(lease.signal.reason)
        return ended.signal
      },
    }
    requirements.set(lock, row)
    const end = (reason: unknown): void => void (lock.signal.aborted || ended.abort(reason))
    const unsubscribe = onFirstAbort([lease.signal], end)
    const cancelWatch = this.#context.connection.clock.schedule(watchDelayMs, () => {
      this.#untilChange(row.revision, ended.signal).then(() => end(this.#lostError()), end)
    })
    let result: R
    let lost: unknown
    const onReturned = Lease.hold(lease)
    try {
      this.#context.leases.assertOpen()
      lock.signal.throwIfAborted()
      result = await callLockFunction(() => this.#work(lock))
      lock.signal.throwIfAborted()
    } finally {
      cancelWatch()
      onReturned()
      unsubscribe()
      end(new LogloomError('LEASE_EXPIRED', `${this.#name} was released`))
      lost = await this.#release(row, lease)
    }
    if (lost !== undefined) throw lost
    return result
  }

  /** Deletes the row, unless it has changed. Never rejects. @returns the reason if the lock had been lost */
  async #release(row: LockRow, lease: Lease): Promise<LogloomError | undefined> {
    const { table, topicId, key, revision } = row
    if (lease.signal.aborted) return undefined
    const tables = [{ table, topicId, checks: [{ key, revision }], writes: [{ key }] }]
    try {
      await abortable(this.#context.committer.commit({ tables, leases: [lease.id] }), lease.signal)
      this.#emptyLease = lease
    } catch (error) {
      if (hasCode(error, ['CONFLICT']) && lease === this.#options.lease)
        await this.#releaseRewritten(row, lease).catch(() => void abandon(lease))
      if (hasCode(error, ['CONFLICT']) || isMissingTopic(error)) return this.#lostError()
      // The lease's own signal says only that the response took too long.
      if (hasCode(error, ['LEASE_EXPIRED']) && error !== lease.signal.reason) return error
      void abandon(lease)
    }
    return undefined
  }

  /**
   * After a forced trim, the broker puts rows again, with their leases. Such a row has a new revision but no holder, so
   * it would block the lock until the caller's lease ends.
   */
  async #releaseRewritten(row: LockRow, lease: Lease): Promise<void> {
    const { connection, committer } = this.#context
    const { table, key } = row
    try {
      const { topicId, rows, hasLease } = await lookup(
        connection,
        { table, key, lease: lease.id },
        { signal: lease.signal, timeoutMs: committer.stepTimeoutMs },
      )
      const [found] = rows
      if (
        !hasLease ||
        topicId !== row.topicId ||
        found === undefined ||
        compareKeys(found.value, this.#value as Uint8Array) !== 0
      )
        return
      // The row may instead belong to a later call with the same lease.
      const puts = putsByLease.get(lease) ?? new Set<Promise<LockRow>>()
      for (const put of await Promise.allSettled(puts)) {
        const other = put.status === 'fulfilled' ? put.value : row
        if (
          other.topicId === topicId &&
          other.revision > row.revision &&
          compareKeys(other.key, key) === 0
        )
          return
      }
      const checks = [{ key, revision: found.revision }]
      await abortable(
        committer.commit({ tables: [{ table, topicId, checks, writes: [{ key }] }] }),
        lease.signal,
      )
    } catch (error) {
      if (!hasCode(error, ['CONFLICT']) && !isMissingTopic(error)) throw error
    }
  }

  /** Watches the row until it no longer has the revision `held`. Without one, waits its turn until there is no row. */
  async #untilChange(held: number | undefined, signal: AbortSignal): Promise<void> {
    // Other holders' values need not suit this handle's codec.
    const codec = new RowCodec<Uint8Array, Uint8Array>(this.#context.name, { as: 'bytes' })
    const request = { key: this.#key, ...(held === undefined && { queued: true, notify: true }) }
    for await (const { rows } of watchRows({ ...this.#context, codec }, request, signal)) {
      const [row] = rows.values()
      if (held === undefined ? row === undefined : row?.revision !== held) return
    }
    throw closedError('client')
  }

  get #name(): string {
    return `lock ${quoteKey(this.#key)} in ${this.#context.name}`
  }

  #lostError(): LogloomError {
    const message = `${this.#name} was lost: its row was deleted or overwritten`
    const details = { table: this.#context.name }
    return new LogloomError('CONFLICT', message, details, { hint: 'acquire the lock again' })
  }
}

function isInDoubt(error: LogloomError): boolean {
  return classifyFailure(error) === 'doubt' && error.details['outcome'] !== 'not-written'
}
