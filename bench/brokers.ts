// Starts brokers, clusters and the bare loop for a scenario, and stops them when it ends.

import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { nodeEnv, nodeFlags } from '../broker/cli/start/node-flags.ts'
import { type Admin, connect } from '../client/index.ts'
import type { BenchContext } from './context.ts'
import { freePorts } from './free-port.ts'
import { launchBroker } from './launch/broker.ts'
import { type BenchProcess, scriptOf, startProcess, withParent } from './processes.ts'

/** Tests substitute a bundle that starts faster. */
export const cli =
  process.env.BENCH_CLI ?? fileURLToPath(new URL('../../broker/cli/logloom.cjs', import.meta.url))
/** Nodes require a secret, even though only loopback is used. */
const secret = 'bench-bench-bench-bench'
const machineUrl = new URL('emulate/machine.js', import.meta.url).href
const disksUrl = new URL('emulate/disks.js', import.meta.url).href
const fsyncUrl = new URL('emulate/fsync.js', import.meta.url).href
const gaugesUrl = new URL('emulate/gauges.js', import.meta.url).href

export interface Server {
  readonly url: string
  readonly process: BenchProcess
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

/** A string names a module in emulate/. */
type GaugeKind = boolean | 'live-heap' | 'turns'

export interface BrokerOptions {
  /** By default, the broker's own default. */
  readonly loglet?: string
  /**
   * False disables `Server.gauges`, whose 1 ms timer adds to the CPU time of a light load. With `live-heap`, there
   * is no timer, and the only gauge is `heapBytes` after a full GC. With `turns`, they are a `LongestTurn`.
   */
  readonly gauges?: GaugeKind
  readonly args?: readonly string[]
  /** Emulation; see machine.ts, disks.ts and fsync.ts in emulate/. */
  readonly env?: Readonly<Record<string, string>>
  /** Data directory of an earlier start. */
  readonly data?: string
  /** Built checkout of another version. */
  readonly checkout?: string | undefined
}

/** Starts a standalone broker. */
export async function startBroker(context: BenchContext, options: BrokerOptions): Promise<Server> {
  const data = options.data ?? context.directory('broker')
  const { loglet, env = {}, args: extraArgs = [], checkout, gauges } = options
  const program = programOf(checkout)
  const args = loglet === undefined ? [] : ['--loglet', loglet]
  return serve(context, data, env, [...args, ...extraArgs], { program, gauges: gauges ?? true })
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

/** The bare loop: see limits/loop-server.ts. */
export async function startLoop(context: BenchContext): Promise<Server> {
  const directory = context.directory('loop')
  const gauges = join(directory, 'gauges.json')
  const process = startProcess(scriptOf('limits/loop-server.js'), [directory], {
    env: { ...nodeEnv, BENCH_GAUGES_FILE: gauges },
    preload: [gaugesUrl],
    flags: nodeFlags,
  })
  context.defer(() => process.stop())
  return serverOf(process, (await process.line()).split(' ')[1] as string, gauges)
}

/** Starts a broker with arbitrary `logloom start` options. */
export function startServer(
  context: BenchContext,
  data: string,
  args: readonly string[],
): Promise<Server> {
  return serve(context, data, {}, args)
}

async function serve(
  context: BenchContext,
  data: string,
  env: Readonly<Record<string, string>>,
  args: readonly string[],
  { program, gauges: kind }: { program: string; gauges: GaugeKind } = {
    program: cli,
    gauges: true,
  },
): Promise<Server> {
  const gauges = `${data}-gauges.json`
  const process = await launchBroker({
    cli: program,
    data,
    args,
    env: { ...launcherEnvOf(program), BENCH_GAUGES_FILE: gauges, ...env },
    preload: [
      withParent,
      ...(kind === false
        ? []
        : [kind === true ? gaugesUrl : new URL(`emulate/${kind}.js`, import.meta.url).href]),
      ...(Object.keys(env).length > 0 ? [machineUrl] : []),
      ...('BENCH_DISKS' in env ? [disksUrl] : []),
      ...('BENCH_FSYNC_MS' in env ? [fsyncUrl] : []),
    ],
  })
  context.defer(() => process.stop())
  return serverOf(process, process.url, gauges)
}

function serverOf(process: BenchProcess, url: string, file: string): Server {
  return {
    url,
    process,
    gauges: () => readOnSignal(process.pid, file),
    stop: signal => process.stop(signal),
  }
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
  stop(signal?: NodeJS.Signals): Promise<void>
}

/** Starts a cluster with one process per node. */
export async function startCluster(
  context: BenchContext,
  loglet: string,
  nodes: readonly NodeOptions[],
  checkout?: string,
): Promise<Cluster> {
  const names = nodes.map((_, i) => `n${i + 1}`)
  const ports = await freePorts(nodes.length)
  const peers = names.map((name, i) => `${name}=ws://127.0.0.1:${ports[i]}`).join(',')
  const data = context.directory('cluster')
  const servers = await Promise.all(
    nodes.map(({ roles = ['broker', 'logserver'], env = {}, args = [], data: own }, i) =>
      serve(
        context,
        own ?? join(data, names[i] as string),
        env,
        [
          ...flagsOf({
            node: names[i] as string,
            peers,
            'cluster-secret': secret,
            roles: roles.join(','),
            loglet,
          }),
          ...args,
        ],
        { program: programOf(checkout), gauges: false },
      ),
    ),
  )
  return {
    urls: servers.flatMap(({ url }, i) =>
      (nodes[i]?.roles ?? ['broker']).includes('broker') ? [url] : [],
    ),
    pids: servers.map(({ process }) => process.pid),
    stop: async signal => {
      await Promise.all(servers.map(server => server.stop(signal)))
      context.remove(data)
    },
  }
}

function flagsOf(settings: Readonly<Record<string, string>>): readonly string[] {
  return Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value])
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
