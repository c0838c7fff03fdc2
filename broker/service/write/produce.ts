// `produce`: the fast write path (protocol.md 4). It checks header, CRC and limits without decoding or copying.

import { LogloomError } from '../../../wire/errors.ts'
import type { ServiceResponse } from '../../../wire/responses/responses.ts'
import {
  isDecision,
  type ProposalOutcome,
  type ProposalResult,
} from '../../core/engine/proposal.ts'
import type { TopicIdPartition, TopicState } from '../../core/state/topics/topics.ts'
import type { Caller, Result } from '../caller.ts'
import type { HandlerContext } from '../context.ts'
import { rejectionError } from '../propose.ts'
import type { ProduceRequest } from '../requests.ts'
import { prepareBatch } from '../topic-hooks.ts'
import { type Mutable, type ProduceCommand, produceCommand, proposeBatches } from './append.ts'
import { type LaneSlot, noLane } from './lanes.ts'
import { checkProducerOwner } from './producer-owner.ts'
import { WritePolicy } from './write-policy.ts'

type ProduceResponse = ServiceResponse<'produce'>
type Prepared = ProduceCommand | Promise<ProduceCommand>

export interface BatchResult extends Result {
  /** The batch's position in the list of requests. */
  readonly index: number
  /** Whether the state machine has applied the batch. */
  readonly isDecided: boolean
}

/**
 * Writes the batches in order, and calls `onResult` once for each, asynchronously. Consecutive batches for a topic
 * share its policy, and those whose checks do not have to wait are proposed together.
 */
export function produce(
  context: HandlerContext,
  requests: readonly ProduceRequest[],
  caller: Caller,
  onResult: (result: BatchResult) => void,
): void {
  const writes: BatchWrite[] = []
  const commands: ProduceCommand[] = []
  let policy: WritePolicy | undefined
  for (let index = 0; index < requests.length; index++) {
    const write = new BatchWrite(context, caller, requests[index] as ProduceRequest, index)
    const prepared = write.prepare(policy)
    policy = write.policy
    // The batches that `markProposed` unblocks continue in a later microtask, and so are proposed after this one.
    if (prepared instanceof Promise)
      prepared.then(
        command => {
          write.slot.markProposed()
          propose(context, [write], [command], onResult)
        },
        error => {
          write.slot.release()
          const now = context.broker.clock.now()
          onResult({
            index,
            now,
            reply: undefined,
            cause: error ?? new Error('unknown'),
            isDecided: false,
          })
        },
      )
    else {
      write.slot.markProposed()
      writes.push(write)
      commands.push(prepared)
    }
  }
  if (commands.length > 0) propose(context, writes, commands, onResult)
}

function propose(
  context: HandlerContext,
  writes: readonly BatchWrite[],
  commands: readonly ProduceCommand[],
  onResult: (result: BatchResult) => void,
): void {
  void proposeBatches(context, commands).then(outcomes => {
    const now = context.broker.clock.now()
    for (let i = 0; i < writes.length; i++) {
      const { slot, index } = writes[i] as BatchWrite
      const outcome = outcomes[i] as ProposalOutcome
      slot.release()
      if (!isDecision(outcome))
        onResult({ index, now, reply: undefined, cause: outcome, isDecided: false })
      else if (outcome.ok)
        onResult({ index, now, reply: toResponse(outcome), cause: undefined, isDecided: true })
      else
        onResult({ index, now, reply: undefined, cause: rejectionError(outcome), isDecided: true })
    }
  })
}

/** One batch on its way to the log. Each step continues with the next, and returns a promise only if it has to wait. */
class BatchWrite {
  policy: WritePolicy | undefined
  slot: LaneSlot = noLane
  readonly index: number
  private readonly context: HandlerContext
  private readonly caller: Caller
  private readonly request: ProduceRequest

  constructor(context: HandlerContext, caller: Caller, request: ProduceRequest, index: number) {
    this.index = index
    this.context = context
    this.caller = caller
    this.request = request
  }

