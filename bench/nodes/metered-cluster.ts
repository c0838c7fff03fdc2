// A cluster on loopback, with each node's CPU time, and its traffic according to its metrics.

import { type Admin, connect } from '../../client/index.ts'
import { trackUsage } from '../../test/harness/process-usage.ts'
import { type Cluster, type NodeOptions, startCluster } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { readTraffic, scrapeMetrics } from '../metrics.ts'

export interface NodeUsage {
  readonly receivedBytes: number
  readonly sentBytes: number
  /** CPU time of all threads, and of the main thread. */
  readonly cpuMs: number
  readonly mainMs: number
}

export interface MeteredCluster extends Pick<Cluster, 'urls'> {
  readonly admin: Admin
  /** @returns a function that gives each node's usage since this call */
  readonly track: () => Promise<() => Promise<readonly NodeUsage[]>>
}

type Traffic = ReturnType<typeof readTraffic>

export interface MeteredOptions {
  readonly nodes: number
  readonly spec: string
  /** The last node has no log server. */
  readonly hasFollower?: boolean
}

/** Starts a cluster with default settings, runs `work`, and stops the cluster. */
export async function withCluster<T>(
  context: BenchContext,
  { nodes, spec, hasFollower = false }: MeteredOptions,
  work: (cluster: MeteredCluster) => Promise<T>,
): Promise<T> {
  const optionsOf = (node: number): NodeOptions =>
    hasFollower && node === nodes - 1 ? { roles: ['broker'] } : {}
  const options = Array.from({ length: nodes }, (_, node) => optionsOf(node))
  const cluster = await startCluster(context, spec, options)
  const { urls, pids } = cluster
  context.tick(`started ${nodes} nodes`)
  const traffic = (): Promise<readonly Traffic[]> =>
    Promise.all(urls.map(async url => readTraffic(await scrapeMetrics(url))))
  const track: MeteredCluster['track'] = async () => {
    const before = await traffic()
    const usages = pids.map(trackUsage)
    return async () => {
      const cpu = usages.map(usage => usage())
      return (await traffic()).map(({ received, sent }, node) => ({
        receivedBytes: received - (before[node] as Traffic).received,
        sentBytes: sent - (before[node] as Traffic).sent,
        cpuMs: cpu[node]?.cpuMs ?? 0,
        mainMs: cpu[node]?.mainMs ?? 0,
      }))
    }
  }
  const client = await connect(urls[0] as string)
  try {
    return await work({ urls, admin: client.admin(), track })
  } finally {
    await client.close()
    await cluster.stop('SIGKILL')
  }
}
