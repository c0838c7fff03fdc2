// Keeps the event loop running while an application processes buffered records without awaiting any I/O.
//
// All readers and consumers with the same clock share one time slice per event loop iteration. Unlike in
// wire/async/time-slice.ts, most steps do not read the clock, and fake timers cannot block the next slice.

import { nextRealLoopIteration } from '#platform'
import type { ClientClock } from './clock.ts'

const sliceMsMax = 5
/** Reading the clock costs as much as an empty loop body, so it is read less often while steps are fast. */
const stepsPerReadMax = 16
const fastMs = 0.5

/** Call this once per record. @returns undefined while the slice has time left, or else a promise to await */
export type YieldCheck = () => Promise<void> | undefined

const checks = new WeakMap<ClientClock, YieldCheck>()

export function yieldCheckFor(clock: ClientClock): YieldCheck {
  if (!checks.has(clock)) checks.set(clock, createYieldCheck())
  return checks.get(clock) as YieldCheck
}

const lastWaiters = new WeakMap<YieldCheck, Promise<void>>()

/** Like calling `check`, but waiters resume in order, and only while the slice has time left. For many busy loops. */
export function yieldInOrder(check: YieldCheck): Promise<void> | undefined {
  const sliceEnd = check()
  if (sliceEnd === undefined) return undefined
  const resumed = (lastWaiters.get(check) ?? sliceEnd).then(check)
  lastWaiters.set(check, resumed)
  return resumed
}

function createYieldCheck(): YieldCheck {
  let sliceEnd: Promise<void> | undefined
  let startedMs = 0
  let readMs = 0
  let stepsPerRead = 1
  let stepsLeft = 0
  return () => {
    if (--stepsLeft > 0) return undefined
    const nowMs = performance.now()
    if (sliceEnd === undefined) {
      startedMs = nowMs
      sliceEnd = nextRealLoopIteration().then(() => {
        sliceEnd = undefined
        stepsLeft = 0
        stepsPerRead = 0
      })
    }
    stepsPerRead = nowMs - readMs < fastMs ? Math.min(stepsPerRead + 1, stepsPerReadMax) : 1
    readMs = nowMs
    if (nowMs - startedMs >= sliceMsMax) return sliceEnd
    stepsLeft = stepsPerRead
    return undefined
  }
}