  /** Checks the batch and builds its command. `known` is reused if it is the topic's policy. Never throws. */
  prepare(known?: WritePolicy): Prepared {
    const { topic: name, autoCreate } = this.request
    try {
      if (known?.topic.name === name) return this.findPartition(known.topic, known)
      const topic = this.context.topics.find(name, autoCreate === false ? undefined : this.caller)
      return topic instanceof Promise
        ? topic.then(found => this.findPartition(found))
        : this.findPartition(topic)
    } catch (error) {
      this.slot.release()
      this.slot = noLane
      return Promise.reject(error)
    }
  }

  private findPartition(topic: TopicState, policy?: WritePolicy): Prepared {
    const partition = this.context.topics.findMappedPartition(
      topic,
      this.request.partition,
      this.request.partitions,
    )
    return partition instanceof Promise
      ? partition.then(found => this.checkBatch(topic, found))
      : this.checkBatch(topic, partition, policy)
  }

  private checkBatch(
    topic: TopicState,
    partition: TopicIdPartition,
    policy = new WritePolicy(this.context, topic, this.caller.access),
  ): Prepared {
    this.policy = policy
    const { batch } = this.request
    const header = policy.checkHeader(batch)
    this.slot = this.caller.enterLane(header.producerId, partition)
    const command = produceCommand(topic.id, partition.partition, batch, header)
    const checked = policy.checkBody(batch, header)
    const stamp = async (): Promise<void> => {
      await checked
      Object.assign(command, await policy.stamp(batch, header))
    }
    const wait = policy.appendTime === undefined ? checked : stamp()
    return wait?.then(() => this.checkOwner(command)) ?? this.checkOwner(command)
  }

  private checkOwner(command: ProduceCommand): Prepared {
    const { producerId } = command.header
    const { broker } = this.context
    const wait = producerId === 0 ? undefined : checkProducerOwner(broker, this.caller, producerId)
    return wait?.then(() => this.addConditions(command)) ?? this.addConditions(command)
  }

  private addConditions(command: ProduceCommand): Prepared {
    const { expect, partitions } = this.request
    if (expect !== undefined) command.expect = expect
    if (partitions !== undefined) command.partitions = checkPartitions(this.context, partitions)
    const wait = this.slot.waitForPredecessors()
    return wait?.then(() => this.runHooks(command)) ?? this.runHooks(command)
  }

  private runHooks(command: ProduceCommand): Prepared {
    const hooks = this.policy?.hooks
    return hooks === undefined ? command : prepareBatch(hooks, command)
  }
}

function toResponse(accepted: ProposalResult & { ok: true }): ProduceResponse {
  const response: Mutable<ProduceResponse> = {
    offset: accepted.offsets?.[0]?.offset ?? 0,
    lsn: accepted.lsn,
    timestamp: accepted.timestamp,
  }
  if (accepted.duplicate === true) response.duplicate = true
  const delay = sealedAndRetried(accepted)
  return delay === undefined ? response : Object.assign(response, delay)
}

/** Validates a partition count. @throws INVALID_PARTITIONS */
export function checkPartitions({ settings }: HandlerContext, partitions: number): number {
  const limit = settings.partitionsPerTopicMax
  if (partitions >= 1 && partitions <= limit) return partitions
  throw new LogloomError(
    'INVALID_PARTITIONS',
    `field partitions: ${partitions} partitions: use 1 to ${limit} (partitionsPerTopicMax)`,
    { limit, actual: partitions },
  )
}

/** The response field for a request that was delayed by a reconfiguration (protocol.md 7.2). */
export function sealedAndRetried({
  sealedAndRetried: retry,
}: ProposalResult): Pick<ServiceResponse<'produce'>, 'sealedAndRetried'> | undefined {
  if (retry === undefined) return undefined
  const { index, pauseMs } = retry
  return { sealedAndRetried: { index, pauseMs: Math.round(pauseMs * 10) / 10 } }
}
