// Share group operations other than fetching (protocol.md 11): open, acknowledge and leave.

import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import type { RejectedRange } from '../../../wire/responses/groups.ts'
import { safeDefaultsLevel } from '../../core/state/feature-level.ts'
import { topicsPerMemberMax } from '../../core/state/group-limits.ts'
import { deliveryCountLimitDefault } from '../../core/state/groups/group-configs.ts'
import {
  type AckRun,
  ackTypes,
  deferAckType,
  isolationAckTypes,
  type OffsetRun,
  type ShareAck,
} from '../../core/state/share/commands.ts'
import {
  acksPerRequestMax,
  deliveryCountLimitMax,
  recordLockDurationMsMax,
  releaseDelayMsMax,
} from '../../core/state/share-limits.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { OpHandler, ShareContext } from '../context.ts'
import { memberKey } from '../groups/memberships.ts'
import { noPreparation, proposeOrThrow, runOnLane } from '../propose.ts'
import { existingTopic } from '../read/fetch.ts'
import type { AcknowledgeRequest, RecordRun } from '../requests.ts'
import {
  boundedRows,
  checkCount,
  checkGroupName,
  checkMemberId,
  checkRange,
  checkTopicNames,
} from '../validation.ts'
import { resultOf } from '../write/duplicates.ts'
import type { ExtensionRequest } from './lock-extensions.ts'
import { applyDelayLimit, tooManyDelays } from './share-delays.ts'
import { abortFetch, lockMsOf } from './share-fetch.ts'
import { proposerTimeField } from './share-poll.ts'

const wireAckTypes = new Map(
  Object.entries({ ...ackTypes, ...isolationAckTypes, defer: deferAckType }),
)

/**
 * Creates the group if necessary, and adds these topics to it. The group also remembers the names in `awaited`, so it
 * reads those topics from the beginning even if no member runs when they are created.
 */
export const openShareGroup: OpHandler<'openShareGroup', ShareContext> = async (
  context,
  request,
) => {
  const group = checkGroupName(request.group)
  const { topics: names, autoOffsetReset: reset = 'latest', keepsDead = false } = request
  const { awaited = [] } = request
  if (names.length + awaited.length === 0)
    throw invalidRequest('openShareGroup: field topics is empty', { field: 'topics' })
  const subscription = [...new Set([...names, ...awaited])]
  checkCount(subscription.length, 'topics', topicsPerMemberMax, 'topicsPerMemberMax')
  checkTopicNames(awaited)
  // A topic may have been recreated on another broker, with a new id.
  await context.broker.fresh()
  const topics: number[] = []
  for (const topic of names) topics.push((await existingTopic(context, topic)).id)
  if (reset !== 'earliest' && reset !== 'latest')
    throw invalidRequest(
      `field autoOffsetReset must be "earliest" or "latest", got ${JSON.stringify(reset.slice(0, 40))}`,
      { field: 'autoOffsetReset' },
    )
  const deliveryCountLimit = checkRange(
    request,
    'deliveryCountLimit',
    deliveryCountLimitDefault,
    deliveryCountLimitMax,
  )
  await proposeOrThrow(context, {
    type: 'openShareGroup',
    group,
    topics,
    reset,
    deliveryCountLimit,
    keepsDead,
    ...(context.broker.levels.has(safeDefaultsLevel) && { subscription }),
  })
  return { group, deliveryCountLimit, keepsDead }
}

/** @returns the rejected acknowledgments, such as for records that the member does not hold; the others took effect */
export const shareAcknowledge: OpHandler<'shareAcknowledge', ShareContext> = async (
  context,
  request,
  caller,
) => {
  // Records of a deleted topic are not held by any member, but the other acknowledgments must still take effect.
  const missing: RecordRun[] = []
  const extensions: ExtensionRequest[] = []
  const prepare = (): Promise<ShareAck> => shareAckOf(context, request, missing, extensions)
  return runOnLane(context, request, caller, prepare, async (producer, ack) => {
    // A busy worker that has reconnected does not fetch.
    if (request.records.some(({ type }) => type === 'renew'))
      context.shareWorkers.onRequest(caller, ack)
    const { accepted, tooMany } = request.backpressure
      ? { accepted: ack.acks, tooMany: [] }
      : applyDelayLimit(context, ack)
    const decision = await proposeOrThrow(context, {
      type: 'acknowledgeRecords',
      ...producer,
      ...ack,
      ...proposerTimeField(context),
      acks: accepted,
    })
    const { refused = [] } = resultOf<{ refused?: readonly OffsetRun[] }>(decision, {
      optional: ['refused'],
    })
    if (extensions.length > 0) context.lockExtensions.add(ack, extensions)
    const nameOf = (topicId: number): string => context.broker.deliveredTopic(topicId)?.name ?? ''
    return {
      refused: [
        ...refused.map(([topicId, ...run]) => rejectedRow(nameOf(topicId), run)),
        ...missing.map(run => rejectedRow(run.topic, [run.partition, run.offset, runLength(run)])),
        ...tooMany.map(run => {
          const [topicId, ...rest] = run
          const { code, message, details } = tooManyDelays(context, run)
          const range = [rest[0], rest[1], rest[2]] as const
          return {
            ...rejectedRow(nameOf(topicId), range),
            code,
            message,
            limit: details['limit'] as number,
          }
        }),
      ],
    }
  })
}

