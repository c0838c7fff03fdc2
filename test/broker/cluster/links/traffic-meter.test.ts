// How much traffic node `b` attributes to node `a`.

import { expect, it } from 'vitest'
import { parseLinkReport } from '../../../../broker/cluster/links/link-report.ts'
import { TrafficMeter } from '../../../../broker/cluster/links/traffic-meter.ts'

/** The kernel of `a` takes 2 MB for each of `b` and `c` in the first second, and delivers 100 kB/s to each. */
function estimateAfter(seconds: number): number {
  const [a, b, c] = [new TrafficMeter(), new TrafficMeter(), new TrafficMeter()]
  for (let at = 0; at <= 1000 * seconds; at += 500) {
    const sentBytes = Math.min(2e6, 2000 * at)
    const receivedBytes = Math.min(2e6, 100 * at)
    a.onRound(
      ['b', 'c'].map(node => ({ node, sentBytes, receivedBytes: 0 })),
      0,
      at,
    )
    for (const meter of [b, c]) meter.onRound([{ node: 'a', sentBytes: 0, receivedBytes }], 0, at)
  }
  const reports = Object.entries({ a, c }).map(
    ([node, { traffic }]) => [node, parseLinkReport({ network: traffic })] as const,
  )
  return b.estimate('a', new Map(reports))
}

it('uses the recent peak of the sender', () => {
  expect(estimateAfter(5)).toBe(4e6)
})

it('uses what all receivers get while the sender only empties its buffers', () => {
  expect(estimateAfter(15)).toBe(200_000)
})

it('forgets traffic that has ended', () => {
  expect(estimateAfter(30)).toBe(0)
})
