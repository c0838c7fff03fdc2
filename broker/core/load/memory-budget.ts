// The one owner of the memory that a broker holds for requests, responses and caches (docs/operate/capacity.md).
//
//   0 ── requests, responses, read-ahead, sorting ──►      ◄── caches ──┤ hardBytes
//
// Caches get what the work has left at its peak of the last second or two, and evict as soon as it needs more. The work
// never counts them, so a full cache neither delays nor rejects a request. Each kind of work has a ceiling, so that one
// that waits, such as a stalled read, cannot take the memory of one that cannot:
//
//   responses   being built or unsent       1/2             reads wait (response-memory.ts)
//   input       received, but not admitted  1/4, then 1/2   reading pauses (input-memory.ts)
//   requests    in flight, for each API     1/4             THROTTLED, beyond a connection's allowance
//   writes      admitted                    1/4 to 3/4      THROTTLED (admission.ts)
//   sorting     the log file being sorted   1/4             sorting pauses (create-sorter.ts)
//
// The ceilings add up to more than the budget, because they are rarely all reached. Writes and read-ahead take only
// what the others leave. The append backlog shares its bytes with the requests, so the broker's own proposals count
// only to the extent that the backlog exceeds them. Subscriptions have their own limit (subscription-limiter.ts): they
// are long-lived, so waiting would not free their memory.

import { CachePool } from '../../../loglets/cache/cache-pool.ts'
import { heapLimitBytes } from '../../../loglets/ports/node-memory-limit.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { MemoryPool } from './memory-pool.ts'

/** Memory cost of a request in addition to its payload. */
export const requestOverheadBytes = 1024
/** Default share of the process's memory. */
const defaultShare = 0.25
const softShare = 0.75
/** Caches keep this share under any load, because overload would otherwise make each read more expensive. */
const cacheShareMin = 1 / 8
const defaultBytesMin = 64 << 20
const defaultBytesMax = 1 << 30
/** More memory for uploads would not make them faster. */
const uploadsBytesMax = 128 << 20
/** The fraction of `outputBytesHigh` that each connection keeps, however full the send buffers are in total. */
const outputShareMin = 1 / 16

export type HeldKind = 'requests' | 'partial' | 'output' | 'reserved' | 'ahead' | 'sorting'

/** An API other than `produce`, the elements of Kafka's requests, ZooKeeper's queued requests, or SQL statements. */
export type RequestClass = 'fetch' | 'group' | 'admin' | 'parsed' | 'queued' | 'prepared'

export class MemoryBudget {
  readonly softBytes: number
  readonly hardBytes: number
  /** A quarter of the budget. */
  readonly shareBytes: number
  readonly caches: CachePool
  readonly responses: MemoryPool
  /** Reservations for requests that are being received. */
  readonly uploads: MemoryPool
  /** The input that connections hold without a reservation. */
  unreservedInputBytes = 0
  /** The in-flight requests of WebSockets (in-flight-memory.ts). Those of other protocols count as their input. */
  readonly inFlightBytes = { produce: 0, fetch: 0, group: 0, admin: 0 }
  /** Size of the broker's pending proposals. */
  backlog: () => number = () => 0
  private readonly held: Record<HeldKind, number> = {
    requests: 0,
    partial: 0,
    output: 0,
    reserved: 0,
    ahead: 0,
    sorting: 0,
  }
  /** The classes with a limit for the whole broker. */
  private readonly requests = { parsed: 0, prepared: 0 }
  /** The in-flight requests other than writes. */
  private otherRequestBytes = 0
  /** The sum of `held`, and its maximum since the last sweep. */
  private totalBytes = 0
  private peakBytes = 0

