// The cluster as Kafka clients see it: node ids, addresses, leaders, replicas, coordinators and topic ids. Any broker
// can serve any partition, so leaders exist only to spread the clients and to move them when a broker goes down.
//
// Guarantees: as long as the same nodes are up and in sync, all brokers report the same leaders. This matters because
// clients resend their requests when a leader changes.

import { createHash } from 'node:crypto'
import { backendReplicas } from '../../loglets/durability.ts'
import { majority } from '../../loglets/majority.ts'
import { pickTopology } from '../../loglets/native/topology.ts'
import { mapSliced } from '../../wire/async/time-slice.ts'
import { parseKafkaAddress } from '../core/config/kafka-address.ts'
import type { TopicState } from '../core/state/topics/topics.ts'
import type { ClusterContext } from '../service/context.ts'
import { findDuplicates } from './find-duplicates.ts'
import { assignNodeIds, hashNodeId } from './node-ids.ts'
import { firstSlot, PartitionPlacement } from './partition-placement.ts'

export interface Endpoint {
  readonly host: string
  readonly port: number
}

export interface BrokerNode extends Endpoint {
  readonly nodeId: number
  readonly rack: string | null
}

export interface ReplicationDefaults {
  readonly replicationFactor: number
  readonly minInSyncReplicas: number
}

/** The node id of a standalone broker. */
const standaloneNodeId = 1

const standalonePlacement = new PartitionPlacement(
  [
    {
      node: '',
      nodeId: standaloneNodeId,
      isBroker: true,
      isMember: true,
      isUp: true,
      isLive: true,
      isImpaired: false,
      isOutOfSync: false,
    },
  ],
  { factor: 1, fewestInSync: undefined },
)

export class ClusterMetadata {
  private readonly context: ClusterContext
  private readonly topicIds = new WeakMap<TopicState, string>()
  /** The nodes and addresses that a message has named. */
  private readonly warned = new Set<string>()
  private byId: ReadonlyMap<string, TopicState> = new Map()

  constructor(context: ClusterContext) {
    this.context = context
  }

  get clusterId(): string {
    const { cluster, kafkaClusterId, serverId, settings } = this.context
    if (kafkaClusterId !== undefined) return kafkaClusterId
    // The server id consists of the node id and a random suffix for each start.
    return cluster === undefined ? serverId.replace(/-[0-9a-f]{8}$/, '') : settings.clusterId
  }

  /**
   * The live brokers, with their addresses for the listener at `localEndpoint`. Without an advertised address, a
   * standalone broker gives the one that the client connected to, since no other is known to work.
   */
  brokers(localEndpoint: Endpoint): readonly BrokerNode[] {
    const { brokers, cluster, settings } = this.context
    const isKafkaPort = settings.kafkaPort > 0 && localEndpoint.port === settings.kafkaPort
    const live = brokers()
    if (live.length === 0) {
      const { advertisedUrl, kafkaAdvertisedAddress } = settings
      const endpoint =
        (isKafkaPort ? parseKafkaAddress(kafkaAdvertisedAddress) : undefined) ??
        (advertisedUrl === '' ? localEndpoint : endpointOf(advertisedUrl))
      return [{ nodeId: standaloneNodeId, rack: settings.rack || null, ...endpoint }]
    }
    const nodeIds = this.nodeIds()
    const racks = new Map(this.context.nodes().map(({ node, rack }) => [node, rack]))
    const listed = live
      .map(({ nodeId: node, url }) => {
        const address = isKafkaPort ? cluster?.brokers.kafkaAddress(node) : undefined
        if (isKafkaPort && address === undefined) this.warnOfMissingAddress(node, url)
        return {
          nodeId: nodeIds.get(node) ?? hashNodeId(node),
          rack: racks.get(node) ?? null,
          ...(parseKafkaAddress(address ?? '') ?? endpointOf(url)),
        }
      })
      .sort((a, b) => a.nodeId - b.nodeId)
    if (isKafkaPort && settings.kafkaAdvertisedAddress !== '') this.checkDistinct(listed)
    return listed
  }

  /** The broker responsible for `name`, out of `up`, which MUST come from {@link brokers}. */
  leader(up: readonly BrokerNode[], name: string): BrokerNode {
    return this.leaders(up, name)(0)
  }

  /** The leader of each partition of a topic. */
  leaders(live: readonly BrokerNode[], topic: string): (partition: number) => BrokerNode {
    const placement = this.placement(live)
    const first = firstSlot(topic)
    return partition => {
      const leaderId = placement.leaderId(first + partition)
      return live.find(({ nodeId }) => nodeId === leaderId) as BrokerNode
    }
  }

