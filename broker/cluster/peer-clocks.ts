// The other nodes' clocks, which the roster exchanges with their descriptions. Between two messages, they advance with
// this node's monotonic clock.

import type { Message, NodeId } from '../../loglets/ports/net.ts'
import type { Clock } from '../../loglets/ports/ports.ts'
import type { ClockReading, PeerClock } from '../core/engine/time/peer-clock.ts'

interface Sample extends PeerClock {
  readonly incarnation: string
  readonly receivedAt: number
}

export class PeerClocks {
  private readonly clock: Clock
  private readonly samples = new Map<NodeId, Sample>()

  constructor(clock: Clock) {
    this.clock = clock
  }

  /** This node's clocks, as fields of a message. Releases up to 0.10.0 know only `time`. */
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
  read(connected: ReadonlyMap<NodeId, string | undefined>): readonly PeerClock[] {
    const clocks: PeerClock[] = []
    for (const [node, { broker, incarnation, receivedAt, system }] of this.samples) {
      if (connected.get(node) !== incarnation) continue
      const ageMs = this.clock.now() - receivedAt
      const reading = broker && { broker: { ...broker, time: broker.time + ageMs } }
      clocks.push({ system: system + ageMs, ...reading })
    }
    return clocks
  }
}
