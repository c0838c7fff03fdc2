// `publish`: writes records or batches atomically (protocol.md 3). Records are grouped into one batch per partition,
// and all batches go into a single command.

import { mapSliced, yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { readBatchHeader } from '../../../wire/batches/batch.ts'
import { BatchBuilder } from '../../../wire/batches/batch-builder.ts'
import { partitionForKey } from '../../../wire/batches/partitioner.ts'
import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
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
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { EventNote } from '../../core/state/undo/commands.ts'
import type { Caller } from '../caller.ts'
import type { ServiceContext } from '../context.ts'
import { commitOf } from '../groups/groups.ts'
import { rejectionError } from '../propose.ts'
import type { ProduceRequest, PublishedRecord, PublishRequest } from '../requests.ts'
import { classifyDeadLetters } from '../share/dead-letters.ts'
import { shareAckOf } from '../share/share.ts'
import { applyDelayLimit, tooManyDelays } from '../share/share-delays.ts'
import type { Creator } from '../topic-directory.ts'
import { prepareOwned } from '../topic-hooks.ts'
import { appendRecords, type WriteAction } from './append.ts'
import { hasStaleTopic, offsetsOf } from './duplicates.ts'
import { type LaneSlot, noLane } from './lanes.ts'
import { checkPartitions, sealedAndRetried } from './produce.ts'
import { checkProducerOwner } from './producer-owner.ts'
import { WritePolicy } from './write-policy.ts'

interface Target {
  readonly topic: TopicState
  readonly partition: number
}

/** The records for one batch. */
interface PendingBatch extends Target {
  readonly builder: BatchBuilder
}

interface PreparedPublish {
  readonly batches: readonly PartitionBatch[]
  /** The partition counts used for key-based partitioning, by the broker or by the client. */
  readonly maps: readonly PartitionMap[]
  readonly targets: readonly Target[]
  /** For each offset in the response: its batch and its index in that batch. */
  readonly results: readonly { readonly batch: number; readonly index: number }[]
}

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
const utf8 = new TextEncoder()
/** Keyless records of one request and topic go to the same partition, which rotates with every request. */
const rotations = new WeakMap<ServiceContext, number>()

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
export async function publishWith(
  context: ServiceContext,
  request: PublishRequest,
  caller: Caller,
  add: Add,
): Promise<Published> {
  const { producer } = request
  if (producer === undefined) return publishInSlot(context, request, caller, noLane, add)
  const slot = caller.enterLane(producer.id)
  try {
    const ownerCheck = checkProducerOwner(context.broker, caller, producer.id)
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
  const expect = await expectations(context, request.expect)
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
  }
  const written = prepared.batches.concat(added)
  const offsets = offsetsOf(context, decision, written, isRecords, action !== undefined)
  const response = {
    lsn: decision.lsn,
    timestamp: decision.timestamp,
    offsets: prepared.results.map(({ batch, index }) => {
      const { topic } = prepared.targets[batch] as Target
      const { partition, offset } = offsets[batch] as PartitionOffset
      return { topic: topic.name, partition, offset: offset + index }
    }),
    ...sealedAndRetried(decision),
  }
  return { response, added: offsets.slice(prepared.batches.length), result: decision.result }
}

async function withOwnedPrepared(
  context: ServiceContext,
  prepared: PreparedPublish,
): Promise<PreparedPublish> {
  const batches = await prepareOwned(context, prepared.batches)
  return batches === prepared.batches ? prepared : { ...prepared, batches }
}

/** With `appliedAt`, records are partitioned as they were for the attempt that took effect at that position. */
async function prepareRecords(
  context: ServiceContext,
  { records = [], markerTopic, producer }: PublishRequest,
  creator: Creator,
  appliedAt = Number.POSITIVE_INFINITY,
): Promise<PreparedPublish> {
  const limit = context.settings.recordsPerPublishMax
  if (records.length === 0)
    throw invalidRequest('publish: field records is empty', { field: 'records' })
  if (records.length > limit)
    throw new LogloomError(
      'LIMIT_EXCEEDED',
      `publish: ${records.length} records, the limit is ${limit} (recordsPerPublishMax)`,
      { limit, actual: records.length },
    )
  const policies = new Map<string, WritePolicy>()
  for (const { topic: name, partition } of records) {
    await yieldIfNeeded()
    let policy = policies.get(name)
    if (policy === undefined) {
      const topic = await context.topics.find(name, creator)
      policy = new WritePolicy(context, topic, name === markerTopic ? undefined : creator.access)
      policies.set(name, policy)
    }
    if (partition !== undefined) await context.topics.findPartition(policy.topic, partition)
  }
  // A retry must form the same batches on any broker, because its cached response has one offset per batch.
  const round = producer === undefined ? nextRound(context) : producer.id + producer.sequence
  const now = Math.floor(context.broker.clockGuard.clientTime)
  const pending: PendingBatch[] = []
  const pendingIndex = new Map<string, number>()
  const maps = new Map<number, number>()
  // Synchronous, so that all partitions are chosen from the same partition counts.
  const chosen = records.map((record, i) => {
    const policy = policies.get(record.topic) as WritePolicy
    policy.checkRecord(record, i)
    const { topic } = policy
    const hasKey = (record.key ?? null) !== null
    const epoch = topic.epochs.findLast(({ lsn }) => lsn < appliedAt)
    const partition = choosePartition(epoch?.partitions ?? topic.partitions.length, record, round)
    context.topics.partition(topic, partition)
    if (hasKey && record.partition === undefined) maps.set(topic.id, topic.partitions.length)
    const { appendTime: timestamp } = policy
    return {
      record: timestamp === undefined ? record : { ...record, timestamp },
      policy,
      topic,
      partition,
    }
  })
  const results = await mapSliced(chosen, ({ record, policy, topic, partition }) => {
    const name = `${topic.id}/${partition}`
    let at = pendingIndex.get(name)
    if (at === undefined || !(pending[at] as PendingBatch).builder.tryAppend(record)) {
      // A record whose timestamp is too old for its batch starts a new one.
      at = pending.length
      const builder = new BatchBuilder({
        bytesMax: policy.bytesMax,
        now,
        ...(policy.appendTime !== undefined && { baseTimestamp: policy.appendTime }),
      })
      try {
        builder.tryAppend(record)
      } catch (error) {
        if (!(error instanceof LogloomError && error.code === 'MESSAGE_TOO_LARGE')) throw error
        throw policy.tooLarge(Number(error.details['actual']))
      }
      pending.push({ topic, partition, builder })
      pendingIndex.set(name, at)
    }
    return { batch: at, index: (pending[at] as PendingBatch).builder.count - 1 }
  })
  const batches = await mapSliced(pending, ({ topic, partition, builder }) => {
    const batch = builder.build()
    return { topicId: topic.id, partition, batch, header: readBatchHeader(batch) }
  })
  return { batches, maps: [...maps], targets: pending, results }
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
    results: batches.map((_, batch) => ({ batch, index: 0 })),
  }
}

async function expectations(
  context: ServiceContext,
  expected: PublishRequest['expect'] = [],
): Promise<Expectation[]> {
  const expect: Expectation[] = []
  for (const { topic: name, partition: number, offset } of expected) {
    const topic = await context.topics.find(name)
    const { partition } = await context.topics.findPartition(topic, number)
    expect.push({ topicId: topic.id, partition, offset })
  }
  return expect
}

function nextRound(context: ServiceContext): number {
  const round = rotations.get(context) ?? 0
  rotations.set(context, round + 1)
  return round
}

function choosePartition(
  partitions: number,
  { partition, key = null }: PublishedRecord,
  round: number,
): number {
  if (partition !== undefined) return partition
  if (key === null) return round % partitions
  return partitionForKey(typeof key === 'string' ? utf8.encode(key) : key, partitions)
}
