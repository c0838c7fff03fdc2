// Time slicing for background work, such as a replay, whose throughput matters more than its latency. It has its own
// slices and its own queue, so the requests that use time-slice.ts never queue behind it.
//
// A request takes several event loop iterations, and would wait for a background slice in each. So the next slice
// starts only after an idle iteration, or once the other work has had `sliceMsMax`. It then lasts as long as that work
// took, within limits. A replay therefore has a quiet broker to itself, and does not starve on a busy one.
//
//   ▓ background   ░ other work    ▓▓│▓▓│▓▓│░░░│░││▓▓▓▓│▓▓│░░░░░░░░│▓▓▓▓▓▓▓▓│░░░░░░░░│…

import { nextLoopIteration } from '#platform'
import { endSlice, sliceClock, sliceMsMax } from './time-slice.ts'

export const backgroundMsMin = 0.25
/** A shorter iteration had nothing to do. */
const idleIterationMsMax = 0.05

interface Slice {
  readonly startedAt: number
  readonly ms: number
  /** When its steps returned to the event loop, and when the loop last came by since. */
  endedAt: number
  checkedAt: number
}

/** The latest slice; undefined while there is no background work. */
let slice: Slice | undefined
let waiters: (() => void)[] = []

/**
 * Call before each step of background work. A step should take less than a millisecond. Returns undefined while the
 * background slice has time left, or else a promise to await. Waiting callers resume in FIFO order.
 */
export function yieldInBackground(): Promise<void> | undefined {
  if (slice === undefined) startSlice(backgroundMsMin)
  else if (isOver(slice)) return new Promise(resolve => waiters.push(resolve))
  return undefined
}

function isOver({ ms, startedAt }: Slice): boolean {
  return sliceClock.now() - startedAt >= ms
}

function startSlice(ms: number): Slice {
  const now = sliceClock.now()
  slice = { startedAt: now, ms, endedAt: now, checkedAt: now }
  scheduleCheck(slice)
  return slice
}

function scheduleCheck(last: Slice): void {
  void nextLoopIteration().then(() => check(last))
  // This runs in the same iteration, after the steps of a slice that the check has started.
  void nextLoopIteration().then(() => {
    if (slice === undefined || slice === last) return
    slice.endedAt = slice.checkedAt = sliceClock.now()
    // Their time must not count against the requests that arrive next.
    endSlice()
  })
}

function check(last: Slice): Promise<void> | undefined {
  const now = sliceClock.now()
  const otherMs = now - last.endedAt
  const wasIdle = now - last.checkedAt <= idleIterationMsMax
  last.checkedAt = now
  if (waiters.length === 0) slice = undefined
  else if (!wasIdle && otherMs < sliceMsMax) scheduleCheck(last)
  else return resumeWaiters(startSlice(Math.min(sliceMsMax, Math.max(backgroundMsMin, otherMs))))
  return undefined
}

/** Resumes at least one caller, and more while time remains. */
async function resumeWaiters(current: Slice): Promise<void> {
  let resumed = 0
  do {
    waiters[resumed++]?.()
    // Lets that caller run its step.
    await Promise.resolve()
  } while (resumed < waiters.length && !isOver(current))
  waiters = waiters.slice(resumed)
}
