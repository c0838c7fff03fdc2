// A client clock that runs in real time, and that a test can move forward.

import { type ClientClock, systemClock } from '../../../client/base/clock.ts'

export class JumpingClock implements ClientClock {
  /** Raise these to simulate a pause, in which no timer runs. */
  readonly ahead = { nowMs: 0, wallMs: 0 }
  readonly #timers = new Map<() => void, number>()

  nowMs(): number {
    return systemClock.nowMs() + this.ahead.nowMs
  }

  wallMs(): number {
    return systemClock.wallMs() + this.ahead.wallMs
  }

  random(): number {
    return systemClock.random()
  }

  schedule(delayMs: number, run: () => void): () => void {
    const cancel = (): void => {
      this.#timers.delete(fire)
      cancelTimer()
    }
    const fire = (): void => {
      cancel()
      run()
    }
    const cancelTimer = systemClock.schedule(delayMs, fire)
    this.#timers.set(fire, this.nowMs() + delayMs)
    return cancel
  }

  /** Moves both clocks, and runs the timers that are then due. */
  advance(ms: number): void {
    this.ahead.nowMs += ms
    this.ahead.wallMs += ms
    const now = this.nowMs()
    for (const [fire, at] of this.#timers) if (at <= now) fire()
  }
}
