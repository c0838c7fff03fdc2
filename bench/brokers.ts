// Starts brokers and clusters for a scenario, with its gauges and emulation, and stops them when it ends.

import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { nodeEnv } from '../broker/cli/start/node-flags.ts'
import { type Admin, connect } from '../client/index.ts'
import { type LaunchOptions, launchBroker } from '../test/harness/broker.ts'
import { LocalCluster } from '../test/harness/cluster.ts'
import { type LaunchedProcess, withEmulatedDisks, withParent } from '../test/harness/processes.ts'
import type { BenchContext } from './context.ts'

/** Tests substitute a bundle that starts faster. */
export const cli =
  process.env.BENCH_CLI ?? fileURLToPath(new URL('../../broker/cli/logloom.cjs', import.meta.url))
const machineUrl = new URL('emulate/machine.js', import.meta.url).href
const gaugesUrl = new URL('emulate/gauges.js', import.meta.url).href

export interface Server {
  readonly url: string
  readonly process: LaunchedProcess
  gauges<T = Gauges>(): Promise<T>
  stop(signal?: NodeJS.Signals): Promise<void>
}

export interface Gauges {
  /** Event loop delay since the last call, in ms. */
  readonly delayP99: number
  /** CPU time of all threads since the start, in ms. */
  readonly cpuMs: number
  /** JavaScript heap in use, including garbage. */
  readonly heapBytes: number
}

export interface BrokerOptions {
  /** By default, the broker's own default. */
  readonly loglet?: string
  /** False disables `Server.gauges`, whose 1 ms timer adds to the CPU time of a light load. */
  readonly gauges?: boolean
  readonly port?: number
  readonly args?: readonly string[]
  /** Emulation; see emulate/machine.ts and test/harness/preload/disks.ts. */
  readonly env?: Readonly<Record<string, string>>
  /** Data directory of an earlier start. */
  readonly data?: string
  /** Built checkout of another version. */
  readonly checkout?: string | undefined
}

/** Starts a standalone broker. */
export async function startBroker(context: BenchContext, options: BrokerOptions): Promise<Server> {
  const data = options.data ?? context.directory('broker')
  const { loglet, env = {}, args = [], checkout, gauges = true, port = 0 } = options
  const gaugesFile = `${data}-gauges.json`
  const launch = launchOptionsOf(checkout, env)
  const process = await launchBroker({
    cli: launch.cli,
    data,
    port,
    args: [...(loglet === undefined ? [] : ['--loglet', loglet]), ...args],
    env: { ...launch.env, BENCH_GAUGES_FILE: gaugesFile },
    preload: [...launch.preload, ...(gauges ? [gaugesUrl] : [])],
  })
  context.defer(() => process.stop())
  return {
    url: process.url,
    process,
    gauges: () => readOnSignal(process.pid, gaugesFile),
    stop: signal => process.stop(signal),
  }
}

/** How to run the build in `checkout`, with the emulation that `env` configures. */
export function launchOptionsOf(
  checkout?: string,
  env: Readonly<Record<string, string>> = {},
): Required<Pick<LaunchOptions, 'cli' | 'env' | 'preload'>> {
  const program = programOf(checkout)
  return {
    cli: program,
    env: { ...launcherEnvOf(program), ...env },
    preload: [
      withParent,
      ...('BENCH_DISK_MB' in env ? [machineUrl] : []),
      ...('BENCH_DISKS' in env ? [withEmulatedDisks] : []),
    ],
  }
}

/** The launcher of a built checkout, by default this one. */
export function programOf(checkout: string | undefined): string {
  return checkout === undefined ? cli : join(checkout, 'broker/cli/logloom.cjs')
}

/** Another build gets only the variables that its own launcher sets. */
function launcherEnvOf(program: string): Readonly<Record<string, string>> {
  if (program === cli) return nodeEnv
  const launcher = readFileSync(program, 'utf8')
  return Object.fromEntries(Object.entries(nodeEnv).filter(([name]) => launcher.includes(name)))
}

/** Makes the broker commit its state now. A trim starts with a commit, and this one removes nothing. */
export async function commitState(admin: Admin): Promise<void> {
  await admin.trimLog(0)
}

/** Reads the JSON file that a preloaded module writes on SIGUSR2. @throws ESRCH if the process has exited */
async function readOnSignal<T>(pid: number, file: string): Promise<T> {
  rmSync(file, { force: true })
  process.kill(pid, 'SIGUSR2')
  while (!existsSync(file)) await sleep(5)
  return JSON.parse(readFileSync(file, 'utf8')) as T
}

export interface NodeOptions {
  /** A node with only `logserver` stores data but serves no clients. */
  readonly roles?: readonly ('broker' | 'logserver')[]
  readonly env?: Readonly<Record<string, string>>
  readonly args?: readonly string[]
  /** By default, a new directory that is removed when the cluster stops. */
  readonly data?: string
}

export interface Cluster {
  /** URLs of the nodes that serve clients, in node order. */
  readonly urls: readonly string[]
  readonly pids: readonly number[]
  readonly stop: (signal?: NodeJS.Signals) => Promise<void>
}

/** Starts a cluster with one process per node. */
export async function startCluster(
  context: BenchContext,
  loglet: string,
  nodes: readonly NodeOptions[],
  checkout?: string,
): Promise<Cluster> {
  const directory = context.directory('cluster')
  const cluster = await LocalCluster.prepare(directory, nodes.length)
  context.defer(() => cluster.stop())
  const servers = await Promise.all(
    nodes.map(({ roles = ['broker', 'logserver'], env, args = [], data }, i) =>
      cluster.startNode(i, {
        ...launchOptionsOf(checkout, env),
        data: data ?? cluster.dataOf(i),
        args: ['--roles', roles.join(), '--loglet', loglet, ...args],
      }),
    ),
  )
  return {
    urls: servers.flatMap(({ url }, i) =>
      (nodes[i]?.roles ?? ['broker']).includes('broker') ? [url] : [],
    ),
    pids: servers.map(({ pid }) => pid),
    stop: async signal => {
      await cluster.stop(signal)
      context.remove(directory)
    },
  }
}

/** The broker that runs the (first) sequencer of the open segment: clients connected to it save a hop. */
export async function urlOfSequencer({ urls }: Cluster): Promise<string> {
  const client = await connect([...urls])
  const { segments } = await client.admin().describeLog()
  await client.close()
  const last = segments.at(-1) as { placement?: readonly string[] } | undefined
  const node = last?.placement?.[0]?.split('@')[0] ?? ''
  return urls[Number(node.slice(1)) - 1] ?? (urls[0] as string)
}
