// One authenticated connection's part of the memory for input: the request that it is receiving, and complete ones that
// admission control has not taken over. It decides whether the connection may read on.
//
//   within its allowance ──► the shared part has capacity ──► it reserves the whole request ──► it waits
//
// Input that arrives quickly therefore needs no reservation, and a slow upload holds only what it has sent. Once the
// shared part is full, a request must reserve its size from a separate pool. Each such request can complete, so the
// partial ones cannot deadlock. A request above `frameBytesMax` always reserves.

import type { Settings } from '../config/settings.ts'
import type { MemoryBudget } from './memory-budget.ts'
import { allowanceBytes, PoolClient } from './memory-pool.ts'

/** A connection may exceed this by one read from its socket, which keeps it within its allowance. */
export const freeInputBytes = allowanceBytes / 2
/** Closing a connection that holds less would free next to nothing. */
const significantBytes = 4096
/** Less input is no progress. */
const progressBytesMin = 1024
/** Under pressure, the fraction of `slowConsumerMs` that an upload gets until it is first seen to advance. */
const firstProgressShare = 1 / 5

export interface Input {
  /** Bytes received of an incomplete request. */
  readonly partialBytes: number
  /** The size of that request if it is known, or else its limit. */
  readonly expectedBytes: number
  /** Complete requests that are still held. */
  readonly pendingBytes: number
  /** True if the broker is the reason that the held input makes no progress. */
  readonly isDelayed: boolean
  /** Called when a connection that had to wait may read again. */
  onMemory(): void
}

interface Context {
  readonly settings: Pick<Settings, 'frameBytesMax' | 'slowConsumerMs'>
  readonly load: { readonly budget: MemoryBudget }
}

export class InputMemory {
  private readonly context: Context
  private readonly input: Input
  /** Its bytes are the reservation. */
  private readonly client = new PoolClient()
  private partialBytes = 0
  private unreservedBytes = 0
  /** True once the request with the reservation is complete. */
  private isReceived = false
  private stopWaiting: (() => void) | undefined
  /** When the periodic check last saw progress, and the partial bytes then. */
  private progressAt: number | undefined
  private progressBytes = 0
  private hasProgressed = false
  private isEnded = false

  constructor(context: Context, input: Input, isProven = false) {
    this.context = context
    this.input = input
    this.client.isProven = isProven
  }

  /** True once the client has completed a large request. */
  get isProven(): boolean {
    return this.client.isProven
  }

  /** Counts the input. Call it after each read, and when a pending request ends. @returns whether to read on */
  update(): boolean {
    if (this.isEnded) return true
    const { client, context, input } = this
    const { budget } = context.load
    const { partialBytes, pendingBytes } = input
    const isPendingSmall = pendingBytes <= freeInputBytes
    if (this.isReceived && (isPendingSmall || this.hasSharedCapacity(client.bytes))) this.release()
    this.count(partialBytes, pendingBytes)
    if (partialBytes + pendingBytes <= freeInputBytes) return true
    if (this.stopWaiting !== undefined) return false
    if (client.bytes > 0 && !this.isReceived && partialBytes <= client.bytes) return true
    if (partialBytes <= context.settings.frameBytesMax && this.hasSharedCapacity(0)) return true
    // The pending requests end without further input.
    if (!isPendingSmall || this.isReceived) return false
    if (partialBytes === 0) return true
    this.release()
    const bytes = Math.max(input.expectedBytes, partialBytes)
    const isGranted = budget.uploads.hasCapacity(client, bytes)
    if (isGranted) budget.uploads.add(client, bytes)
    else this.stopWaiting = budget.uploads.wait(client, bytes, () => this.onGranted())
    this.count(partialBytes, pendingBytes)
    return isGranted
  }

  /** Call when a request of `bytes` is complete. */
  onRequest(bytes: number): void {
    this.progressAt = undefined
    this.hasProgressed = false
    if (bytes > freeInputBytes) this.context.load.budget.uploads.prove(this.client)
    this.isReceived = this.client.bytes > 0
    this.stopWaiting?.()
    this.stopWaiting = undefined
  }

  /** Called periodically. @returns why the connection must be closed to free its memory, if it must */
  check(now: number): string | undefined {
    if (this.isEnded) return undefined
    const { client, partialBytes } = this
    const { budget } = this.context.load
    const isWaiting = this.stopWaiting !== undefined
    // Each paused connection holds its allowance, so their number needs a bound too.
    if (isWaiting && !client.isProven && budget.unreservedInputBytes > budget.hardBytes)
      return `${budget.uploads.waiting} requests are waiting for memory`
    const holdsMemory = partialBytes >= significantBytes || this.input.pendingBytes > freeInputBytes
    const hasAdvanced = partialBytes >= this.progressBytes + progressBytesMin
    if (!holdsMemory || isWaiting || this.input.isDelayed) this.progressAt = undefined
    else if (this.progressAt === undefined || hasAdvanced) {
      this.hasProgressed ||= this.progressAt !== undefined
      this.progressAt = now
      this.progressBytes = partialBytes
    }
    const stalledMs = now - (this.progressAt ?? now)
    const { slowConsumerMs } = this.context.settings
    if (stalledMs < slowConsumerMs * (this.hasProgressed ? 1 : firstProgressShare)) return undefined
    if (this.hasSharedCapacity(0) && !budget.uploads.isUnderPressure) return undefined
    return `its request made no progress for ${Math.round(stalledMs)} ms`
  }

  /** Call when the input has been dropped. */
  end(): void {
    this.isEnded = true
    this.onRequest(0)
    this.release()
    this.count(0, 0)
  }

  private hasSharedCapacity(bytes: number): boolean {
    const { budget } = this.context.load
    return budget.unreservedInputBytes + bytes <= budget.shareBytes
  }

  private onGranted(): void {
    this.stopWaiting = undefined
    this.count(this.input.partialBytes, this.input.pendingBytes)
    this.input.onMemory()
  }

  private release(): void {
    this.isReceived = false
    this.context.load.budget.uploads.add(this.client, -this.client.bytes)
  }

  private count(partialBytes: number, pendingBytes: number): void {
    const { budget } = this.context.load
    const unreservedBytes = Math.max(0, partialBytes + pendingBytes - this.client.bytes)
    budget.add('partial', partialBytes - this.partialBytes)
    budget.unreservedInputBytes += unreservedBytes - this.unreservedBytes
    this.partialBytes = partialBytes
    this.unreservedBytes = unreservedBytes
  }
}
