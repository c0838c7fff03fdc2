// The bottleneck is that of the whole cluster, so only the maintenance leader exports it.

import type { BrokerCore } from '../core/api.ts'
import type { GatewayStats } from '../core/stats/stats.ts'
import type { Families } from './families.ts'

export function bottleneckMetrics(
  families: Families,
  broker: BrokerCore,
  gateway: GatewayStats,
): void {
  families.gauge(
    'logloom_log_bottleneck',
    "1 for the resource that limits the log's throughput",
    ['resource', 'node', 'path'],
    () => {
      const monitor = gateway.history?.monitor
      if (monitor === undefined || !broker.isLeader) return []
      const { resource, node = '', directory: path = '' } = monitor.assess().bottleneck
      return [[{ resource, node, path }, 1]]
    },
  )
}
