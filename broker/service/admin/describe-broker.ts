// Broker introspection (protocol.md 7.1): its connections, and cumulative counters from which clients compute rates.

import { runSoon } from '../../../loglets/ports/timers.ts'
import type { ConnectionDescription } from '../../../wire/responses/broker.ts'
import type { ServiceResponse } from '../../../wire/responses/responses.ts'
import { type Histogram, latencyBuckets } from '../../core/stats/stats.ts'
import type { OpHandler, ServiceContext } from '../context.ts'
import type { Requests } from '../requests.ts'
import { checkListLimit } from '../validation.ts'

export const connectionsListedMax = 1000

export const describeBroker: OpHandler<'describeBroker', ServiceContext> = ({
  broker,
  stats,
  version,
  serverId,
  startedAt,
}) => {
  const { heapUsed, rss } = process.memoryUsage()
  const { user, system } = process.cpuUsage()
  const traffic = { produceRecords: 0, produceBytes: 0, fetchRecords: 0, fetchBytes: 0 }
  for (const each of stats.traffic.values())
    for (const key of Object.keys(traffic) as (keyof typeof traffic)[]) traffic[key] += each[key]
  let requests = 0
  let failed = 0
  for (const codes of stats.requests.values())
    for (const [code, count] of codes) {
      requests += count
      if (code !== 'ok') failed += count
    }
  return {
    serverId,
    version,
    featureLevel: broker.levels.finalized,
    schemaRegistry: true,
    uptimeMs: Math.round(broker.clock.now() - startedAt),
    counters: { ...traffic, requests, refused: failed },
    // Upper bounds in seconds; one count per bucket, the last for values above all bounds.
    latency: { bounds: [...latencyBuckets], durations: countsByName(stats.durations) },
    stages: countsByName(stats.stages),
    connections: stats.connections,
    pausedConnections: stats.pausedConnections,
    bufferedBytes: stats.bufferedBytes(),
    backlogBytes: broker.backlogBytes,
    rssBytes: rss,
    heapBytes: heapUsed,
    cpuMs: Math.round((user + system) / 1000),
  }
}

function countsByName<Name extends string>(
  histograms: ReadonlyMap<Name, Histogram>,
): Record<Name, readonly number[]> {
  const entries = [...histograms].map(([name, histogram]) => [name, countsOf(histogram)])
  return Object.fromEntries(entries) as Record<Name, readonly number[]>
}

function countsOf(histogram: Histogram): readonly number[] {
  const counted = histogram.counts.reduce((sum, count) => sum + count, 0)
  return [...histogram.counts, histogram.count - counted]
}

/** The connections of this broker, oldest first. @throws INVALID_REQUEST */
export const listConnections: OpHandler<'listConnections', ServiceContext> = (
  { connections },
  { limit = connectionsListedMax },
) => {
  checkListLimit(limit, connectionsListedMax, 'connectionsListedMax')
  const rows: ConnectionDescription[] = []
  let total = 0
  for (const connection of connections()) {
    total++
    if (rows.length < limit) rows.push(connection.describe())
  }
  return { total, connections: rows }
}

/** Closes a connection of this broker; its client may reconnect. `closed` is false if there is no such connection. */
export function closeConnection(
  { broker, connections }: ServiceContext,
  { connection: id }: Requests['closeConnection'],
): ServiceResponse<'closeConnection'> {
  for (const connection of connections()) {
    if (connection.id !== id || connection.closed) continue
    // Deferred, because the response may be sent on this very connection.
    runSoon(broker.clock, () => connection.disconnect('an operator closed the connection'))
    return { closed: true }
  }
  return { closed: false }
}