const rejectedRow = (
  topic: string,
  [partition, offset, count]: readonly [number, number, number],
): RejectedRange => ({ topic, partition, offset, count })

/** Releases all records that the member holds, other than `except`, without counting a delivery. */
export const leaveShareGroup: OpHandler<'leaveShareGroup', ShareContext> = async (
  context,
  request,
  caller,
) => {
  const group = checkGroupName(request.group)
  const memberId = checkMemberId(request.memberId)
  if (request.expire === true) return expireLocks(context, group, memberId)
  abortFetch(caller, memberKey(group, memberId))
  const except: OffsetRun[] = []
  for (const run of boundedRows(request.except ?? [], 'except')) {
    const topicId = run.topicId ?? context.broker.topicByName(run.topic)?.id
    if (topicId !== undefined) except.push([topicId, run.partition, run.offset, runLength(run)])
  }
  checkAckCount(except)
  if (except.length === 0) context.shareWorkers.onLeave(group, memberId)
  return runOnLane(context, request, caller, noPreparation, async producer => {
    const command = { type: 'releaseRecords', group, memberId, except, ...producer } as const
    return resultOf<{ released: number }>(await proposeOrThrow(context, command), {
      required: ['released'],
    })
  })
}

/** Unlike a release, an expiry counts as a crash, so a record that crashes its workers is still isolated. */
async function expireLocks(context: ShareContext, group: string, memberId: string) {
  const partitions = [...(context.broker.shareGroup(group)?.partitions.values() ?? [])]
  const acks = partitions.flatMap(share =>
    [...share.heldBy(memberId)].map(
      (offset): AckRun => [share.topicId, share.partition, offset, 1, ackTypes.renew, 1],
    ),
  )
  for (let at = 0; at < acks.length; at += acksPerRequestMax)
    await proposeOrThrow(context, {
      type: 'acknowledgeRecords',
      group,
      memberId,
      acks: acks.slice(at, at + acksPerRequestMax),
      ...proposerTimeField(context),
    })
  return { released: acks.length }
}

/**
 * Also used by publish. Runs of topics that do not exist are added to `missing`, and renewals with `extendMs` to
 * `extensions`, if those are given.
 * @throws INVALID_REQUEST, UNKNOWN_TOPIC, LIMIT_EXCEEDED
 */
export async function shareAckOf(
  context: ShareContext,
  request: AcknowledgeRequest,
  missing?: RecordRun[],
  extensions?: ExtensionRequest[],
): Promise<ShareAck> {
  const acks: AckRun[] = []
  for (const row of boundedRows(request.records, 'records')) {
    let topic: TopicState
    try {
      topic = await findTopic(context, row)
    } catch (error) {
      if (!(error instanceof LogloomError) || error.code !== 'UNKNOWN_TOPIC') throw error
      if (missing === undefined) throw error
      missing.push(row)
      continue
    }
    const { partition } = await context.topics.findPartition(topic, row.partition)
    const { type: name } = row
    const type = wireAckTypes.get(name)
    if (type === undefined)
      throw invalidRequest(
        `records: type ${JSON.stringify(name.slice(0, 40))} is not one of ${[...wireAckTypes.keys()].join(', ')}`,
        { field: 'type' },
      )
    const ms = name === 'renew' ? lockMsOf(row) : checkRange(row, 'delayMs', 0, releaseDelayMsMax)
    const ack = [topic.id, partition, row.offset, runLength(row), type, ms] as const
    if (name === 'renew' && row.extendMs !== undefined)
      extensions?.push([ack, checkRange(row, 'extendMs', 1, recordLockDurationMsMax)])
    const { deliveryCount } = row
    acks.push(deliveryCount === undefined ? ack : [...ack, deliveryCount])
  }
  checkAckCount(acks)
  return { group: checkGroupName(request.group), memberId: checkMemberId(request.memberId), acks }
}

/** @throws UNKNOWN_TOPIC, also if the name belongs to a newer topic */
async function findTopic(
  context: ShareContext,
  { topic: name, topicId }: RecordRun,
): Promise<TopicState> {
  const { broker } = context
  if (topicId !== undefined && broker.deliveredTopic(topicId)?.name !== name) await broker.fresh()
  const topic = await context.topics.findConsumed(name)
  if (topicId === undefined || topic.id === topicId) return topic
  throw new LogloomError(
    'UNKNOWN_TOPIC',
    `topic ${name} was deleted and created again after this record was delivered`,
    { topic: name, topicId, autoCreate: false },
    { retriable: false, hint: 'the record no longer exists, and needs no acknowledgment' },
  )
}

/** The number of records in a run; default 1. */
function runLength(run: Pick<RecordRun, 'count'>): number {
  return checkRange(run, 'count', 1, acksPerRequestMax)
}

function checkAckCount(runs: readonly (OffsetRun | AckRun)[]): void {
  const records = runs.reduce((sum, [, , , count]) => sum + count, 0)
  checkCount(records, 'records', acksPerRequestMax, 'acksPerRequestMax')
}
