// The order in which a client tries the log servers of a loglet when one of them is enough: for reads and waits.
//
//   the local server, those in its rack, the other replicas, the sequencer's node, nodes with a penalty or a
//   hung or slow disk, and last the servers that failed or are down
//
// The sequencer's node comes late because it already sends each entry to the other replicas. Each node starts at a
// different replica, which balances the load, and keeps to it. So an entry that is reread after a slice failed its CRC
// comes from the same server, which then detects the corruption.

import type { DiskCondition } from '../../wire/responses/links.ts'
import type { NodeId } from '../ports/net.ts'
import type { Clock } from '../ports/ports.ts'
import { isUnknownLoglet } from './messages.ts'
import type { LogServerId, NativePlacement } from './placement.ts'
import type { NodeTopology } from './topology.ts'

/** Least time for which a server that did not respond is tried last. */
const suspectMs = 10_000
/** Each read needs the penalties, which are too expensive to compute that often. */
const viewTtlMs = 100

type Member = NodeTopology & { readonly penalty?: number; readonly disk?: DiskCondition }
type Members = () => readonly Member[]

/** The nodes that may not respond promptly. Shared by all loglets, so that a dead server costs at most one timeout. */
export class SuspectedNodes {
  private readonly clock: Clock
  private readonly members: Members
  private readonly until = new Map<NodeId, number>()
  private view = new Map<NodeId, Member>()
  private viewUntil = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, members: Members) {
    this.clock = clock
    this.members = members
  }

  add(node: NodeId): void {
    this.until.set(node, this.clock.now() + suspectMs)
  }

  /** Whether a request to the node has failed within `suspectMs`. */
  has(node: NodeId): boolean {
    const until = this.until.get(node)
    if (until !== undefined && until <= this.clock.now()) this.until.delete(node)
    return this.until.has(node)
  }

  /** The node's penalty in the membership view, or 1 for a hung or slow disk; undefined if it is not listed there. */
  penalty(node: NodeId): number | undefined {
    const member = this.member(node)
    return member && (member.penalty ?? Number(member.disk === 'failed' || member.disk === 'slow'))
  }

  hasFailedDisk(node: NodeId): boolean {
    return this.member(node)?.disk === 'failed'
  }

  rack(node: NodeId): string | undefined {
    return this.member(node)?.rack
  }

  private member(node: NodeId): Member | undefined {
    const now = this.clock.now()
    if (now >= this.viewUntil) {
      this.view = new Map(this.members().map(each => [each.node, each]))
      this.viewUntil = now + viewTtlMs
    }
    return this.view.get(node)
  }
}

/** Lower ranks are tried first. */
const ranks = {
  healthy: 0,
  penalized: 1,
  withoutReplica: 2,
  failed: 3,
  down: 4,
  downAndFailed: 5,
} as const

export class ReadOrder {
  private readonly self: NodeId
  private readonly suspected: SuspectedNodes
  private readonly hasReplica: ((server: LogServerId) => boolean) | undefined
  private readonly preferred: readonly LogServerId[]
  private readonly withoutReplica = new Set<LogServerId>()

  /** `hasReplica` overrides what a server has reported before: one that was absent gets its replica later. */
  constructor(
    { servers, sequencer }: NativePlacement,
    self: NodeId,
    suspected: SuspectedNodes,
    hasReplica?: (server: LogServerId) => boolean,
  ) {
    this.self = self
    this.suspected = suspected
    this.hasReplica = hasReplica
    const remote = servers.filter(({ node }) => node !== self)
    const others = remote.filter(({ node }) => node !== sequencer.node)
    const start = hashOf(self) % Math.max(1, others.length)
    this.preferred = [
      ...servers.filter(({ node }) => node === self),
      ...others.slice(start),
      ...others.slice(0, start),
      ...remote.filter(({ node }) => node === sequencer.node),
    ]
  }

  get servers(): readonly LogServerId[] {
    const rack = this.suspected.rack(this.self)
    const distance = ({ node }: LogServerId): number =>
      Number(rack !== undefined && this.suspected.rack(node) !== rack)
    return this.preferred.toSorted(
      (a, b) => this.rank(a) - this.rank(b) || distance(a) - distance(b),
    )
  }

  /** A server that lacks this loglet is still used for others. */
  onFailure(server: LogServerId, error: unknown): void {
    if (isUnknownLoglet(error)) this.withoutReplica.add(server)
    else this.suspected.add(server.node)
  }

  isHealthy(server: LogServerId): boolean {
    return this.rank(server) === ranks.healthy
  }

  isDown(server: LogServerId): boolean {
    return this.rank(server) >= ranks.down
  }

  private rank(server: LogServerId): number {
    const isLocal = server.node === this.self && !this.suspected.hasFailedDisk(this.self)
    const penalty = isLocal ? 0 : this.suspected.penalty(server.node)
    const hasFailed = this.suspected.has(server.node)
    // The view also omits draining nodes, which still serve their replicas.
    if (penalty === undefined) return hasFailed ? ranks.downAndFailed : ranks.down
    if (hasFailed) return ranks.failed
    if (this.withoutReplica.has(server) && this.hasReplica?.(server) !== true) {
      return ranks.withoutReplica
    }
    return penalty === 0 ? ranks.healthy : ranks.penalized
  }
}

/** Consecutive names, such as `n1` and `n2`, get consecutive values. */
function hashOf(node: NodeId): number {
  return Array.from(node).reduce((sum, char) => sum + char.charCodeAt(0), 0)
}
