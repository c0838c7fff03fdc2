// Runs the nodes of a cluster on loopback, each in its own process. A node keeps its ports across restarts.

import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type BrokerProcess, type LaunchOptions, launchBroker } from './broker.ts'
import { freePorts } from './free-port.ts'

export interface NodeOptions extends Omit<LaunchOptions, 'data' | 'port'> {
  /** Default: {@link LocalCluster.dataOf}. */
  readonly data?: string
  /** The port at which this node reaches another, such as that of a proxy. Default: the other's peer port. */
  readonly peerPortOf?: (to: number) => number
}

export class LocalCluster {
  readonly names: readonly string[]
  /** The client port of each node, and its URL. */
  readonly ports: readonly number[]
  readonly urls: readonly string[]
  readonly peerPorts: readonly number[]
  private readonly directory: string
  private readonly processes = new Map<number, BrokerProcess>()

  private constructor(directory: string, ports: readonly number[], peerPorts: readonly number[]) {
    this.directory = directory
    this.ports = ports
    this.peerPorts = peerPorts
    this.names = ports.map((_, i) => `n${i + 1}`)
    this.urls = ports.map(port => `ws://127.0.0.1:${port}`)
  }

  /** Reserves the ports, and writes the cluster's secret into `directory`. It starts no node. */
  static async prepare(directory: string, nodes: number): Promise<LocalCluster> {
    await mkdir(directory, { recursive: true })
    await writeFile(join(directory, 'secret'), 'a secret that the tests share\n')
    return new LocalCluster(directory, await freePorts(nodes), await freePorts(nodes))
  }

  dataOf(i: number): string {
    return join(this.directory, this.names[i] as string, 'data')
  }

  /** Resolves when the node is ready, for which it may need a majority. */
  async startNode(i: number, options: NodeOptions): Promise<BrokerProcess> {
    const { data = this.dataOf(i), args = [], peerPortOf } = options
    const peers = this.names.map((name, to) => {
      const port = to === i || peerPortOf === undefined ? this.peerPorts[to] : peerPortOf(to)
      return `${name}=ws://127.0.0.1:${port}`
    })
    const membership = ['--node', this.names[i] as string, '--peers', peers.join()]
    const secret = ['--cluster-secret-file', join(this.directory, 'secret')]
    const started = await launchBroker({
      ...options,
      data,
      port: this.ports[i] as number,
      args: [...membership, ...secret, ...args],
    })
    this.processes.set(i, started)
    return started
  }

  /** Undefined unless the node was started, and has not been killed since. */
  process(i: number): BrokerProcess | undefined {
    return this.processes.get(i)
  }

  /** @returns its exit code or the signal; undefined if it was down */
  async kill(i: number, signal: NodeJS.Signals): Promise<number | string | undefined> {
    const started = this.processes.get(i)
    this.processes.delete(i)
    return started?.kill(signal)
  }

  /** Stops all nodes, and kills those that do not exit within a few seconds. Idempotent. */
  async stop(signal?: NodeJS.Signals): Promise<void> {
    await Promise.all([...this.processes.values()].map(started => started.stop(signal)))
  }
}
