// OffsetCommit, OffsetFetch. Kafka and native consumers share the same committed offsets.

import { allSliced, mapSliced } from '../../../wire/async/time-slice.ts'
import type { RequestOf, ResponseOf } from '../../../wire/kafka/codec/api.ts'
import {
  offsetCommit as commitApi,
  offsetFetch as fetchApi,
} from '../../../wire/kafka/messages/offsets.ts'
import type { Command } from '../../core/state/commands.ts'
import { offsetMetadataLengthMax, offsetsPerCommitMax } from '../../core/state/group-limits.ts'
import type { ClassicOffset } from '../../core/state/groups/commands.ts'
import { committed, type Group, isConsumerGroup } from '../../core/state/groups/group.ts'
import { epochFloorOf, groupEpochOf } from '../../core/state/groups/member-epoch.ts'
import type { ClusterContext, GroupContext } from '../../service/context.ts'
import { watchSkippedRecords } from '../../service/groups/failure-reports.ts'
import { countCommit } from '../../service/groups/groups.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { eventBy } from '../../service/undo/event-note.ts'
import { defineHandler, type RequestContext, reportError } from '../api-handler.ts'
import { partitionErrors } from '../by-topic.ts'
import { ApiError, kafkaError } from '../errors.ts'
import { groupCodeOf } from '../groups/coordinator.ts'

type Commit = RequestOf<typeof commitApi>
type CommittedTopic = ResponseOf<typeof commitApi>['topics'][number]
type OffsetRequest = Pick<
  Commit,
  'generationOrEpoch' | 'groupId' | 'instanceId' | 'memberId' | 'topics'
>

export const offsetCommit = defineHandler({
  api: commitApi,
  versions: [2, 9],
  category: 'group',
  async handle(ctx: RequestContext<GroupContext & ClusterContext>, request) {
    const member = ctx.context.broker.group(request.groupId)?.members.get(request.memberId)
    const isConsumer = member !== undefined && member.isClassic !== true
    // Kafka resets offsets with a commit from outside the group. Only its default client id tells it from a consumer's.
    const isReset = request.memberId === '' && ctx.clientId.startsWith('adminclient-')
    const note = isReset && { event: eventBy(ctx.caller, 'resetGroup') }
    return handleCommit(ctx, request, {
      propose: commit =>
        proposeOrThrow(ctx.context, { type: 'commitClassicOffsets', ...commit, ...note }),
      codeOf: error => commitCodeOf(error, isConsumer),
    })
  },
  errorResponse: (request, errorCode) => partitionErrors(request, errorCode),
})

/** First OffsetCommit version that reports GROUP_ID_NOT_FOUND. No TxnOffsetCommit version does. */
const groupNotFoundSince = 9

/** The offsets to commit, and the committing member. */
type CommitFields = Omit<Command & { readonly type: 'commitClassicOffsets' }, 'type'>

interface CommitOptions {
  /** The offsets are part of a transaction, which needs no member id. */
  readonly isTransactional?: boolean
  readonly propose: (commit: CommitFields) => Promise<unknown>
  readonly codeOf: (error: unknown) => number
}

/** Validates and commits offsets. Shared by OffsetCommit and TxnOffsetCommit. */
export async function handleCommit(
  ctx: RequestContext<GroupContext & ClusterContext>,
  request: OffsetRequest,
  { codeOf, isTransactional = false, propose }: CommitOptions,
): Promise<ResponseOf<typeof commitApi>> {
  const { caller, context, groups } = ctx
  const { groupId: group, instanceId, memberId } = request
  caller.access?.require('group', group, 'read')
  const rows: ClassicOffset[] = []
  const topics = await allSliced(request.topics, topic => checkTopic(ctx, topic, rows))
  if (rows.length > offsetsPerCommitMax)
    return partitionErrors(request, kafkaError.invalidCommitOffsetSize)
  const classic = groups.find(group)
  // The epoch of a consumer group's member is checked when the commit is applied.
  const state = context.broker.group(group)
  const consumer = state?.members.get(memberId)
  const generationId =
    state === undefined || consumer === undefined
      ? request.generationOrEpoch
      : groups.sessions.effectiveEpoch(state, consumer, request.generationOrEpoch)
  const isStandalone = generationId < 0 && consumer === undefined
  const isAnonymous = isTransactional && isStandalone && memberId === ''
  if (consumer?.hasLeft === true) {
    const code = isTransactional ? kafkaError.illegalGeneration : kafkaError.staleMemberEpoch
    return withGroupError(topics, code)
  }
  if (!isAnonymous && consumer === undefined) {
    const code =
      classic?.validateCommit({ generationId, instanceId, memberId }, isTransactional) ??
      (isStandalone ? 0 : notMemberCode(ctx, group))
    if (code !== 0) return withGroupError(topics, code)
  }
  if (rows.length === 0) return { topics }
  // A rebalance that was interrupted before its assignment has a generation that is not in the log.
  const stored = classic?.isStoring === false ? state : undefined
  // The log has a new classic member only from its first assignment on. A transaction can do without the member.
  const isUnstored =
    isTransactional && consumer === undefined && state?.classic?.members.has(memberId) !== true
  const committer =
    isStandalone || isUnstored
      ? { memberId: '', generation: -1 }
      : { memberId, generation: stored?.generation ?? generationId }
  const onCommitted = watchSkippedRecords(context, group, rows)
  try {
    await propose({ group, term: groups.term, ...committer, offsets: rows })
  } catch (error) {
    reportError(ctx, 'commitOffsets', error)
    return withGroupError(topics, codeOf(error))
  }
  countCommit(context, group)
  onCommitted()
  return { topics }
}

