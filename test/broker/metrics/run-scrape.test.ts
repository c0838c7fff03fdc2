import { afterEach, expect, it, vi } from 'vitest'
import type { Steps } from '../../../broker/core/state/steps.ts'
import { runScrape } from '../../../broker/metrics/run-scrape.ts'
import { sliceClock } from '../../../wire/async/time-slice.ts'

afterEach(() => void vi.restoreAllMocks())

it('matches a slice to the other work before it, and stops once it is cancelled', async () => {
  const otherWorkMs = [0, 3, 100, 0]
  const slicesMs: number[] = []
  let now = 0
  vi.spyOn(sliceClock, 'now').mockImplementation(() => now)
  vi.spyOn(sliceClock, 'sleep').mockImplementation(async () => {
    now += otherWorkMs.shift() ?? 0
    slicesMs.push(0)
  })
  function* endless(): Steps {
    for (;;) {
      now += 0.5
      slicesMs.push((slicesMs.pop() ?? 0) + 0.5)
      yield
    }
  }
  expect(await runScrape(endless(), () => otherWorkMs.length === 0)).toBeUndefined()
  expect(slicesMs).toEqual([1, 3, 8, 0])
})
