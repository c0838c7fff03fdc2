// Consumer group administration (protocol.md 10.4): list, describe, reset. Lag is exact, both in records (from the
// committed offset to the end) and in time (since the first uncommitted record was appended).

import { mapSliced, nextSlice } from '../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { GroupMemberDescription, GroupPartition } from '../../../wire/responses/groups.ts'
import type { ServiceResponse, Unbranded } from '../../../wire/responses/responses.ts'
import { checkTopicName, replayedTopicName } from '../../../wire/topic-name.ts'
import { partitionOf } from '../../core/engine/read/reader.ts'
import type { Access } from '../../core/security/authorizer.ts'
import { claimKey } from '../../core/state/groups/claim.ts'
import { memberCount } from '../../core/state/groups/classic.ts'
import { readSubscription } from '../../core/state/groups/consumer-protocol.ts'
import {
  committed,
  type Group,
  isReconciled,
  membersOf,
  partitionsIn,
} from '../../core/state/groups/group.ts'
import { positionedPartitions, positionOf } from '../../core/state/groups/read-topics.ts'
import { hasSubscriber } from '../../core/state/groups/subscribers.ts'
import { topicPartitionKey } from '../../core/state/share/share-group.ts'
import type { PartitionState, TopicState } from '../../core/state/topics/topics.ts'
import type { Caller } from '../caller.ts'
import type { ClusterContext, GroupContext, OpHandler } from '../context.ts'
import { proposeOrThrow } from '../propose.ts'
import type { ResetOffsetsRequest, TopicPartitions } from '../requests.ts'
import { openReservedGroup } from '../share/reserved-group.ts'
import { shareDescription, shareListing, sharePartitions } from '../share/share-admin.ts'
import { fetchShareConsumers, requireNoShareConsumers } from '../share/share-members.ts'
import { eventBy } from '../undo/event-note.ts'
import { type ClassicOwner, classicOwners } from './classic-groups.ts'
import { checkStoredGroupName } from './groups.ts'

/** With `topic`, lists the groups that read it, each with its lag on that topic. */
export const listGroups: OpHandler<'listGroups', GroupContext & ClusterContext> = async (
  context,
  { topic },
  { access },
) => {
  const { broker } = context
  if (topic !== undefined) access?.require('topic', topic, 'describe')
  await broker.fresh()
  const only = topic === undefined ? undefined : await context.topics.find(topic)
  const isVisible = ({ name }: { readonly name: string }): boolean =>
    access?.mayDescribe('group', name) !== false
  const groups = await mapSliced([...broker.groups()].filter(isVisible), group =>
    only !== undefined && !reads(context, group, only)
      ? []
      : {
          group: group.name,
          type: 'consumer' as const,
          state: stateOf(group),
          members: memberCount(group),
          assignor: assignorOf(group),
          generation: group.generation,
          lag: lagOf(context, group, only?.id),
        },
  )
  const consumers = await fetchShareConsumers(context)
  const shares = await mapSliced([...broker.shareGroups()].filter(isVisible), group =>
    only !== undefined && (!group.topics.has(only.id) || !broker.readsTopic(group, only.id))
      ? []
      : shareListing(context, group, consumers, only?.id),
  )
  return {
    groups: [...groups.flat(), ...shares.flat()].sort((a, b) => (a.group < b.group ? -1 : 1)),
  }
}

/** Omits topics that the caller may not describe. */
export const describeGroup: OpHandler<'describeGroup', GroupContext & ClusterContext> = async (
  context,
  request,
  { access },
) => {
  const { broker } = context
  const name = checkStoredGroupName(context, request.group)
  await broker.fresh()
  const share = broker.shareGroup(name)
  const isVisible = (topic: string): boolean => access?.mayDescribe('topic', topic) !== false
  if (share !== undefined) return shareDescription(context, share, isVisible)
  const group = existingGroup(context, name)
  return {
    group: name,
    type: 'consumer',
    state: stateOf(group),
    assignor: assignorOf(group),
    generation: group.generation,
    members: [...nativeMembers(context, group), ...classicMembers(context, group)].map(member => ({
      ...member,
      topics: member.topics.filter(isVisible),
    })),
    partitions: (await describePartitions(context, group)).filter(({ topic }) => isVisible(topic)),
  }
}

