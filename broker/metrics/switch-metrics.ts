// The load before and after each recent switch. The figures are for the whole cluster, so only the maintenance leader
// exports them; having the oldest session, it usually has the longest history too.

import type { LoadWindow, SwitchComparison } from '../../wire/load-history.ts'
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
