// The verdict on a switch (docs/reference/switch-measurements.md). Pure.
//
// Throughput also changes when the producers, their records or the machine change. So a gain or a loss needs all of:
// the log limited the slower side, the load stayed the same, and the difference exceeds the noise.

import { batchHeaderBytes } from '../../../../wire/batches/batch-builder.ts'
import type { LoadWindow, SwitchVerdict } from '../../../../wire/load-history.ts'
import { ratio, sumBy } from '../../../../wire/statistics.ts'
import { countWrites, isRateConstant, type Sample } from './sample.ts'

/** What the bottleneck monitor has observed in the seconds up to one second. */
export interface Pressure {
  /** The producers would have sent more if their acks had come sooner. */
  readonly areProducersWaiting: boolean
  readonly isShedding: boolean
  /** The CPU time of all nodes, per second. */
  readonly usedCores: number
}

/** One side of a switch. */
export interface Side {
  readonly window: LoadWindow
  /** The seconds that `window` summarizes. */
  readonly samples: readonly Sample[]
  readonly pressures: readonly Pressure[]
}

/** `placement` means the same spec on other nodes or disks. */
export type SwitchChange = 'spec' | 'placement' | 'nothing'

const secondsMin = 3
/** A smaller change in throughput is never claimed. */
const changeMin = 1.1
/** With more noise than this factor, a real difference could be hidden. */
const noiseMax = 1.25
/** The load counts as the same while its record size and its bytes in flight differ by at most this factor. */
const loadChangeMax = 1.25
/** Consecutive seconds are correlated, so the noise is estimated from the means of this many blocks of them. */
const blocksMax = 5
/** The two-sided 99% quantile of Student's t is about this for five blocks, of which one side may dominate. */
const standardErrors = 4
/** A log that fails this share of the writes takes no more. */
const failedShareMin = 0.05
/** A producer on a timer that has fewer writes in flight is not held up by its acks. */
const pacedInFlightMax = 0.85

export function judge(before: Side, after: Side, changed: SwitchChange): SwitchVerdict {
  const lack = findLackOfData(before.window, after.window)
  if (lack !== undefined) return notMeasurable(lack)
  const gain = after.window.recordsPerSecond / before.window.recordsPerSecond
  const [slow, fast] = gain > 1 ? [before, after] : [after, before]
  const change = Math.max(gain, 1 / gain)
  const noise = Math.exp(standardErrors * Math.hypot(relativeError(before), relativeError(after)))
  const threshold = Math.max(changeMin, noise)
  // Another sequencer can relieve a link. Any other effect of a placement looks like another program's load.
  const isSameLoglet =
    changed === 'nothing' ||
    (changed === 'placement' && slow.window.bottleneck?.resource !== 'link')
  const loadChange = change < changeMin ? undefined : findLoadChange(slow, fast, threshold)
  if (loadChange !== undefined) return notMeasurable(`the load changed: ${loadChange}`)
  if (change < threshold) return judgeSimilar(before, after, { change, noise }, isSameLoglet)
  if (isSameLoglet)
    return notMeasurable('the spec is the same, so something else may have changed the throughput')
  if (slow.window.bottleneck?.resource === 'cpu' && change < threshold * cpuRatio(slow, fast))
    return notMeasurable('the CPU was the limit, and the nodes got more of it on the faster side')
  const limit = `the ${gain > 1 ? 'old' : 'new'} loglet ${describeLimit(slow)}`
  const bound = isLimited(fast) ? '' : `, and the ${gain > 1 ? 'new' : 'old'} one had capacity left`
  return {
    outcome: gain > 1 ? 'gain' : 'loss',
    ratio: Number(gain.toPrecision(3)),
    reason: limit + bound,
  }
}

export function notMeasurable(reason: string): SwitchVerdict {
  return { outcome: 'not-measurable', reason }
}

function findLackOfData(before: LoadWindow, after: LoadWindow): string | undefined {
  const sides = (isTrue: (window: LoadWindow) => boolean): string =>
    [isTrue(before) && 'before', isTrue(after) && 'after'].filter(Boolean).join(' or ')
  const idle = sides(({ seconds }) => seconds === 0)
  if (idle !== '') return `there was no load ${idle} the switch`
  const short = sides(({ seconds }) => seconds < secondsMin)
  if (short !== '') return `less than ${secondsMin} s of load was measured ${short} the switch`
  return before.recordsPerSecond === 0 ? 'no write succeeded before the switch' : undefined
}

