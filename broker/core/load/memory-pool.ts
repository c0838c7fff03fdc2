// A share of the memory budget that connections reserve from before they allocate, and wait for if it is used up.
//
//   0 ───────── unproven clients ─────────┬── proven only ──┤ bytesMax      + an allowance for each client
//
// A client that never reads, or never finishes a request, looks like any other until it holds memory. Three rules keep
// hundreds of them from delaying the rest:
//
// - Each client has a small allowance, so a consumer at the tail does not queue behind large transfers.
// - A quarter of the pool is kept for proven clients, which have completed large transfers.
// - Unproven clients are served from both ends of their queue. The oldest cannot starve, and one that arrives after a
//   burst does not wait for all of it.
//
// The pool frees nothing itself. While it is under pressure, the gateway closes the clients that make no progress.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { runSoon } from '../../../loglets/ports/timers.ts'

/** What a client may hold although the pool is used up: two reads from its socket. */
export const allowanceBytes = 128 << 10
const unprovenShare = 3 / 4
/** All allowances together, as a fraction of the pool. */
const allowancesShare = 1 / 2

/** One connection's part of a pool. Only the pool changes it. */
export class PoolClient {
  bytes = 0
  isProven = false
}

interface Waiter {
  readonly client: PoolClient
  readonly bytes: number
  readonly onGranted: () => void
}

export class MemoryPool {
  readonly bytesMax: number
  private readonly clock: Clock
  private heldBytes = 0
  private unprovenBytes = 0
  /** The part of `heldBytes` that is within the clients' allowances. */
  private allowedBytes = 0
  private readonly small: Waiter[] = []
  private readonly proven: Waiter[] = []
  private readonly unproven: Waiter[] = []
  private isProvenNext = true
  private isNewestNext = true
  private isScheduled = false

  constructor(bytesMax: number, clock: Clock) {
    this.bytesMax = bytesMax
    this.clock = clock
  }

  get waiting(): number {
    return this.small.length + this.proven.length + this.unproven.length
  }

  /** True if clients are waiting, or hold more than they could have reserved. */
  get isUnderPressure(): boolean {
    return this.waiting > 0 || this.heldBytes > this.bytesMax
  }

  /** True while so much is free that callers need not work out exactly what they will use. */
  get isAmple(): boolean {
    return this.heldBytes <= this.bytesMax / 4 && this.waiting === 0
  }

  /** Counts memory that is already in use, whatever the limit. `bytes` is negative when it is released. */
  add(client: PoolClient, bytes: number): void {
    this.allowedBytes -= Math.min(client.bytes, allowanceBytes)
    client.bytes += bytes
    this.allowedBytes += Math.min(client.bytes, allowanceBytes)
    this.heldBytes += bytes
    if (!client.isProven) this.unprovenBytes += bytes
    if (bytes < 0) this.grantSoon()
  }

  prove(client: PoolClient): void {
    if (client.isProven) return
    client.isProven = true
    this.unprovenBytes -= client.bytes
    this.grantSoon()
  }

  /** Whether the client may {@link add} `bytes` now. */
  hasCapacity(client: PoolClient, bytes: number): boolean {
    const queue = this.queueFor(client, bytes)
    if (queue.length > 0) return false
    if (queue === this.small) return this.fitsAllowances(bytes)
    const isEligible = client.isProven || this.fitsUnproven(bytes)
    return isEligible && this.fits(bytes) && this.nextLarge() === undefined
  }

  /** Adds `bytes` once they are free, and then calls `onGranted`. @returns a function that stops waiting */
  wait(client: PoolClient, bytes: number, onGranted: () => void): () => void {
    const waiter = { client, bytes, onGranted }
    const queue = this.queueFor(client, bytes)
    queue.push(waiter)
    this.grantSoon()
    return () => {
      const at = queue.indexOf(waiter)
      if (at >= 0) queue.splice(at, 1)
      this.grantSoon()
    }
  }

  private queueFor(client: PoolClient, bytes: number): Waiter[] {
    if (client.bytes + bytes <= allowanceBytes) return this.small
    return client.isProven ? this.proven : this.unproven
  }

  /** A reservation of any size starts once half of the pool is free, so that none waits forever. */
  private neededBytes(bytes: number): number {
    return Math.min(bytes, this.bytesMax / 2)
  }

  private fits(bytes: number): boolean {
    return this.heldBytes + this.neededBytes(bytes) <= this.bytesMax
  }

  private fitsUnproven(bytes: number): boolean {
    return this.unprovenBytes + this.neededBytes(bytes) <= this.bytesMax * unprovenShare
  }

  private fitsAllowances(bytes: number): boolean {
    return this.allowedBytes + bytes <= this.bytesMax * allowancesShare || this.fits(bytes)
  }

  /** The waiter that gets the next free memory. */
  private nextLarge(): Waiter | undefined {
    const [proven] = this.proven
    const unproven = this.unproven.at(this.isNewestNext ? -1 : 0)
    if (unproven === undefined || !this.fitsUnproven(unproven.bytes)) return proven
    return this.isProvenNext ? (proven ?? unproven) : unproven
  }

  /** Not immediately: a response releases its reservation just before it is counted as output. */
  private grantSoon(): void {
    if (this.isScheduled || this.waiting === 0) return
    this.isScheduled = true
    runSoon(this.clock, () => {
      this.isScheduled = false
      for (let next = this.takeNext(); next !== undefined; next = this.takeNext()) {
        this.add(next.client, next.bytes)
        next.onGranted()
      }
    })
  }

  private takeNext(): Waiter | undefined {
    const [small] = this.small
    if (small !== undefined && this.fitsAllowances(small.bytes)) return this.small.shift()
    const large = this.nextLarge()
    if (large === undefined || !this.fits(large.bytes)) return undefined
    this.isProvenNext = large !== this.proven[0]
    if (!this.isProvenNext) return this.proven.shift()
    this.isNewestNext = !this.isNewestNext
    return large === this.unproven[0] ? this.unproven.shift() : this.unproven.pop()
  }
}
