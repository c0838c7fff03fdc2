// Takes the gain of a spec from the verdict on a recent switch between it and the current one. Pure.
//
// A measurement overrules the model, which does not know what stripes cost in CPU time, or how slow an idle disk or
// link is. The advice therefore does not lead back to a spec that has just proved slower.

import type { SwitchComparison } from '../../../../wire/load-history.ts'
import type { Assessment } from './advise.ts'
import { type Estimate, roundGain } from './gain.ts'
import { totalWriteRate } from './observation.ts'

/** The hardware may have changed since an older switch. */
export const measurementAgeMsMax = 86_400_000
/** The load counts as the same while the throughput differs by at most this factor. */
const rateRatioMax = 1.25
const measurementError = 0.1

/** `switches` are oldest first. Undefined unless the latest measurable one between the specs had this load. */
export function findMeasuredGain(
  { spec: current, observation }: Assessment,
  spec: string,
  switches: readonly SwitchComparison[],
): Estimate | undefined {
  const found = switches.findLast(
    ({ from, to, verdict }) =>
      (to === current ? from === spec || spec === current : from === current && to === spec) &&
      verdict !== undefined &&
      (verdict.outcome !== 'not-measurable' || spec === current),
  )
  if (observation === undefined || found === undefined || found.missing.length > 0) return undefined
  const { before, after } = found
  const [own, other] = found.to === current ? [after, before] : [before, after]
  const change = totalWriteRate(observation.nodes) / own.bytesPerSecond
  if (!(change <= rateRatioMax && change >= 1 / rateRatioMax)) return undefined
  // The switch to the current spec has chosen the sequencer for this load already.
  if (spec === current) return { gain: { low: 1, high: 1 }, nextBottleneck: 'link' }
  const ratio = found.verdict?.ratio ?? 1
  const gain = found.to === current ? 1 / ratio : ratio
  const [low, high] = [gain * (1 - measurementError), gain * (1 + measurementError)]
  return {
    gain: { low: roundGain(low), high: roundGain(high) },
    nextBottleneck: other.bottleneck?.resource ?? 'unknown',
  }
}
