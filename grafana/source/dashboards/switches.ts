// Panels for the load before and after each switch. The broker computes the figures, so they equal those of `log try`
// and the console; quantiles from Prometheus's histograms would be coarser.

import {
  BigValueTextMode,
  VizOrientation,
  VizTextDisplayOptionsBuilder,
} from '@grafana/grafana-foundation-sdk/common'
import type { PanelBuilder as StatBuilder } from '@grafana/grafana-foundation-sdk/stat'
import { type Column, stat, table, type Unit } from '../presets.ts'
import { aggregate, ofCluster } from '../queries.ts'

const perSwitch = (metric: string, ...matchers: readonly string[]): string =>
  aggregate('max', ofCluster(metric, ...matchers), 'segment, from_kind, to_kind')
const before = (metric: string): string => perSwitch(metric, 'window="before"')
const after = (metric: string): string => perSwitch(metric, 'window="after"')

const bytes = 'logloom_switch_bytes_per_second'
const records = 'logloom_switch_records_per_second'
const p50 = 'logloom_switch_latency_p50_seconds'
const p99 = 'logloom_switch_latency_p99_seconds'
const saturated = 'logloom_switch_saturated'
const time = perSwitch('logloom_switch_timestamp_seconds')
const gain = `${after(bytes)} / (${before(bytes)} > 0)`
const last = `topk(1, ${time})`
const ofLast = (expr: string): string => `${expr} and ${last}`
const notMeasured = 'Not measured'

// Two dashboards have these panels, and each sets the position of those that it is given, so each call builds one.

export function lastSwitch(): StatBuilder {
  const values = { '{{from_kind}} → {{to_kind}}': last }
  return stat('Last switch', 'The loglet before and after it.', 'short', values)
    .height(4)
    .textMode(BigValueTextMode.Name)
    .noValue('None')
}

export function lastGain(): StatBuilder {
  const description = 'Bytes produced per second after the last switch, divided by those before it.'
  return stat('Gain of the last switch', description, 'suffix:×', ofLast(gain))
    .height(4)
    .decimals(2)
    .noValue(notMeasured)
}

export const lastThroughput = (): StatBuilder =>
  beforeAndAfter('Throughput', 'Bytes produced per second.', 'Bps', bytes)
export const lastP50 = (): StatBuilder =>
  beforeAndAfter('Latency p50', 'Median produce latency in the broker.', 's', p50)
export const lastP99 = (): StatBuilder =>
  beforeAndAfter('Latency p99', '99th percentile of the produce latency in the broker.', 's', p99)
export const lastSaturated = (): StatBuilder =>
  beforeAndAfter(
    'Log saturated',
    'If not, the producers limited throughput, and the log could do more.',
    'bool_yes_no',
    saturated,
  )

/** The widths leave 220 px for each spec on a screen of 1,440 px. */
export const switchTable = table(
  'Switches',
  'The last 20, measured for up to 5 minutes on each side. The history is lost when the reporting broker restarts.',
  { segment: 'Segment', from_kind: 'From', to_kind: 'To' },
  [
    {
      header: 'Switched at',
      unit: 'dateTimeAsIso',
      expr: `sort_desc(${time} * 1000)`,
      widthPx: 170,
    },
    { header: 'Gain', unit: 'suffix:×', expr: gain, widthPx: 80 },
    ...columns('Records', 'recps', records, 135),
    ...columns('p99', 's', p99, 105),
    {
      header: 'Measured for',
      unit: 's',
      expr: after('logloom_switch_window_seconds'),
      widthPx: 125,
    },
  ],
)
  .height(6)
  .noValue(notMeasured)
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
    { header: `${name} before`, unit, expr: before(metric), widthPx },
    { header: `${name} after`, unit, expr: after(metric), widthPx },
  ]
}