/** `to` is a start position as in a read, or `{ shift: N }` relative to each current offset. */
export async function resetOffsets(
  context: GroupContext & ClusterContext,
  {
    group: groupName,
    topics,
    to: target,
    offsets: given = [],
    dryRun = false,
  }: ResetOffsetsRequest,
  caller: Caller,
): Promise<ServiceResponse<'resetOffsets'>> {
  const { access } = caller
  const { broker } = context
  const name = checkStoredGroupName(context, groupName)
  await broker.fresh()
  const group = broker.group(name)
  const share = broker.shareGroup(name)
  const reserved = share === undefined ? broker.reservedGroupTopic(name) : undefined
  if ((group ?? share ?? reserved) === undefined && topics === undefined)
    existingGroup(context, name)
  const partitions =
    topics === undefined
      ? (sharePartitions(context, share) ??
        reserved?.partitions ??
        committedPartitions(context, group))
      : await distinctPartitions(context, name, topics)
  for (const topicId of new Set(partitions.map(entry => entry.topicId)))
    requireRead(access, broker.deliveredTopic(topicId)?.name ?? '')
  const exact = new Map(
    await mapSliced(given, ({ topic, partition, to }) => [`${partition} ${topic}`, to] as const),
  )
  const resets = await mapSliced(partitions, async state => {
    const { topicId, partition } = state
    const from =
      share === undefined
        ? group && committed(group, topicId, partition)?.offset
        : share.partitions.get(topicPartitionKey(topicId, partition))?.start
    const own = exact.get(`${partition} ${broker.deliveredTopic(topicId)?.name}`)
    const wanted = await targetOf(context, own ?? target, state, from)
    // The offset in a replay topic only advances.
    const to = broker.topicById(topicId) === undefined ? Math.max(wanted, from ?? 0) : wanted
    const skipped = broker.countSkipped(state, Math.min(from ?? to, to), Math.max(from ?? to, to))
    return { topicId, partition, from, to, skipped }
  })
  if (!dryRun) {
    await requireNoShareConsumers(context, name)
    if (reserved !== undefined) await openReservedGroup(context, name, reserved.id)
    const offsets = resets.map(({ topicId, partition, to }) => [topicId, partition, to] as const)
    // Encoding and applying a large command each block the event loop, so yield before and after.
    await nextSlice()
    await proposeOrThrow(context, {
      type: 'resetOffsets',
      group: name,
      offsets,
      event: eventBy(caller, 'resetGroup'),
    })
    await nextSlice()
  }
  return {
    group: name,
    offsets: await mapSliced(resets, ({ topicId, partition, from, to, skipped }) => {
      const topic = broker.deliveredTopic(topicId)?.name ?? ''
      return { topic, partition, from: from ?? null, to, ...(skipped > 0 && { skipped }) }
    }),
  }
}

/** A request may name a topic thousands of times. */
async function distinctPartitions(
  context: GroupContext & ClusterContext,
  group: string,
  topics: NonNullable<ResetOffsetsRequest['topics']>,
): Promise<readonly PartitionState[]> {
  const partitions = new Set<PartitionState>()
  await mapSliced(topics, topic => {
    for (const state of partitionsOf(context, group, topic)) partitions.add(state)
  })
  return [...partitions]
}

