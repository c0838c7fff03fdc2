// The checks of the link benchmarks must be able to fail.

import { expect, it } from 'vitest'
import { checkCounters, computeRates, isKeepingUp, type Sample } from '../../bench/links/samples.ts'

/** A node that acknowledges 1 MB/s. Its metrics report `reported` times the payload that it has sent. */
function sampleAt(seconds: number, { copies = 3, reported = 1 } = {}): Sample {
  const bytes = seconds * 1e6
  const packets = bytes / 200
  const counted = { bytes: bytes + 66 * packets, packets }
  const node = {
    node: 'n1',
    valueBytes: bytes,
    batchBytes: bytes,
    syncedBytes: copies * bytes,
    cpuMs: 0,
    traffic: { received: bytes, sent: reported * bytes },
    kernel: { received: counted, sent: counted },
  }
  return { atMs: seconds * 1000, machineCpuMs: seconds * 500, nodes: [node] }
}

it.each([
  [2.7, false],
  [2.98, true],
  [3.3, false],
])('with %f copies, that three replicas keep up is %s', (copies, expected) => {
  const rates = computeRates([4, 6, 11].map(seconds => sampleAt(seconds, { copies })))
  expect(rates).toMatchObject({ megabytesPerSecond: 1, cores: 0.5 })
  expect(isKeepingUp(rates, 3)).toBe(expected)
})

it('compares the metrics with the counters without packet headers', () => {
  expect(checkCounters(sampleAt(5), sampleAt(30))).toBe(0)
})

it.each([0, 0.8, 1.2, Number.NaN])('fails if the metrics report %f times the traffic', reported => {
  expect(() => checkCounters(sampleAt(0), sampleAt(30, { reported }))).toThrow(
    /n1 has sent .* 30000000 by its interface/,
  )
})