/** A partition that is unknown or not authorized keeps its own error, which tells the client more. */
function withGroupError(
  topics: readonly CommittedTopic[],
  code: number,
): ResponseOf<typeof commitApi> {
  const isReplaced = (own: number): boolean =>
    own === 0 || own === kafkaError.offsetMetadataTooLarge
  return {
    topics: topics.map(({ partitions, ...topic }) => ({
      ...topic,
      partitions: partitions.map(each =>
        isReplaced(each.errorCode) ? { ...each, errorCode: code } : each,
      ),
    })),
  }
}

/** The error code for a commit with a generation when the group has no classic members. */
function notMemberCode({ context, version }: RequestContext, group: string): number {
  if (context.broker.group(group) !== undefined) return kafkaError.unknownMemberId
  return version < groupNotFoundSince ? kafkaError.illegalGeneration : kafkaError.groupIdNotFound
}

/** Checks a topic and adds its valid offsets to `rows`. */
async function checkTopic(
  ctx: RequestContext,
  { name, partitions }: Commit['topics'][number],
  rows: ClassicOffset[],
): Promise<CommittedTopic> {
  const { caller } = ctx
  try {
    caller.access?.require('topic', name, 'read')
    const topic = await ctx.topics.find(name)
    const results = await allSliced(
      partitions,
      async ({ index, leaderEpoch, metadata, offset }) => {
        try {
          await ctx.topics.findPartition(topic, index)
        } catch (error) {
          return { index, errorCode: groupCodeOf(error) }
        }
        const text = metadata ?? ''
        if (text.length > offsetMetadataLengthMax)
          return { index, errorCode: kafkaError.offsetMetadataTooLarge }
        const row = [topic.id, index, offset, text] as const
        rows.push(leaderEpoch >= 0 ? [...row, leaderEpoch] : row)
        return { index, errorCode: 0 }
      },
    )
    return { name, partitions: results }
  } catch (error) {
    reportError(ctx, 'commitOffsets', error)
    const errorCode = groupCodeOf(error)
    return { name, partitions: partitions.map(({ index }) => ({ index, errorCode })) }
  }
}

function commitCodeOf(error: unknown, isConsumer: boolean): number {
  const code = groupCodeOf(error)
  if (isConsumer && code === kafkaError.illegalGeneration) return kafkaError.staleMemberEpoch
  // Only a group without members accepts commits from non-members.
  return code === kafkaError.nonEmptyGroup ? kafkaError.unknownMemberId : code
}

type TopicOffsets = NonNullable<ResponseOf<typeof fetchApi>['topics']>[number]

interface GroupOffsets {
  readonly groupId: string
  readonly errorCode: number
  readonly topics: readonly TopicOffsets[]
}
type RequestedTopics = readonly { readonly name: string; readonly partitions: readonly number[] }[]

interface RequestedGroup {
  readonly groupId: string
  readonly memberId: string | null
  readonly memberEpoch: number
  readonly topics: RequestedTopics | null
}

/** First version with batched groups. */
const batchedSince = 8
/** First version with a top-level error code. */
const errorsSince = 2

export const offsetFetch = defineHandler({
  api: fetchApi,
  versions: [1, 9],
  category: 'group',
  async handle(ctx, request) {
    const { requireStable } = request
    if (ctx.version >= batchedSince) {
      const groups = await allSliced(request.groups, each => offsetsOf(ctx, each, requireStable))
      return { groups }
    }
    const requested = { ...request, memberId: null, memberEpoch: -1 }
    const { errorCode, topics } = await offsetsOf(ctx, requested, requireStable)
    return { errorCode, topics }
  },
  errorResponse: ({ groups, topics }, errorCode) => ({
    errorCode,
    topics: withoutOffsets(topics ?? [], errorCode),
    groups: groups.map(({ groupId }) => ({ groupId, topics: [], errorCode })),
  }),
})

