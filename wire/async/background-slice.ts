// Time slicing for background work, such as a replay, whose throughput matters more than its latency. It has its own
// slice and its own queue, so the requests that use time-slice.ts never queue behind it.
//
// A request takes several event loop iterations, and waits for the background slice of each. So that slice is short
// while the loop has little else to do, which costs the background work only some more iterations. It grows with the
// loop's other work, so that a busy broker does not starve a replay.

import { nextLoopIteration } from '#platform'
import { endSlice, sliceClock, sliceMsMax } from './time-slice.ts'

export const backgroundMsMin = 0.25
/** The slice's share of the previous iteration, up to {@link sliceMsMax}. */
const iterationShare = 1 / 2

/** Undefined if this iteration has had no background work. */
let slice: { readonly startedAt: number; readonly ms: number } | undefined
let waiters: (() => void)[] = []

/**
 * Call before each step of background work. A step should take less than a millisecond. Returns undefined while the
 * background slice has time left, or else a promise to await. Waiting callers resume in FIFO order.
 */
export function yieldInBackground(): Promise<void> | undefined {
  if (slice === undefined) startSlice(backgroundMsMin)
  else if (isOver()) return new Promise(resolve => waiters.push(resolve))
  return undefined
}

function isOver(): boolean {
  return slice === undefined || sliceClock.now() - slice.startedAt >= slice.ms
}

function startSlice(ms: number): void {
  slice = { startedAt: sliceClock.now(), ms }
  void nextLoopIteration().then(resumeWaiters)
  // The time of the resumed callers must not count against the requests that arrive next.
  void nextLoopIteration().then(endSlice)
}

/** Resumes at least one caller, and more while time remains. */
async function resumeWaiters(): Promise<void> {
  const iterationMs = sliceClock.now() - (slice?.startedAt ?? 0)
  slice = undefined
  if (waiters.length === 0) return
  startSlice(Math.min(sliceMsMax, Math.max(backgroundMsMin, iterationShare * iterationMs)))
  let resumed = 0
  do {
    waiters[resumed++]?.()
    // Lets that caller run its step.
    await Promise.resolve()
  } while (resumed < waiters.length && !isOver())
  waiters = waiters.slice(resumed)
}