function nativeMembers(
  { broker }: GroupContext & ClusterContext,
  group: Group,
): readonly GroupMemberDescription[] {
  return membersOf(group).map(member => ({
    memberId: member.id,
    groupInstanceId: member.instanceId ?? null,
    clientId: member.client?.id ?? null,
    host: member.client?.host ?? null,
    attached: member.session !== undefined,
    node: broker.nodeOfSession(member.session) ?? null,
    topics: member.topics,
    pattern: member.pattern ?? null,
    partitions: group.holdings.of(member.id).size,
  }))
}

/** Members that use Kafka's classic protocol. They are shown on the coordinator's node. */
function classicMembers(
  { broker }: GroupContext & ClusterContext,
  group: Group,
): readonly GroupMemberDescription[] {
  const owners = [...classicOwners(broker, group).values()]
  const node = broker.coordinator(group.name)?.node ?? null
  return [...(group.classic?.members.values() ?? [])].map(member => ({
    memberId: member.id,
    groupInstanceId: member.instanceId ?? null,
    clientId: member.clientId,
    host: member.clientHost.slice(1),
    attached: true,
    node,
    topics: readSubscription(member.subscription),
    pattern: null,
    partitions: owners.filter(owner => owner.member === member).length,
  }))
}

/** The current or last assignor; empty if the group never had members, or if Kafka clients did not name one. */
function assignorOf({ assignor, classic, generation, members }: Group): string {
  if (classic !== undefined) return classic.protocol
  return members.size === 0 && generation === 0 ? '' : assignor
}

/** Whether the group has offsets in the topic that count, or a member that reads it. */
function reads({ broker }: GroupContext, group: Group, topic: TopicState): boolean {
  const hasOffsets = group.offsets.has(topic.id) && broker.readsTopic(group, topic.id)
  return hasOffsets || hasSubscriber(group, topic)
}

/** Records that the group has not committed, in all topics or in the one with the id `only`. */
function lagOf({ broker }: GroupContext & ClusterContext, group: Group, only?: number): number {
  let sum = 0
  for (const [topicId, partitions] of positionedPartitions(group)) {
    if ((only ?? topicId) !== topicId || broker.deliveredTopic(topicId) === undefined) continue
    if (!broker.readsTopic(group, topicId)) continue
    for (const partition of partitions) {
      const offset = positionOf(group, topicId, partition)?.offset
      if (offset !== undefined) sum += broker.lagRecords(topicId, partition, offset)
    }
  }
  return sum
}

/** The partitions that the group owns or has committed, sorted by topic and partition. */
async function describePartitions(
  context: GroupContext & ClusterContext,
  group: Group,
): Promise<readonly Unbranded<GroupPartition>[]> {
  const owners = classicOwners(context.broker, group)
  const uncommitted = [...owners.values()].filter(
    ({ partition, topicId }) => committed(group, topicId, partition) === undefined,
  )
  const all = [
    ...partitionsIn(group),
    ...uncommitted.map(({ partition, topicId }) => [topicId, partition] as const),
  ]
  const replayTopics = context.broker.replayTopics(group.name)
  const described = await mapSliced(all, ([topicId, partition]) =>
    describePartition(context, group, owners, replayTopics, topicId, partition),
  )
  return described
    .filter(entry => entry !== undefined)
    .sort((a, b) => (a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1))
}

