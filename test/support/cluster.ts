// Three local node processes, with a proxy on each link so that each direction can be cut separately.

import { execFileSync, spawn } from 'node:child_process'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { type Client, connect } from '../../client/index.ts'
import { LocalCluster } from '../harness/cluster.ts'
import { freePorts } from '../harness/free-port.ts'
import { type BrokerProcess, cliPath } from './broker-process.ts'
import { pauseProcess } from './pause-process.ts'
import { syncCalls } from './slow-disk.ts'
import { TcpProxy } from './tcp-proxy.ts'
import { withDirectory } from './temp-directory.ts'

export interface ClusterProcessOptions {
  /** Puts the last node's data on a small disk that can be filled (needs root). */
  readonly smallDisk?: boolean
  /** The build to start the nodes with. */
  readonly cli?: string
  /** Extra `logloom start` flags for all nodes. */
  readonly args?: readonly string[]
  /** Extra environment variables for all nodes. */
  readonly env?: Readonly<Record<string, string>>
  /** Extra flags for node `i`, read at each start with this build. */
  readonly nodeArgs?: (i: number) => readonly string[]
  /** Gives each node a ZooKeeper port. */
  readonly zookeeper?: boolean
}

/** Runs `work` with three nodes and a client. */
export function withCluster<T>(
  work: (cluster: ClusterOfProcesses, client: Client) => Promise<T>,
): Promise<T> {
  return withDirectory(async directory => {
    const cluster = await ClusterOfProcesses.start(join(directory, 'cluster'))
    const client = await connect(cluster.urls, { balance: false })
    try {
      return await work(cluster, client)
    } finally {
      await client.close()
      await cluster.close()
    }
  })
}

export class ClusterOfProcesses {
  readonly names: readonly string[]
  readonly urls: readonly string[]
  /** Empty without the `zookeeper` option. */
  zookeeperPorts: readonly number[] = []
  private cli = cliPath
  private args: readonly string[] = []
  private env: Readonly<Record<string, string>> = {}
  private nodeArgs: ClusterProcessOptions['nodeArgs']
  /** Mount point of the last node's small disk. */
  smallDisk: string | undefined
  private readonly nodes: LocalCluster
  private readonly links: ReadonlyMap<string, TcpProxy>

  private constructor(nodes: LocalCluster, links: ReadonlyMap<string, TcpProxy>) {
    this.nodes = nodes
    this.links = links
    this.names = nodes.names
    this.urls = nodes.urls
  }

  /** Starts all nodes and resolves when they are serving. */
  static async start(
    directory: string,
    nodes = 3,
    {
      smallDisk = false,
      cli = cliPath,
      args = [],
      env = {},
      nodeArgs,
      zookeeper = false,
    }: ClusterProcessOptions = {},
  ): Promise<ClusterOfProcesses> {
    const local = await LocalCluster.prepare(directory, nodes)
    const links = new Map<string, TcpProxy>()
    for (let from = 0; from < nodes; from++) {
      for (const [to, port] of local.peerPorts.entries()) {
        if (from === to) continue
        links.set(`${from}>${to}`, await TcpProxy.start(port, { backpressure: false }))
      }
    }
    const cluster = new ClusterOfProcesses(local, links)
    cluster.cli = cli
    cluster.args = args
    cluster.env = env
    cluster.nodeArgs = nodeArgs
    if (zookeeper) cluster.zookeeperPorts = await freePorts(nodes)
    if (smallDisk) {
      const mount = join(directory, cluster.names.at(-1) as string)
      await mkdir(mount)
      execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=2g', 'tmpfs', mount])
      cluster.smallDisk = mount
    }
    await Promise.all(cluster.names.map((_, i) => cluster.startNode(i)))
    return cluster
  }

  isUp(i: number): boolean {
    return this.nodes.process(i) !== undefined
  }

  pid(i: number): number {
    return (this.nodes.process(i) as BrokerProcess).pid
  }

  stderr(i: number): string {
    return this.nodes.process(i)?.stderr() ?? ''
  }

  /** `cli` selects the build. */
  async startNode(i: number, cli = this.cli): Promise<void> {
    const zookeeperPort = this.zookeeperPorts[i]
    await this.nodes.startNode(i, {
      peerPortOf: to => (this.links.get(`${i}>${to}`) as TcpProxy).port,
      cli,
      env: this.env,
      args: [
        ...(zookeeperPort === undefined ? [] : ['--zookeeper-port', String(zookeeperPort)]),
        ...this.args,
        ...((cli === cliPath && this.nodeArgs?.(i)) || []),
      ],
    })
  }

  /** @returns its exit code or the signal; undefined when it was down */
  async kill(i: number, signal: NodeJS.Signals = 'SIGKILL'): Promise<number | string | undefined> {
    return this.nodes.kill(i, signal)
  }

  /** Stops the node with SIGSTOP. @returns the function that resumes it */
  pause(i: number): () => void {
    const { child } = this.nodes.process(i) as BrokerProcess
    pauseProcess(child)
    return () => void child.kill('SIGCONT')
  }

  /**
   * Makes the node's next fsync fail (needs strace), which must make it exit.
   * @returns its exit code, or undefined if it did not sync
   */
  async failSync(i: number): Promise<number | string | undefined> {
    const broker = this.nodes.process(i) as BrokerProcess
    const inject = `inject=${syncCalls}:error=EIO`
    const args = ['-f', '-qq', '-o', '/dev/null', '-e', `trace=${syncCalls}`, '-e', inject]
    const strace = spawn('strace', [...args, '-p', String(broker.pid)], { stdio: 'ignore' })
    const timeout = new Promise<undefined>(resolve => setTimeout(() => resolve(undefined), 5000))
    const code = await Promise.race([broker.exited, timeout])
    strace.kill('SIGTERM')
    if (code === undefined) return undefined
    return this.kill(i)
  }

  /** Whether a node that should be running has exited. */
  async hasEnded(i: number): Promise<boolean> {
    const exited = this.nodes.process(i)?.exited
    if (exited === undefined) return false
    const ended = await Promise.race([exited.then(() => true), Promise.resolve(false)])
    if (ended) await this.kill(i)
    return ended
  }

  /** Whether all nodes report the status `ok`. One that restarts from a checkpoint does not listen meanwhile. */
  async isHealthy(): Promise<boolean> {
    for (const url of this.urls) {
      const response = await fetch(`${url.replace(/^ws/, 'http')}/health`).catch(() => undefined)
      if (response === undefined) return false
      if (((await response.json()) as { status: string }).status !== 'ok') return false
    }
    return true
  }

  /** Drops the traffic from node `from` to node `to`, and the responses to it. */
  cut(from: number, to: number): void {
    this.links.get(`${from}>${to}`)?.freeze()
  }

  mend(): void {
    for (const link of this.links.values()) link.restore()
  }

  /** The bytes so far on the selected links between nodes. */
  linkBytes(isCounted: (from: number, to: number) => boolean): number {
    return [...this.links].reduce((sum, [name, { bytes }]) => {
      const [from = 0, to = 0] = name.split('>').map(Number)
      return isCounted(from, to) ? sum + bytes : sum
    }, 0)
  }

  async close(): Promise<void> {
    await Promise.all(this.names.map((_, i) => this.kill(i, 'SIGTERM')))
    await Promise.all([...this.links.values()].map(link => link.close()))
    if (this.smallDisk !== undefined) execFileSync('umount', ['-l', this.smallDisk])
  }
}
