// A lease that renews itself (protocol.md 14.5).
//
// The broker counts the TTL from when it applies a renewal, and this class from when it sent it. So the holder gives up
// before the broker ends the lease.

import { LogloomError } from '../../wire/errors.ts'
import { str } from '../../wire/frames/fields.ts'
import { featureHints } from '../../wire/hints/client-hints.ts'
import { tableLimits } from '../../wire/tables.ts'
import type { KnownOptions } from '../base/check-options.ts'
import { asLogloomError, closedError } from '../base/failures.ts'
import { numberOption } from '../base/validate-number.ts'
import { explainUnknownOp } from '../commit/commit-request.ts'
import type { Connection } from '../connection/connection.ts'
import { limitPause } from '../connection/move-guards.ts'

export interface LeaseOptions {
  /** The lease ends after this long without a renewal: from 2,000 to 3,600,000. Default: 10,000. */
  readonly ttlMs?: number
  /** Cancels the request, not the lease. */
  readonly signal?: AbortSignal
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

const renewalsPerTtl = 3

/** A client's leases. */
export class Leases {
  readonly #connection: Connection
  readonly #open = new Set<Lease>()
  #isClosed = false

  constructor(connection: Connection) {
    this.#connection = connection
  }

  async grant(requestedMs: number | undefined, signal: AbortSignal | undefined): Promise<Lease> {
    const { leaseTtlMsMin, leaseTtlMsMax } = tableLimits
    const ttlMs = numberOption('ttlMs', requestedMs, 10_000, leaseTtlMsMin, leaseTtlMsMax)
    const granting = new AbortController()
    limitPause(this.#connection, ttlMs, granting.signal)
    return this.#request(ttlMs, signal).finally(() => granting.abort())
  }

  async #request(ttlMs: number, signal: AbortSignal | undefined): Promise<Lease> {
    const connection = this.#connection
    let sentAt = instantOf(connection)
    // A lease whose response is lost has no rows, and expires.
    const granted = connection.call('grantLease', { ttlMs }, { signal }).catch(explainUnknownOp)
    const id = str(await granted, 'lease')
    // Waiting for a connection may have used up the TTL.
    if (connection.clock.nowMs() - sentAt.nowMs > ttlMs / renewalsPerTtl) {
      sentAt = instantOf(connection)
      await connection.call('renewLease', { lease: id }, { signal })
    }
    if (this.#isClosed) throw closedError('client')
    const lease: Lease = new Lease(connection, { id, ttlMs, sentAt }, () =>
      this.#open.delete(lease),
    )
    this.#open.add(lease)
    return lease
  }

  /** Ends all leases. Without a connection it does not wait, because they expire anyway. */
  async close(): Promise<void> {
    this.#isClosed = true
    const ended = Promise.allSettled([...this.#open].map(lease => lease.end()))
    if (this.#connection.link || this.#connection.moving) await ended
  }
}

/** A lease from {@link Client.lease}. Rows that were written with it are deleted when it ends. */
export class Lease {
  readonly id: string
  readonly ttlMs: number
  readonly #connection: Connection
  readonly #onEnded: () => void
  readonly #ended = new AbortController()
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
    limitPause(connection, grant.ttlMs, this.#ended.signal)
    // The lease may have survived a loss without the rows that it protects.
    const stopListening = connection.onLink(link => {
      if (link?.divergence)
        this.#giveUp(`was given up: ${link.divergence.message}`, link.divergence)
    })
    this.#onEnded = () => (stopListening(), onEnded())
    this.#schedule()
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
   * Ends the lease, which deletes its rows. Idempotent.
   * @throws TIMEOUT if no broker responds within the TTL; the lease then expires
   */
  end(): Promise<void> {
    this.#ending ??= this.#end('was ended')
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
    const sentAt = instantOf(this.#connection)
    const options = { signal: this.signal, timeoutMs: this.ttlMs }
    try {
      await this.#connection.call('renewLease', { lease: this.id }, options)
    } catch (error) {
      this.#giveUp(`could not be renewed: ${asLogloomError(error).message}`, error)
    }
    if (this.signal.aborted) return
    this.#renewedAt = sentAt
    this.#schedule()
  }

  #checkClock(): void {
    if (this.#leftMs() <= 0) this.#expire()
  }

  #expire(): void {
    this.#giveUp(`was not renewed within its ttlMs of ${this.ttlMs}`, this.#connection.lastError)
  }

  #giveUp(what: string, cause: unknown): void {
    if (this.#ended.signal.aborted) return
    this.#ending = Promise.resolve()
    // The broker may still hold the lease, for example after a restart. If this fails, it expires there too.
    this.#end(what, cause).catch(() => {})
  }

  async #end(what: string, cause?: unknown): Promise<void> {
    const { id: lease, ttlMs: timeoutMs } = this
    this.#cancelTimers()
    this.#ended.abort(
      new LogloomError(
        'LEASE_EXPIRED',
        `the lease ${what}`,
        { lease },
        { cause, hint: featureHints.LEASE_EXPIRED },
      ),
    )
    await this.#connection.call('endLease', { lease }, { timeoutMs }).finally(this.#onEnded)
  }
}

function instantOf({ clock }: Connection): Instant {
  return { nowMs: clock.nowMs(), wallMs: clock.wallMs() }
}