/** For a `change` within the noise. Both are factors of at least 1. */
function judgeSimilar(
  before: Side,
  after: Side,
  { change, noise }: { readonly change: number; readonly noise: number },
  isSameLoglet: boolean,
): SwitchVerdict {
  const isComparable = isSameLoglet || (isLimited(before) && isLimited(after))
  if (!isComparable && change < changeMin) {
    const when = isLimited(before) ? 'after' : isLimited(after) ? 'before' : 'before and after'
    return notMeasurable(
      `the log kept up with the producers ${when} the switch, so only the latencies can be compared`,
    )
  }
  const percent = Math.round(100 * (Math.max(changeMin, noise) - 1))
  return isComparable && noise <= noiseMax
    ? { outcome: 'no-difference', reason: `throughput changed by less than ${percent}%` }
    : notMeasurable(`throughput varied too much to show a change of less than ${percent}%`)
}

/** Why the producers, and not the log, explain the difference between the sides. */
function findLoadChange(slow: Side, fast: Side, threshold: number): string | undefined {
  const [low, high] = [slow.window, fast.window]
  if (!isLimited(slow) || isPaced(slow, fast)) return 'the log kept up with the lower rate'
  const change = high.recordsPerSecond / low.recordsPerSecond
  const sizeRatio = recordBytes(fast) / recordBytes(slow)
  if (Math.max(sizeRatio, 1 / sizeRatio) > loadChangeMax) return 'the records had another size'
  if (isFull(slow)) return undefined
  // By Little's law, the same producers get more throughput only from a lower latency, and not from more in flight.
  const backlogRatio = ratio(high.backlogBytes, low.backlogBytes)
  const isExplained = change >= threshold && change < threshold * backlogRatio
  return backlogRatio > loadChangeMax || isExplained
    ? 'the producers had more writes in flight on the faster side'
    : undefined
}

/** Whether the log, and not the producers, set the throughput. */
function isLimited(side: Side): boolean {
  return side.window.saturated || isFailing(side) || isUsually(side, 'areProducersWaiting')
}

/** Whether more producers would not have raised the throughput of a limited side. */
function isFull(side: Side): boolean {
  const resource = side.window.bottleneck?.resource
  if (resource === 'disk-bandwidth' || resource === 'link') return true
  return isFailing(side) || isUsually(side, 'isShedding')
}

/** A producer on a timer is silent during its writes, so it can look as if it waited for them. */
function isPaced(slow: Side, fast: Side): boolean {
  const { backlogBytes, bytesPerSecond, seconds, saturated } = slow.window
  if (saturated || isFailing(slow)) return false
  const writeBytes = ratio(bytesPerSecond * seconds, sumBy(slow.samples, countWrites))
  return (
    backlogBytes < pacedInFlightMax * writeBytes &&
    [slow, fast].every(({ samples }) => isRateConstant(samples))
  )
}

/** Without the headers of batches, whose number depends on the latency. NaN if there are no records. */
function recordBytes({ samples }: Side): number {
  const bytes = sumBy(samples, ({ bytes, batches = 0 }) => bytes - batches * batchHeaderBytes)
  return bytes / sumBy(samples, ({ records }) => records)
}

function isFailing({ window, samples }: Side): boolean {
  const isStalled = samples.filter(sample => sample.isStalled === true).length > samples.length / 2
  return isStalled || window.failed > failedShareMin * sumBy(samples, countWrites)
}

function isUsually({ pressures }: Side, key: 'areProducersWaiting' | 'isShedding'): boolean {
  return pressures.filter(pressure => pressure[key]).length > pressures.length / 2
}

function describeLimit(side: Side): string {
  if (isFailing(side)) return 'failed or stalled writes'
  return side.window.saturated ? 'was saturated' : 'kept the producers waiting for their acks'
}

/** At least 1. */
function cpuRatio(slow: Side, fast: Side): number {
  const cores = ({ pressures }: Side): number => mean(pressures.map(each => each.usedCores))
  return Math.max(1, ratio(cores(fast), cores(slow)))
}

/** The standard error of the side's throughput, as a share of it, by the method of batch means. */
function relativeError({ samples }: Side): number {
  const count = Math.min(blocksMax, samples.length)
  const edge = (block: number): number => Math.round((block * samples.length) / count)
  const rates = Array.from({ length: count }, (_, block) =>
    mean(samples.slice(edge(block), edge(block + 1)).map(({ records }) => records)),
  )
  const center = mean(rates)
  const variance = sumBy(rates, rate => (rate - center) ** 2) / (count - 1)
  return ratio(Math.sqrt(variance / count), center)
}

function mean(values: readonly number[]): number {
  return ratio(sumBy(values, Number), values.length)
}
