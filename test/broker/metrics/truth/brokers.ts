// The brokers under test, as processes, and what the operating system knows about them.

import { readdirSync, readFileSync, statfsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { freePort } from '../../../harness/free-port.ts'
import { startBrokerProcess } from '../../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../../support/cluster.ts'
import { total } from './compare.ts'

export interface Node {
  readonly name: string | undefined
  readonly pid: number
  readonly data: string
  readonly port: number
  readonly zookeeperPort: number
}

export interface Brokers {
  readonly nodes: readonly Node[]
  /** Absent for a standalone broker. */
  readonly cluster?: ClusterOfProcesses
  /** Unix times around their start, in seconds. */
  readonly started: readonly [from: number, to: number]
}

/** Starts a standalone broker or a cluster, until the test ends. */
export async function startBrokers(
  directory: string,
  count: number,
  options: { readonly args: readonly string[]; readonly env?: Readonly<Record<string, string>> },
): Promise<Brokers> {
  const from = Date.now() / 1000
  const portOf = (url: string): number => Number(new URL(url).port)
  if (count === 1) {
    const [data, zookeeperPort] = [join(directory, 'data'), await freePort()]
    const args = [...options.args, '--zookeeper-port', String(zookeeperPort)]
    const broker = await startBrokerProcess({ ...options, data, args })
    onTestFinished(async () => void (await broker.kill('SIGKILL')))
    const node = { name: undefined, pid: broker.pid, data, port: portOf(broker.url), zookeeperPort }
    return { nodes: [node], started: [from, Date.now() / 1000] }
  }
  const cluster = await ClusterOfProcesses.start(directory, count, { ...options, zookeeper: true })
  onTestFinished(() => cluster.close())
  const nodes = cluster.names.map((name, i) => ({
    name,
    pid: cluster.pid(i),
    data: join(directory, name, 'data'),
    port: portOf(cluster.urls[i] as string),
    zookeeperPort: cluster.zookeeperPorts[i] as number,
  }))
  return { nodes, cluster, started: [from, Date.now() / 1000] }
}

export interface Measured extends Node {
  readonly diskBytes: number
  readonly freeBytes: number
  readonly logFileBytes: number
  readonly residentBytes: number
  readonly cpuSeconds: number
  readonly openFiles: number
  readonly openFilesMax: number
  readonly children: number
}

/** Needs Linux. */
export function measure(node: Node): Measured {
  const proc = (file: string): string => readFileSync(`/proc/${node.pid}/${file}`, 'utf8')
  const { bavail, blocks, frsize } = statfsSync(node.data)
  const [userTicks, systemTicks] = proc('stat').replace(/.*\) /s, '').split(' ').slice(11)
  const files = readdirSync(join(node.data, 'loglets'), { recursive: true, withFileTypes: true })
  const sizes = files
    .filter(file => file.isFile())
    .map(file => statSync(join(file.parentPath, file.name), { throwIfNoEntry: false })?.size ?? 0)
  return {
    ...node,
    diskBytes: blocks * frsize,
    freeBytes: bavail * frsize,
    logFileBytes: total(sizes),
    residentBytes: 1024 * Number(/VmRSS:\s+(\d+)/.exec(proc('status'))?.[1]),
    cpuSeconds: (Number(userTicks) + Number(systemTicks)) / 100,
    openFiles: readdirSync(`/proc/${node.pid}/fd`).length,
    children: proc(`task/${node.pid}/children`).split(' ').length - 1,
    openFilesMax: Number(/Max open files\s+(\d+)/.exec(proc('limits'))?.[1]),
  }
}
