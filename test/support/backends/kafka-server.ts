// One Kafka node or a cluster of three (KRaft, each node broker and controller), on the loopback address with data in a
// temporary directory. A node's id equals its index. Timeouts are short, so a failover takes a few seconds.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Api, RequestOf, ResponseOf } from '../../../wire/kafka/codec/api.ts'
import { metadata } from '../../../wire/kafka/messages/cluster.ts'
import { freePort } from '../../harness/free-port.ts'
import { backendProgram } from '../../harness/installed.ts'
import {
  formatKafka,
  jarsOf,
  type KafkaProperties,
  launchKafka,
  newClusterId,
  quickStartOptions,
} from '../../harness/kafka.ts'
import type { LaunchedProcess } from '../../harness/processes.ts'
import { RawClient } from '../kafka/raw-client.ts'
import { pauseProcess } from '../pause-process.ts'
import { createDirectory, removeDirectorySync } from '../temp-directory.ts'
import { until } from '../until.ts'
import { KafkaNetwork, type Link } from './kafka-network.ts'

type SecurityProtocol = 'SSL' | 'SASL_PLAINTEXT' | 'SASL_SSL'

export interface KafkaServersOptions {
  /** One by default. Three nodes default to replication factor 3 and `min.insync.replicas=2`. */
  readonly nodes?: 1 | 3
  /** More client listeners, each named after its protocol. `properties` supplies their keys and users. */
  readonly listeners?: readonly SecurityProtocol[]
  /** Overrides the server properties of each node. */
  readonly properties?: KafkaProperties
}

/** A partition as one node sees it. */
export interface PartitionState {
  /** -1 if there is none. */
  readonly leader: number
  readonly leaderEpoch: number
  readonly isr: readonly number[]
}

interface KafkaNode {
  readonly directory: string
  /** By listener name. */
  readonly ports: Readonly<Record<string, number>>
  /** The ports that the other nodes connect to. */
  readonly proxyPorts: Readonly<Record<Link['listener'], number>>
  process?: LaunchedProcess
  isRunning: boolean
}

const defaults: KafkaProperties = {
  'inter.broker.listener.name': 'REPLICATION',
  'auto.create.topics.enable': 'false',
  'broker.heartbeat.interval.ms': '500',
  'broker.session.timeout.ms': '4000',
  'controller.quorum.request.timeout.ms': '4000',
  // A request that a node forwards to an unreachable controller blocks its later ones for this long.
  'controller.socket.timeout.ms': '3000',
  'replica.lag.time.max.ms': '6000',
  'replica.fetch.backoff.ms': '100',
  // Allow for a slow start on a loaded machine.
  'initial.broker.registration.timeout.ms': '180000',
  'log.cleaner.dedupe.buffer.size': `${2 << 20}`,
  'log.segment.delete.delay.ms': '0',
  'num.network.threads': '1',
  'num.io.threads': '4',
  'background.threads': '2',
}
const responseMsMax = 60_000
const metadataVersion = 12

export class KafkaServers {
  /** `127.0.0.1:PORT` of each node's plaintext listener. */
  readonly hosts: readonly string[]
  private readonly jars: string
  private readonly root: string
  private readonly nodes: readonly KafkaNode[]
  private readonly network = new KafkaNetwork()
  private isolated: number | undefined

  private constructor(jars: string, root: string, nodes: readonly KafkaNode[]) {
    this.jars = jars
    this.root = root
    this.nodes = nodes
    this.hosts = this.hostsOf('PLAINTEXT')
    process.once('exit', this.abandon)
  }

  /** Resolves once all nodes serve clients. @throws if Kafka is not installed: see `backendProgram` */
  static async start(options: KafkaServersOptions = {}): Promise<KafkaServers> {
    const program = backendProgram('kafka')
    if ('skip' in program) throw new Error(program.skip)
    const root = createDirectory()
    const servers = new KafkaServers(jarsOf(program.path), root, await makeNodes(root, options))
    try {
      await servers.boot(options)
      return servers
    } catch (error) {
      await servers.close()
      throw error
    }
  }

  hostsOf(listener: 'PLAINTEXT' | SecurityProtocol): readonly string[] {
    return this.nodes.map(({ ports }) => `127.0.0.1:${ports[listener]}`)
  }

  /** The node's `log.dirs`. */
  dataOf(index: number): string {
    return join(this.node(index).directory, 'data')
  }

  /** SIGKILL. The node's data is kept. */
  async kill(index: number): Promise<void> {
    const node = this.node(index)
    node.isRunning = false
    await node.process?.stop('SIGKILL')
  }

  /** Kills the node if it runs, and starts it with the same data. Resolves once it serves clients. */
  async restart(index: number): Promise<void> {
    await this.kill(index)
    const node = this.node(index)
    const started = launchKafka(this.jars, node.directory, quickStartOptions)
    node.process = started
    await started.ready
    node.isRunning = true
  }

  /** SIGSTOP: connections stay open but get no response. */
  pause(index: number): void {
    const node = this.node(index)
    node.isRunning = false
    pauseProcess(node.process?.child)
  }

  resume(index: number): void {
    const node = this.node(index)
    node.isRunning = node.process?.child.kill('SIGCONT') ?? false
  }

  /** Cuts the node off from the controller quorum and its peers. Clients still reach it. */
  isolate(index: number): void {
    this.cut(({ from, to }) => (from === index) !== (to === index))
    this.isolated = index
  }

  /** Drops all traffic on the matching links between nodes, and restores the others. */
  cut(isCut: (link: Link) => boolean): void {
    this.isolated = undefined
    this.network.cut(isCut)
  }

