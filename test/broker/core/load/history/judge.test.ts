// The judgement under generated noise, mostly for two specs, where only the measurements can prevent a false claim.

import { describe, expect, it } from 'vitest'
import { type ClusterSecond, compare } from '../../../../../broker/core/load/history/compare.ts'
import type { SwitchChange } from '../../../../../broker/core/load/history/judge.ts'
import { LoadMeter } from '../../../../../broker/core/load/history/sample.ts'
import type { BottleneckResource } from '../../../../../wire/bottleneck.ts'
import { type SwitchVerdict, windowSecondsDefault } from '../../../../../wire/load-history.ts'
import { Rng } from '../../../../simulation/world.ts'

const runs = 500
const recordBytes = 10_000
/** Saturates the log. */
const recordsInFlight = 400

interface Run {
  /** What the log sustains after the switch, as a multiple of what it did before. */
  readonly gain: number
  /** The standard deviation of the logarithm of one second's capacity. */
  readonly noise: number
  /** The records per second that arrive, by second. Without it, producers keep `recordsInFlight`. */
  readonly offered?: (second: number) => number
  readonly changed?: SwitchChange
  readonly resource?: BottleneckResource
}

/** The switch is in second 12. Half of a second's noise carries over to the next. */
function verdictOn(
  { gain, noise, offered, changed = 'spec', resource = 'unknown' }: Run,
  seed: number,
): SwitchVerdict {
  const rng = new Rng(seed)
  const normal = (): number =>
    Math.sqrt(-2 * Math.log(1 - rng.next())) * Math.cos(2 * Math.PI * rng.next())
  const meter = new LoadMeter()
  let deviation = normal()
  const seconds = Array.from({ length: 24 }, (_, second): ClusterSecond => {
    deviation = 0.5 * deviation + Math.sqrt(0.75) * normal()
    const capacity = 1000 * (second > 12 ? gain : 1) * Math.exp(noise * deviation)
    const records = Math.round(Math.min(capacity, offered?.(second) ?? capacity))
    const ms = records < Math.round(capacity) ? 2 : (1000 * recordsInFlight) / capacity
    meter.writeStarted()
    meter.writeEnded(records * recordBytes, ms, 'applied')
    meter.records = records
    meter.bytes = records * recordBytes
    return {
      sample: meter.take(Number(second > 12), Number(second >= 12)),
      missing: new Set(),
      bottleneck: { resource, reason: '' },
    }
  })
  const bounds = { previous: 0, index: 1, next: Infinity, windowSeconds: windowSecondsDefault }
  return compare(seconds, { ...bounds, changed }).verdict
}

const verdictsOn = (run: Run): readonly SwitchVerdict[] =>
  Array.from({ length: runs }, (_, seed) => verdictOn(run, seed))

it.each([
  ['nothing', 'link', 'not-measurable'],
  ['placement', 'disk-bandwidth', 'not-measurable'],
  ['placement', 'link', 'gain'],
  ['spec', 'disk-bandwidth', 'gain'],
] as const)(
  'a change of %s with the bottleneck %s and thrice the throughput: %s',
  (changed, resource, outcome) => {
    expect(verdictOn({ gain: 3, noise: 0, changed, resource }, 1).outcome).toBe(outcome)
  },
)

describe.each([0.02, 0.1, 0.3])('with a noise of %d', noise => {
  it.each<[string, Pick<Run, 'offered'>]>([
    ['saturating', {}],
    ['steady', { offered: () => 300 }],
    ['rising', { offered: second => 100 * 1.15 ** second }],
    ['falling', { offered: second => 3000 / 1.15 ** second }],
    ['tripling', { offered: second => (second > 12 ? 1500 : 500) }],
  ])('at most 3 in 100 equally fast loglets get a claim under a %s load', (_, load) => {
    const claims = verdictsOn({ gain: 1, noise, ...load }).filter(
      ({ ratio }) => ratio !== undefined,
    )
    expect(claims.length).toBeLessThanOrEqual(0.03 * runs)
  })

  it.each([
    [3, 'gain'],
    [1 / 3, 'loss'],
  ])('a factor of %d is nearly always a %s, and never the opposite', (gain, expected) => {
    const outcomes = verdictsOn({ gain, noise }).map(({ outcome }) => outcome)
    const others = outcomes.filter(outcome => outcome !== expected)
    expect(others.length).toBeLessThanOrEqual(0.15 * runs)
    expect(others.filter(outcome => outcome !== 'not-measurable')).toEqual([])
  })
})
