// `publish`: writes records or batches atomically (protocol.md 3). Records are grouped into one batch per partition,
// and all batches go into a single command.

import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { invalidRequest } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { ServiceResponse } from '../../../wire/responses/responses.ts'
import type { ProposalResult } from '../../core/engine/proposal.ts'
import type {
  Conditions,
  Expectation,
  PartitionBatch,
  PartitionMap,
  PartitionOffset,
} from '../../core/state/commands.ts'
import type { EventNote } from '../../core/state/undo/commands.ts'
import type { Caller } from '../caller.ts'
import type { ServiceContext } from '../context.ts'
import { commitOf, countCommit } from '../groups/groups.ts'
import { rejectionError } from '../propose.ts'
import type { ProduceRequest, PublishRequest } from '../requests.ts'
import { classifyDeadLetters } from '../share/dead-letters.ts'
import { shareAckOf } from '../share/share.ts'
import { applyDelayLimit, tooManyDelays } from '../share/share-delays.ts'
import { prepareOwned } from '../topic-hooks.ts'
import { appendRecords, type WriteAction } from './append.ts'
import { hasStaleTopic, offsetsOf } from './duplicates.ts'
import { type LaneSlot, noLane } from './lanes.ts'
import { checkPartitions, sealedAndRetried } from './produce.ts'
import { checkProducerOwner } from './producer-owner.ts'
import { checkRecords, encodeRecords, type PreparedPublish, type Target } from './record-batches.ts'
import { WritePolicy } from './write-policy.ts'

/** What an application adds to a publish: batches that it has built and validated itself, and conditions. */
export interface PublishAddition {
  /** The batches have only tombstones. */
  readonly onlyDeletes?: boolean
  readonly batches: readonly PartitionBatch[]
  readonly conditions?: Conditions | undefined
  readonly action?: WriteAction | undefined
  /** Needs `conditions`. */
  readonly event?: EventNote | undefined
}

export interface Published {
  readonly response: ServiceResponse<'publish'>
  /** The base offsets of the added batches, which the response does not include. */
  readonly added: readonly PartitionOffset[]
  /** The result of the action. */
  readonly result: Frame | undefined
}

type Add = () => PublishAddition | Promise<PublishAddition>

const noAddition: PublishAddition = { batches: [] }

export async function publish(
  context: ServiceContext,
  request: PublishRequest,
  caller: Caller,
): Promise<ServiceResponse<'publish'>> {
  const { batches, commit, ack } = request
  if (batches?.length === 0 && commit === undefined && ack === undefined)
    throw invalidRequest('publish: field batches is empty', { field: 'batches' })
  return (await publishWith(context, request, caller, () => noAddition)).response
}

/** Calls `add` once the request has its slot in the lane, so that waiting in `add` does not reorder the lane. */
export function publishWith(
  context: ServiceContext,
  request: PublishRequest,
  caller: Caller,
  add: Add,
): Promise<Published> {
  const { producer } = request
  if (producer === undefined) return publishInSlot(context, request, caller, noLane, add)
  return publishInLane(context, request, caller, producer.id, add)
}

async function publishInLane(
  context: ServiceContext,
  request: PublishRequest,
  caller: Caller,
  producerId: number,
  add: Add,
): Promise<Published> {
  const slot = caller.enterLane(producerId)
  try {
    const ownerCheck = checkProducerOwner(context.broker, caller, producerId)
    if (ownerCheck !== undefined) await ownerCheck
    return await publishInSlot(context, request, caller, slot, add)
  } finally {
    slot.release()
  }
}

