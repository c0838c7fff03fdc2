// One client's part of the memory for responses. A response is reserved before it is built, and counted until it is
// sent. The client's own reservations are granted in FIFO order.

import { LogloomError } from '../../../wire/errors.ts'
import { withoutStack } from '../host/without-stack.ts'
import type { MemoryBudget } from './memory-budget.ts'
import { allowanceBytes, PoolClient } from './memory-pool.ts'

/** The memory reserved for a response. */
export interface Reservation {
  reservedBytes: number
}

/** Memory for one caller's responses. */
export interface ResponseBudget {
  /**
   * Reserves `bytes`. Returns undefined if granted immediately, otherwise a promise, which rejects with
   * CONNECTION_CLOSED if the client disconnects first.
   */
  reserve(call: Reservation, bytes: number): Promise<void> | undefined
  /** Releases everything except `needed`. */
  release(call: Reservation, needed?: number): void
  /** Whether the broker has `bytes` for this caller now. If not, a smaller reservation may avoid the wait. */
  hasCapacity(bytes: number): boolean
}

/** The connection's own limit on its output. */
export interface SendBuffer {
  /** Whether a response of `bytes` may be built while others have `reservedBytes`. */
  hasCapacity(reservedBytes: number, bytes: number): boolean
  /** Whether the client has read more than the kernel's buffers could hold. */
  readonly isProven: boolean
}

interface Waiter {
  readonly holder: Reservation
  readonly bytes: number
  readonly resolve: () => void
  readonly reject: (error: LogloomError) => void
}

/** For responses that the broker consumes itself. */
const noSendBuffer: SendBuffer = { hasCapacity: () => true, isProven: true }

export class ResponseMemory implements ResponseBudget {
  private readonly budget: MemoryBudget
  private readonly buffer: SendBuffer
  private readonly client = new PoolClient()
  private reservedBytes = 0
  private waiters: Waiter[] | undefined
  /** Set while the first waiter is queued in the pool. */
  private stopWaiting: (() => void) | undefined
  private isEnded = false

  constructor(budget: MemoryBudget, buffer = noSendBuffer) {
    this.budget = budget
    this.buffer = buffer
  }

  /** True if others are waiting for memory, and this client has reserved more than its allowance. */
  get isBlocking(): boolean {
    return this.reservedBytes > allowanceBytes && this.budget.responses.waiting > 0
  }

  /** Counts memory that is already in use. `bytes` is negative when it is released. */
  add(kind: 'output' | 'reserved', bytes: number): void {
    this.budget.add(kind, bytes)
    this.budget.responses.add(this.client, bytes)
  }

  hasCapacity(bytes: number): boolean {
    const { responses } = this.budget
    if (!this.client.isProven && this.buffer.isProven) responses.prove(this.client)
    return responses.hasCapacity(this.client, bytes)
  }

  /** Adds `bytes` as reserved once the broker has them. @returns a function that stops waiting */
  wait(bytes: number, onGranted: () => void): () => void {
    return this.budget.responses.wait(this.client, bytes, () => {
      this.budget.add('reserved', bytes)
      onGranted()
    })
  }

  reserve(holder: Reservation, bytes: number): Promise<void> | undefined {
    if (this.waiters === undefined && this.fitsBuffer(bytes) && this.hasCapacity(bytes)) {
      this.add('reserved', bytes)
      this.assign(holder, bytes)
      return undefined
    }
    if (this.isEnded) return Promise.reject(closed())
    return new Promise((resolve, reject) => {
      this.waiters ??= []
      this.waiters.push({ holder, bytes, resolve, reject })
      this.grant()
    })
  }

  release(holder: Reservation, keepBytes = 0): void {
    if (holder.reservedBytes <= keepBytes) return
    const bytes = keepBytes - holder.reservedBytes
    this.add('reserved', bytes)
    this.assign(holder, bytes)
    this.grant()
  }

  /** Call when the send buffer has more capacity. */
  grant(): void {
    for (let next = this.waiters?.[0]; next !== undefined; next = this.waiters?.[0]) {
      if (this.stopWaiting !== undefined || !this.fitsBuffer(next.bytes)) return
      if (this.hasCapacity(next.bytes)) {
        this.add('reserved', next.bytes)
        this.resolveFirst()
      } else this.stopWaiting = this.wait(next.bytes, () => this.onGranted())
    }
  }

  /** Rejects the waiting reservations, so that no response is built for a client that is gone. */
  end(): void {
    const { waiters = [] } = this
    this.isEnded = true
    this.waiters = undefined
    this.stopWaiting?.()
    this.stopWaiting = undefined
    for (const { reject } of waiters) reject(closed())
  }

  private fitsBuffer(bytes: number): boolean {
    return this.isEnded || this.buffer.hasCapacity(this.reservedBytes, bytes)
  }

  private onGranted(): void {
    this.stopWaiting = undefined
    this.resolveFirst()
    this.grant()
  }

  private resolveFirst(): void {
    const { holder, bytes, resolve } = (this.waiters as Waiter[]).shift() as Waiter
    if (this.waiters?.length === 0) this.waiters = undefined
    this.assign(holder, bytes)
    resolve()
  }

  private assign(holder: Reservation, bytes: number): void {
    holder.reservedBytes += bytes
    this.reservedBytes += bytes
  }
}

function closed(): LogloomError {
  return withoutStack(() => new LogloomError('CONNECTION_CLOSED', 'the client has disconnected'))
}
