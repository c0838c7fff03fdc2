// Operations on topics (protocol.md 2).

import { mapSliced, nextSlice } from '../../../wire/async/time-slice.ts'
import { originalNameOf } from '../../../wire/copies.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { ServiceResponse } from '../../../wire/responses/responses.ts'
import { checkNewTopicName, checkTopicName } from '../../../wire/topic-name.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import type { ProposalResult } from '../../core/engine/proposal.ts'
import { readPage } from '../../core/engine/read/read-range.ts'
import { clusterName } from '../../core/security/grant.ts'
import type { Quota } from '../../core/security/quota.ts'
import type { Command } from '../../core/state/commands.ts'
import { epochAt } from '../../core/state/topics/past.ts'
import { cleanupPolicy } from '../../core/state/topics/topic-policy.ts'
import {
  lastStableOffset,
  mergeConfig,
  type PartitionState,
  type TopicState,
} from '../../core/state/topics/topics.ts'
import type { Caller } from '../caller.ts'
import type { ClusterContext, OpHandler } from '../context.ts'
import { watchReadersOf } from '../groups/failure-reports.ts'
import { acceptedOrThrow, noPreparation, proposeOrThrow, runOnLane } from '../propose.ts'
import { asOfPosition } from '../read/as-of.ts'
import type {
  AlterTopicRequest,
  CreateTopicRequest,
  DescribeTopicRequest,
  InitProducerRequest,
  ListOffsetsRequest,
  Requests,
} from '../requests.ts'
import type { HandlerResponse } from '../responses.ts'
import { checkTopicChange, defaultConfigOf, hooksOf } from '../topic-hooks.ts'
import { eventBy, requestIdOf } from '../undo/event-note.ts'
import { checkMemberId } from '../validation.ts'
import { resultOf } from '../write/duplicates.ts'
import { checkPartitions } from '../write/produce.ts'
import {
  checkProducerOwner,
  idsToInitialize,
  ownerIn,
  ownerName,
  qualifyTransactionalId,
} from '../write/producer-owner.ts'
import { estimateExpiring } from './retention-preview.ts'
import {
  checkCompactionLags,
  checkUnset,
  configWarnings,
  settingsOf,
  topicConfigOf,
} from './topic-config.ts'
import { checkTopicQuota, ownerKey, ownerOf, ownership, settableConfig } from './topic-quota.ts'

export async function createTopic(
  context: ClusterContext,
  request: CreateTopicRequest,
  caller: Caller,
): Promise<HandlerResponse<'createTopic'>> {
  const { topic, ifNotExists = false } = request
  if (context.broker.topicByName(topic) === undefined) checkNewTopicName(topic)
  const { principal } = caller
  const source = request.fromKafka === true ? 'kafka' : 'native'
  const given = topicConfigOf(context, request.config, source)
  checkCompactionLags(given)
  const defaults = hooksOf(context, { config: given })?.defaults
  const config = { ...defaultConfigOf(context, given), ...given, ...ownership(principal) }
  const partitions = checkPartitions(
    context,
    request.partitions ?? defaults?.partitions ?? context.settings.numPartitions,
  )
  const command = { type: 'createTopic', topic, partitions, config, ifNotExists } as const
  checkTopicChange(context, command)
  const { broker, load } = context
  const quotaOf = (name: string): Quota => load.accounts.quotaOf(name)
  if (broker.topicByName(topic) === undefined)
    checkTopicQuota(broker, quotaOf, principal.name, { topics: 1, partitions })
  if (request.dryRun === true) {
    await broker.fresh()
    if (broker.topicByName(topic) === undefined) return { topic, partitions }
    throw new LogloomError('TOPIC_EXISTS', `topic ${topic} already exists`, { topic })
  }
  return runOnLane(context, request, caller, noPreparation, async producer => {
    const decision = await proposeOrThrow(context, { ...command, ...producer })
    const result = resultOf<ServiceResponse<'createTopic'>>(decision, {
      matching: { topic },
      required: ['topicId', 'partitions', 'created'],
    })
    // A broker that has just started would otherwise wait for its first retention check.
    if ('max.compaction.lag.ms' in config) broker.enforceRetention()
    return { ...result, ...(result.created === true && configWarnings(context, config)) }
  })
}

