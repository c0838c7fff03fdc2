// `produce`: the fast write path (protocol.md 4). It checks header, CRC and limits without decoding or copying.

import { LogloomError } from '../../../wire/errors.ts'
import type { ServiceResponse } from '../../../wire/responses/responses.ts'
import type { ProposalResult } from '../../engine/proposer.ts'
import type { TopicState } from '../../state/topics/topics.ts'
import type { Call, Caller } from '../caller.ts'
import type { ServiceContext } from '../context.ts'
import { acceptedOrThrow } from '../propose.ts'
import type { ProduceRequest } from '../requests.ts'
import { prepareBatch } from '../topic-hooks.ts'
import { type Mutable, produceCommand, proposeRecords } from './append.ts'
import { checkProducerOwner } from './producer-owner.ts'
import { WritePolicy } from './write-policy.ts'

export function produce(
  context: ServiceContext,
  request: ProduceRequest,
  caller: Caller,
  call: Call,
): Promise<ServiceResponse<'produce'>> {
  const topic = context.topics.find(
    request.topic,
    request.autoCreate === false ? undefined : caller,
  )
  return topic instanceof Promise
    ? topic.then(found => produceTo(context, request, caller, call, found))
    : produceTo(context, request, caller, call, topic)
}

async function produceTo(
  context: ServiceContext,
  { partition, batch, expect, partitions }: ProduceRequest,
  caller: Caller,
  call: Call,
  topic: TopicState,
): Promise<ServiceResponse<'produce'>> {
  if (topic.partitions[partition] === undefined)
    await context.topics.findPartition(topic, partition)
  const policy = new WritePolicy(context, topic, caller.access)
  const header = policy.checkHeader(batch)
  const { producerId } = header
  const slot =
    producerId === 0 ? undefined : caller.enterLane(`${producerId}/${topic.id}/${partition}`)
  try {
    const bodyCheck = policy.checkBody(batch, header)
    if (bodyCheck !== undefined) await bodyCheck
    const ownerCheck =
      producerId === 0 ? undefined : checkProducerOwner(context.broker, caller, producerId)
    if (ownerCheck !== undefined) await ownerCheck
    const command = produceCommand(topic.id, partition, batch, header)
    if (expect !== undefined) command.expect = expect
    if (partitions !== undefined) command.partitions = checkPartitions(context, partitions)
    const predecessors = slot?.waitForPredecessors()
    if (predecessors !== undefined) await predecessors
    const prepared = policy.hooks === undefined ? command : prepareBatch(policy.hooks, command)
    const proposed = proposeRecords(
      context,
      prepared instanceof Promise ? await prepared : prepared,
    )
    slot?.markProposed()
    const decision = await proposed
    call.decidedAt = context.broker.clock.now()
    const accepted = acceptedOrThrow(decision)
    const response: Mutable<ServiceResponse<'produce'>> = {
      offset: accepted.offsets?.[0]?.offset ?? 0,
      lsn: accepted.lsn,
      timestamp: accepted.timestamp,
    }
    if (accepted.duplicate === true) response.duplicate = true
    return Object.assign(response, sealedAndRetried(accepted))
  } finally {
    slot?.release()
  }
}

/** Validates a partition count. @throws INVALID_PARTITIONS */
export function checkPartitions({ settings }: ServiceContext, partitions: number): number {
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
