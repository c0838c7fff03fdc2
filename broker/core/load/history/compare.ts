// Compares the load before and after a switch. Pure functions of the cluster's samples, so all brokers agree.
//
//   seconds   . S w . . . b b b b S w a a a a S w . .      S: a switch    w: warm-up
//                         before      after
//
// The window after the switch ends at the next switch or at its limit. The window before it spans as many seconds, if
// the previous switch leaves room.

import type { Bottleneck } from '../../../../wire/bottleneck.ts'
import { count } from '../../../../wire/count.ts'
import {
  type LoadWindow,
  type SwitchComparison,
  windowSecondsMax,
} from '../../../../wire/load-history.ts'
import { maxBy } from '../../../../wire/statistics.ts'
import { pluralize } from '../../../../wire/text/plural.ts'
import { mergeLatencies, quantileMs } from './latencies.ts'
import { isSaturated, type Sample } from './sample.ts'

/** A second of the whole cluster. */
export interface ClusterSecond {
  readonly sample: Sample
  /** The brokers that are not in the sample. */
  readonly missing: ReadonlySet<string>
  readonly bottleneck?: Bottleneck
}

/** A switch, with the segment indexes at which the previous and the next one happened. */
export interface SwitchBounds {
  readonly previous: number
  readonly index: number
  /** Infinity for the last switch. */
  readonly next: number
}

export type Comparison = Pick<
  SwitchComparison,
  'before' | 'after' | 'complete' | 'missing' | 'notes'
>

/** A smaller change in throughput is within the noise of a live load. */
const changeMin = 1.1

/** `seconds` are in order. */
export function compare(seconds: readonly ClusterSecond[], bounds: SwitchBounds): Comparison {
  const { previous, index, next } = bounds
  const between = (from: number, to: number): readonly ClusterSecond[] =>
    seconds.filter(({ sample }) => sample.firstIndex >= from && sample.lastIndex < to).slice(1)
  const later = between(index, next).slice(0, windowSecondsMax)
  const earlier = later.length === 0 ? [] : between(previous, index).slice(-later.length)
  const complete =
    later.length === windowSecondsMax || (seconds.at(-1)?.sample.lastIndex ?? index) >= next
  const missing = [...new Set([...earlier, ...later].flatMap(each => [...each.missing]))].sort()
  const [before, after] = [windowOf(earlier), windowOf(later)]
  const notes =
    earlier.length > 0
      ? [...loadNotes(before, after), ...failureNotes(before, after), ...missingNotes(missing)]
      : complete || later.length > 0
        ? ['too close to another switch or to the start of the broker to compare']
        : []
  return { before, after, complete, missing, notes }
}

function windowOf(seconds: readonly ClusterSecond[]): LoadWindow {
  const samples = underLoad(seconds.map(({ sample }) => sample))
  const sum = (key: 'records' | 'bytes' | 'backlogBytes'): number =>
    samples.reduce((total, sample) => total + sample[key], 0)
  const mean = (total: number): number => Math.round((10 * total) / (samples.length || 1)) / 10
  const latencies = mergeLatencies(samples.map(sample => sample.latencies))
  const bottleneck = findPrevailing(seconds.flatMap(each => each.bottleneck ?? []))
  return {
    seconds: samples.length,
    recordsPerSecond: mean(sum('records')),
    bytesPerSecond: Math.round(mean(sum('bytes'))),
    p50Ms: quantileMs(latencies, 0.5),
    p99Ms: quantileMs(latencies, 0.99),
    failed: seconds.reduce((total, { sample }) => total + sample.failed, 0),
    backlogBytes: Math.round(mean(sum('backlogBytes'))),
    saturated: samples.filter(isSaturated).length > samples.length / 2,
    ...(bottleneck && { bottleneck }),
  }
}

/** The latest finding for the resource that was named most often. */
function findPrevailing(findings: readonly Bottleneck[]): Bottleneck | undefined {
  const counts = new Map<string, number>()
  for (const { resource } of findings) count(counts, resource)
  return maxBy(findings.toReversed(), ({ resource }) => counts.get(resource) ?? 0)
}

/**
 * Leaves out idle seconds, and the partial ones in which a load started or stopped: otherwise a load that started
 * shortly before the switch would look like a gain. An intermittent load has mostly partial seconds, and keeps them.
 */
function underLoad(samples: readonly Sample[]): readonly Sample[] {
  const active = samples.filter(sample => sample.isActive)
  const whole = samples.filter((_, i) =>
    [i - 1, i, i + 1].every(at => samples[at]?.isActive !== false),
  )
  return whole.length >= active.length / 2 ? whole : active
}

function loadNotes(before: LoadWindow, after: LoadWindow): readonly string[] {
  if (before.seconds === 0 || after.seconds === 0) {
    const when = before.seconds > 0 ? 'after' : after.seconds > 0 ? 'before' : 'before or after'
    return [`there was no load ${when} the switch, so there is nothing to compare`]
  }
  if (before.saturated)
    return after.saturated || after.failed > 0
      ? []
      : ['the load no longer saturates the log, so the new loglet may sustain more than this']
  const gain = after.recordsPerSecond / before.recordsPerSecond
  if (!(gain > changeMin || gain < 1 / changeMin))
    return [
      'the load did not saturate the log, and throughput did not change: compare the latencies',
    ]
  if (after.saturated || after.failed > 0) return []
  const isFaster = (after.p50Ms ?? 0) < (before.p50Ms ?? 0)
  return [
    isFaster === gain > 1
      ? 'throughput followed the latency, as it does when producers wait for acks; both loglets can take more'
      : 'the load saturated neither loglet, so the change in throughput comes from the producers or the CPU',
  ]
}

function failureNotes(before: LoadWindow, after: LoadWindow): readonly string[] {
  if (after.failed === 0) return []
  return [
    `${pluralize(after.failed, 'write')} failed after the switch, and ${before.failed} before it`,
  ]
}

function missingNotes(missing: readonly string[]): readonly string[] {
  if (missing.length === 0) return []
  return [`some or all of the load on ${missing.join(', ')} is not counted: no report arrived`]
}
