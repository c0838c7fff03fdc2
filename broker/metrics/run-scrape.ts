// Runs the steps of a scrape in time slices. Unlike most steps, these allow the state to change in between.
//
// It does not use the shared slice of `runSliced`: it would use that up in each iteration of the event loop, and large
// requests would queue behind it. And on a busy broker, where iterations are long, fixed slices would let a scrape
// exceed Prometheus's timeout. So a slice lasts as long as the other work before it, within limits.

import { sliceClock } from '../../wire/async/time-slice.ts'
import type { Steps } from '../core/state/steps.ts'

const sliceMsMin = 1
const sliceMsMax = 8

/** @returns undefined if it was cancelled @throws any error from `steps` */
export async function runScrape<T>(
  steps: Steps<T>,
  isCancelled: () => boolean,
): Promise<T | undefined> {
  for (;;) {
    const pausedAt = sliceClock.now()
    await sliceClock.sleep()
    if (isCancelled()) return undefined
    const now = sliceClock.now()
    const endsAt = now + Math.min(sliceMsMax, Math.max(sliceMsMin, now - pausedAt))
    do {
      const step = steps.next()
      if (step.done === true) return step.value
    } while (sliceClock.now() < endsAt)
  }
}