export const deleteTopic: OpHandler<'deleteTopic', ClusterContext> = async (
  context,
  request,
  caller,
) => {
  const { topic: name } = request
  const prepare = (): Promise<number> => topicIdFor(context, request)
  return runOnLane(context, request, caller, prepare, async (producer, topicId) => {
    const onDeleted = watchReadersOf(context, topicId)
    const event = eventBy(caller, 'deleteTopic')
    const decision = await context.broker.propose({
      type: 'deleteTopic',
      ...producer,
      topicId,
      event,
    })
    const accepted = acceptedOrThrow(withName(decision, name))
    onDeleted()
    return resultOf<ServiceResponse<'deleteTopic'>>(accepted, {
      matching: { topic: name },
      required: ['topicId'],
    })
  })
}

export const alterTopic: OpHandler<'alterTopic', ClusterContext> = async (
  context,
  request,
  caller,
) => {
  const { topic, partitions } = request
  const prepare = (): Promise<Change> => changeOf(context, request)
  if (request.dryRun === true) return { topic, config: (await prepare()).config }
  return runOnLane(context, request, caller, prepare, async (producer, command) => {
    const event = eventBy(caller, 'alterTopic')
    const decision = await context.broker.propose({ ...command, ...producer, event })
    // Adding many partitions blocks the event loop, so yield before continuing.
    if (partitions !== undefined) await nextSlice()
    context.broker.enforceRetention()
    const result = resultOf<ServiceResponse<'alterTopic'>>(
      acceptedOrThrow(withName(decision, topic)),
      {
        matching: { topic },
        required: ['config'],
        optional: ['partitions'],
      },
    )
    const all = settableConfig(result.config)
    const mayReadConfig = caller.access?.may('topic', topic, 'describeConfigs') !== false
    const config = mayReadConfig ? all : command.config
    return { ...result, config, ...configWarnings(context, config) }
  })
}

type Change = Command & { readonly type: 'alterTopic' | 'addPartitions' }

/** Validates an `alterTopic` request. @throws INVALID_PARTITIONS, INVALID_CONFIG, QUOTA_EXCEEDED */
async function changeOf(context: ClusterContext, request: AlterTopicRequest): Promise<Change> {
  const { partitions, unset = [] } = request
  const topicId = await topicIdFor(context, request)
  const source = request.fromKafka === true ? 'kafka' : 'native'
  const config = topicConfigOf(context, request.config, source)
  if (source === 'native') checkUnset(context, unset, config)
  if (partitions !== undefined) checkPartitions(context, partitions)
  if (Object.keys(config).length === 0 && unset.length === 0 && partitions === undefined)
    throw new LogloomError(
      'INVALID_CONFIG',
      'alterTopic: set config, partitions or both',
      {},
      { hint: 'specify at least one key=value, or a partition count' },
    )
  const change = {
    topicId,
    config,
    ...(unset.length === 0 ? {} : { unset: unset.filter(key => key !== ownerKey) }),
  }
  const command: Change =
    partitions === undefined
      ? { type: 'alterTopic', ...change }
      : { type: 'addPartitions', ...change, partitions }
  const topic = context.broker.topicById(topicId)
  checkCompactionLags(config, mergeConfig(topic?.config ?? {}, config, unset))
  checkTopicChange(context, command, topic)
  if (partitions !== undefined) checkPartitionQuota(context, topicId, partitions)
  return command
}

/** Partitions count against the quota of the topic's creator. @throws QUOTA_EXCEEDED */
function checkPartitionQuota(
  { broker, load }: ClusterContext,
  topicId: number,
  partitions: number,
): void {
  const topic = broker.topicById(topicId)
  const more = partitions - (topic?.partitions.length ?? partitions)
  if (topic === undefined || more <= 0) return
  const quotaOf = (name: string): Quota => load.accounts.quotaOf(name)
  checkTopicQuota(broker, quotaOf, ownerOf(topic), { topics: 0, partitions: more })
}

/** Deletes records of one partition below an offset, like Kafka's DeleteRecords. */
export const deleteRecords: OpHandler<'deleteRecords', ClusterContext> = async (
  context,
  request,
  caller,
) => {
  const topic = await currentTopic(context, request.topic)
  const { partition } = context.topics.partition(topic, request.partition)
  const forced = await endsLoss(context, topic, partition, request.before)
  const command = {
    type: 'deleteRecords',
    topicId: topic.id,
    partition,
    ...(forced && { forced }),
    event: eventBy(caller, 'trimTopic', requestIdOf(context.broker)),
  } as const
  checkTopicChange(context, { ...command, before: request.before }, topic)
  const policy = cleanupPolicy(topic)
  // The last value of a key may be the oldest record.
  if (policy.compact && !policy.delete && !forced)
    throw new LogloomError(
      'POLICY_VIOLATION',
      `${topic.name} has cleanup.policy=compact: it keeps the last value of every key, ` +
        'so records cannot be deleted by offset',
      { topic: topic.name },
    )
  const { broker } = context
  // A command is applied without yielding, so deleting many small batches takes several commands.
  for (let step = broker.stepBelow(topic.id, partition, request.before); step !== undefined; ) {
    await proposeOrThrow(context, { ...command, before: step })
    await nextSlice()
    step = broker.stepBelow(topic.id, partition, request.before)
  }
  const decision = await proposeOrThrow(context, { ...command, before: request.before })
  return { ...decision.result } as ServiceResponse<'deleteRecords'>
}

