// Presents the shared log as Kafka's partitions, each with a leader, replicas and in-sync replicas (ISR).
//
// A partition's records are spread over the whole log, and each broker can serve them. So:
//
// - It has as many replicas as the log, in as many racks as possible. If each node holds a replica, these are exactly
//   the log's. Otherwise each partition gets its own choice of brokers, which spreads the consumers of a rack.
// - It lacks as many replicas as the log's worst replica set, and lists nodes that are down or behind in their place.
// - Its leader is in its ISR, as in Kafka.
// - Its first replica is the preferred leader. The partitions of unavailable ones are spread evenly over the others.
//
// Pure: brokers with the same view of the cluster give the same result.

import { createHash } from 'node:crypto'
import { groupByRack, rotate } from '../../loglets/native/racks.ts'
import type { NodeTopology } from '../../loglets/native/topology.ts'

export interface PlacedNode extends NodeTopology {
  readonly nodeId: number
  /** False for a node that runs only a log server. */
  readonly isBroker: boolean
  /** False for a removed node whose replicas have not been repaired yet. */
  readonly isMember: boolean
  readonly isUp: boolean
  /** Whether its broker accepts clients. */
  readonly isLive: boolean
  /** Whether clients should avoid it, because of its links. */
  readonly isImpaired: boolean
  /** Whether the log has a replica on it that is down or behind. */
  readonly isOutOfSync: boolean
}

export interface Replication {
  readonly factor: number
  /** The size of the smallest incomplete ISR in the log; undefined if all are complete. */
  readonly fewestInSync: number | undefined
}

export interface PartitionReplicas {
  readonly leaderId: number
  readonly replicaNodes: readonly number[]
  readonly isrNodes: readonly number[]
  readonly offlineReplicas: readonly number[]
}

/** Replica sets repeat after this many partitions for each node. Racks of up to six brokers divide it. */
const rounds = 60

/** The slot of a topic's partition 0. The following partitions have the following slots. */
export function firstSlot(topic: string): number {
  return createHash('sha1').update(topic).digest().readUInt32BE()
}

export class PartitionPlacement {
  readonly replicationFactor: number
  /** The brokers that lead partitions. */
  readonly leaderIds: readonly number[]
  /** How many replicas of each partition are out of sync. */
  private readonly missing: number
  /**
   * The owners of the slots. It has the nodes that are down, so that the others keep their partitions, and the log
   * servers, because not every broker knows the role of a node that is down.
   */
  private readonly members: readonly PlacedNode[]
  private readonly usable: readonly PlacedNode[]
  private readonly leaders: readonly PlacedNode[]
  private readonly unavailable: readonly PlacedNode[]
  private readonly racks: readonly (readonly PlacedNode[])[]
  private readonly logServers: readonly PlacedNode[]
  private readonly outOfSync: readonly PlacedNode[]
  private readonly cache = new Map<string, PartitionReplicas>()

  /** `nodes` MUST include a live broker. */
  constructor(nodes: readonly PlacedNode[], { factor, fewestInSync }: Replication) {
    const sorted = nodes.toSorted((a, b) => a.nodeId - b.nodeId)
    this.members = sorted.filter(node => node.isMember)
    const live = this.members.filter(node => node.isLive)
    this.usable = prefer(live, node => !node.isImpaired)
    this.leaders = prefer(this.usable, node => !node.isOutOfSync)
    this.leaderIds = this.leaders.map(node => node.nodeId)
    this.unavailable = this.members.filter(node => !this.leaders.includes(node))
    // A node that is down and holds nothing is not a missing replica.
    const candidates = sorted.filter(node => node.isUp || node.isOutOfSync)
    this.racks = groupByRack(candidates.filter(node => node.isBroker))
    this.logServers = candidates.filter(node => !node.isBroker)
    this.replicationFactor = Math.min(factor, candidates.length)
    this.outOfSync = candidates.filter(node => node.isOutOfSync)
    this.missing =
      fewestInSync === undefined ? 0 : Math.max(1, this.replicationFactor - fewestInSync)
  }

  leaderId(slot: number): number {
    return this.leaderAt(slot).nodeId
  }

  replicas(slot: number): PartitionReplicas {
    const leader = this.leaderAt(slot)
    const position = slot % (this.members.length * rounds)
    const key = `${position} ${leader.nodeId}`
    let replicas = this.cache.get(key)
    if (replicas === undefined) {
      replicas = describe(this.chooseReplicas(position, leader), leader)
      this.cache.set(key, replicas)
    }
    return replicas
  }

