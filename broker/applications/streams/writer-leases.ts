// Detects the death of a writer that pipes into streams (protocol.md 18). All streams of one writer share a lease,
// which its broker renews. The leases application times it, also across restarts and failovers.
//
// Any input on the connection counts as a heartbeat, because on a slow link a real one waits behind large appends.

import { streamLimits } from '../../../wire/streams.ts'
import { commandOf } from '../../core/state/application.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import type { Caller } from '../../service/caller.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { ownerName } from '../../service/write/producer-owner.ts'
import { proposeLeaseCommand } from '../leases/propose.ts'
import { Renewals } from '../leases/renewals.ts'
import { leaseState } from '../leases/state/lease-machine.ts'
import { writerId } from './service.ts'
import { type StreamCommand } from './state/commands.ts'
import { streamState } from './state/stream-machine.ts'

/** How often {@link WriterLeases.renew} must be called. */
export const renewalCheckMs = 500
const renewalIntervalMs = 2000

interface Registration {
  readonly lease: string
  /** Monotonic times. */
  heartbeatAt: number
  renewedAt: number
}

const leaseOf = ({ principal }: Caller, writer: string): string =>
  `stream-${writerId(principal, writer)}`

export class WriterLeases {
  private readonly context: ApplicationContext
  private readonly renewals: Renewals
  /** A connection has at most one writer. */
  private readonly writers = new Map<Caller, Registration>()

  constructor(context: ApplicationContext) {
    this.context = context
    this.renewals = new Renewals(command => proposeLeaseCommand(context.broker, command))
  }

  /** Whether the stream has values, and another writer is attached to it. */
  hasOtherOutput(caller: Caller, writer: string, { id, partitions }: TopicState): boolean {
    const { lease } = this.context.broker.machineOf(streamState).rows.get(id)
    return Boolean(lease) && lease !== leaseOf(caller, writer) && partitions[0]?.next !== 0
  }

  /**
   * Makes the stream fail if this writer stops sending heartbeats. It replaces an earlier writer.
   * @throws LIMIT_EXCEEDED if there are too many leases
   */
  async attach(caller: Caller, writer: string, { id: topicId }: TopicState): Promise<void> {
    const command: StreamCommand = {
      type: 'attachStreamWriter',
      topicId,
      lease: this.heartbeat(caller, writer),
      ttlMs: streamLimits.streamWriterTimeoutMs,
      owner: ownerName(caller.principal) ?? null,
    }
    await proposeOrThrow(this.context, commandOf(streamState, command, { rows: 8 }))
  }

  /** Notes that the writer is alive, and uses this connection. @returns the id of its lease */
  heartbeat(caller: Caller, writer: string): string {
    const lease = leaseOf(caller, writer)
    const heartbeatAt = this.context.broker.clock.now()
    const known = this.writers.get(caller)
    if (known?.lease === lease) known.heartbeatAt = heartbeatAt
    // A read-only broker runs no tasks, so it would never forget the writer.
    else if (!this.context.broker.isReadOnly)
      this.writers.set(caller, { lease, heartbeatAt, renewedAt: Number.NEGATIVE_INFINITY })
    return lease
  }

  /** Renews the leases of the writers that were active since their last renewal, and forgets the idle ones. */
  async renew(): Promise<void> {
    const { broker } = this.context
    const leases = broker.machineOf(leaseState)
    const now = broker.clock.now()
    const due: Registration[] = []
    for (const [caller, writer] of this.writers) {
      if (now - writer.renewedAt < renewalIntervalMs) continue
      const activeAt = Math.max(writer.heartbeatAt, caller.activeAt ?? writer.heartbeatAt)
      const isLive = leases.isLive(writer.lease)
      // This broker may not have applied the grant yet.
      const isForgotten =
        now - (isLive ? activeAt : writer.heartbeatAt) > streamLimits.streamWriterTimeoutMs
      if (isLive && activeAt >= writer.renewedAt) due.push(writer)
      else if (isForgotten && (!isLive || caller.isClosing)) this.writers.delete(caller)
    }
    await Promise.all(due.map(({ lease }) => this.renewals.add(lease)))
    for (const writer of due) writer.renewedAt = now
  }
}
