// The verdict on each recent switch, and the load before and after it. They concern the whole cluster, so only the
// maintenance leader exports them.

import type { LoadWindow, SwitchComparison } from '../../wire/load-history.ts'
import { describeVerdict } from '../../wire/text/switch-verdict.ts'
import type { BrokerCore } from '../core/api.ts'
import type { GatewayStats } from '../core/stats/stats.ts'
import type { Families } from './families.ts'

const switchLabels = ['segment', 'from_kind', 'to_kind'] as const

export function switchMetrics(families: Families, broker: BrokerCore, gateway: GatewayStats): void {
  let cached: readonly SwitchComparison[] | undefined
  // A scrape collects all families in one event loop iteration.
  const comparisons = (): readonly SwitchComparison[] => {
    if (cached === undefined)
      setImmediate(() => {
        cached = undefined
      })
    cached ??= broker.isLeader ? (gateway.history?.comparisons() ?? []) : []
    return cached
  }
  const gauge = (name: string, help: string, pick: (load: LoadWindow) => number | null): void =>
    families.gauge(name, help, [...switchLabels, 'window'], function* () {
      for (const comparison of comparisons())
        for (const window of ['before', 'after'] as const) {
          const value = pick(comparison[window])
          if (value !== null) yield [{ ...labelsOf(comparison), window }, value]
        }
    })
  const underLoad: typeof gauge = (name, help, pick) =>
    gauge(name, help, load => (load.seconds === 0 ? null : pick(load)))
  families.gauge(
    'logloom_switch_timestamp_seconds',
    'Unix time of a log switch',
    switchLabels,
    () => comparisons().map(comparison => [labelsOf(comparison), comparison.at / 1000]),
  )
  families.gauge(
    'logloom_switch_verdict',
    '1 for the verdict on a switch: gain, loss, no-difference, not-measurable, or measuring',
    [...switchLabels, 'verdict', 'reason'],
    () =>
      comparisons().map(comparison => {
        const verdict = comparison.verdict?.outcome ?? 'measuring'
        const { reason } = describeVerdict(comparison)
        return [{ ...labelsOf(comparison), verdict, reason }, 1]
      }),
  )
  families.gauge(
    'logloom_switch_gain_ratio',
    'Records per second after a switch divided by those before it; only for a gain or a loss',
    switchLabels,
    function* () {
      for (const comparison of comparisons()) {
        const ratio = comparison.verdict?.ratio
        if (ratio !== undefined) yield [labelsOf(comparison), ratio]
      }
    },
  )
  families.counterBy(
    'logloom_log_unplanned_segments_total',
    'Segments that any broker has opened for a failover or a new placement',
    'reason',
    () => gateway.history?.events.counts ?? new Map(),
  )
  gauge('logloom_switch_window_seconds', 'Seconds of load measured around a switch', w => w.seconds)
  underLoad(
    'logloom_switch_records_per_second',
    'Records produced per second around a switch',
    w => w.recordsPerSecond,
  )
  underLoad(
    'logloom_switch_bytes_per_second',
    'Bytes produced per second around a switch',
    w => w.bytesPerSecond,
  )
  underLoad('logloom_switch_latency_p50_seconds', 'Median produce latency around a switch', w =>
    secondsOf(w.p50Ms),
  )
  underLoad('logloom_switch_latency_p99_seconds', 'p99 produce latency around a switch', w =>
    secondsOf(w.p99Ms),
  )
  underLoad('logloom_switch_saturated', '1 if the load saturated the log around a switch', w =>
    Number(w.saturated),
  )
}

function labelsOf({
  index,
  from,
  to,
}: SwitchComparison): Record<(typeof switchLabels)[number], string> {
  return { segment: String(index), from_kind: from, to_kind: to }
}

function secondsOf(ms: number | null): number | null {
  return ms === null ? null : Number((ms / 1000).toPrecision(3))
}