  /** The broker for the consumers in a rack: the leader, a replica or any other. Undefined if none is usable. */
  readReplica(rack: string, slot: number): number | undefined {
    const { leaderId, replicaNodes } = this.replicas(slot)
    const inRack = this.usable.flatMap(node => (node.rack === rack ? node.nodeId : []))
    if (inRack.includes(leaderId)) return leaderId
    const brokers = rotate(inRack, Math.floor(slot / this.members.length) + slot)
    return brokers.find(nodeId => replicaNodes.includes(nodeId)) ?? brokers[0]
  }

  /** Like {@link replicas}, but always with the {@link readReplica} of a rack. */
  replicasForRack(rack: string, slot: number): PartitionReplicas {
    const replicas = this.replicas(slot)
    const nodeId = this.readReplica(rack, slot)
    if (nodeId === undefined || replicas.replicaNodes.includes(nodeId)) return replicas
    const { replicaNodes, isrNodes } = replicas
    return { ...replicas, replicaNodes: [...replicaNodes, nodeId], isrNodes: [...isrNodes, nodeId] }
  }

  hasStoppedBroker(rack: string): boolean {
    return this.members.some(node => node.rack === rack && node.isBroker && !node.isLive)
  }

  private leaderAt(slot: number): PlacedNode {
    const { members, leaders, unavailable } = this
    const preferred = members[slot % members.length] as PlacedNode
    const index = unavailable.indexOf(preferred)
    if (index < 0) return preferred
    // Numbers the slots without a leader consecutively, which spreads them whatever the two counts have in common.
    const number = Math.floor(slot / members.length) * unavailable.length + index
    return leaders[number % leaders.length] as PlacedNode
  }

  private chooseReplicas(position: number, leader: PlacedNode): readonly PlacedNode[] {
    const index = position % this.members.length
    const round = Math.floor(position / this.members.length)
    const owner = this.members[index] as PlacedNode
    const preferred = this.racks.some(rack => rack.includes(owner)) ? owner : leader
    const racks = rotate(
      this.racks,
      this.racks.findIndex(rack => rack.includes(preferred)),
    )
    const chosen = [preferred]
    const brokers = racks.flatMap(rack => rotate(rack, round + index))
    // Clients cannot connect to a log server, so it is listed only if there are too few brokers.
    for (const nodes of [brokers, this.logServers])
      addAcrossRacks(chosen, nodes, this.replicationFactor)
    if (!chosen.includes(leader)) {
      const followers = chosen.filter(node => node !== preferred)
      substitute(chosen, leader, followers.length > 0 ? followers : chosen)
    }
    for (const node of rotate(this.outOfSync, round + index)) {
      if (chosen.filter(each => each.isOutOfSync).length >= this.missing) break
      const replaceable = chosen.filter(each => each !== leader && !each.isOutOfSync)
      if (!chosen.includes(node)) substitute(chosen, node, replaceable)
    }
    return chosen
  }
}

/** The nodes that pass the test, or all if none does. */
function prefer(
  nodes: readonly PlacedNode[],
  test: (node: PlacedNode) => boolean,
): readonly PlacedNode[] {
  return nodes.some(test) ? nodes.filter(test) : nodes
}

function describe(replicas: readonly PlacedNode[], leader: PlacedNode): PartitionReplicas {
  const ids = (nodes: readonly PlacedNode[]): number[] => nodes.map(node => node.nodeId)
  const inSync = replicas.filter(node => !node.isOutOfSync)
  // A leader that is not known to be in sync replaces another replica, so that the ISR still shows what is missing.
  const isr = inSync.includes(leader) ? inSync : [leader, ...inSync.slice(0, -1)]
  return {
    leaderId: leader.nodeId,
    replicaNodes: ids(replicas),
    isrNodes: ids(isr),
    offlineReplicas: ids(replicas.filter(node => !node.isUp)),
  }
}

/** Adds nodes until there are `count`, each time the first one from a rack that has the fewest so far. */
function addAcrossRacks(chosen: PlacedNode[], nodes: readonly PlacedNode[], count: number): void {
  for (;;) {
    const left = nodes.filter(node => !chosen.includes(node))
    if (left.length === 0 || chosen.length >= count) return
    const counts = left.map(node => countInRack(chosen, node))
    chosen.push(left[counts.indexOf(Math.min(...counts))] as PlacedNode)
  }
}

/** Puts `node` in place of the last replaceable one from a rack that then has the most, if there is one. */
function substitute(
  chosen: PlacedNode[],
  node: PlacedNode,
  replaceable: readonly PlacedNode[],
): void {
  const counts = replaceable.map(each => countInRack([...chosen, node], each))
  const replaced = replaceable[counts.lastIndexOf(Math.max(...counts))]
  if (replaced !== undefined) chosen[chosen.indexOf(replaced)] = node
}

/** A node without a rack shares it with no other. */
function countInRack(nodes: readonly PlacedNode[], { rack }: PlacedNode): number {
  return rack === undefined ? 0 : nodes.filter(node => node.rack === rack).length
}
