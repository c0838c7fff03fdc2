// The order in which a client tries the log servers of a loglet when one of them is enough: for reads and waits.
//
//   the local server, the other replicas, the sequencer's node, servers that failed
//
// The sequencer's node comes late because it already sends each entry to the other replicas. Each node starts at a
// different replica, which balances the load, and keeps to it. So an entry that is reread after a slice failed its CRC
// comes from the same server, which then detects the corruption.

import type { NodeId } from '../ports/net.ts'
import type { Clock } from '../ports/ports.ts'
import { isUnknownLoglet } from './messages.ts'
import type { LogServerId, NativePlacement } from './placement.ts'

/** Least time for which a server that did not respond is tried last. */
const suspectMs = 10_000

/** The nodes that failed to respond. Shared by all loglets, so that a dead server costs only one timeout. */
export class SuspectedNodes {
  private readonly clock: Clock
  private readonly isUp: (node: NodeId) => boolean
  private readonly until = new Map<NodeId, number>()

  constructor(clock: Clock, isUp: (node: NodeId) => boolean) {
    this.clock = clock
    this.isUp = isUp
  }

  add(node: NodeId): void {
    this.until.set(node, this.clock.now() + suspectMs)
  }

  /** True until `suspectMs` have passed and the membership view reports the node as up. */
  has(node: NodeId): boolean {
    const until = this.until.get(node)
    if (until === undefined) return false
    if (this.clock.now() < until) return true
    if (this.isUp(node)) this.until.delete(node)
    else this.add(node)
    return this.until.has(node)
  }
}

export class ReadOrder {
  private readonly suspected: SuspectedNodes
  private preferred: readonly LogServerId[]

  constructor({ servers, sequencer }: NativePlacement, self: NodeId, suspected: SuspectedNodes) {
    this.suspected = suspected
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
    return moveToEnd(this.preferred, ({ node }) => this.suspected.has(node))
  }

  /** A server that lacks this loglet is still used for others. */
  onFailure(server: LogServerId, error: unknown): void {
    if (isUnknownLoglet(error)) this.preferred = moveToEnd(this.preferred, each => each === server)
    else this.suspected.add(server.node)
  }
}

function moveToEnd<T>(items: readonly T[], isLast: (item: T) => boolean): readonly T[] {
  const last = items.filter(isLast)
  return last.length === 0 ? items : [...items.filter(item => !last.includes(item)), ...last]
}

/** Consecutive names, such as `n1` and `n2`, get consecutive values. */
function hashOf(node: NodeId): number {
  return Array.from(node).reduce((sum, char) => sum + char.charCodeAt(0), 0)
}
