// Complete in-process nodes, usually three, each with its own directory under a temporary root.

import { join } from 'node:path'
import {
  type RunningBroker,
  type StartBrokerOptions,
  startBroker,
} from '../../../../broker/index.ts'
import { type Client, connect } from '../../../../client/index.ts'
import { freePort } from '../../../harness/free-port.ts'
import { createDirectory, removeDirectory } from '../../temp-directory.ts'

export const nodeNames = ['n1', 'n2', 'n3'] as const
export type NodeName = (typeof nodeNames)[number]

export type ThreeNodes = LocalNodes<NodeName>
export const ThreeNodes = { prepare: (): Promise<ThreeNodes> => LocalNodes.prepare(nodeNames) }

export class LocalNodes<Name extends string> {
  readonly names: readonly Name[]
  readonly root: string
  readonly running = new Map<Name, RunningBroker>()
  private readonly peers: readonly string[]

  private constructor(names: readonly Name[], root: string, peers: readonly string[]) {
    this.names = names
    this.root = root
    this.peers = peers
  }

  /** Nothing is started yet. */
  static async prepare<Name extends string>(names: readonly Name[]): Promise<LocalNodes<Name>> {
    const root = createDirectory()
    const peers = await Promise.all(
      names.map(async node => `${node}=ws://127.0.0.1:${await freePort()}`),
    )
    return new LocalNodes(names, root, peers)
  }

  /** The node's directory unless `options` name another. */
  data(node: Name): string {
    return join(this.root, node)
  }

  /** `--peers` with these nodes only. */
  peersOf(...names: readonly Name[]): readonly string[] {
    return this.peers.filter(peer => names.some(name => peer.startsWith(`${name}=`)))
  }

  /** URL of the node's peer listener. */
  peerUrl(node: Name): string {
    return this.peersOf(node)[0]?.slice(node.length + 1) as string
  }

  async start(node: Name, options: StartBrokerOptions = {}): Promise<void> {
    const clusterSecret = 'a secret that the tests share'
    const { peers } = this
    const own = { node, peers, clusterSecret, data: this.data(node), port: 0 }
    this.running.set(node, await startBroker({ ...own, ...options }))
  }

  async startAll(optionsOf: (node: Name) => StartBrokerOptions = () => ({})): Promise<void> {
    await Promise.all(this.names.map(node => this.start(node, optionsOf(node))))
  }

  async stop(node: Name): Promise<void> {
    await this.running.get(node)?.close()
    this.running.delete(node)
  }

  async stopAll(): Promise<void> {
    await Promise.all([...this.running.keys()].map(node => this.stop(node)))
  }

  /** A client of all running nodes, which stays on the first that works, or of one of them. */
  connect(node?: Name): Promise<Client> {
    const brokers = [...this.running].flatMap(([name, { url }]) =>
      node === undefined || node === name ? [url] : [],
    )
    return connect(brokers, { balance: false })
  }

  async withClient<T>(use: (client: Client) => Promise<T>): Promise<T> {
    const client = await this.connect()
    try {
      return await use(client)
    } finally {
      await client.close()
    }
  }

  async close(): Promise<void> {
    await this.stopAll()
    await removeDirectory(this.root)
  }
}

/** Sends `count` records with the values 0, 1, … to the topic `t`. */
export async function produceNumbers(client: Client, count: number): Promise<void> {
  const producer = client.producer()
  for (let i = 0; i < count; i++) producer.enqueue('t', { value: `${i}` })
  await producer.close()
}
