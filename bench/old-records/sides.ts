// Starts the brokers of the scenarios old-records*, and gives them the same topics and records.

import { existsSync, mkdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { startKafkaCluster } from '../../test/harness/kafka.ts'
import { trackUsage, type Usage } from '../../test/harness/process-usage.ts'
import { startBroker, startCluster } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { diskBytesOf } from '../disk-space.ts'
import { type LoadGenerator, startGenerator } from '../load/generator.ts'
import { scrapeMetrics } from '../metrics.ts'
import { sum } from '../stats.ts'
import type { JavaCall, JavaClient } from '../workloads/java-client.ts'
import {
  type Fill,
  type OldRecordsParams,
  type SideName,
  type Sorting,
  stepRecords,
  valueBytes,
} from './result.ts'

export const topics = { large: 'large', small: 'small', live: 'live' } as const
/** Exceeds the default tail cache and a log file, so that the records before it are in full files only. */
const filler = { topic: topics.live, records: 800, bytes: 100_000 } as const
const fillProducers = 3
/** The gauge changes once a second, and a scrape takes CPU time. */
const backlogPollMs = 1100

interface Brokers {
  readonly bootstrap: string
  readonly pids: readonly number[]
  /** Empty for Kafka. */
  readonly urls: readonly string[]
}

export interface Side extends Brokers {
  readonly name: SideName
  /** Contains the data of all nodes. */
  readonly directory: string
  /** Whether an earlier run has written the records. */
  readonly isFilled: boolean
  readonly java: JavaCall
  /** Absent for Kafka. */
  readonly sdk: LoadGenerator | undefined
}

export interface Setup {
  readonly params: OldRecordsParams
  readonly context: BenchContext
  readonly jars: string
  readonly client: JavaClient
}

/** `checkout` is that of the baseline. */
export async function startSide(name: SideName, setup: Setup, checkout?: string): Promise<Side> {
  const { client, context, params } = setup
  const isKept = params.data !== '' && name !== 'kafka' && params.nodes === 1
  const directory = isKept
    ? resolve(params.data, `${name}-${params.partitions}-${params.records}`)
    : context.directory(name)
  const isFilled = isKept && existsSync(directory)
  const folders = Array.from({ length: params.nodes }, (_, i) => join(directory, `n${i + 1}`))
  for (const folder of folders) mkdirSync(folder, { recursive: true })
  const brokers = await (name === 'kafka'
    ? startKafkaNodes(folders, setup)
    : startLogloomNodes(
        folders,
        name === 'unsorted' ? ['--sort-files=false'] : [],
        context,
        checkout,
      ))
  const [url] = brokers.urls
  const sdk =
    url === undefined ? undefined : await startGenerator([{ driver: 'sdk', url, checkout }])
  context.defer(() => sdk?.stop())
  context.tick(`${name} runs as process ${brokers.pids.join(', ')}`)
  return { ...brokers, name, directory, isFilled, java: client.callsTo(brokers.bootstrap), sdk }
}

async function startKafkaNodes(
  folders: readonly string[],
  { context, jars }: Setup,
): Promise<Brokers> {
  const servers = await startKafkaCluster(jars, folders)
  for (const server of servers) context.defer(() => server.stop())
  const bootstrap = servers.map(server => server.bootstrap).join()
  return { bootstrap, pids: servers.map(({ pid }) => pid), urls: [] }
}

async function startLogloomNodes(
  folders: readonly string[],
  args: readonly string[],
  context: BenchContext,
  checkout: string | undefined,
): Promise<Brokers> {
  const nodes = folders.map(data => ({ data, args }))
  const { urls, pids } =
    nodes.length > 1
      ? await startCluster(context, 'native', nodes, checkout)
      : await startBroker(context, { ...nodes[0], checkout, gauges: false }).then(server => ({
          urls: [server.url],
          pids: [server.process.pid],
        }))
  return { bootstrap: urls.map(url => new URL(url).host).join(), pids, urls }
}

/** @returns a function that gives a figure of the usage of all nodes since this call */
export function trackNodes({ pids }: Side): () => (figure: keyof Usage) => number {
  const trackers = pids.map(trackUsage)
  return () => {
    const usages = trackers.map(usage => usage())
    return figure => sum(usages.map(usage => usage[figure]))
  }
}

/** Writes the records, and waits until they are sorted. */
export async function fill(side: Side, { partitions, records }: OldRecordsParams): Promise<Fill> {
  const { java, name } = side
  for (const topic of Object.values(topics))
    await java('create', {
      topic,
      partitions: topic === topics.large ? partitions : 1,
      flush: false,
    })
  const [usage, startedAt] = [trackNodes(side), performance.now()]
  await java('fill', {
    topic: topics.large,
    otherTopic: topics.small,
    records,
    bytes: valueBytes,
    step: stepRecords,
    producers: fillProducers,
  })
  const seconds = (performance.now() - startedAt) / 1000
  const cpuUs = (usage()('cpuMs') * 1000) / records
  await java('write', filler)
  await java('close', {})
  const sorting = await waitUntilSorted(side)
  const diskBytes = diskBytesOf(side.directory)
  return { side: name, seconds, cpuUs, diskBytes, ...(sorting.writtenBytes > 0 && { sorting }) }
}

/** A broker that does not sort has none of these metrics, so they count as 0. */
export async function waitUntilSorted(side: Side): Promise<Sorting> {
  const scrape = async (): Promise<{ backlogBytes: number; writtenBytes: number }> => {
    const nodes = await Promise.all(side.urls.map(scrapeMetrics))
    const total = (name: string): number => sum(nodes.map(metric => metric(name)))
    return {
      backlogBytes: total('logloom_sort_backlog_bytes'),
      writtenBytes: total('logloom_sort_written_bytes_total'),
    }
  }
  const before = await scrape()
  const [usage, startedAt] = [trackNodes(side), performance.now()]
  for (;;) {
    await sleep(backlogPollMs)
    const { backlogBytes, writtenBytes } = await scrape()
    if (backlogBytes > 0) continue
    const share = (writtenBytes - before.writtenBytes) / writtenBytes
    const catchUpSeconds = (performance.now() - startedAt) / 1000
    return { cpuSeconds: usage()('cpuMs') / 1000 / share, writtenBytes, catchUpSeconds }
  }
}
