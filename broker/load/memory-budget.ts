// Tracks the bytes that the process holds for its clients against one budget (docs/reference/operations.md, "Under
// load").
//
//   0 ────────────── soft ──────────── hard
//      unrestricted   │ writes rejected │ reads wait as well
//
// The budget covers in-flight requests with their overhead, partially received messages, send buffers, responses being
// built and read-ahead. The append backlog shares its bytes with the requests, so the broker's own proposals count only
// to the extent that the backlog exceeds them. Caches have their own limits. So do subscriptions
// (subscription-limiter.ts): they are long-lived, so waiting would not free their memory for writes.

import { heapLimitBytes } from '../../loglets/ports/node-memory-limit.ts'
import type { Clock } from '../../loglets/ports/ports.ts'
import { runSoon } from '../../loglets/ports/timers.ts'

/** Memory cost of a request in addition to its payload. */
export const requestOverheadBytes = 1024
/** Default share of the process's memory. */
const defaultShare = 0.25
const softShare = 0.75
const defaultBytesMin = 64 << 20
const defaultBytesMax = 1 << 30
/** The fraction of `outputBytesHigh` that each connection keeps, however full the send buffers are in total. */
const outputShareMin = 1 / 16

export const heldKinds = ['requests', 'partial', 'output', 'reserved', 'ahead'] as const
export type HeldKind = (typeof heldKinds)[number]

export class MemoryBudget {
  readonly softBytes: number
  readonly hardBytes: number
  /** Size of the broker's pending proposals. */
  backlog: () => number = () => 0
  private readonly held: Record<HeldKind, number> = {
    requests: 0,
    partial: 0,
    output: 0,
    reserved: 0,
    ahead: 0,
  }
  private waiters: Set<() => void> | undefined
  private isWakeScheduled = false
  private readonly clock: Clock

  /** If `bytes` is 0, the budget is a quarter of the memory available to the process. */
  constructor(bytes: number, clock: Clock) {
    this.clock = clock
    this.hardBytes = bytes === 0 ? defaultBudgetBytes() : bytes
    this.softBytes = Math.floor(this.hardBytes * softShare)
  }

  /** Adds `bytes`, which is negative when memory is released. */
  add(kind: HeldKind, bytes: number): void {
    this.held[kind] += bytes
    if (bytes < 0 && this.waiters !== undefined) this.scheduleWake()
  }

  heldOf(kind: HeldKind): number {
    return this.held[kind]
  }

  get heldBytes(): number {
    const { ahead, requests, partial, output, reserved } = this.held
    return Math.max(requests, this.backlog()) + partial + output + reserved + ahead
  }

  /** Above the soft limit, new writes are rejected. */
  get isOverSoftLimit(): boolean {
    return this.heldBytes > this.softBytes
  }

  /** Above the hard limit, reads wait. */
  get isExhausted(): boolean {
    return this.heldBytes > this.hardBytes
  }

  /** Whether a response of `bytes` may be built. One response at a time is allowed whatever its size. */
  hasCapacity(bytes: number): boolean {
    if (this.held.reserved === 0) return !this.isExhausted
    return this.heldBytes + bytes <= this.hardBytes
  }

  /**
   * The fraction of `outputBytesHigh` that a connection may buffer. It shrinks as the total grows, so many stalled
   * clients cost little more than a few.
   */
  get outputShare(): number {
    return Math.max(outputShareMin, 1 - this.held.output / (this.softBytes / 2))
  }

  /** Calls `fn` once, after memory has been released. */
  onceAvailable(fn: () => void): void {
    this.waiters ??= new Set()
    this.waiters.add(fn)
  }

  private scheduleWake(): void {
    if (this.isWakeScheduled) return
    this.isWakeScheduled = true
    runSoon(this.clock, () => {
      this.isWakeScheduled = false
      const { waiters } = this
      this.waiters = undefined
      if (waiters !== undefined) for (const wake of waiters) wake()
    })
  }
}

/** A quarter of the heap limit, which follows the container's memory limit. */
export function defaultBudgetBytes(): number {
  const limit = heapLimitBytes()
  return Math.round(Math.min(defaultBytesMax, Math.max(defaultBytesMin, limit * defaultShare)))
}
