// A lease that renews itself (protocol.md 14.5).
//
// The broker counts the TTL from when it applies a renewal, and this class from when it sent it. So the holder gives up
// before the broker ends the lease.
//
// Ending a lease releases its locks, so the SDK ends one by itself only after their functions have returned:
//
//   event                          signal   renewals   `endLease`
//   the application calls `end`    aborts   stop       at once
//   a close, or a failed release   aborts   continue   after the functions
//   a renewal fails or is late     aborts   stop       after the functions; the broker may expire the lease earlier

import { hasCode, LogloomError } from '../../wire/errors.ts'
import { str } from '../../wire/frames/fields.ts'
import { warn } from '../../wire/index.ts'
import { tableLimits } from '../../wire/tables.ts'
import type { KnownOptions } from '../base/check-options.ts'
import { asLogloomError, closedError, notSentError } from '../base/failures.ts'
import { Notifier } from '../base/notifier.ts'
import { numberOption } from '../base/validate-number.ts'
import type { Connection } from '../connection/connection.ts'
import { controlRoute } from '../connection/control-link.ts'
import { limitPause } from '../connection/move-guards.ts'

export interface LeaseOptions {
  /** The lease ends after this long without a renewal: from 2,000 to 3,600,000. Default: 10,000. */
  readonly ttlMs?: number | undefined
  /** Cancels the request, not the lease. */
  readonly signal?: AbortSignal | undefined
}

export const leaseOptions: KnownOptions<LeaseOptions> = {
  call: 'lease',
  names: { ttlMs: true, signal: true },
  aliases: { ttl: 'ttlMs' },
}

/** Both clocks: the monotonic one stops while the machine is suspended, and the wall clock may be set back. */
interface Instant {
  readonly nowMs: number
  readonly wallMs: number
}

interface Grant {
  readonly id: string
  readonly ttlMs: number
  readonly sentAt: Instant
}

/** A lease that has no rows, and waits for the client's next lock. */
interface IdleLease {
  readonly lease: Lease
  readonly cancelTimer: () => void
}

const renewalsPerTtl = 3
const idleLeasesMax = 100

/** A client's leases. */
export class Leases {
  readonly #connection: Connection
  readonly #open = new Set<Lease>()
  /** The newest is last. */
  readonly #idle: IdleLease[] = []
  readonly #timeoutMs: number
  #isClosed = false

  /** @param timeoutMs how long a grant may take, including reconnects */
  constructor(connection: Connection, timeoutMs: number) {
    this.#connection = connection
    this.#timeoutMs = timeoutMs
    // The timers must not keep the process alive after a fatal error.
    connection.onLink(link => link ?? this.#dropIdle())
  }

  /** @throws CONNECTION_CLOSED once the client is closing */
  assertOpen(): void {
    if (this.#isClosed) throw closedError('client')
  }

  async grant(requestedMs: number | undefined, signal: AbortSignal | undefined): Promise<Lease> {
    const ttlMs = ttlOf(requestedMs)
    const granting = new AbortController()
    limitPause(this.#connection, ttlMs, granting.signal)
    return this.#request(ttlMs, signal).finally(() => granting.abort())
  }

  /** A live lease with this TTL from {@link keepIdle}, if there is one. */
  takeIdle(requestedMs: number | undefined): Lease | undefined {
    const ttlMs = ttlOf(requestedMs)
    const at = this.#idle.findLastIndex(
      ({ lease }) => lease.ttlMs === ttlMs && !lease.signal.aborted,
    )
    const [idle] = at < 0 ? [] : this.#idle.splice(at, 1)
    idle?.cancelTimer()
    return idle?.lease
  }

  /**
   * Keeps a lease that has no rows for the next lock, which saves a grant and an end. It is ended after one renewal
   * interval, so an unused one costs at most one more write.
   */
  keepIdle(lease: Lease): void {
    if (this.#isClosed || this.#idle.length === idleLeasesMax) return void abandon(lease)
    const cancelTimer = this.#connection.clock.schedule(lease.ttlMs / renewalsPerTtl, () => {
      this.#idle.splice(this.#idle.indexOf(idle), 1)
      void abandon(lease)
    })
    const idle = { lease, cancelTimer }
    this.#idle.push(idle)
  }

  async #request(ttlMs: number, signal: AbortSignal | undefined): Promise<Lease> {
    const connection = this.#connection
    const { clock } = connection
    const deadlineMs = clock.nowMs() + this.#timeoutMs
    let id: string | undefined
    for (;;) {
      const sentAt = instantOf(connection)
      const options = { signal, timeoutMs: deadlineMs - sentAt.nowMs, route: controlRoute }
      // Waiting for a connection may use up the TTL. A slow renewal is repeated only if the next would be too late.
      const elapsedMsMax = id === undefined ? ttlMs / renewalsPerTtl : ttlMs / 2
      try {
        // A lease whose response is lost has no rows, and expires.
        if (id === undefined)
          id = str(await connection.call('grantLease', { ttlMs }, options), 'lease')
        else await connection.call('renewLease', { lease: id }, options)
      } catch (error) {
        signal?.throwIfAborted()
        if (!hasCode(error, ['LEASE_EXPIRED'])) throw error
        id = undefined
      }
      this.assertOpen()
      if (id !== undefined && clock.nowMs() - sentAt.nowMs <= elapsedMsMax) {
        const lease: Lease = new Lease(connection, { id, ttlMs, sentAt }, () =>
          this.#open.delete(lease),
        )
        this.#open.add(lease)
        return lease
      }
      if (clock.nowMs() >= deadlineMs)
        throw notSentError(
          `the lease was not renewed within half its ttlMs of ${ttlMs}`,
          undefined,
          true,
        )
    }
  }

