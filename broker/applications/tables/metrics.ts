// Table metrics (docs/reference/metrics.md). All brokers have the same rows, so only the maintenance leader reports
// their size.

import { cappedSeries, type MetricRegistry } from '../../core/stats/metric-registry.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { expiredRows } from './expiry.ts'
import { usedBytes } from './size-limit.ts'
import { tableState } from './state/table-machine.ts'
import { isTable } from './state/topic-rules.ts'
import type { Watchers } from './watch/watchers.ts'

export function tableMetrics(
  registry: MetricRegistry,
  { broker, settings }: ApplicationContext,
  watchers: Watchers,
): void {
  const machine = broker.machineOf(tableState)
  const perTable = (name: string, help: string, field: 'rows' | 'bytes'): void =>
    registry.gauge(name, help, ['table'], () => {
      const tables = broker.isLeader ? [...broker.topics()].filter(isTable) : []
      return cappedSeries(
        'table',
        tables,
        settings.metricsTopicsMax,
        ({ id }) => machine.stats(id)[field],
      )
    })
  perTable('logloom_table_rows', 'Number of rows', 'rows')
  perTable('logloom_table_size_bytes', 'Size of the keys and values', 'bytes')
  registry.scalarGauge(
    'logloom_tables_usage_ratio',
    'Size of all tables as a fraction of tablesBytesMax',
    () => usedBytes(machine) / Math.max(1, settings.tablesBytesMax),
  )
  registry.scalarCounter(
    'logloom_table_expired_rows_total',
    'Rows that this broker has deleted because their TTL or lease had ended',
    () => expiredRows.get(broker) ?? 0,
  )
  registry.scalarGauge(
    'logloom_table_watchers',
    'Open watches on this broker',
    () => watchers.count,
  )
}
