// The compared clients and servers. Each side has its own server, so that none pays for another's deferred work.

import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { pathToFileURL } from 'node:url'
import { packageVersion } from '../../broker/core/host/package-version.ts'
import { jarsOf, kafkaVersionOf, requireKafkaHome, startKafka } from '../../test/harness/kafka.ts'
import { startNatsWebSocket } from '../backends/other-brokers.ts'
import { startBroker } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import type { Target } from '../load/load.ts'
import type { SideName } from './result.ts'

export interface Side {
  readonly name: SideName
  readonly target: Target
  /** The server's process. */
  readonly pid: number
  /** The server's WebSocket URL, if it is Logloom. */
  readonly logloomUrl?: string
  readonly versions: readonly string[]
  /** The topics that have been created on the server. */
  readonly topics: Set<string>
}

/** Whether the side's server is Kafka. */
export const isKafka = (side: SideName): boolean => side === 'plt/kafka' || side === 'plt/synced'

/**
 * Starts a side's server with default settings, except for the sync of `plt/synced`. It runs until `context` ends.
 * @param baseline the built checkout of the side `baseline`
 * @throws NotRunError if the server is not installed
 */
export async function startSide(
  name: SideName,
  baseline: string | undefined,
  context: BenchContext,
): Promise<Side> {
  const common = { name, topics: new Set<string>() }
  if (name === 'nats' || name === 'nats/newer') {
    const program = name === 'nats' ? undefined : process.env.NEWER_NATS_SERVER
    const { url, pid, version } = await startNatsWebSocket(context, program)
    return { ...common, target: { driver: 'nats-websocket', url }, pid, versions: [version] }
  }
  if (isKafka(name)) {
    const home = requireKafkaHome()
    const settings = name === 'plt/synced' ? { 'log.flush.interval.messages': '1' } : {}
    const server = await startKafka(jarsOf(home), context.directory('kafka'), settings)
    context.defer(() => server.stop())
    const versions = [kafkaClientVersion(), `Kafka ${kafkaVersionOf(home)}`]
    const target = { driver: 'kafka', url: server.bootstrap } as const
    return { ...common, target, pid: server.pid, versions }
  }
  const checkout = name === 'baseline' ? baseline : undefined
  const { url, process: broker } = await startBroker(context, { checkout, gauges: false })
  const isKafkaClient = name === 'plt/logloom'
  return {
    ...common,
    target: isKafkaClient
      ? { driver: 'kafka', url: new URL(url).host }
      : { driver: 'sdk', url, checkout },
    pid: broker.pid,
    logloomUrl: url,
    versions: [`Logloom ${packageVersion()}`, ...(isKafkaClient ? [kafkaClientVersion()] : [])],
  }
}

function kafkaClientVersion(): string {
  const name = '@platformatic/kafka'
  const manifest = new URL(
    '../package.json',
    pathToFileURL(createRequire(import.meta.url).resolve(name)),
  )
  return `${name} ${(JSON.parse(readFileSync(manifest, 'utf8')) as { version: string }).version}`
}
