// Paces the background work on one disk: sorting, repair and cleaning. While clients write, their steps together take a
// third of the time. Unlike a byte rate, this needs no setting: on a slower or busier disk, link or CPU, each step
// takes longer and so does the pause after it.
//
//   sorting   ▓▓····▓▓·······▓▓·······▓▓····▓▓
//   repair          ░········░
//
// A step waits only for the pause that is due when it arrives, and never for another step. So no job starves, even if
// another one is greedy, or hangs on the network.

import type { Clock } from '../ports/ports.ts'

/** For a job that announces its steps, and runs them itself. */
export interface Throttle {
  /** Ends the previous step, and resolves when one of `bytes` may start. @throws the signal's reason */
  acquire(bytes: number, signal: AbortSignal): Promise<void>
}

/** The time that a step reserves, as a multiple of its duration. */
const reservedPerStep = 3
/** A step that would need a longer pause has waited for a timeout. Cleaning must go on too, or the disk fills up. */
export const pauseMsMax = 500

export class DiskPacer {
  private readonly clock: Clock
  /** The end of the time that the finished steps have reserved, on the monotonic clock. */
  private readyAt = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.clock = clock
  }

  /** Runs one step. `isBusy` says whether it has competed with clients' writes. @throws the signal's reason */
  async run<T>(step: () => Promise<T>, isBusy: () => boolean, signal: AbortSignal): Promise<T> {
    const { clock } = this
    const waitMs = this.readyAt - clock.now()
    if (waitMs > 0) await clock.sleep(waitMs, signal)
    signal.throwIfAborted()
    const startedAt = clock.now()
    try {
      return await step()
    } finally {
      if (isBusy()) this.reserve(startedAt)
    }
  }

  /** Paces a job like {@link run}, and also limits it to a byte rate, which does not delay the other jobs. */
  throttle(bytesPerSecond: number, isBusy: () => boolean): Throttle {
    const { clock } = this
    let startedAt: number | undefined
    let allowedAt = 0
    return {
      acquire: async (bytes, signal) => {
        if (startedAt !== undefined && isBusy()) this.reserve(startedAt)
        const start = Math.max(allowedAt, this.readyAt, clock.now())
        allowedAt = start + (bytes / bytesPerSecond) * 1000
        startedAt = undefined
        await clock.sleep(Math.max(0, start - clock.now()), signal)
        startedAt = clock.now()
      },
    }
  }

  /** Called at the end of a step. */
  private reserve(startedAt: number): void {
    const now = this.clock.now()
    const reservedTo = Math.max(this.readyAt, startedAt) + reservedPerStep * (now - startedAt)
    this.readyAt = Math.min(reservedTo, now + pauseMsMax)
  }
}