  /** The leaders and replicas of all partitions now. A broker with bad links leads none, unless there is no other. */
  placement(live: readonly BrokerNode[]): PartitionPlacement {
    const { cluster } = this.context
    const announced = this.context.brokers().map(({ nodeId }) => nodeId)
    if (announced.length === 0) return standalonePlacement
    const summary = cluster?.replication.summary()
    const { factor = backendReplicas, fewestInSync, outOfSync = new Set<string>() } = summary ?? {}
    const current = new Map(this.context.nodes().map(status => [status.node, status]))
    // A removed node is listed until its replicas have been repaired.
    const names = [...new Set([...current.keys(), ...announced, ...outOfSync])]
    const nodeIds = new Map([...(this.context.kafkaNodeIds?.() ?? []), ...this.nodeIds()])
    const brokers = cluster?.brokers.nodes() ?? names
    const nodes = names.map(node => {
      const nodeId = nodeIds.get(node) ?? hashNodeId(node)
      const isLive = live.some(broker => broker.nodeId === nodeId)
      return {
        ...pickTopology(current.get(node) ?? { node }),
        nodeId,
        isBroker: isLive || brokers.includes(node),
        isMember: isLive || current.has(node),
        isUp: isLive || current.get(node)?.up === true,
        isLive,
        isImpaired: cluster?.brokers.shouldAvoid(node) === true,
        isOutOfSync: outOfSync.has(node),
      }
    })
    return new PartitionPlacement(nodes, { factor, fewestInSync })
  }

  /** How many replicas each partition shows, and how many of them a write needs. */
  replication(localEndpoint: Endpoint): ReplicationDefaults {
    const { replicationFactor } = this.placement(this.brokers(localEndpoint))
    // On a storage backend, a single broker can write.
    const hasQuorum = this.context.cluster?.replication.summary()?.isOnLogServers === true
    return { replicationFactor, minInSyncReplicas: hasQuorum ? majority(replicationFactor) : 1 }
  }

  /** The coordinator of a group, as determined by the log. Undefined if that broker is unreachable. */
  coordinator(up: readonly BrokerNode[], name: string): BrokerNode | undefined {
    const node = this.context.broker.coordinator(name)?.node
    if (node === undefined) return undefined
    if (this.context.brokers().length === 0) return up[0]
    const number = this.nodeId(node)
    return up.find(({ nodeId }) => nodeId === number)
  }

  /** The Kafka node id of a node of the cluster. */
  nodeId(node: string): number {
    return this.nodeIds().get(node) ?? hashNodeId(node)
  }

  get ownNodeId(): number {
    const own = this.context.nodes().find(({ self }) => self)
    return own === undefined || this.context.brokers().length === 0
      ? standaloneNodeId
      : this.nodeId(own.node)
  }

  /** A topic id of 32 hexadecimal digits, which also differs between clusters and for a recreated topic. */
  topicId(topic: TopicState): string {
    let id = this.topicIds.get(topic)
    if (id === undefined) {
      const { createdAt, id: number, name } = topic
      const bytes = createHash('sha256').update(`${name} ${number} ${createdAt}`).digest()
      // Formatted as a random UUID (RFC 9562, 5.4).
      bytes[6] = ((bytes[6] as number) & 0x0f) | 0x40
      bytes[8] = ((bytes[8] as number) & 0x3f) | 0x80
      id = bytes.toString('hex', 0, 16)
      this.topicIds.set(topic, id)
    }
    return id
  }

  /** Finds a topic by id, if it existed when ids were last loaded. */
  topicById(id: string): TopicState | undefined {
    const topic = this.byId.get(id)
    return topic !== undefined && this.context.broker.topicById(topic.id) === topic
      ? topic
      : undefined
  }

  /** Loads the ids of all current topics. */
  async loadTopicIds(): Promise<void> {
    const topics = [...this.context.broker.topics()]
    const ids = await mapSliced(topics, topic => [this.topicId(topic), topic] as const)
    this.byId = new Map(ids)
  }

  /** Clients would not find the coordinators of their groups. */
  private checkDistinct(brokers: readonly BrokerNode[]): void {
    const addresses = brokers.map(({ host, port }) => `${host}:${port}`)
    for (const address of findDuplicates(addresses)) {
      if (this.warned.has(address)) continue
      this.warned.add(address)
      this.context.logger.error(
        { address },
        'several brokers have the same --kafka-advertised-address, so consumer groups cannot work on the Kafka ' +
          'port: give each its own',
      )
    }
  }

  private warnOfMissingAddress(node: string, url: string): void {
    const { logger, settings } = this.context
    if (settings.kafkaAdvertisedAddress === '' || this.warned.has(node)) return
    this.warned.add(node)
    logger.warn(
      { node, url },
      'a broker has no --kafka-advertised-address, so the clients of the Kafka port get its URL: ' +
        'set it on all brokers',
    )
  }

  /** The Kafka node ids of all nodes in the cluster, up or down. */
  private nodeIds(): ReadonlyMap<string, number> {
    const nodes = this.context.nodes().map(({ node }) => node)
    return assignNodeIds(nodes, this.context.kafkaNodeIds?.())
  }
}

function endpointOf(url: string): Endpoint {
  const { hostname, port, protocol } = new URL(url)
  const defaultPort = protocol === 'wss:' || protocol === 'https:' ? 443 : 80
  return { host: hostname.replace(/^\[|\]$/g, ''), port: port === '' ? defaultPort : Number(port) }
}
