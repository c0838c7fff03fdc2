// A clock whose long sleeps are ended manually by the test; short ones use real time.

import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'

const longMs = 1000

export class ManualClock implements Clock {
  private aheadMs = 0
  private readonly waiting = new Set<{ readonly until: number; readonly end: () => void }>()

  now(): number {
    return nodeClock.now() + this.aheadMs
  }

  wall(): number {
    return nodeClock.wall() + this.aheadMs
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    if (ms < longMs) return nodeClock.sleep(ms, signal)
    return new Promise<void>((resolve, reject) => {
      if (signal?.aborted) {
        reject(signal.reason as Error)
        return
      }
      const sleeper = { until: this.now() + ms, end: resolve }
      this.waiting.add(sleeper)
      signal?.addEventListener('abort', () => {
        this.waiting.delete(sleeper)
        reject(signal.reason as Error)
      })
    })
  }

  advance(ms: number): void {
    this.aheadMs += ms
    for (const sleeper of this.waiting)
      if (sleeper.until <= this.now()) {
        this.waiting.delete(sleeper)
        sleeper.end()
      }
  }
}