  /** `bytes` is the setting `memoryBudgetBytes`. From now on, the budget sets the size of `caches`. */
  constructor(bytes: number, clock: Clock, caches = new CachePool()) {
    this.hardBytes = budgetBytes(bytes)
    this.caches = caches
    caches.resize(this.hardBytes)
    this.softBytes = Math.floor(this.hardBytes * softShare)
    this.shareBytes = Math.floor(this.hardBytes / 4)
    this.responses = new MemoryPool(this.hardBytes / 2, clock)
    this.uploads = new MemoryPool(Math.min(uploadsBytesMax, this.hardBytes / 2), clock)
  }

  /** Adds `bytes`, which is negative when memory is released. */
  add(kind: HeldKind, bytes: number): void {
    this.held[kind] += bytes
    this.totalBytes += bytes
    if (this.totalBytes > this.peakBytes) this.onPeak()
  }

  /** Like {@link add}, for an in-flight request. */
  addRequest(kind: RequestClass | 'produce', bytes: number): void {
    this.held.requests += bytes
    this.totalBytes += bytes
    if (this.totalBytes > this.peakBytes) this.onPeak()
    if (kind !== 'produce') this.otherRequestBytes += bytes
    if (kind === 'parsed' || kind === 'prepared') this.requests[kind] += bytes
  }

  /** Call once a second. Lets the caches grow into what the work has not needed since the last call. */
  sweep(): void {
    this.caches.resize(this.leftBy(Math.max(this.peakBytes, this.heldBytes)))
    this.peakBytes = this.totalBytes
  }

  /** All holders of memory. Their sum is {@link heldBytes} plus the bytes of the caches. */
  *holders(): Generator<readonly [kind: string, bytes: number]> {
    yield* Object.entries(this.held)
    yield ['backlog', Math.max(0, this.backlog() - this.held.requests)]
    for (const [name, bytes] of this.caches.bytesByName()) yield [`${name}_cache`, bytes]
  }

  heldOf(kind: HeldKind): number {
    return this.held[kind]
  }

  requestBytes(kind: 'parsed' | 'prepared'): number {
    return this.requests[kind]
  }

  /** The in-flight writes. */
  get writeBytes(): number {
    return Math.max(this.held.requests - this.otherRequestBytes, this.backlog())
  }

  /** The memory of the work, without the caches. */
  get heldBytes(): number {
    return this.totalBytes + Math.max(0, this.backlog() - this.held.requests)
  }

  /** Above the soft limit, nothing is read ahead. */
  get isOverSoftLimit(): boolean {
    return this.heldBytes > this.softBytes
  }

  /** Whether a write that is already counted may be admitted. A sixteenth of the budget is kept for small ones. */
  hasWriteCapacity(bytes: number, isSmall: boolean): boolean {
    const { writeBytes } = this
    if (isSmall) return writeBytes <= this.softBytes
    if (writeBytes <= this.shareBytes) return true
    // A write above the share must not wait for the uploads that wait for its memory.
    const isAlone = writeBytes - bytes <= this.shareBytes / 4
    return (isAlone ? writeBytes : this.heldBytes) <= this.softBytes - this.shareBytes / 4
  }

  /**
   * The fraction of `outputBytesHigh` that a connection may buffer. It shrinks as the total grows, so many stalled
   * clients cost little more than a few.
   */
  get outputShare(): number {
    return Math.max(outputShareMin, 1 - this.held.output / (this.softBytes / 2))
  }

  private onPeak(): void {
    this.peakBytes = this.totalBytes
    const left = this.leftBy(this.peakBytes)
    if (left < this.caches.bytesMax) this.caches.resize(left)
  }

  private leftBy(workBytes: number): number {
    return Math.max(this.hardBytes * cacheShareMin, this.hardBytes - workBytes)
  }
}

/** The setting `memoryBudgetBytes`, or for 0 a quarter of the heap limit, which follows the container's. */
export function budgetBytes(setting: number): number {
  if (setting !== 0) return setting
  const limit = heapLimitBytes()
  return Math.round(Math.min(defaultBytesMax, Math.max(defaultBytesMin, limit * defaultShare)))
}
