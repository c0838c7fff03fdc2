// Starts the brokers of one side of a deployment, and tracks their usage.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from '../../client/index.ts'
import { startKafkaCluster } from '../../test/harness/kafka.ts'
import { trackUsage, type Usage } from '../../test/harness/process-usage.ts'
import { type BrokerOptions, startBroker, startCluster } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { sum } from '../stats.ts'
import type { JavaClient } from '../workloads/java-client.ts'

export interface Brokers {
  /** Contains the data of all nodes. */
  readonly directory: string
  readonly bootstrap: string
  readonly pids: readonly number[]
  /** Empty for Kafka. */
  readonly urls: readonly string[]
  createTopic(topic: string, partitions: number): Promise<unknown>
  /** The directories that contain a partition's records. */
  directoriesOf(topic: string, partition: number): readonly string[]
  stop(): Promise<unknown>
}

export interface Nodes {
  readonly directory: string
  readonly nodes: number
}

export async function startKafkaNodes(
  context: BenchContext,
  nodes: Nodes,
  jars: string,
  client: JavaClient,
): Promise<Brokers> {
  const folders = makeFolders(nodes)
  const servers = await startKafkaCluster(jars, folders)
  const stop = () => Promise.all(servers.map(server => server.stop()))
  context.defer(async () => void (await stop()))
  const bootstrap = servers.map(server => server.bootstrap).join()
  return {
    directory: nodes.directory,
    bootstrap,
    pids: servers.map(({ pid }) => pid),
    urls: [],
    createTopic: (topic, partitions) =>
      client.callsTo(bootstrap)('create', { topic, partitions, flush: false }),
    directoriesOf: (topic, partition) =>
      folders.map(folder => join(folder, 'data', `${topic}-${partition}`)),
    stop,
  }
}

export async function startLogloomNodes(
  context: BenchContext,
  nodes: Nodes,
  { checkout, ...options }: Pick<BrokerOptions, 'args' | 'env' | 'checkout'>,
): Promise<Brokers> {
  const each = makeFolders(nodes).map(data => ({ ...options, data }))
  const { urls, pids, stop } =
    each.length > 1
      ? await startCluster(context, 'native', each, checkout)
      : await startBroker(context, { ...each[0], checkout, gauges: false }).then(server => ({
          urls: [server.url],
          pids: [server.process.pid],
          stop: () => server.stop(),
        }))
  return {
    directory: nodes.directory,
    bootstrap: urls.map(url => new URL(url).host).join(),
    pids,
    urls,
    createTopic: async (topic, partitions) => {
      await using client = await connect([...urls])
      await client.admin().createTopic({ topic, partitions })
    },
    directoriesOf: () => [nodes.directory],
    stop,
  }
}

function makeFolders({ directory, nodes }: Nodes): readonly string[] {
  const folders = Array.from({ length: nodes }, (_, i) => join(directory, `n${i + 1}`))
  for (const folder of folders) mkdirSync(folder, { recursive: true })
  return folders
}

/** @returns a function that gives a figure of the usage of all nodes since this call */
export function trackNodes({ pids }: Brokers): () => (figure: keyof Usage) => number {
  const trackers = pids.map(trackUsage)
  return () => {
    const usages = trackers.map(usage => usage())
    return figure => sum(usages.map(usage => usage[figure]))
  }
}
