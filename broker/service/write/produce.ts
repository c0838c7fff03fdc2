// `produce`: the fast write path (protocol.md 4). It checks header, CRC and limits without decoding or copying.

import { type BatchHeader, findKeyless } from '../../../wire/batches/batch.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { ServiceResponse } from '../../../wire/responses/responses.ts'
import type { ProposalResult } from '../../engine/proposer.ts'
import { type AllowedKeys, requireWrite } from '../../security/record-key.ts'
import type { Command } from '../../state/commands.ts'
import { cleanupPolicy } from '../../state/topics/topic-policy.ts'
import type { TopicState } from '../../state/topics/topics.ts'
import type { Call, Caller } from '../caller.ts'
import type { ServiceContext } from '../context.ts'
import { acceptedOrThrow } from '../propose.ts'
import type { ProduceRequest } from '../requests.ts'
import { hooksOf, needsDecoding, prepareBatch } from '../topic-hooks.ts'
import { checkProducerOwner } from './producer-owner.ts'
import {
  checkAllowedKeys,
  checkBatchFor,
  checkDecodable,
  checkTimestamps,
} from './record-limits.ts'

type ProduceCommand = Command & { readonly type: 'produce' }
/** Optional fields are assigned, because spreads are slow enough to matter for a small batch. */
type Mutable<T> = { -readonly [K in keyof T]: T[K] }

export function produce(
  context: ServiceContext,
  request: ProduceRequest,
  caller: Caller,
  call: Call,
): Promise<ServiceResponse<'produce'>> {
  const keys = requireWrite(caller.access, request.topic)
  const topic = context.topics.find(
    request.topic,
    request.autoCreate === false ? undefined : caller,
  )
  return topic instanceof Promise
    ? topic.then(found => produceTo(context, request, caller, call, found, keys))
    : produceTo(context, request, caller, call, topic, keys)
}

async function produceTo(
  context: ServiceContext,
  { partition, batch, expect, partitions }: ProduceRequest,
  caller: Caller,
  call: Call,
  topic: TopicState,
  keys: AllowedKeys | undefined,
): Promise<ServiceResponse<'produce'>> {
  if (topic.partitions[partition] === undefined)
    await context.topics.findPartition(topic, partition)
  const header = checkBatchFor(context, topic, batch)
  const { producerId } = header
  const slot =
    producerId === 0 ? undefined : caller.enterLane(`${producerId}/${topic.id}/${partition}`)
  try {
    if (keys !== undefined) await checkAllowedKeys(keys, batch)
    const hooks = hooksOf(context, topic)
    const keyCheck = hooks === undefined ? checkKeys(topic, header, batch) : undefined
    if (keyCheck !== undefined) await keyCheck
    if (needsDecoding(context, topic)) await checkDecodable(batch)
    const timestampCheck = checkTimestamps(topic, header, batch, context.broker.clockGuard)
    if (timestampCheck !== undefined) await timestampCheck
    const ownerCheck =
      producerId === 0 ? undefined : checkProducerOwner(context.broker, caller, producerId)
    if (ownerCheck !== undefined) await ownerCheck
    const command: Mutable<ProduceCommand> = {
      type: 'produce',
      topicId: topic.id,
      partition,
      batch,
      header,
    }
    if (expect !== undefined) command.expect = expect
    if (partitions !== undefined) command.partitions = checkPartitions(context, partitions)
    const predecessors = slot?.waitForPredecessors()
    if (predecessors !== undefined) await predecessors
    const prepared = hooks === undefined ? command : prepareBatch(hooks, command)
    const proposed = context.broker.propose(prepared instanceof Promise ? await prepared : prepared)
    slot?.markProposed()
    const decision = await proposed
    call.decidedAt = context.broker.clock.now()
    const accepted = acceptedOrThrow(decision)
    if (accepted.duplicate !== true) context.stats.produced(topic.name, header.count, batch.length)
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

/**
 * Checks that all records have keys, as a compacted topic requires. The header's `keyed` flag is trusted: a client that
 * sets it falsely loses its keyless records at the next compaction. Batches without the flag are decoded.
 * @throws INVALID_RECORD
 */
export function checkKeys(
  topic: TopicState,
  header: BatchHeader,
  batch: Uint8Array,
): Promise<void> | undefined {
  if (header.keyed || !cleanupPolicy(topic).compact) return undefined
  return findKeyless(batch, header).then(index => {
    if (index >= 0) throw keyMissing(topic.name, index)
  })
}

export function keyMissing(topic: string, index: number): LogloomError {
  return new LogloomError(
    'INVALID_RECORD',
    `record ${index} has no key: ${topic} is compacted (cleanup.policy=compact), ` +
      'which keeps the last record of each key',
    { topic, index },
  )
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
