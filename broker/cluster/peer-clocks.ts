// The other nodes' clocks, which the roster exchanges with their descriptions. Between two messages, they advance with
// this node's monotonic clock.

import type { Message, NodeId } from '../../loglets/ports/net.ts'
import type { Clock } from '../../loglets/ports/ports.ts'
import type { ClockReading } from '../core/engine/time/peer-clock.ts'

/** An older reading has no vote: a node that is frozen, or has a slow link, may have corrected its clock since. */
const voteAgeMsMax = 5000

interface Sample {
  readonly system: number
  /** Absent unless the node runs a broker that knows the time. */
  readonly broker?: ClockReading
  readonly incarnation: string
  readonly receivedAt: number
}

export class PeerClocks {
  private readonly clock: Clock
  private readonly samples = new Map<NodeId, Sample>()

  constructor(clock: Clock) {
    this.clock = clock
  }

  /** This node's clocks, as fields of a message. */
  fields(broker: ClockReading | undefined): Message {
    const time = this.clock.wall()
    if (broker === undefined) return { time }
    return { time, brokerTime: broker.time, timeEpoch: broker.epoch, isTrusted: broker.isTrusted }
  }

  record(from: { readonly node: NodeId; readonly incarnation: string }, message: Message): void {
    const { time: system, brokerTime: time, timeEpoch: epoch, isTrusted } = message
    if (typeof system !== 'number') return
    const hasBroker = typeof time === 'number' && typeof epoch === 'number'
    this.samples.set(from.node, {
      incarnation: from.incarnation,
      receivedAt: this.clock.now(),
      system,
      ...(hasBroker && { broker: { time, epoch, isTrusted: isTrusted === true } }),
    })
  }

  /** `connected` has each node's incarnation. */
  brokers(connected: ReadonlyMap<NodeId, string | undefined>): readonly ClockReading[] {
    const now = this.clock.now()
    return [...this.samples].flatMap(([node, { broker, incarnation, receivedAt }]) =>
      broker !== undefined && connected.get(node) === incarnation
        ? { ...broker, time: broker.time + now - receivedAt }
        : [],
    )
  }

  /** The node's system clock; undefined without a recent reading from this incarnation. */
  system(node: NodeId, incarnation: string | undefined): number | undefined {
    const sample = this.samples.get(node)
    if (sample === undefined || sample.incarnation !== incarnation) return undefined
    const ageMs = this.clock.now() - sample.receivedAt
    return ageMs <= voteAgeMsMax ? sample.system + ageMs : undefined
  }
}