/** Undefined if the partition no longer exists, or the group's offset in it is inactive. */
function describePartition(
  { broker }: GroupContext & ClusterContext,
  group: Group,
  owners: ReadonlyMap<string, ClassicOwner>,
  replayTopics: ReadonlyMap<string, TopicState>,
  topicId: number,
  partition: number,
): Unbranded<GroupPartition> | undefined {
  const topic = broker.topicById(topicId)
  const state = topic?.partitions[partition]
  if (topic === undefined || state === undefined || broker.isInactiveIn(group, topicId))
    return undefined
  const commit = committed(group, topicId, partition)
  const isRead = broker.readsTopic(group, topicId)
  const offset = isRead ? positionOf(group, topicId, partition)?.offset : undefined
  const claim = group.claims.get(claimKey(topicId, partition))
  const replayId = replayTopics.get(topic.name)?.id ?? -1
  const replayOffset = isRead ? committed(group, replayId, partition)?.offset : undefined
  const replaying =
    replayOffset === undefined ? 0 : broker.lagRecords(replayId, partition, replayOffset)
  return {
    topic: topic.name,
    partition,
    offset: commit?.offset ?? null,
    startOffset: state.start,
    endOffset: state.next,
    lag:
      offset === undefined
        ? replaying || null
        : broker.lagRecords(topicId, partition, offset) + replaying,
    ...(replaying > 0 && { replaying }),
    lagMs: offset === undefined ? null : broker.lagMs(topicId, partition, offset),
    expired: isRead ? broker.expiredUnread(group, topicId, partition) : 0,
    ...(!isRead && { hasLeft: true }),
    memberId: claim?.owner ?? owners.get(claimKey(topicId, partition))?.member.id ?? null,
    revoking: claim?.owner !== undefined && claim.owner !== claim.target,
    committedAt: commit?.committedAt ?? null,
  }
}

function stateOf(group: Group): 'empty' | 'stable' | 'rebalancing' {
  if (memberCount(group) === 0) return 'empty'
  return isReconciled(group) ? 'stable' : 'rebalancing'
}

function existingGroup({ broker }: GroupContext & ClusterContext, name: string): Group {
  const group = broker.group(name)
  if (group !== undefined) return group
  throw new LogloomError('UNKNOWN_GROUP', `group ${name} does not exist`, { group: name })
}

/** Checks the read permission on a topic that the request did not name, without revealing its name. */
function requireRead(access: Access | undefined, topic: string): void {
  if (access?.may('topic', topic, 'read') === false)
    throw access.hiddenDenial('topic', topic, 'read')
}

function committedPartitions(
  { broker }: GroupContext & ClusterContext,
  group: Group | undefined,
): readonly PartitionState[] {
  if (group === undefined) return []
  const active = [...group.offsets].filter(([topicId]) => !broker.isInactiveIn(group, topicId))
  return active.flatMap(([topicId, topicOffsets]) =>
    [...topicOffsets.keys()].flatMap(partition => {
      const state = broker.topicById(topicId)?.partitions[partition]
      return state === undefined ? [] : [state]
    }),
  )
}

/** Resolves an element of `topics`: a name, or `{ topic, partitions }`. */
function partitionsOf(
  { broker }: GroupContext & ClusterContext,
  group: string,
  selection: TopicPartitions,
): readonly PartitionState[] {
  const isName = typeof selection === 'string'
  const [name, numbers] = isName ? [selection] : [selection.topic, selection.partitions]
  const source = replayedTopicName(name)
  checkTopicName(source)
  // A consumer group can skip a replayed record that it cannot process.
  const replay =
    source === name || broker.group(group) === undefined
      ? undefined
      : broker.replayTopics(group).get(source)
  const topic = replay?.name === name ? replay : broker.topicByName(name)
  if (topic === undefined)
    throw new LogloomError('UNKNOWN_TOPIC', `topic ${name} does not exist`, { topic: name })
  if (numbers === undefined) return topic.partitions
  return [...new Set(numbers)].map(partition => partitionOf(topic, partition))
}

async function targetOf(
  { broker }: GroupContext & ClusterContext,
  to: ResetOffsetsRequest['to'],
  state: PartitionState,
  from: number | undefined,
): Promise<number> {
  const { topicId, partition, start, next } = state
  const clamp = (offset: number): number => Math.min(Math.max(offset, start), next)
  if (typeof to === 'object' && 'shift' in to) {
    return clamp(broker.shiftOffset(state, from ?? start, to.shift))
  }
  // Clamp an out-of-range offset to the nearest valid one.
  if (typeof to === 'number') return clamp(to)
  return broker.offsetAt(topicId, partition, to)
}
