import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import {
  LatencyRecorder,
  mergeLatencies,
  quantileMs,
} from '../../../../../broker/core/load/history/latencies.ts'

function histogramOf(values: readonly number[]): ReturnType<LatencyRecorder['take']> {
  const recorder = new LatencyRecorder()
  for (const ms of values) recorder.observe(ms)
  return recorder.take()
}

it('gives quantiles within 3% of the exact ones, also after a merge', async () => {
  const ms = fc.integer({ min: -5900, max: 17_900 }).map(n => 2 ** (n / 1000))
  const values = fc.array(ms, { minLength: 1, maxLength: 300 })
  await fc.assert(
    fc.property(values, values, fc.constantFrom(0.5, 0.99), (a, b, q) => {
      const sorted = [...a, ...b].sort((x, y) => x - y)
      const exact = sorted[Math.ceil(q * sorted.length) - 1] as number
      const estimate = quantileMs(mergeLatencies([histogramOf(a), histogramOf(b)]), q) as number
      expect(Math.abs(estimate / exact - 1)).toBeLessThan(0.03)
    }),
    { seed: 1 },
  )
})

it('counts values outside its range in the outer buckets, and has no quantile when empty', () => {
  expect(quantileMs(histogramOf([0, -1]), 0.99)).toBe(0.016)
  expect(quantileMs(histogramOf([1e9]), 0.5)).toBe(257_000)
  expect(quantileMs(histogramOf([]), 0.5)).toBeNull()
})
