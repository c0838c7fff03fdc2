// Keeps an idempotent producer's first batch in a partition from being overtaken on one connection.
//
// As in Kafka, apply accepts any sequence number for a partition that a producer has not written to. If the log refused
// the first batch and accepted a pipelined one, the client could resend the first only out of order. So the pipelined
// batches wait for the first one, and share its error. A transactional producer would abort instead, and does not wait.

import { wireLimits } from '../../wire/limits.ts'
import type { Command, Decision } from '../state/commands.ts'

type Produce = Command & { readonly type: 'produce' }

interface FirstBatch {
  readonly decision: Promise<Decision>
  /** How many more batches the client may have sent before it saw the error. */
  pipelined: number
}

/** Beyond this, the oldest is forgotten. */
const trackedMax = 10_000

export class FirstBatches {
  /** Those that are in flight or have failed, by lane. */
  private readonly tracked = new Map<string, FirstBatch>()

  get isEmpty(): boolean {
    return this.tracked.size === 0
  }

  /** Resolves once the batches can be passed to {@link propose}. */
  async waitBefore(commands: readonly Produce[]): Promise<void> {
    await Promise.allSettled(
      commands.flatMap(command => this.tracked.get(laneKey(command))?.decision ?? []),
    )
  }

  propose(
    proposer: { propose(command: Command): Promise<Decision> },
    command: Produce,
  ): Promise<Decision> {
    const { baseSequence, kafka, producerId } = command.header
    const isFirst = baseSequence === 0 && producerId !== 0 && kafka?.transactional !== true
    if (isFirst) return this.track(laneKey(command), proposer.propose(command))
    const first = this.isEmpty ? undefined : this.tracked.get(laneKey(command))
    if (first === undefined) return proposer.propose(command)
    // The client may resend the first batch to another broker, so the error must not last.
    if (--first.pipelined === 0) this.tracked.delete(laneKey(command))
    // It has failed, unless both batches are in one request.
    return first.decision.then(() => proposer.propose(command))
  }

  private track(lane: string, proposed: Promise<Decision>): Promise<Decision> {
    const { tracked } = this
    const decision = proposed.then(decided => {
      tracked.delete(lane)
      return decided
    })
    tracked.set(lane, { decision, pipelined: wireLimits.producerInFlightMax - 1 })
    if (tracked.size > trackedMax) tracked.delete(tracked.keys().next().value as string)
    return decision
  }
}

function laneKey({ header, partition, topicId }: Produce): string {
  return `${header.producerId}/${header.producerEpoch}/${topicId}/${partition}`
}
