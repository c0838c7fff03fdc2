// The cluster as Kafka clients see it: node ids, partition leaders, coordinators and topic ids. Any broker can serve
// any partition, so leaders exist only to spread the clients and to move them when a broker goes down.
//
// Guarantees: as long as the same nodes are up, all brokers report the same leaders. This matters because clients
// resend their requests when a leader changes.

import { createHash } from 'node:crypto'
import { mapSliced } from '../../wire/async/time-slice.ts'
import type { ServiceContext } from '../service/context.ts'
import type { TopicState } from '../state/topics/topics.ts'
import { assignNodeIds, hashNodeId } from './node-ids.ts'

export interface Endpoint {
  readonly host: string
  readonly port: number
}

export interface BrokerNode extends Endpoint {
  readonly nodeId: number
  readonly rack: string | null
}

/** The node id of a standalone broker. */
const standaloneNodeId = 1

export class ClusterMetadata {
  private readonly context: ServiceContext
  private readonly topicIds = new WeakMap<TopicState, string>()
  private byId: ReadonlyMap<string, TopicState> = new Map()

  constructor(context: ServiceContext) {
    this.context = context
  }

  get clusterId(): string {
    const { cluster, kafkaClusterId, serverId, settings } = this.context
    if (kafkaClusterId !== undefined) return kafkaClusterId
    // The server id consists of the node id and a random suffix for each start.
    return cluster === undefined ? serverId.replace(/-[0-9a-f]{8}$/, '') : settings.clusterId
  }

  /**
   * The live brokers. Without `advertisedUrl`, a standalone broker advertises the address that the client connected to,
   * since no other address is known to work.
   */
  brokers(localEndpoint: Endpoint): readonly BrokerNode[] {
    const { brokers, settings } = this.context
    const live = brokers()
    if (live.length === 0) {
      const { advertisedUrl } = settings
      return [
        {
          nodeId: standaloneNodeId,
          rack: settings.rack || null,
          ...(advertisedUrl === '' ? localEndpoint : endpointOf(advertisedUrl)),
        },
      ]
    }
    const nodeIds = this.nodeIds()
    const racks = new Map(this.context.nodes().map(({ node, rack }) => [node, rack]))
    return live
      .map(({ nodeId, url }) => ({
        nodeId: nodeIds.get(nodeId) ?? hashNodeId(nodeId),
        rack: racks.get(nodeId) ?? null,
        ...endpointOf(url),
      }))
      .sort((a, b) => a.nodeId - b.nodeId)
  }

  /** The broker responsible for `name`, out of `up`, which MUST come from {@link brokers}. */
  leader(up: readonly BrokerNode[], name: string): BrokerNode {
    return this.leaders(up, name)(0)
  }

  /** The leader of each partition of a topic. A broker with bad links leads none, unless there is no other. */
  leaders(live: readonly BrokerNode[], topic: string): (partition: number) => BrokerNode {
    const nodeIds = this.nodeIds()
    const impaired = [...nodeIds].flatMap(([node, id]) =>
      this.context.cluster?.brokers.shouldAvoid(node) ? id : [],
    )
    const usable = live.filter(({ nodeId }) => !impaired.includes(nodeId))
    const up = usable.length > 0 ? usable : live
    const all = [...nodeIds.values()].sort((a, b) => a - b)
    const byNodeId = new Map(up.map(node => [node.nodeId, node]))
    const first = createHash('sha1').update(topic).digest().readUInt32BE()
    return partition => {
      const hash = first + partition
      // Nodes that are down stay in the list, so that the other nodes keep their partitions.
      const preferred = all[hash % Math.max(1, all.length)]
      return (byNodeId.get(preferred as number) ?? up[hash % up.length]) as BrokerNode
    }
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
    return own === undefined ? standaloneNodeId : this.nodeId(own.node)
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
