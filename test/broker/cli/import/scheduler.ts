// Virtual time. Events run one at a time, so a seed also decides the order of the importers' requests.

import { setImmediate as nextIteration } from 'node:timers/promises'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import { someTime } from '../../../support/kafka/batches.ts'

interface Event {
  readonly time: number
  readonly run: () => unknown
}

/** A scenario that takes longer makes no progress. */
const timeMax = 900_000

export class Scheduler implements Clock {
  private time = 0
  private events: Event[] = []

  now(): number {
    return this.time
  }

  wall(): number {
    return someTime + this.time
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const event = this.at(this.time + Math.ceil(ms), resolve)
      signal?.addEventListener('abort', () => {
        this.events = this.events.filter(each => each !== event)
        reject(signal.reason)
      })
    })
  }

  /** Time stops until the result of `run` has settled. Events with the same time keep their order. */
  at(time: number, run: () => unknown): Event {
    const event = { time, run }
    this.events.splice(this.events.findLastIndex(each => each.time <= time) + 1, 0, event)
    return event
  }

  /** Runs events until `work` has settled. */
  async run<T>(work: Promise<T>): Promise<T> {
    const state = { isSettled: false }
    const settle = (): boolean => (state.isSettled = true)
    work.then(settle, settle)
    while (!state.isSettled) {
      const event = this.events.shift()
      this.time = Math.max(this.time, event?.time ?? 0)
      if (this.time > timeMax) throw new Error('the scenario makes no progress')
      await event?.run()
      await nextIteration()
    }
    return work
  }
}
