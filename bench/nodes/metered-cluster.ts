// A cluster whose nodes count their network traffic, optionally on limited links (emulate/link.ts).

import { join } from 'node:path'
import { type Admin, connect } from '../../client/index.ts'
import { type Cluster, type NodeOptions, readOnSignal, startCluster } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { trackUsage } from '../process-usage.ts'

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

type Traffic = Pick<NodeUsage, 'receivedBytes' | 'sentBytes'>

export interface MeteredOptions {
  readonly nodes: number
  readonly spec: string
  /** MB/s of each node in each direction; unlimited by default. */
  readonly link?: number
  /** The last node has no log server. */
  readonly hasFollower?: boolean
}

/** Starts a cluster with default settings, runs `work`, and stops the cluster. */
export async function withCluster<T>(
  context: BenchContext,
  { nodes, spec, link = Number.POSITIVE_INFINITY, hasFollower = false }: MeteredOptions,
  work: (cluster: MeteredCluster) => Promise<T>,
): Promise<T> {
  const directory = context.directory('traffic')
  const fileOf = (node: number): string => join(directory, `${node}.json`)
  const optionsOf = (node: number): NodeOptions => ({
    env: { BENCH_LINK_MB: String(link), BENCH_LINK_FILE: fileOf(node) },
    ...(hasFollower && node === nodes - 1 ? { roles: ['broker'] } : {}),
  })
  const options = Array.from({ length: nodes }, (_, node) => optionsOf(node))
  const cluster = await startCluster(context, spec, options)
  const { urls, pids } = cluster
  context.tick(`started ${nodes} nodes`)
  const traffic = (): Promise<readonly Traffic[]> =>
    Promise.all(pids.map((pid, node) => readOnSignal<Traffic>(pid, fileOf(node))))
  const track: MeteredCluster['track'] = async () => {
    const usages = pids.map(trackUsage)
    const before = await traffic()
    return async () => {
      const cpu = usages.map(usage => usage())
      return (await traffic()).map(({ receivedBytes, sentBytes }, node) => ({
        receivedBytes: receivedBytes - (before[node] as Traffic).receivedBytes,
        sentBytes: sentBytes - (before[node] as Traffic).sentBytes,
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
