// Consumer group operations (protocol.md 10). They translate requests into log commands, and topic names into ids.

import { runSoon } from '../../../loglets/ports/timers.ts'
import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import type { CommittedOffset } from '../../../wire/responses/groups.ts'
import type { ServiceResponse, Unbranded } from '../../../wire/responses/responses.ts'
import { packControl } from '../../core/state/entry/command-writer.ts'
import { safeDefaultsLevel } from '../../core/state/feature-level.ts'
import {
  groupSessionTimeoutMsMax,
  offsetMetadataLengthMax,
  rebalanceTimeoutMsMax,
} from '../../core/state/group-limits.ts'
import type { GroupCommit, OffsetCommit, StartRule } from '../../core/state/groups/commands.ts'
import { type Assignor, assignors, type MemberClient } from '../../core/state/groups/group.ts'
import { checkPattern } from '../../core/state/groups/pattern.ts'
import type { MemberCaller } from '../caller.ts'
import type { ClusterContext, GroupContext, OpHandler } from '../context.ts'
import { mayJoin } from '../permissions.ts'
import { acceptedOrThrow, proposeOrThrow } from '../propose.ts'
import type { CommitRequest, JoinGroupRequest, Requests } from '../requests.ts'
import { requireNoShareConsumers } from '../share/share-members.ts'
import { eventBy } from '../undo/event-note.ts'
import { boundedRows, checkGroupName, checkMemberId, checkTopicNames } from '../validation.ts'
import { Membership } from './membership.ts'
import { memberKey } from './memberships.ts'

/** A member's client id is truncated to this length. */
const clientIdLengthMax = 256
const sessionTimeoutMsDefault = 45_000
const rebalanceTimeoutMsDefault = 300_000

/** Joins a group, or attaches this connection to an existing member. */
export async function joinGroup(
  context: GroupContext & ClusterContext,
  request: JoinGroupRequest,
  caller: MemberCaller,
): Promise<ServiceResponse<'joinGroup'>> {
  const group = checkGroupName(request.group)
  const memberId = checkMemberId(request.memberId)
  const { groupInstanceId: instanceId, pattern } = request
  if (instanceId !== undefined) checkMemberId(instanceId, 'groupInstanceId')
  checkTopicNames(request.topics)
  const topics = [...new Set(request.topics)].sort()
  if (pattern !== undefined) checkPattern(pattern)
  if (topics.length === 0 && pattern === undefined)
    throw invalidRequest('joinGroup: topics or pattern is required', { field: 'topics' })
  const assignor = (request.assignor ?? 'sticky') as Assignor
  if (!assignors.includes(assignor))
    throw invalidRequest(
      `joinGroup: assignor ${JSON.stringify(assignor.slice(0, 40))} is not one of ${assignors.join(', ')}`,
      { field: 'assignor' },
    )
  const command = {
    type: 'joinGroup',
    group,
    memberId,
    topics,
    assignor,
    sessionTimeoutMs: timeoutOf(
      request,
      'sessionTimeoutMs',
      sessionTimeoutMsDefault,
      groupSessionTimeoutMsMax,
    ),
    rebalanceTimeoutMs: timeoutOf(
      request,
      'rebalanceTimeoutMs',
      rebalanceTimeoutMsDefault,
      rebalanceTimeoutMsMax,
    ),
    ...(instanceId === undefined ? {} : { instanceId }),
    ...(pattern === undefined ? {} : { pattern }),
    client: memberClient(caller.name, caller.address),
    ...(request.replays === true && { takesReplays: true as const }),
    ...startField(context, request),
  } as const
  // Keep only these fields, so that the closure does not retain the whole request.
  const subscription = { group, topics, pattern }
  const key = memberKey(group, memberId)
  const { memberships } = caller
  const join = memberships.beginJoin(key)
  // Encode now, because all joins of a batch are proposed in one event loop iteration.
  packControl(command)
  try {
    await context.joins.waitForBatch(group)
    // Nothing has been proposed yet, so the client can safely retry on another broker.
    if (caller.isClosing) throw new LogloomError('SHUTTING_DOWN', 'the broker is shutting down')
    if (join.hasLeft)
      throw new LogloomError(
        'UNKNOWN_MEMBER',
        `${memberId} left ${group} before its join completed`,
        { group, memberId },
      )
    const { result = {}, lsn } = acceptedOrThrow(await context.broker.propose(command))
    await context.joins.paceResponse(context.broker.group(group)?.holdings.of(memberId).size ?? 0)
    const membership = new Membership(context, caller, {
      group,
      memberId,
      instanceId,
      attachment: Number(result['attachment']),
      joinedAt: lsn,
      steps: request.steps === true,
      notify: request.notify === true,
      replays: request.replays === true,
      mayJoin: access => mayJoin(access, subscription),
    })
    memberships.add(join, membership, caller.isClosing)
    const view = membership.view()
    // Permissions may have been revoked while the join was in flight.
    caller.reauthorize()
    return {
      group,
      memberId,
      ...view,
      ...context.crashLoops.warningFor(context, group, caller.access),
    }
  } finally {
    memberships.endJoin(join)
    runSoon(context.broker.clock, () => memberships.pushChanges(key))
  }
}

/** Without this field, the member resolves and commits its own start offsets. @throws INVALID_REQUEST */
function startField(
  { broker }: GroupContext & ClusterContext,
  { autoOffsetReset: reset, excluded = [] }: JoinGroupRequest,
): { readonly start?: StartRule } {
  if (reset === undefined) return {}
  if (reset !== 'earliest' && reset !== 'latest' && reset !== 'error')
    throw invalidRequest(
      `joinGroup: autoOffsetReset ${JSON.stringify(reset.slice(0, 40))} is not earliest, latest or error`,
      { field: 'autoOffsetReset' },
    )
  checkTopicNames(excluded)
  return broker.levels.has(safeDefaultsLevel) ? { start: { reset, excluded } } : {}
}