/** Whether an application owns the topic, and an unreadable range ends at `offset` or is already deleted. */
async function endsLoss(
  context: ClusterContext,
  topic: TopicState,
  partition: number,
  offset: number,
): Promise<boolean> {
  const { next, start } = context.topics.partition(topic, partition)
  if (hooksOf(context, topic) === undefined || offset <= 0 || offset > next) return false
  if (offset <= start) return true
  const range = { topicId: topic.id, partition, from: offset - 1, bytesMax: 1 }
  const [item] = (await readPage(context.broker, range)).items
  return (
    item?.kind === 'gap' && item.gap === 'lost' && item.cause === undefined && item.next === offset
  )
}

export const listTopics: OpHandler<'listTopics', ClusterContext> = async (
  context,
  _request,
  { access },
) => {
  await context.broker.fresh()
  const all = [...context.broker.topics()]
  const visible =
    access === undefined ? all : all.filter(({ name }) => access.mayDescribe('topic', name))
  const topics = await mapSliced(visible, topic => ({
    topic: topic.name,
    topicId: topic.id,
    partitions: topic.partitions.length,
    // Deleted records of the first batch are still stored in it.
    records: sum(topic, p =>
      Math.min(p.records, p.next - p.start - context.broker.countSkipped(p, p.start, p.next)),
    ),
    bytes: sum(topic, p => p.bytes),
    ...impliedFields(context, topic, 'listTopics'),
    ...withoutUndefined({ copyOf: originalNameOf(topic) }),
  }))
  return { topics: topics.sort((a, b) => (a.topic < b.topic ? -1 : 1)) }
}

/**
 * With `allowStale`, a locally known topic is described even if the broker cannot catch up with the log. The owner is
 * shown only to callers that may describe the cluster, so that ordinary consumers do not learn principal names.
 */
export async function describeTopic(
  context: ClusterContext,
  { topic: name, allowStale = false, brief = false, ifAltered }: DescribeTopicRequest,
  { access }: Caller,
): Promise<HandlerResponse<'describeTopic'>> {
  const topic = await currentTopic(context, name).catch((error: unknown) => {
    const isUnavailable = error instanceof LogloomError && error.code === 'LOG_UNAVAILABLE'
    // A read to the end would silently miss what the other brokers have acknowledged.
    if (context.cluster?.mayOthersWrite === true) throw error
    const known = context.broker.topicByName(name)
    if (allowStale && isUnavailable && known !== undefined) return known
    throw error
  })
  const isOwned = topic.config[ownerKey] !== undefined
  const isOperator = access === undefined || access.may('cluster', clusterName, 'describe')
  const mayReadConfig = access?.may('topic', name, 'describeConfigs') !== false
  const description = {
    topic: topic.name,
    topicId: topic.id,
    config: mayReadConfig ? settableConfig(topic.config) : publicConfig(context, topic),
    ...(!brief && mayReadConfig && { settings: settingsOf(context, topic.config) }),
    ...impliedFields(context, topic, 'describeTopic'),
    ...(isOwned && isOperator ? { owner: ownerOf(topic) } : {}),
    createdAt: topic.createdAt,
    epochs: topic.epochs.map(epoch => ({ ...epoch })),
  }
  if (brief) {
    const denied = (['create', 'read', 'write', 'delete'] as const).filter(
      operation =>
        access?.may('topic', name, operation) === false &&
        !(operation === 'create' && access.may('cluster', clusterName, operation)),
    )
    return {
      ...description,
      partitions: topic.partitions.length,
      ...(denied.length > 0 && { denied }),
    }
  }
  const partitions = topic.partitions.map(state => {
    const { partition, start: startOffset, bytes, trimmedAt } = state
    const endOffset = lastStableOffset(state)
    const skipped = context.broker.countSkipped(state, startOffset, endOffset)
    const origin = startOffset > 0 && trimmedAt === 0 && ({ untrimmed: true } as const)
    return { partition, startOffset, endOffset, bytes, ...(skipped > 0 && { skipped }), ...origin }
  })
  if (ifAltered === undefined || !mayReadConfig) return { ...description, partitions }
  const { config, unset } = await changeOf(context, { topic: name, ...ifAltered })
  const expiring = await estimateExpiring(context, topic, mergeConfig(topic.config, config, unset))
  return { ...description, partitions, expiring }
}

