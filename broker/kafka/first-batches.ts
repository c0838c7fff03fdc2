// Keeps an idempotent producer's first batch in a partition from being overtaken on one connection.
//
// Apply accepts a gap before a producer's first batch in a partition, as Kafka does, and before its first one after a
// recovery. If the log refused that batch and accepted a pipelined one, the client could resend it only out of order.
// So the pipelined batches wait for the first one, and share its error. A transactional producer would abort instead,
// and does not wait.

import { viewOf } from '../../wire/bytes/view.ts'
import { LogloomError } from '../../wire/errors.ts'
import { at } from '../../wire/kafka/kafka-batch.ts'
import { wireLimits } from '../../wire/limits.ts'
import { evictOldest } from '../../wire/lru.ts'
import { internalTopicNameLengthMax } from '../../wire/topic-name.ts'
import { isDecision, type ProposalOutcome } from '../core/engine/proposal.ts'
import { isSequenceAfter } from '../core/state/producers/lane.ts'
import type { HandlerContext } from '../service/context.ts'
import { type ProduceCommand, proposeBatches } from '../service/write/append.ts'

interface Batch {
  readonly topic: string
  readonly command: ProduceCommand
}

interface FailedBatch {
  readonly sequence: number
  readonly error: Error
  /** How many more batches the client may have sent before it saw the error. */
  pipelined: number
}

/** Beyond this, the oldest is forgotten. */
const trackedMax = 10_000
/** Kafka's clients retry these too. */
const missingCodes: readonly string[] = ['UNKNOWN_TOPIC', 'UNKNOWN_PARTITION']

export class FirstBatches {
  /** By lane. */
  private readonly inFlight = new Map<string, Promise<readonly ProposalOutcome[]>>()
  /** By lane, the earliest batch that the client has to resend. */
  private readonly failed = new Map<string, FailedBatch>()

  get isEmpty(): boolean {
    return this.inFlight.size === 0
  }

  /** Resolves once the batches can be passed to {@link propose}. */
  async waitBefore(batches: readonly Batch[]): Promise<void> {
    await Promise.all(batches.flatMap(batch => this.inFlight.get(batchLane(batch)) ?? []))
  }

  /** Proposes the batches in order. Never rejects: an error is its batch's outcome. */
  propose(context: HandlerContext, batches: readonly Batch[]): Promise<readonly ProposalOutcome[]> {
    const commands = batches.map(({ command }) => command)
    if (!commands.some(command => mayBeFirst(context, command))) {
      if (this.failed.size > 0) for (const batch of batches) this.failed.delete(batchLane(batch))
      return proposeBatches(context, commands)
    }
    const outcomes = batches.map(batch =>
      mayBeFirst(context, batch.command)
        ? this.guardFirst(context, batch)
        : this.propose(context, [batch]),
    )
    return Promise.all(outcomes).then(all => all.flat())
  }

  /** Proposes a batch that may be the first of its lane, unless an earlier one has failed. */
  private guardFirst(context: HandlerContext, batch: Batch): Promise<readonly ProposalOutcome[]> {
    const { command } = batch
    const lane = batchLane(batch)
    // This happens only if both batches are in one request.
    const earlier = this.inFlight.get(lane)
    if (earlier !== undefined)
      return earlier.then(outcomes =>
        outcomes.every(isDecision) ? this.propose(context, [batch]) : outcomes,
      )
    const { baseSequence } = command.header
    const failed = this.failed.get(lane)
    if (failed?.sequence === baseSequence) this.failed.delete(lane)
    else if (failed !== undefined && isSequenceAfter(baseSequence, failed.sequence)) {
      // The client may resend the first batch to another broker, so the error must not last.
      if (--failed.pipelined === 0) this.failed.delete(lane)
      return Promise.resolve([failed.error])
    }
    const proposed = proposeBatches(context, [command]).then(outcomes => {
      const outcome = outcomes[0] as ProposalOutcome
      if (!isDecision(outcome)) this.fail(lane, baseSequence, outcome)
      this.inFlight.delete(lane)
      return outcomes
    })
    this.inFlight.set(lane, proposed)
    return proposed
  }

  /** Call for a batch that fails before it is proposed. `records` is as the client sent it, and may be malformed. */
  refuse(topic: string, partition: number, records: Uint8Array | null, error: unknown): void {
    const isResent =
      error instanceof LogloomError && (error.retriable || missingCodes.includes(error.code))
    if (!isResent || records === null || records.length < at.count) return
    // The name has not been validated, and is kept.
    if (topic.length > internalTopicNameLengthMax) return
    const view = viewOf(records)
    const producer = {
      producerId: Number(view.getBigInt64(at.producerId)),
      producerEpoch: view.getInt16(at.producerEpoch),
    }
    if (producer.producerId <= 0) return
    this.fail(laneKey(producer, topic, partition), view.getInt32(at.baseSequence), error)
  }

  private fail(lane: string, sequence: number, error: Error): void {
    const { failed } = this
    if (isSequenceAfter(sequence, failed.get(lane)?.sequence ?? sequence)) return
    failed.set(lane, { sequence, error, pipelined: wireLimits.producerInFlightMax - 1 })
    if (failed.size > trackedMax) evictOldest(failed)
  }
}

function mayBeFirst({ broker }: HandlerContext, command: ProduceCommand): boolean {
  const { header } = command
  if (header.producerId === 0 || header.kafka?.transactional === true) return false
  return !broker.enforcesSequence(header.producerId, header.producerEpoch, command)
}

const batchLane = ({ command, topic }: Batch): string =>
  laneKey(command.header, topic, command.partition)

function laneKey(
  { producerId, producerEpoch }: { readonly producerId: number; readonly producerEpoch: number },
  topic: string,
  partition: number,
): string {
  return `${producerId}/${producerEpoch}/${topic}/${partition}`
}
