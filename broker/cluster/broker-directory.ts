// The brokers that this node advertises to clients, and what it can find out about those that it cannot reach.

import type { NodeId } from '../../loglets/ports/net.ts'
import type { BalanceTarget } from '../service/balance/client-balancer.ts'
import type { BrokerAddress } from '../service/context.ts'
import { shouldAvoid } from './links/own-links.ts'
import { isServing, type NodeDescription } from './node-description.ts'
import type { NodePorts } from './node-ports.ts'
import type { Roster } from './roster.ts'
import type { PeerList } from './rpc/peer-list.ts'

/** A machine that was unreachable this long before a stall has not caused it, and is probably switched off. */
const partitionAgeMsMax = 15_000

export class BrokerDirectory {
  private readonly roster: Roster
  private readonly peers: Pick<PeerList, 'all' | 'joining'>
  /** The last client URL of each broker of the cluster, up or not. */
  private readonly urls = new Map<NodeId, string>()
  /** Since when each of them has been disconnected. */
  private lostAt = new Map<NodeId, number>()
  private readonly ports: NodePorts

  constructor(roster: Roster, peers: Pick<PeerList, 'all' | 'joining'>, ports: NodePorts) {
    this.ports = ports
    this.roster = roster
    this.peers = peers
  }

  /** Call it when the members have changed. */
  update(): void {
    for (const { node, url } of this.roster.members())
      if (url !== undefined) this.urls.set(node, url)
    for (const node of this.urls.keys()) if (!this.peers.all.has(node)) this.urls.delete(node)
    const connected = new Set(this.roster.members().map(({ node }) => node))
    const lost = [...this.urls.keys()].filter(node => !connected.has(node))
    this.lostAt = new Map(lost.map(node => [node, this.lostAt.get(node) ?? this.ports.clock.now()]))
  }

  /** The brokers that are up and accept clients. If there is none, this one, since an empty list means standalone. */
  live(): readonly BrokerAddress[] {
    const members = this.roster.members()
    const live = members.flatMap(({ node, url }) => (url ? [{ nodeId: node, url }] : []))
    return live.length > 0 ? live : this.known().filter(({ nodeId }) => nodeId === members[0]?.node)
  }

  /** The brokers that the SDK may fail over to. A minority cannot tell which of them are down. */
  forFailover(): readonly BrokerAddress[] {
    const [self] = this.roster.members()
    const isStalled = self !== undefined && !isServing(self)
    return this.isInMinority || (isStalled && this.hasPartialView) ? this.known() : this.live()
  }

  /** Whether clients should avoid the node's broker, because its links are slow or incomplete. */
  shouldAvoid(node = this.roster.view.self): boolean {
    return shouldAvoid(this.roster, node)
  }

  /** The nodes that run a broker, up or not, except those that have not joined yet. */
  nodes(): readonly NodeId[] {
    return this.roster.brokerNodes().filter(node => !this.peers.joining.has(node))
  }

  /** The node's `kafkaAdvertisedAddress`, if it has one. */
  kafkaAddress(node: NodeId): string | undefined {
    return this.roster.connected(node)?.kafkaAddress
  }

  /**
   * Whether a broker that this node has no link to may be serving clients. Links to a majority do not rule that out: in
   * a ring of five, each node has them, and its neighbors may be as stalled as it is.
   */
  get hasPartialView(): boolean {
    const { view } = this.roster
    const isRunningUnlinked = (node: NodeId): boolean =>
      !view.isLinked(node) && view.condition(node) !== 'down'
    return this.isInMinority || this.nodes().some(isRunningUnlinked)
  }

  /** Whether a broker that is not connected may be serving clients. */
  async probe(stalledAt: number): Promise<boolean> {
    const probes = [...this.lostAt].map(async ([node, lostAt]) => {
      const [url, peerUrl] = [this.urls.get(node), this.peers.all.get(node)]
      if (url === undefined || peerUrl === undefined) return false
      const isReady = await this.ports.probeBroker(url, peerUrl)
      return isReady ?? (this.isInMinority && stalledAt - lostAt < partitionAgeMsMax)
    })
    return (await Promise.all(probes)).includes(true)
  }

  /** Whether this node has links to at most half of the nodes that count, itself included. */
  private get isInMinority(): boolean {
    const counted = this.roster.counted()
    return 2 * counted.filter(node => this.roster.view.isLinked(node)).length <= counted.length
  }

  private known(): readonly BrokerAddress[] {
    return [...this.urls].map(([nodeId, url]) => ({ nodeId, url }))
  }
}

/** The members that serve, have good links, no hung disk, and support balancing. */
export function balanceTargets(members: readonly NodeDescription[]): readonly BalanceTarget[] {
  return members
    .filter(isServing)
    .flatMap(({ incarnation, url, rack, clients, penalty, disk }) =>
      url === undefined || clients === undefined || penalty !== undefined || disk === 'failed'
        ? []
        : { incarnation, url, rack, clients },
    )
}