async function offsetsOf(
  ctx: RequestContext,
  { groupId, memberEpoch, memberId, topics: requested }: RequestedGroup,
  requireStable: boolean,
): Promise<GroupOffsets> {
  const { caller, context, groups, version } = ctx
  const { broker } = context
  try {
    caller.access?.require('group', groupId, 'describe')
    groups.assertCoordinator(groupId)
    await broker.fresh()
    const group = broker.group(groupId)
    if (group !== undefined && isConsumerGroup(group))
      checkMember(ctx, group, memberId ?? '', memberEpoch)
    if (requested !== null) caller.resumedGroup = group?.name
    const topics = requested === null ? committedTopics(ctx, group) : requested
    // A consumer that resumed from an offset with a pending transactional commit would reprocess records.
    const isPending = requireStable ? broker.pendingOffsets(groupId) : () => false
    // Java's consumer would wait forever for the partition to reach an epoch that was committed in another cluster.
    const hidesForeignEpochs = requireStable && caller.isJava
    return {
      groupId,
      errorCode: 0,
      topics: await mapSliced(topics, ({ name, partitions }) =>
        topicOffsets(ctx, group, { name, partitions, isPending, hidesForeignEpochs }),
      ),
    }
  } catch (error) {
    reportError(ctx, 'fetchOffsets', error)
    const errorCode = groupCodeOf(error)
    return {
      groupId,
      errorCode,
      topics: version < errorsSince ? withoutOffsets(requested ?? [], errorCode) : [],
    }
  }
}

/** Admin clients send neither a member id nor an epoch. @throws ApiError */
function checkMember(
  { groups }: RequestContext,
  group: Group,
  memberId: string,
  epoch: number,
): void {
  if (memberId === '' && epoch < 0) return
  const member = group.members.get(memberId)
  if (member === undefined)
    throw new ApiError(kafkaError.unknownMemberId, `${memberId} is not a member`)
  if (
    member.hasLeft === true ||
    epoch > groupEpochOf(group) ||
    groups.sessions.effectiveEpoch(group, member, epoch) < (epochFloorOf(group, member) ?? 0)
  )
    throw new ApiError(kafkaError.staleMemberEpoch, `${memberId} is not at epoch ${epoch}`)
}

/** Lag tools list a group's offsets this way, whereas a consumer names its topics. So it omits inactive offsets. */
function committedTopics(
  { caller, context }: RequestContext,
  group: Group | undefined,
): RequestedTopics {
  if (group === undefined) return []
  return [...group.offsets].flatMap(([id, topicOffsets]) => {
    if (context.broker.isInactiveIn(group, id)) return []
    const name = context.broker.topicById(id)?.name
    const isVisible = name !== undefined && caller.access?.mayDescribe('topic', name) !== false
    return isVisible ? [{ name, partitions: [...topicOffsets.keys()] }] : []
  })
}

interface TopicQuery {
  readonly name: string
  readonly partitions: readonly number[]
  readonly isPending: (topicId: number, partition: number) => boolean
  readonly hidesForeignEpochs: boolean
}

function topicOffsets(
  { caller, context }: RequestContext,
  group: Group | undefined,
  { hidesForeignEpochs, isPending, name, partitions }: TopicQuery,
): TopicOffsets {
  if (caller.access?.may('topic', name, 'describe') === false)
    return topicWithoutOffsets(name, partitions, kafkaError.topicAuthorizationFailed)
  const topic = context.broker.topicByName(name)
  if (topic === undefined) return topicWithoutOffsets(name, partitions)
  return {
    name,
    partitions: partitions.map(index => {
      if (isPending(topic.id, index))
        return { index, offset: -1, metadata: '', errorCode: kafkaError.unstableOffsetCommit }
      const commit = group === undefined ? undefined : committed(group, topic.id, index)
      const { leaderEpoch = -1, metadata = '', offset = -1 } = commit ?? {}
      const isHidden = hidesForeignEpochs && leaderEpoch > 0
      return { index, offset, leaderEpoch: isHidden ? -1 : leaderEpoch, metadata }
    }),
  }
}

function topicWithoutOffsets(
  name: string,
  partitions: readonly number[],
  errorCode = 0,
): TopicOffsets {
  return {
    name,
    partitions: partitions.map(index => ({ index, offset: -1, metadata: '', errorCode })),
  }
}

const withoutOffsets = (topics: RequestedTopics, errorCode: number): readonly TopicOffsets[] =>
  topics.map(({ name, partitions }) => topicWithoutOffsets(name, partitions, errorCode))