  heal(): void {
    this.cut(() => false)
  }

  /** The partition's leader, once that is a node that is neither killed, paused nor isolated. */
  leader(topic: string, partition = 0): Promise<number> {
    return until(async () => {
      const leader = (await this.partitions()).get(topic)?.[partition]?.leader ?? -1
      if (!this.isHealthy(leader)) return false
      return (await this.partitions(leader)).get(topic)?.[partition]?.leader === leader && leader
    })
  }

  /** Resolves once each node knows that all replicas of all partitions are in sync. */
  async inSync(): Promise<void> {
    const isInSync = ({ isr }: PartitionState): boolean => isr.length === this.nodes.length
    for (const index of this.nodes.keys())
      await until(async () => [...(await this.partitions(index)).values()].flat().every(isInSync))
  }

  /** The partitions of each topic, according to the given node or else the first healthy one. */
  async partitions(
    index = this.nodes.findIndex((_, each) => this.isHealthy(each)),
  ): Promise<ReadonlyMap<string, readonly PartitionState[]>> {
    const { topics } = await this.metadata(index)
    return new Map(
      topics.map(({ name, partitions }) => [
        name ?? '',
        partitions
          .toSorted((a, b) => a.index - b.index)
          .map(each => ({
            leader: each.leaderId,
            leaderEpoch: each.leaderEpoch ?? -1,
            isr: each.isrNodes,
          })),
      ]),
    )
  }

  /** Sends one request on a new connection. @throws if there is no response */
  async request<A extends Api<unknown, never>>(
    index: number,
    api: A,
    version: number,
    request: RequestOf<A>,
  ): Promise<ResponseOf<A>> {
    const client = await RawClient.open(
      `127.0.0.1:${this.node(index).ports.PLAINTEXT}`,
      responseMsMax,
    )
    const outcome = await client.send(api, version, request)
    client.close()
    if ('none' in outcome) throw new Error(`${api.name} to Kafka node ${index}: ${outcome.none}`)
    return outcome.answer as ResponseOf<A>
  }

  /** Stops all nodes and removes their data. */
  async close(): Promise<void> {
    await Promise.all(this.nodes.map((_, index) => this.kill(index)))
    await this.network.close()
    process.off('exit', this.abandon)
    this.abandon()
  }

  private readonly abandon = (): void => {
    for (const node of this.nodes) node.process?.child.kill('SIGKILL')
    removeDirectorySync(this.root)
  }

  private async boot({ properties }: KafkaServersOptions): Promise<void> {
    const clusterId = newClusterId()
    await Promise.all(
      this.nodes.map(async ({ directory, ports, proxyPorts }, to) => {
        for (const listener of ['controller', 'replication'] as const) {
          const target = ports[listener.toUpperCase()] as number
          await this.network.proxy(proxyPorts[listener], target, { to, listener })
        }
        const settings = { ...defaults, ...topologyOf(this.nodes, to), ...properties }
        await formatKafka(this.jars, directory, clusterId, settings)
      }),
    )
    await Promise.all(this.nodes.map((_, index) => this.restart(index)))
    // A topic with three replicas needs three registered brokers.
    for (const index of this.nodes.keys())
      await until(async () => (await this.metadata(index)).brokers.length === this.nodes.length)
  }

  private metadata(index: number): Promise<ResponseOf<typeof metadata>> {
    return this.request(index, metadata, metadataVersion, {
      topics: null,
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    })
  }

  private isHealthy(index: number): boolean {
    return this.nodes[index]?.isRunning === true && index !== this.isolated
  }

  private node(index: number): KafkaNode {
    const node = this.nodes[index]
    if (node === undefined) throw new RangeError(`there is no Kafka node ${index}`)
    return node
  }
}

async function makeNodes(
  root: string,
  options: KafkaServersOptions,
): Promise<readonly KafkaNode[]> {
  const { nodes = 1, listeners = [] } = options
  const names = ['PLAINTEXT', 'CONTROLLER', 'REPLICATION', ...listeners]
  const free = new Set<number>()
  while (free.size < nodes * (names.length + 2)) free.add(await freePort())
  const ports = [...free]
  const take = (): number => ports.pop() as number
  return Array.from({ length: nodes }, (_, index) => {
    const directory = join(root, `${index}`)
    mkdirSync(directory)
    return {
      directory,
      ports: Object.fromEntries(names.map(name => [name, take()])),
      proxyPorts: { controller: take(), replication: take() },
      isRunning: false,
    }
  })
}

/** The properties that place a node in its cluster. It advertises the proxies for its internal listeners. */
function topologyOf(nodes: readonly KafkaNode[], index: number): KafkaProperties {
  const { ports, proxyPorts } = nodes[index] as KafkaNode
  const internal = { CONTROLLER: proxyPorts.controller, REPLICATION: proxyPorts.replication }
  const list = (byName: KafkaNode['ports']): string =>
    Object.entries(byName)
      .map(([name, port]) => `${name}://127.0.0.1:${port}`)
      .join()
  return {
    'node.id': `${index}`,
    listeners: list(ports),
    'advertised.listeners': list({ ...ports, ...internal }),
    'listener.security.protocol.map': Object.keys(ports)
      .map(name => `${name}:${name in internal ? 'PLAINTEXT' : name}`)
      .join(),
    'controller.quorum.voters': nodes
      .map((node, id) => `${id}@127.0.0.1:${node.proxyPorts.controller}`)
      .join(),
    'default.replication.factor': `${nodes.length}`,
    'min.insync.replicas': `${Math.min(2, nodes.length)}`,
  }
}
