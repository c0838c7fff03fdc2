// The events besides switches that explain a change of the load: failovers, new placements and unreachable brokers.

import type { Segment } from '../../../../loglets/chain.ts'
import type { NodeId } from '../../../../loglets/ports/net.ts'
import { count } from '../../../../wire/count.ts'
import type { LoadEvent } from '../../../../wire/load-history.ts'

export const eventsKept = 100

/** By the part of a segment's reason before the colon. A takeover completes the reconfiguration of a failed broker. */
const typeByReason: ReadonlyMap<string, LoadEvent['type']> = new Map([
  ['failure', 'failover'],
  ['takeover', 'failover'],
  ['placement', 'placement'],
])

export class LoadEvents {
  /** The failovers and new placements since the broker started. */
  readonly counts = new Map<LoadEvent['type'], number>([
    ['failover', 0],
    ['placement', 0],
  ])
  private readonly events: LoadEvent[] = []
  private readonly unreachable = new Set<NodeId>()

  /** Oldest first. */
  list(): readonly LoadEvent[] {
    return this.events.toSorted((a, b) => a.at - b.at)
  }

  /** Ignores a segment that was opened by a switch or for maintenance. */
  onSegment({ createdAt: at, reason = '' }: Segment, isBeforeStart = false): void {
    const type = typeByReason.get(reason.split(':', 1)[0] ?? '')
    if (type === undefined) return
    if (!isBeforeStart) count(this.counts, type)
    if (at !== undefined) this.add({ at, type })
  }

  /** Notes a change of the node's state, which is reachable at first. `at` is Unix time in ms. */
  setReachable(node: NodeId, isReachable: boolean, at: number): void {
    if (isReachable !== this.unreachable.has(node)) return
    if (isReachable) this.unreachable.delete(node)
    else this.unreachable.add(node)
    this.add({ at, type: isReachable ? 'reachable' : 'unreachable', node })
  }

  private add(event: LoadEvent): void {
    this.events.push(event)
    if (this.events.length > eventsKept) this.events.shift()
  }
}
