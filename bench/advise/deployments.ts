// Starts the brokers and the loads of a setup (setups.ts). They run until their sandbox ends.

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Admin, connect } from '../../client/index.ts'
import { decodePlacement } from '../../loglets/native/placement.ts'
import { startMinio } from '../backends/minio.ts'
import { type NodeOptions, programOf, startBroker, startCluster } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { startLabCluster } from '../lab/lab-cluster.ts'
import { LabNetwork } from '../lab/lab-network.ts'
import { runCommand } from '../launch/command.ts'
import { SaturatingLoad } from '../links/saturating-load.ts'
import { type LoadGenerator, startGenerator } from '../load/generator.ts'
import type { Load, Target } from '../load/load.ts'
import { type MetricSum, parseMetrics, scrapeMetrics } from '../metrics.ts'
import { scriptOf } from '../processes.ts'
import { createDeployment } from '../storage/deployment.ts'

export interface SetupContext extends BenchContext {
  readonly checkout: string | undefined
  /** A whole number from `min` to `max`, both included, which the seed determines. */
  readonly draw: (min: number, max: number) => number
}

export interface Brokers {
  readonly admin: Admin
  /** Runs a `logloom` command against the first broker, and returns its output. */
  command(args: readonly string[]): Promise<string>
  scrape(): Promise<readonly MetricSum[]>
  /** @throws if a send has failed */
  checkLoad(): Promise<void>
}

export interface LoopbackBrokers extends Brokers {
  readonly urls: readonly string[]
  /** The default is an SDK producer on each broker. */
  startLoad(load: Omit<Load, 'topic'>, targets?: readonly Target[]): Promise<void>
}

const topic = 'load'
export const partitions = 6
export const nodeName = (index: number): string => `n${index + 1}`

/** Paths for the log directories of a node. */
export function diskPaths(node: string, count: number): readonly string[] {
  return Array.from({ length: count }, (_, i) => join(process.cwd(), `${node}-disk${i + 1}`))
}

export async function startStandalone(
  context: SetupContext,
  options: NodeOptions,
): Promise<LoopbackBrokers> {
  const { checkout } = context
  const { url } = await startBroker(context, {
    ...options,
    loglet: 'file',
    gauges: false,
    checkout,
  })
  return connectTo(context, [url])
}

/** A drawn node opens the segment, so that the sequencer and the replicas vary. */
export async function startNodes(
  context: SetupContext,
  spec: string,
  nodes: readonly NodeOptions[],
): Promise<LoopbackBrokers> {
  const { urls } = await startCluster(context, spec, nodes, context.checkout)
  for (const url of urls) {
    while ((await scrapeMetrics(url))('logloom_health_finding', 'level="degraded"') > 0)
      await sleep(200)
  }
  const client = await connect(urls[context.draw(0, urls.length - 1)] as string)
  await client.admin().switchLog(spec)
  await client.close()
  return connectTo(context, urls)
}

/** Brokers with `--storage` on MinIO, whose requests a proxy delays. */
export async function startOnBucket(
  context: SetupContext,
  count: number,
  delayMs: number,
): Promise<LoopbackBrokers> {
  const { proxy, addBroker } = await createDeployment(context, await startMinio(context))
  const urls: string[] = []
  for (let i = 0; i < count; i++) {
    urls.push((await addBroker(count === 1 ? undefined : nodeName(i), context.checkout)).url)
  }
  const brokers = await connectTo(context, urls)
  await proxy.takeTraffic(delayMs)
  return brokers
}

export interface LinkSetup {
  readonly nodes: number
  readonly spec: string
  readonly linkKb: number
  readonly inFlightKb: number
  /** The nodes that have a producer. Default: all. */
  readonly through?: readonly string[]
}

/** A cluster on limited links, under the load of `scale-nodes`. A drawn node opens the segment. */
export async function startOnLinks(context: SetupContext, setup: LinkSetup): Promise<Brokers> {
  const network = LabNetwork.create(setup.nodes)
  const cluster = await startLabCluster(network, [context.checkout ?? scriptOf('../..')], 'peer')
  await cluster.untilHealthy()
  await cluster.command(nodeName(context.draw(0, setup.nodes - 1)), ['log', 'switch', setup.spec])
  const load = await SaturatingLoad.connect(cluster, setup.through ?? [...cluster.processes.keys()])
  for (const host of network.hosts) network.limit(host, setup.linkKb * 1000)
  load.start(setup.inFlightKb * 1000)
  return {
    admin: load.client.admin(),
    command: args => cluster.command('n1', args),
    scrape: () => Promise.all(network.hosts.map(node => cluster.metrics(node).then(parseMetrics))),
    checkLoad: async () => {
      if (load.errors.length > 0) throw new Error(`a send failed: ${load.errors[0]}`)
    },
  }
}

/** The nodes of the open segment, which must be a `native` one. */
export async function findPlacement({
  admin,
}: Brokers): Promise<{ readonly sequencer: string; readonly replicas: readonly string[] }> {
  const { nodes = [], placement = [] } = (await admin.describeLog()).segments.at(-1) ?? {}
  return { sequencer: decodePlacement(placement[0] ?? '').sequencer.node, replicas: nodes }
}

async function connectTo(
  { checkout }: SetupContext,
  urls: readonly string[],
): Promise<LoopbackBrokers> {
  const [first = ''] = urls
  const admin = (await connect(first)).admin()
  await admin.createTopic({ topic, partitions })
  let generator: LoadGenerator | undefined
  return {
    urls,
    admin,
    command: args => runCommand(programOf(checkout), [...args, '--url', first]),
    scrape: () => Promise.all(urls.map(scrapeMetrics)),
    startLoad: async (load, targets = urls.map(url => ({ driver: 'sdk', url, checkout }))) => {
      generator = await startGenerator(targets)
      await generator.call('start', { ...load, topic })
    },
    checkLoad: async () => void (await generator?.call('sample')),
  }
}
