// Throttles background I/O to a byte rate, and slows it further while client requests are queued.

import type { Clock } from '../../../../loglets/ports/ports.ts'

export interface IoThrottleOptions {
  readonly clock: Clock
  readonly bytesPerSecond: number
  /** Total size of the pending client requests. */
  readonly backlogBytes: () => number
}

/** A backlog of up to this size is normal under load. */
const backlogBytesBusy = 2 << 20
const yieldMs = 5
/** Cleaning must never stop completely, or the disk would fill up. */
const yieldsMax = 20

export class IoThrottle {
  private readonly options: IoThrottleOptions
  /** When the next bytes may be processed, on the monotonic clock. */
  private next = 0

  constructor(options: IoThrottleOptions) {
    this.options = options
  }

  /** Resolves when `bytes` more may be processed. */
  async acquire(bytes: number, signal: AbortSignal): Promise<void> {
    const { clock, bytesPerSecond, backlogBytes } = this.options
    const start = Math.max(this.next, clock.now())
    this.next = start + (bytes / bytesPerSecond) * 1000
    const waitMs = start - clock.now()
    await clock.sleep(Math.max(0, waitMs), signal)
    for (let n = 0; n < yieldsMax && backlogBytes() > backlogBytesBusy; n++)
      await clock.sleep(yieldMs, signal)
  }
}