  /** Starts no more locks, and aborts those that are held. @returns a promise for each lease whose functions run */
  drain(): readonly Promise<void>[] {
    this.#isClosed = true
    this.#dropIdle()
    return [...this.#open].filter(Lease.isHeld).map(Lease.drain)
  }

  /** Ends all leases. Without a connection it does not wait, because they expire anyway. */
  async close(): Promise<void> {
    const ended = Promise.allSettled([...this.#open].map(Lease.close))
    if (this.#connection.link || this.#connection.moving) await ended
  }

  #dropIdle(): void {
    for (const { cancelTimer } of this.#idle.splice(0)) cancelTimer()
  }
}

/** A lease from {@link Client.lease}. Rows that were written with it are deleted when it ends. */
export class Lease {
  readonly id: string
  readonly ttlMs: number
  readonly #connection: Connection
  readonly #onEnded: () => void
  readonly #ended = new AbortController()
  /** Aborts when the renewals stop, which can be after `#ended`. */
  readonly #stopped = new AbortController()
  /** The number of running lock functions. */
  #holders = 0
  readonly #released = new Notifier()
  /** When the last acknowledged renewal was sent. */
  #renewedAt: Instant
  #cancelTimers = (): void => {}
  #ending: Promise<void> | undefined

  /** Use {@link Client.lease} instead. */
  constructor(connection: Connection, grant: Grant, onEnded: () => void) {
    this.id = grant.id
    this.ttlMs = grant.ttlMs
    this.#connection = connection
    this.#renewedAt = grant.sentAt
    limitPause(connection, grant.ttlMs, this.#stopped.signal)
    const stopListening = connection.onLink(link => {
      // The lease may have survived a loss without the rows that it protects.
      if (link?.divergence)
        this.#giveUp(`was given up: ${link.divergence.message}`, link.divergence)
      // Otherwise the broker reports this holder as disconnected until its next renewal. Nothing awaits the response.
      if (!this.#stopped.signal.aborted)
        link?.channel.send({ op: 'renewLease', id: 0, lease: this.id })
    })
    this.#onEnded = () => (stopListening(), onEnded())
    this.#schedule()
  }

  /** Used by locks. Keeps the SDK from ending the lease until the returned function is called. */
  static hold(lease: Lease): () => void {
    lease.#holders++
    return () => {
      lease.#holders--
      lease.#released.notify()
    }
  }

  /** Used by the SDK. Whether a lock's function is running. */
  static isHeld(this: void, lease: Lease): boolean {
    return lease.#holders > 0
  }

  /** Used by the SDK. Aborts the signal, and waits for the functions of the lease's locks. Renewals continue. */
  static async drain(this: void, lease: Lease): Promise<void> {
    lease.#abort('was ended')
    while (lease.#holders > 0) await lease.#released.wait()
  }

  /** Used by {@link Client.close}. Ends the lease, or lets it expire if a function has outlasted the close. */
  static close(this: void, lease: Lease): Promise<void> {
    if (lease.#holders > 0 && !lease.#stopped.signal.aborted) {
      warn(
        `a lock's function has outlasted client.close(), so the lock expires within its ttlMs of ${lease.ttlMs}: ` +
          'return when lock.signal aborts, or raise the timeoutMs of close',
        'LOGLOOM_MISTAKE',
      )
      lease.#giveUp('was ended')
    }
    return lease.end()
  }

  /**
   * Aborts with LEASE_EXPIRED when the lease ends or could not be renewed in time. Reading this property checks the
   * clock, so it is accurate right after a pause, before any timer has run.
   */
  get signal(): AbortSignal {
    this.#checkClock()
    return this.#ended.signal
  }

  /**
   * Ends the lease, which deletes its rows and releases its locks, even while their functions run. Idempotent.
   * @throws TIMEOUT if no broker responds within the TTL; the lease then expires
   */
  end(): Promise<void> {
    this.#stop('was ended')
    this.#ending ??= this.#revoke()
    return this.#ending
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.end()
  }

  #leftMs(): number {
    const { clock } = this.#connection
    const { nowMs, wallMs } = this.#renewedAt
    return this.ttlMs - Math.max(clock.nowMs() - nowMs, clock.wallMs() - wallMs)
  }

  #schedule(): void {
    const { clock } = this.#connection
    const leftMs = this.#leftMs()
    const renewInMs = leftMs - this.ttlMs + this.ttlMs / renewalsPerTtl
    const cancelRenewal = clock.schedule(Math.max(0, renewInMs), () => void this.#renew())
    const cancelExpiry = clock.schedule(Math.max(0, leftMs), () => this.#expire())
    this.#cancelTimers()
    this.#cancelTimers = () => (cancelRenewal(), cancelExpiry())
  }

  async #renew(): Promise<void> {
    this.#checkClock()
    const sentAt = instantOf(this.#connection)
    const options = { signal: this.#stopped.signal, timeoutMs: this.ttlMs, route: controlRoute }
    try {
      await this.#connection.call('renewLease', { lease: this.id }, options)
    } catch (error) {
      this.#giveUp(`could not be renewed: ${asLogloomError(error).message}`, error)
    }
    this.#checkClock()
    if (this.#stopped.signal.aborted) return
    this.#renewedAt = sentAt
    this.#schedule()
  }

  #checkClock(): void {
    if (this.#leftMs() <= 0) this.#expire()
  }

  #expire(): void {
    this.#giveUp(`was not renewed within its ttlMs of ${this.ttlMs}`, this.#connection.lastError)
  }

  #giveUp(what: string, cause?: unknown): void {
    if (this.#stopped.signal.aborted) return
    this.#ending = Promise.resolve()
    this.#stop(what, cause)
    // The broker may still hold the lease, for example after a restart. If this fails, it expires there too.
    Lease.drain(this)
      .then(() => this.#revoke())
      .catch(() => {})
  }

  #stop(what: string, cause?: unknown): void {
    this.#cancelTimers()
    this.#stopped.abort()
    this.#abort(what, cause)
  }

  #abort(what: string, cause?: unknown): void {
    if (this.#ended.signal.aborted) return
    this.#ended.abort(
      new LogloomError('LEASE_EXPIRED', `the lease ${what}`, { lease: this.id }, { cause }),
    )
  }

  async #revoke(): Promise<void> {
    const { id: lease, ttlMs: timeoutMs } = this
    const options = { timeoutMs, route: controlRoute }
    await this.#connection.call('endLease', { lease }, options).finally(this.#onEnded)
  }
}

/** Ends the lease once its locks' functions have returned. If that fails, it is no longer renewed, so it expires. */
export function abandon(lease: Lease): Promise<void> {
  return Lease.drain(lease)
    .then(() => lease.end())
    .catch(() => {})
}

function ttlOf(requestedMs: number | undefined): number {
  const { leaseTtlMsMin, leaseTtlMsMax } = tableLimits
  return numberOption('ttlMs', requestedMs, 10_000, leaseTtlMsMin, leaseTtlMsMax)
}

function instantOf({ clock }: Connection): Instant {
  return { nowMs: clock.nowMs(), wallMs: clock.wallMs() }
}