function publicConfig(context: ClusterContext, { config }: TopicState): TopicState['config'] {
  const { topicSettings } = context.applications
  return Object.fromEntries(Object.entries(config).filter(([key]) => topicSettings[key]?.isPublic))
}

/** The response fields that the topic's settings imply. */
function impliedFields(
  context: ClusterContext,
  { config }: TopicState,
  op: 'listTopics' | 'describeTopic',
): object {
  const { topicSettings } = context.applications
  const fields = Object.entries(config).map(([key, value]) => topicSettings[key]?.[op]?.[value])
  return Object.assign({}, ...fields)
}

export async function listOffsets(
  context: ClusterContext,
  { topic: name, partition: requested, at, asOf: position }: ListOffsetsRequest,
): Promise<ServiceResponse<'listOffsets'>> {
  const { broker } = context
  const topic = await currentTopic(context, name)
  const asOf = await asOfPosition(context, position)
  const count = asOf === undefined ? topic.partitions.length : epochAt(topic, asOf).partitions
  const partitions =
    requested === undefined
      ? topic.partitions.slice(0, count)
      : [context.topics.partition(topic, requested)]
  const offsetOf = ({ partition }: PartitionState): number | Promise<number> => {
    const past = asOf === undefined ? undefined : broker.past(topic.id, partition, asOf)
    return broker.offsetAt(topic.id, partition, at, past)
  }
  const offsets = await mapSliced(partitions, offsetOf)
  return {
    offsets: partitions.map((state, i) => {
      const offset = offsets[i] as number
      const skipped = broker.countSkipped(state, state.start, offset)
      return { partition: state.partition, offset, ...(skipped > 0 && { skipped }) }
    }),
  }
}

export async function initProducer(
  context: ClusterContext,
  { producerId, producerEpoch, transactionalId }: InitProducerRequest,
  caller: Caller,
): Promise<ServiceResponse<'initProducer'>> {
  const { principal } = caller
  if (transactionalId !== undefined) checkMemberId(transactionalId, 'transactionalId')
  if (producerId !== undefined) await checkProducerOwner(context.broker, caller, producerId)
  const init = async (name?: string): Promise<ServiceResponse<'initProducer'>> => {
    const owner = name === undefined ? ownerName(principal) : ownerIn(name)
    const decision = await proposeOrThrow(context, {
      type: 'initProducer',
      ...(producerId === undefined ? {} : { producerId }),
      ...(producerEpoch === undefined ? {} : { producerEpoch }),
      ...(name === undefined ? {} : { transactionalId: name }),
      ...(owner === undefined ? {} : { owner }),
    })
    return { ...decision.result } as ServiceResponse<'initProducer'>
  }
  if (transactionalId === undefined) return init()
  const own = qualifyTransactionalId(principal, transactionalId)
  let identity = { producerId: -1, producerEpoch: -1 }
  for (const name of await idsToInitialize(context, caller, transactionalId, own, producerId))
    identity = await init(name)
  return identity
}

/** An id that no topic has. */
const noTopic = 0

/**
 * Resolves a command's topic id. With a producer identity, a missing topic is left to the state machine: the request
 * may be a retry of the one that deleted it, and then has a cached response.
 */
async function topicIdFor(
  context: ClusterContext,
  { topic, producer }: Requests['deleteTopic'],
): Promise<number> {
  try {
    return (await currentTopic(context, topic)).id
  } catch (error) {
    const isMissing = error instanceof LogloomError && error.code === 'UNKNOWN_TOPIC'
    if (isMissing && producer !== undefined) return noTopic
    throw error
  }
}

/** Puts the topic name into an UNKNOWN_TOPIC error, since the command contains only the id. */
function withName(decision: ProposalResult, topic: string): ProposalResult {
  if (decision.ok || decision.code !== 'UNKNOWN_TOPIC') return decision
  return { ...decision, message: `topic ${topic} does not exist`, details: { topic } }
}

/** Finds the topic after catching up with everything acknowledged before the request. */
async function currentTopic(context: ClusterContext, name: string): Promise<TopicState> {
  checkTopicName(name)
  await context.broker.fresh()
  return context.topics.find(name)
}

function sum(topic: TopicState, pick: (partition: PartitionState) => number): number {
  return topic.partitions.reduce((total, p) => total + pick(p), 0)
}
