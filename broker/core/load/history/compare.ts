// Cuts the windows before and after a switch out of the cluster's seconds, and has them judged. Pure.
//
//   seconds   . S w . . . b b b b S w a a a a S w . .      S: a switch    w: warm-up
//                         before      after
//
// The window after the switch ends at the next switch or at its limit. The window before it spans as many seconds, if
// the previous switch leaves room.

import type { Bottleneck } from '../../../../wire/bottleneck.ts'
import { count } from '../../../../wire/count.ts'
import type { LoadWindow } from '../../../../wire/load-history.ts'
import { maxBy } from '../../../../wire/statistics.ts'
import { pluralize } from '../../../../wire/text/plural.ts'
import { judge, notMeasurable, type Pressure, type Side, type SwitchChange } from './judge.ts'
import { mergeLatencies, quantileMs } from './latencies.ts'
import { isSaturated, type Sample } from './sample.ts'
import type { SwitchResult } from './switch-record.ts'

/** A second of the whole cluster. */
export interface ClusterSecond {
  readonly sample: Sample
  /** The brokers that are not in the sample. */
  readonly missing: ReadonlySet<string>
  readonly bottleneck?: Bottleneck
  readonly pressure?: Pressure
}

/** A switch, with the segment indexes at which the previous and the next one happened. */
export interface SwitchBounds {
  readonly previous: number
  readonly index: number
  /** Infinity for the last switch. */
  readonly next: number
  /** The limit of each window. */
  readonly windowSeconds: number
  readonly changed: SwitchChange
}

export interface Comparison extends SwitchResult {
  /** False while the windows still grow, and the verdict could change. */
  readonly complete: boolean
}

/** `seconds` are in order. */
export function compare(seconds: readonly ClusterSecond[], bounds: SwitchBounds): Comparison {
  const { previous, index, next, windowSeconds, changed } = bounds
  const between = (from: number, to: number): readonly ClusterSecond[] =>
    seconds.filter(({ sample }) => sample.firstIndex >= from && sample.lastIndex < to).slice(1)
  const later = between(index, next).slice(0, windowSeconds)
  const earlier = later.length === 0 ? [] : between(previous, index).slice(-later.length)
  const complete =
    later.length === windowSeconds || (seconds.at(-1)?.sample.lastIndex ?? index) >= next
  const both = [...earlier, ...later]
  const missing = [...new Set(both.flatMap(each => [...each.missing]))].sort()
  // A broker that is missing from all seconds affects both sides alike.
  const partial = missing.filter(node => both.some(each => !each.missing.has(node)))
  const [before, after] = [sideOf(earlier), sideOf(later)]
  const verdict =
    earlier.length === 0
      ? notMeasurable('the switch was too close to another one, or to the start of the broker')
      : partial.length > 0
        ? notMeasurable(`${partial.join(', ')} did not report the load for a part of the time`)
        : judge(before, after, changed)
  const notes = [...failureNotes(before.window, after.window), ...missingNotes(missing)]
  return { before: before.window, after: after.window, complete, missing, notes, verdict }
}

/** The result for a switch whose seconds are gone. */
export function unmeasured(): SwitchResult {
  const { window } = sideOf([])
  const verdict = notMeasurable('the measurements were lost in a restart')
  return { before: window, after: window, missing: [], notes: [], verdict }
}

function sideOf(seconds: readonly ClusterSecond[]): Side {
  const samples = underLoad(seconds.map(({ sample }) => sample))
  const pressures = seconds.flatMap(({ pressure }) => pressure ?? [])
  return { window: windowOf(seconds, samples), samples, pressures }
}

function windowOf(seconds: readonly ClusterSecond[], samples: readonly Sample[]): LoadWindow {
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
