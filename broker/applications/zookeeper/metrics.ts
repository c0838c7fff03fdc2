// The counters of the ZooKeeper port, and its metrics (docs/reference/metrics.md).

import { count } from '../../../wire/count.ts'
import type { MetricRegistry } from '../../core/stats/metric-registry.ts'
import type { HandlerContext } from '../../service/context.ts'
import { zookeeperState } from './state/machine.ts'
import { failures, opCodes } from './state/protocol.ts'

export class Stats {
  /** By operation code. */
  readonly requests = new Map<number, number>(Object.values(opCodes).map(code => [code, 0]))
  /** By error name. */
  readonly errors = new Map(Object.values(failures).map(({ name }) => [name, 0]))
  /** `summary` is the connection's line in the response to `stat`. */
  readonly connections = new Set<{ readonly summary: string }>()
  outstanding = 0
  responses = 0
  events = 0
  watches = 0
  /** From receiving a request to queuing its response. */
  latencyMsTotal = 0
  latencyMsMin = Number.POSITIVE_INFINITY
  latencyMsMax = 0

  complete(type: number, latencyMs: number): void {
    if (this.requests.has(type)) count(this.requests, type)
    this.responses++
    this.latencyMsTotal += latencyMs
    this.latencyMsMin = Math.min(this.latencyMsMin, latencyMs)
    this.latencyMsMax = Math.max(this.latencyMsMax, latencyMs)
  }
}

export function zookeeperMetrics(
  registry: MetricRegistry,
  { broker, settings }: HandlerContext,
  stats: Stats,
): void {
  const machine = broker.machineOf(zookeeperState)
  const { totals } = machine.nodes
  const gauge = (name: string, help: string, value: () => number): void =>
    registry.scalarGauge(`logloom_zookeeper_${name}`, help, value)
  gauge('nodes', 'Znodes in the tree', () => totals.nodes)
  gauge('ephemeral_nodes', 'Ephemeral znodes in the tree', () => totals.ephemerals)
  gauge('sessions', 'Live sessions in the cluster', () => machine.sessionCount)
  gauge(
    'usage_ratio',
    'Size of all znodes as a fraction of zookeeperBytesMax',
    () => totals.bytes / settings.zookeeperBytesMax,
  )
  gauge('connections', 'Open connections on the ZooKeeper port', () => stats.connections.size)
  gauge('watches', 'Watched paths of the open connections', () => stats.watches)
  registry.counterBy('logloom_zookeeper_requests_total', 'Completed requests', 'op', () =>
    Object.entries(opCodes).map(([name, code]) => [name, stats.requests.get(code) ?? 0]),
  )
  registry.counterBy(
    'logloom_zookeeper_errors_total',
    'Error responses, including normal ones such as NoNode',
    'code',
    () => stats.errors,
  )
  registry.scalarCounter(
    'logloom_zookeeper_request_seconds_total',
    'Time from receiving requests to queuing their responses',
    () => stats.latencyMsTotal / 1000,
  )
  registry.scalarCounter(
    'logloom_zookeeper_watch_events_total',
    'Watch events sent',
    () => stats.events,
  )
}
