// Expires idle streams. Apply sees the writes itself; each broker reports the reads that it serves, and the maintenance
// leader proposes the expiry. It also fails the streams of dead writers (writer-leases.ts).

import { logUnexpected, unavailableCodes } from '../../core/host/background-proposals.ts'
import type { BrokerLogger } from '../../core/host/logger.ts'
import { commandOf } from '../../core/state/application.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationBroker } from '../../service/application-context.ts'
import { acceptedOrThrow } from '../../service/propose.ts'
import { rowsPerStream, type StreamCommand, streamsPerCommandMax } from './state/commands.ts'
import { extendsAfter } from './state/deadlines.ts'
import { streamState } from './state/stream-machine.ts'

/** How often {@link StreamExpiry.run} must be called. */
export const expiryCheckMs = 250
/**
 * A new maintenance leader lets clients reconnect first, so that a restart does not delete the streams that they are
 * using.
 */
const reconnectMs = 3000

export class StreamExpiry {
  /** The streams that this broker has expired. */
  expired = 0
  private readonly broker: ApplicationBroker
  private readonly logger: BrokerLogger | undefined
  /** Saves a lookup of the deadline for most reads. */
  private reportsAfter = new WeakMap<TopicState, number>()
  private timeEpoch = 0
  private readonly unreported = new Set<number>()
  private reporting: Promise<void> | undefined
  /** The monotonic time from which this broker expires streams; undefined while it is not the maintenance leader. */
  private startsAt: number | undefined

  constructor(broker: ApplicationBroker, logger: BrokerLogger | undefined) {
    this.broker = broker
    this.logger = logger
  }

  /** Restarts the stream's TTL, in the background. */
  touch(topic: TopicState): void {
    const { broker } = this
    const { now } = broker
    const { epoch } = broker.clockGuard.corrections
    if (epoch !== this.timeEpoch) this.reportsAfter = new WeakMap()
    this.timeEpoch = epoch
    if (now <= (this.reportsAfter.get(topic) ?? 0) || broker.isReadOnly) return
    const after = extendsAfter(topic, broker.machineOf(streamState).rows.get(topic.id).deadline)
    this.reportsAfter.set(topic, after)
    if (now <= after) return
    this.unreported.add(topic.id)
    // If the log is unavailable, `run` retries.
    if (this.reporting === undefined)
      this.report().catch(logUnexpected(this.logger, 'touchStreams', unavailableCodes))
  }

  async run(signal: AbortSignal): Promise<void> {
    // A failure to report reads must not prevent the expiry, which frees space.
    const [reported, expired] = await Promise.allSettled([this.report(), this.expire(signal)])
    if (expired.status === 'rejected') throw expired.reason
    if (reported.status === 'rejected') throw reported.reason
  }

  /** Fails the streams whose writer's lease has expired. */
  async failAbandoned(signal: AbortSignal): Promise<void> {
    const { broker } = this
    const { rows } = broker.machineOf(streamState)
    while (!signal.aborted && broker.isLeader && rows.firstExpiredLease() !== undefined)
      await this.propose({ type: 'failAbandonedStreams', now: broker.now }, streamsPerCommandMax)
  }

  private async expire(signal: AbortSignal): Promise<void> {
    const { broker } = this
    const machine = broker.machineOf(streamState)
    while (!signal.aborted && this.mayExpire() && machine.hasDue(broker.now)) {
      const { now } = broker
      const [first] = machine.rows.due(now, 1)
      const { expired } = await this.propose({ type: 'expireStreams', now }, streamsPerCommandMax)
      this.expired += Number(expired)
      // Log time is too far behind this broker's clock.
      if (machine.rows.due(now, 1)[0] === first) break
    }
  }

  private mayExpire(): boolean {
    const { clock, clockGuard, isLeader, managedTopics } = this.broker
    if (isLeader && !clockGuard.isLogAhead)
      this.startsAt ??= clock.now() + (managedTopics.byName.size > 0 ? reconnectMs : 0)
    else this.startsAt = undefined
    return this.startsAt !== undefined && clock.now() >= this.startsAt
  }

  private report(): Promise<void> {
    this.reporting ??= this.reportAll().finally(() => {
      this.reporting = undefined
    })
    return this.reporting
  }

  private async reportAll(): Promise<void> {
    while (this.unreported.size > 0) {
      const topicIds: number[] = []
      for (const id of this.unreported) if (topicIds.push(id) === streamsPerCommandMax) break
      await this.propose({ type: 'touchStreams', now: this.broker.now, topicIds }, topicIds.length)
      for (const id of topicIds) this.unreported.delete(id)
    }
  }

  private async propose(command: StreamCommand, streams: number): Promise<Record<string, unknown>> {
    const freesSpace = command.type === 'expireStreams'
    const options = { rows: streams * rowsPerStream, isUrgent: true, freesSpace }
    const decision = await this.broker.propose(commandOf(streamState, command, options))
    return acceptedOrThrow(decision).result ?? {}
  }
}