async function publishInSlot(
  context: ServiceContext,
  request: PublishRequest,
  caller: Caller,
  slot: LaneSlot,
  add: Add,
): Promise<Published> {
  const { batches, commit, ack, producer } = request
  const isRecords = batches === undefined
  let prepared = await (isRecords
    ? prepareRecords(context, request, caller)
    : prepareBatches(context, batches, caller))
  const expect = request.expect === undefined ? [] : await expectations(context, request.expect)
  const consumed = commit === undefined ? undefined : await commitOf(context, commit)
  const acknowledged = ack === undefined ? undefined : await shareAckOf(context, ack)
  const { batches: added, conditions, onlyDeletes, action, event } = await add()
  const predecessors = slot.waitForPredecessors()
  if (predecessors !== undefined) await predecessors
  // Last, so that decompressed batches are not held while the request waits.
  prepared = await withOwnedPrepared(context, prepared)
  if (acknowledged !== undefined) {
    const [first] = applyDelayLimit(context, acknowledged).tooMany
    if (first !== undefined) throw tooManyDelays(context, first)
  }
  const addsMore = added.length > 0 || action?.command.isBulk === true
  const deadLetters = addsMore
    ? undefined
    : classifyDeadLetters(context, prepared.batches, acknowledged)
  const propose = (
    { batches: partitionBatches, maps }: PreparedPublish,
    proposedAction = action,
  ): Promise<ProposalResult> =>
    appendRecords(context, {
      batches: partitionBatches.concat(added),
      expect,
      action: proposedAction,
      ...(conditions === undefined ? {} : { conditions }),
      ...(event === undefined ? {} : { event }),
      ...(onlyDeletes === true && partitionBatches.length === 0 ? { usesHeadroom: true } : {}),
      ...(deadLetters === undefined ? {} : { deadLetters }),
      ...(producer === undefined ? {} : { producer }),
      ...(maps.length === 0 ? {} : { maps }),
      ...(consumed === undefined ? {} : { commit: consumed }),
      ...(acknowledged === undefined ? {} : { ack: acknowledged }),
    })
  const proposed = propose(prepared)
  slot.markProposed()
  let outcome = await proposed
  if (!outcome.ok && outcome.code === 'CONFLICT' && !outcome.decided && action?.fallback) {
    outcome = await propose(prepared, await action.fallback())
  }
  // Partitions were added after this broker partitioned the records, so partition them again. A client that sent
  // batches has to do that itself.
  if (isRecords)
    while (!outcome.ok && outcome.code === 'STALE_PARTITIONS') {
      prepared = await withOwnedPrepared(context, await prepareRecords(context, request, caller))
      outcome = await propose(prepared)
    }
  if (!outcome.ok) throw rejectionError(outcome, action?.hintFor?.(outcome))
  const decision = outcome
  if (decision.duplicate === true) {
    // This broker has caught up by now, so a second attempt finds the recreated topic. It is a duplicate too.
    if (hasStaleTopic(context, decision, prepared.batches.concat(added)))
      return publishInSlot(context, request, caller, noLane, add)
    const isGrown = ({ topic }: Target): boolean =>
      topic.epochs.some(({ lsn }) => lsn >= decision.lsn)
    if (isRecords && prepared.targets.some(isGrown))
      prepared = await prepareRecords(context, request, caller, decision.lsn)
  } else if (consumed !== undefined) countCommit(context, consumed.group)
  const written = prepared.batches.concat(added)
  const offsets = offsetsOf(context, decision, written, isRecords, action !== undefined)
  const response = {
    lsn: decision.lsn,
    timestamp: decision.timestamp,
    offsets: responseOffsets(prepared, offsets),
    ...sealedAndRetried(decision),
  }
  return { response, added: offsets.slice(prepared.batches.length), result: decision.result }
}

/** With `appliedAt`, as in {@link checkRecords}. */
async function prepareRecords(
  context: ServiceContext,
  request: PublishRequest,
  caller: Caller,
  appliedAt?: number,
): Promise<PreparedPublish> {
  return encodeRecords(context, [await checkRecords(context, request, caller, appliedAt)])
}

/** Each record's position, given the base offsets of the batches. */
export function responseOffsets(
  { batchOf, targets }: PreparedPublish,
  bases: readonly PartitionOffset[],
): ServiceResponse<'publish'>['offsets'] {
  const counts = targets.map(() => 0)
  return batchOf.map(batch => {
    const { partition, offset } = bases[batch] as PartitionOffset
    const index = (counts[batch] as number)++
    return { topic: (targets[batch] as Target).topic.name, partition, offset: offset + index }
  })
}

/** Lets the applications that own the topics check and prepare their batches. */
export async function withOwnedPrepared(
  context: ServiceContext,
  prepared: PreparedPublish,
): Promise<PreparedPublish> {
  const batches = await prepareOwned(context, prepared.batches)
  return batches === prepared.batches ? prepared : { ...prepared, batches }
}

async function prepareBatches(
  context: ServiceContext,
  requested: readonly ProduceRequest[],
  { access }: Caller,
): Promise<PreparedPublish> {
  const batches: PartitionBatch[] = []
  // Keep all distinct counts of a topic, so that the state machine rejects the stale ones.
  const maps = new Map<string, PartitionMap>()
  const targets: Target[] = []
  for (const { topic: name, partition: number, partitions: partitionCount, batch } of requested) {
    await yieldIfNeeded()
    const topic = await context.topics.find(name)
    const { partition } = await context.topics.findMappedPartition(topic, number, partitionCount)
    if (partitionCount !== undefined)
      maps.set(`${topic.id}/${partitionCount}`, [
        topic.id,
        checkPartitions(context, partitionCount),
      ])
    // The connection may have another token by now, which must allow the write by itself.
    const policy = new WritePolicy(context, topic, access)
    const header = policy.checkHeader(batch)
    await policy.checkBody(batch, header)
    batches.push({
      topicId: topic.id,
      partition,
      batch,
      header,
      ...(await policy.stamp(batch, header)),
    })
    targets.push({ topic, partition })
  }
  return {
    batches,
    maps: [...maps.values()],
    targets,
    batchOf: batches.map((_, index) => index),
  }
}

async function expectations(
  context: ServiceContext,
  expected: NonNullable<PublishRequest['expect']>,
): Promise<Expectation[]> {
  const expect: Expectation[] = []
  for (const { topic: name, partition: number, offset } of expected) {
    const topic = await context.topics.find(name)
    const { partition } = await context.topics.findPartition(topic, number)
    expect.push({ topicId: topic.id, partition, offset })
  }
  return expect
}