/** What a join stores about its client. */
export function memberClient(clientId: string, host: string): MemberClient {
  return { id: clientId.slice(0, clientIdLengthMax), host }
}

export async function leaveGroup(
  context: GroupContext & ClusterContext,
  request: Requests['leaveGroup'],
  caller: MemberCaller,
): Promise<ServiceResponse<'leaveGroup'>> {
  const [group, memberId] = [checkGroupName(request.group), checkMemberId(request.memberId)]
  const key = memberKey(group, memberId)
  if (request.stay === true) {
    caller.memberships.detach(key)
    return {}
  }
  await caller.memberships.leave(key, () =>
    proposeOrThrow(context, { type: 'leaveGroup', group, memberId }),
  )
  return {}
}

/** Releases revoked partitions to their next owners. */
export const releasePartitions: OpHandler<
  'releasePartitions',
  GroupContext & ClusterContext
> = async (context, request) => {
  const [group, memberId] = [checkGroupName(request.group), checkMemberId(request.memberId)]
  const partitions: [number, number, number][] = []
  for (const { topic: name, partition, generation } of boundedRows(
    request.partitions,
    'partitions',
  )) {
    const topic = context.broker.topicByName(name)
    if (topic !== undefined) partitions.push([topic.id, partition, generation])
  }
  await proposeOrThrow(context, { type: 'releasePartitions', group, memberId, partitions })
  return {}
}

export const commitOffsets: OpHandler<'commitOffsets', GroupContext & ClusterContext> = async (
  context,
  request,
) => {
  const commit = await commitOf(context, request)
  const decision = await proposeOrThrow(context, { type: 'commitOffsets', ...commit })
  countCommit(context, commit.group)
  return { lsn: decision.lsn }
}

export function countCommit(
  { stats, settings }: GroupContext & ClusterContext,
  group: string,
): void {
  const { groupCommits } = stats
  const isKnown = groupCommits.has(group) || groupCommits.size < settings.metricsTopicsMax
  const name = isKnown ? group : '_other'
  groupCommits.set(name, (groupCommits.get(name) ?? 0) + 1)
}

/** Also used by publish. @throws INVALID_REQUEST, UNKNOWN_TOPIC, LIMIT_EXCEEDED */
export async function commitOf(
  context: GroupContext & ClusterContext,
  request: CommitRequest,
): Promise<GroupCommit> {
  const group = checkGroupName(request.group)
  const { memberId, sequence } = request
  const offsets: OffsetCommit[] = []
  for (const row of boundedRows(request.offsets, 'offsets')) {
    const topic = await context.topics.findConsumed(row.topic)
    const { metadata = '', generation = -1 } = row
    if (metadata.length > offsetMetadataLengthMax)
      throw new LogloomError(
        'LIMIT_EXCEEDED',
        `metadata of ${metadata.length} characters, the limit is ${offsetMetadataLengthMax} (offsetMetadataLengthMax)`,
        { limit: offsetMetadataLengthMax, actual: metadata.length },
      )
    const { partition } = await context.topics.findPartition(topic, row.partition)
    offsets.push([topic.id, partition, row.offset, generation, metadata])
  }
  return {
    group,
    offsets,
    ...(memberId === undefined ? {} : { memberId: checkMemberId(memberId) }),
    ...(sequence === undefined ? {} : { sequence }),
  }
}

/** Returns only the offsets of topics that the caller may describe. */
export const fetchOffsets: OpHandler<'fetchOffsets', GroupContext & ClusterContext> = async (
  context,
  request,
  { access },
) => {
  const name = checkStoredGroupName(context, request.group)
  await context.broker.fresh()
  const group = context.broker.group(name)
  const offsets: Unbranded<CommittedOffset>[] = []
  for (const [topicId, topicOffsets] of group?.offsets ?? []) {
    const topic = context.broker.topicById(topicId)?.name
    if (topic !== undefined && access?.mayDescribe('topic', topic) === false) continue
    for (const [partition, { offset, metadata, committedAt }] of topicOffsets)
      if (topic !== undefined) offsets.push({ topic, partition, offset, metadata, committedAt })
  }
  return { offsets }
}

export const deleteGroup: OpHandler<'deleteGroup', GroupContext & ClusterContext> = async (
  context,
  request,
  caller,
) => {
  const group = checkStoredGroupName(context, request.group)
  await requireNoShareConsumers(context, group)
  await context.broker.fresh()
  for (const rules of context.applications.rules) rules.checkGroupDeletion?.(group)
  for (const rules of context.applications.rules) await rules.prepareGroupDeletion?.(group)
  await proposeOrThrow(context, {
    type: 'deleteGroup',
    group,
    event: eventBy(caller, 'deleteGroup'),
  })
  return { group }
}

/** Also accepts the empty name if Kafka clients have committed offsets for it. @throws INVALID_GROUP */
export function checkStoredGroupName(
  { broker }: GroupContext & ClusterContext,
  name: string,
): string {
  return broker.group(name) === undefined ? checkGroupName(name) : name
}

function timeoutOf(
  request: JoinGroupRequest,
  key: 'sessionTimeoutMs' | 'rebalanceTimeoutMs',
  fallback: number,
  max: number,
): number {
  const ms = request[key] ?? fallback
  if (ms <= max) return ms
  throw new LogloomError(
    'INVALID_REQUEST',
    `field ${key}: ${ms} ms is more than ${max} (${key}Max)`,
    { field: key, limit: max, actual: ms },
  )
}
