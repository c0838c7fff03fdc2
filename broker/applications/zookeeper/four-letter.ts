// ZooKeeper's four-letter commands, in the formats that its monitoring tools parse.

import type { AdminContext, ClusterContext } from '../../service/context.ts'
import type { Stats } from './metrics.ts'
import { zookeeperState } from './state/machine.ts'

const reports = ['srvr', 'stat', 'envi', 'mntr']
/** The release whose protocol is served. Clients enable features by it. */
const protocolRelease = '3.9.0'

/** The response to the first four bytes of a connection, or undefined if they are not a command. */
export function fourLetterResponse(
  command: string,
  context: ClusterContext & AdminContext,
  stats: Stats,
): string | undefined {
  if (command === 'ruok') return 'imok'
  if (command === 'isro') {
    return isServing(context) && context.broker.health().status !== 'unavailable' ? 'rw' : 'null'
  }
  if (!/^[a-z]{4}$/.test(command)) return undefined
  if (!reports.includes(command))
    return `${command} is not executed because it is not supported. Use ruok, isro, ${reports.join(', ')}.\n`
  if (context.authenticator.required)
    return `${command} is not executed because authentication is required. Use ruok, isro or /metrics.\n`
  if (!isServing(context)) return 'This ZooKeeper instance is not currently serving requests\n'
  return `${report(command, context, stats).join('\n')}\n`
}

function isServing({ broker }: ClusterContext & AdminContext): boolean {
  return broker.machineOf(zookeeperState).unfinishedRestore === undefined && broker.isReady
}

function report(
  command: string,
  context: ClusterContext & AdminContext,
  stats: Stats,
): readonly string[] {
  const { broker, startedAt } = context
  const machine = broker.machineOf(zookeeperState)
  const { totals } = machine.nodes
  const version = `${protocolRelease}-logloom-${context.version}`
  // All brokers accept writes. Monitoring tools expect one leader, so the maintenance leader reports that role.
  const mode =
    context.brokers().length === 0 ? 'standalone' : broker.isLeader ? 'leader' : 'follower'
  const averageMs = (stats.latencyMsTotal / Math.max(1, stats.responses)).toFixed(4)
  const [minMs, maxMs] = [stats.latencyMsMin, stats.latencyMsMax].map(ms =>
    stats.responses === 0 ? 0 : Math.floor(ms),
  )
  const [received, sent] = [stats.responses + stats.outstanding, stats.responses + stats.events]
  if (command === 'envi') return ['Environment:', `zookeeper.version=${version}`]
  if (command === 'mntr')
    return Object.entries({
      version,
      server_state: mode,
      avg_latency: averageMs,
      min_latency: minMs,
      max_latency: maxMs,
      packets_received: received,
      packets_sent: sent,
      num_alive_connections: stats.connections.size,
      outstanding_requests: stats.outstanding,
      znode_count: totals.nodes,
      watch_count: stats.watches,
      ephemerals_count: totals.ephemerals,
      approximate_data_size: totals.bytes,
      global_sessions: machine.sessionCount,
      uptime: Math.floor(broker.clock.now() - startedAt),
    }).map(([name, value]) => `zk_${name}\t${value}`)
  return [
    `Zookeeper version: ${version}`,
    ...(command === 'stat'
      ? ['Clients:', ...[...stats.connections].map(each => each.summary), '']
      : []),
    `Latency min/avg/max: ${minMs}/${averageMs}/${maxMs}`,
    `Received: ${received}`,
    `Sent: ${sent}`,
    `Connections: ${stats.connections.size}`,
    `Outstanding: ${stats.outstanding}`,
    `Zxid: 0x${machine.zxid.toString(16)}`,
    `Mode: ${mode}`,
    `Node count: ${totals.nodes}`,
  ]
}
