// Keeps an idempotent producer's first batch in a partition from being overtaken on one connection.
//
// As in Kafka, apply accepts any sequence number for a partition that a producer has not written to. If the log refused
// the first batch and accepted a pipelined one, the client could resend the first only out of order. So the pipelined
// batches wait for the first one, and share its error. A transactional producer would abort instead, and does not wait.

import { viewOf } from '../../wire/bytes/view.ts'
import { LogloomError } from '../../wire/errors.ts'
import { at } from '../../wire/kafka/kafka-batch.ts'
import { wireLimits } from '../../wire/limits.ts'
import { internalTopicNameLengthMax } from '../../wire/topic-name.ts'
import type { ProposalOutcome } from '../engine/proposal.ts'
import type { ServiceContext } from '../service/context.ts'
import { type ProduceCommand, proposeBatches, proposeRecords } from '../service/write/append.ts'
import type { Decision } from '../state/commands.ts'

interface Batch {
  readonly topic: string
  readonly command: ProduceCommand
}

interface FirstBatch {
  readonly decision: Promise<Decision>
  /** How many more batches the client may have sent before it saw the error. */
  pipelined: number
}

/** Beyond this, the oldest is forgotten. */
const trackedMax = 10_000
/** Kafka's clients retry these too. */
const missingCodes: readonly string[] = ['UNKNOWN_TOPIC', 'UNKNOWN_PARTITION']

export class FirstBatches {
  /** Those that are in flight or have failed, by lane. */
  private readonly tracked = new Map<string, FirstBatch>()

  get isEmpty(): boolean {
    return this.tracked.size === 0
  }

  /** Resolves once the batches can be passed to {@link proposeAll}. */
  async waitBefore(batches: readonly Batch[]): Promise<void> {
    await Promise.allSettled(
      batches.flatMap(batch => this.tracked.get(batchLane(batch))?.decision ?? []),
    )
  }

  /** Proposes the batches in order. Never rejects: an error is its batch's outcome. */
  proposeAll(
    context: ServiceContext,
    batches: readonly Batch[],
  ): Promise<readonly ProposalOutcome[]> {
    const commands = batches.map(({ command }) => command)
    if (this.isEmpty && !commands.some(isFirst)) return proposeBatches(context, commands)
    return Promise.all(
      batches.map(batch => this.propose(context, batch).catch((error: Error) => error)),
    )
  }

  private propose(context: ServiceContext, batch: Batch): Promise<Decision> {
    const { command } = batch
    if (isFirst(command)) return this.track(batchLane(batch), proposeRecords(context, command))
    const first = this.isEmpty ? undefined : this.tracked.get(batchLane(batch))
    if (first === undefined) return proposeRecords(context, command)
    // The client may resend the first batch to another broker, so the error must not last.
    if (--first.pipelined === 0) this.tracked.delete(batchLane(batch))
    // It has failed, unless both batches are in one request.
    return first.decision.then(() => proposeRecords(context, command))
  }

  /** Call for a batch that fails before it is proposed. `records` is as the client sent it, and may be malformed. */
  refuse(topic: string, partition: number, records: Uint8Array | null, error: unknown): void {
    const isResent =
      error instanceof LogloomError && (error.retriable || missingCodes.includes(error.code))
    if (!isResent || records === null || records.length < at.count) return
    // The name has not been validated, and is kept.
    if (topic.length > internalTopicNameLengthMax) return
    const view = viewOf(records)
    if (view.getInt32(at.baseSequence) !== 0) return
    const producer = {
      producerId: Number(view.getBigInt64(at.producerId)),
      producerEpoch: view.getInt16(at.producerEpoch),
    }
    if (producer.producerId <= 0) return
    // The caller reports the error.
    void Promise.allSettled([
      this.track(laneKey(producer, topic, partition), Promise.reject(error)),
    ])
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

const isFirst = ({ header }: ProduceCommand): boolean =>
  header.baseSequence === 0 && header.producerId !== 0 && header.kafka?.transactional !== true

const batchLane = ({ command, topic }: Batch): string =>
  laneKey(command.header, topic, command.partition)

function laneKey(
  { producerId, producerEpoch }: { readonly producerId: number; readonly producerEpoch: number },
  topic: string,
  partition: number,
): string {
  return `${producerId}/${producerEpoch}/${topic}/${partition}`
}
