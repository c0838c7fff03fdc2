// Panels for the verdict on each switch, and the load before and after it. The broker computes both, so they equal
// those of the CLI and the console; quantiles from Prometheus's histograms would be coarser.

import {
  BigValueTextMode,
  VizOrientation,
  VizTextDisplayOptionsBuilder,
} from '@grafana/grafana-foundation-sdk/common'
import type { PanelBuilder as StatBuilder } from '@grafana/grafana-foundation-sdk/stat'
import { type Column, stat, table, type Unit } from '../presets.ts'
import { aggregate, ofCluster } from '../queries.ts'

const switchLabels = 'segment, from_kind, to_kind'
const perSwitch = (metric: string, ...matchers: readonly string[]): string =>
  aggregate('max', ofCluster(metric, ...matchers), switchLabels)
const before = (metric: string): string => perSwitch(metric, 'window="before"')
const after = (metric: string): string => perSwitch(metric, 'window="after"')

const records = 'logloom_switch_records_per_second'
const bytes = 'logloom_switch_bytes_per_second'
const p50 = 'logloom_switch_latency_p50_seconds'
const p99 = 'logloom_switch_latency_p99_seconds'
const saturated = 'logloom_switch_saturated'
const time = perSwitch('logloom_switch_timestamp_seconds')
const gain = perSwitch('logloom_switch_gain_ratio')
const verdict = aggregate(
  'max',
  ofCluster('logloom_switch_verdict'),
  `${switchLabels}, verdict, reason`,
)
/** Adds the label `verdict`, which becomes a column of the table. */
const withVerdict = (expr: string): string =>
  `${expr} * on (${switchLabels}) group_left (verdict) topk by (segment) (1, ${verdict})`
const last = `topk(1, ${time})`
const ofLast = (expr: string): string => `${expr} and ${last}`
const notMeasured = 'Not measured'

// Two dashboards have these panels, and each sets the position of those that it is given, so each call builds one.

export function lastSwitch(): StatBuilder {
  const values = { '{{from_kind}} → {{to_kind}}': last }
  return stat('Last switch', 'The loglet before and after it.', 'short', values)
    .height(4)
    .textMode(BigValueTextMode.Name)
    .noValue('None reported')
}

export function lastVerdict(): StatBuilder {
  const description = 'Whether it has changed the throughput that the log sustains, and why.'
  const values = { '{{verdict}}: {{reason}}': `${verdict} and on (${switchLabels}) ${last}` }
  return stat('Verdict on the last switch', description, 'short', values)
    .span(24)
    .height(3)
    .textMode(BigValueTextMode.Name)
    .noValue('None reported')
}

export function lastGain(): StatBuilder {
  const description =
    'Records per second after the last switch, divided by those before it. Only a gain or a loss has a figure.'
  return stat('Gain of the last switch', description, 'suffix:×', ofLast(gain))
    .height(4)
    .decimals(2)
    .noValue('None reported')
}

export const lastThroughput = (): StatBuilder =>
  beforeAndAfter('Throughput', 'Records produced per second.', 'recps', records)
export const lastBytes = (): StatBuilder =>
  beforeAndAfter('Throughput in bytes', 'Bytes produced per second.', 'Bps', bytes)
export const lastP50 = (): StatBuilder =>
  beforeAndAfter('Latency p50', 'Median produce latency in the broker.', 's', p50)
export const lastP99 = (): StatBuilder =>
  beforeAndAfter('Latency p99', '99th percentile of the produce latency in the broker.', 's', p99)
export const lastSaturated = (): StatBuilder =>
  beforeAndAfter('Log saturated', 'Whether writes queued for the log.', 'bool_yes_no', saturated)

export const switchTable = table(
  'Switches',
  'The last 20. `logloom log switches` also shows the reason for each verdict.',
  { segment: 'Segment', from_kind: 'From', to_kind: 'To', verdict: 'Verdict' },
  [
    {
      header: 'Switched at',
      unit: 'dateTimeAsIso',
      expr: `sort_desc(${withVerdict(time)} * 1000)`,
      widthPx: 170,
    },
    { header: 'Gain', unit: 'suffix:×', expr: withVerdict(gain), widthPx: 80 },
    ...columns('Records', 'recps', records, 135),
    ...columns('p99', 's', p99, 105),
    {
      header: 'Measured for',
      unit: 's',
      expr: withVerdict(after('logloom_switch_window_seconds')),
      widthPx: 125,
    },
  ],
)
  .height(6)
  .noValue('–')
  .overrideByName('verdict', [{ id: 'custom.width', value: 130 }])
  .overrideByName('segment', [{ id: 'custom.width', value: 90 }])

function beforeAndAfter(
  title: string,
  description: string,
  unit: Unit,
  metric: string,
): StatBuilder {
  return stat(title, description, unit, {
    before: ofLast(before(metric)),
    after: ofLast(after(metric)),
  })
    .height(4)
    .textMode(BigValueTextMode.ValueAndName)
    .orientation(VizOrientation.Horizontal)
    .text(new VizTextDisplayOptionsBuilder().titleSize(14).valueSize(22))
    .noValue(notMeasured)
}

function columns(name: string, unit: Unit, metric: string, widthPx: number): readonly Column[] {
  return [
    { header: `${name} before`, unit, expr: withVerdict(before(metric)), widthPx },
    { header: `${name} after`, unit, expr: withVerdict(after(metric)), widthPx },
  ]
}
