// Writes the topics of a deployment, and waits until Logloom has sorted them.

import { setTimeout as sleep } from 'node:timers/promises'
import { diskBytesOf } from '../disk-space.ts'
import { scrapeMetrics } from '../metrics.ts'
import { sum } from '../stats.ts'
import { type Brokers, trackNodes } from './brokers.ts'
import type { Topic } from './conditions.ts'
import type { Fill, Sorting } from './result.ts'
import { type Written, writeTopic } from './write-topic.ts'

export interface Contents {
  readonly written: Written
  readonly cost: Omit<Fill, 'log' | 'side' | 'nodes'>
}

/** Exceeds the default tail cache and a log file, so that the records before it are in full files only. */
export const liveTopic: Topic = { name: 'live', partitions: 1, records: 380_000, step: 500 }
/** The gauge changes once a second, and a scrape takes CPU time. */
const backlogPollMs = 1100

export async function fill(brokers: Brokers, topics: readonly Topic[]): Promise<Contents> {
  for (const { name, partitions, companion } of [...topics, liveTopic]) {
    await brokers.createTopic(name, partitions)
    if (companion !== undefined) await brokers.createTopic(companion, 1)
  }
  const usage = trackNodes(brokers)
  const written: Written = {}
  for (const topic of topics) Object.assign(written, await writeTopic(brokers.bootstrap, topic))
  const records = sum(topics.map(topic => topic.records))
  const cpuUs = (usage()('cpuMs') * 1000) / records
  await writeTopic(brokers.bootstrap, liveTopic)
  const sorting = await waitUntilSorted(brokers)
  const diskBytes = diskBytesOf(brokers.directory)
  return {
    written,
    cost: { records, cpuUs, diskBytes, ...(sorting.writtenBytes > 0 && { sorting }) },
  }
}

/** A broker that does not sort has none of these metrics, so they count as 0. */
async function waitUntilSorted(brokers: Brokers): Promise<Sorting> {
  const scrape = async (): Promise<{ backlogBytes: number; writtenBytes: number }> => {
    const nodes = await Promise.all(brokers.urls.map(scrapeMetrics))
    const total = (name: string): number => sum(nodes.map(metric => metric(name)))
    return {
      backlogBytes: total('logloom_sort_backlog_bytes'),
      writtenBytes: total('logloom_sort_written_bytes_total'),
    }
  }
  const before = await scrape()
  const [usage, startedAt] = [trackNodes(brokers), performance.now()]
  for (;;) {
    await sleep(backlogPollMs)
    const { backlogBytes, writtenBytes } = await scrape()
    if (backlogBytes > 0) continue
    const share = (writtenBytes - before.writtenBytes) / writtenBytes
    const catchUpSeconds = (performance.now() - startedAt) / 1000
    return { cpuSeconds: usage()('cpuMs') / 1000 / share, writtenBytes, catchUpSeconds }
  }
}
