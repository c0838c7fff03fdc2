// The health findings as a metric. Health is computed from memory, so a scrape never waits for the log or a disk.

import type { BrokerCore } from '../core/api.ts'
import { findingCodes } from '../core/host/finding-codes.ts'
import type { MetricRegistry } from '../core/stats/metric-registry.ts'

/** Each code always has a series, so that a query can tell a healthy broker from one that reports no codes. */
export function healthMetrics(registry: MetricRegistry, broker: Pick<BrokerCore, 'health'>): void {
  registry.gauge(
    'logloom_health_finding',
    '1 while health reports this finding, otherwise 0',
    ['code', 'level'],
    () => {
      const reported = new Set(broker.health().findings.map(({ code }) => code))
      return Object.entries(findingCodes).map(([code, { level }]) => [
        { code, level },
        Number(reported.has(code)),
      ])
    },
  )
}
