// Sends a consumer with `client.rack` to a broker in its rack, as the preferred read replica (KIP-392).
//
// Guarantees: a consumer that returns because it cannot use that broker makes progress. Clients return without an
// error, and would be sent back forever. So a partition that keeps returning at the same offset is served here for a
// while. franz-go does not return in time, which is what `kafkaRackRedirects` is for.

import type { PartitionState } from '../core/state/topics/topics.ts'
import type { ClusterContext } from '../service/context.ts'
import type { BrokerNode, ClusterMetadata, Endpoint } from './cluster-metadata.ts'
import { firstSlot } from './partition-placement.ts'

export interface RackFetch {
  readonly rack: string
  readonly metadata: ClusterMetadata
  readonly localEndpoint: Endpoint
}

/** The node id of the broker that should serve a partition instead of this one, if any. */
export type SelectReplica = (state: PartitionState, offset: number) => number | undefined

interface Redirect {
  readonly nodeId: number
  readonly offset: number
  readonly at: number
  /** How often in a row the client has returned without progress. */
  readonly failures: number
  /** Set after too many failures: until when the partition is served here. */
  readonly suspendedUntil?: number
}

/** One return at the same offset is normal, after a rebalance or a seek. */
const failuresMax = 2
/** A client that returns to an idle partition later than this may have been waiting for records. */
const quickReturnMs = 10_000
/** Redirects pause for ten times as long as the failed attempt took, within these limits. */
const suspension = { factor: 10, minMs: 10_000, maxMs: 600_000 } as const
/** How often to look for a broker in a rack that has none. */
const emptyRackRetryMs = 1000

/** The redirects of one connection. */
export class ReadReplicas {
  /** The rack of the latest fetch; empty if there is none, or if redirects are off. */
  rack = ''
  /** See rack-metadata.ts. */
  leaderRotations = 0
  private readonly context: ClusterContext
  private readonly redirects = new WeakMap<PartitionState, Redirect>()
  private nextCheckAt = Number.NEGATIVE_INFINITY
  private hasWarned = false

  constructor(context: ClusterContext) {
    this.context = context
  }

  /** The selection for one request; undefined if this broker serves all its partitions. */
  selector({ rack, metadata, localEndpoint }: RackFetch): SelectReplica | undefined {
    const { broker, cluster, settings } = this.context
    if (!settings.kafkaRackRedirects) return undefined
    this.rack = rack
    if (rack === '' || cluster === undefined) return undefined
    const now = broker.clock.now()
    if (now < this.nextCheckAt) return undefined
    // Clients stay with a preferred replica when its leadership moves, so a broker with bad links must send them on.
    const isImpaired = cluster.brokers.shouldAvoid()
    if (rack === settings.rack && !isImpaired) return undefined
    const live = metadata.brokers(localEndpoint)
    const placement = metadata.placement(live)
    if (!isImpaired && placement.readReplica(rack, 0) === undefined) {
      this.nextCheckAt = now + emptyRackRetryMs
      return undefined
    }
    const { ownNodeId } = metadata
    const slots = new Map<number, number>()
    return (state, offset) => {
      const { topicId, partition } = state
      const first = slots.get(topicId) ?? firstSlot(broker.topicById(topicId)?.name ?? '')
      slots.set(topicId, first)
      const slot = first + partition
      const nodeId =
        placement.readReplica(rack, slot) ?? (isImpaired ? placement.leaderId(slot) : ownNodeId)
      const target = live.find(each => each.nodeId === nodeId)
      if (target === undefined || nodeId === ownNodeId) return undefined
      return this.mayRedirect(state, offset, target, now) ? nodeId : undefined
    }
  }

  private mayRedirect(
    state: PartitionState,
    offset: number,
    target: BrokerNode,
    now: number,
  ): boolean {
    const { nodeId } = target
    const last = this.redirects.get(state)
    let failures = 0
    if (last?.nodeId === nodeId && last.suspendedUntil !== undefined) {
      if (now < last.suspendedUntil) return false
      failures = last.failures
    } else if (last?.nodeId === nodeId && last.offset === offset) {
      const tookMs = now - last.at
      if (offset < state.next || tookMs < quickReturnMs) failures = last.failures + 1
      if (failures >= failuresMax) {
        const { factor, minMs, maxMs } = suspension
        const suspendedUntil = now + Math.min(maxMs, Math.max(minMs, factor * tookMs))
        this.redirects.set(state, { ...last, failures, suspendedUntil })
        // The first time, the client may just not have learned of that broker yet.
        if (failures > failuresMax && offset < state.next) this.warnOnce(target)
        return false
      }
    }
    this.redirects.set(state, { nodeId, offset, at: now, failures })
    return true
  }

  private warnOnce({ nodeId, host, port, rack }: BrokerNode): void {
    if (this.hasWarned) return
    this.hasWarned = true
    this.context.logger.warn(
      { broker: nodeId, host, port, rack },
      'a Kafka consumer has returned from its preferred read replica without reading, and is served here: ' +
        'check that it can reach that address',
    )
  }
}
