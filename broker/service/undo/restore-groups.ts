// Gives groups their offsets of a past moment, in topics that exist now.

import { LogloomError } from '../../../wire/errors.ts'
import type { RestoredGroup } from '../../../wire/responses/restores.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { shellCommand } from '../../../wire/text/shell-quote.ts'
import { isInternalTopicName } from '../../../wire/topic-name.ts'
import type { StateView } from '../../core/api.ts'
import type { PastState } from '../../core/engine/undo/rebuild-past.ts'
import { wrongGroupKind } from '../../core/state/decisions.ts'
import { memberCount } from '../../core/state/groups/classic.ts'
import { epochAt } from '../../core/state/topics/past.ts'
import type { PartitionState, TopicState } from '../../core/state/topics/topics.ts'
import type { EventNote } from '../../core/state/undo/commands.ts'
import type { ClusterContext, GroupContext } from '../context.ts'
import { checkStoredGroupName } from '../groups/groups.ts'
import { proposeOrThrow, rejectionError } from '../propose.ts'
import { openReservedGroup } from '../share/reserved-group.ts'
import { requireNoShareConsumers } from '../share/share-members.ts'
import type { RestoreAttempt } from './restore-attempt.ts'
import { targetName } from './restore-plan.ts'
import { didNotExist, type Selection } from './select-topics.ts'

type Attempt = RestoreAttempt<GroupContext & ClusterContext>

interface PastOffset {
  readonly topic: string
  readonly topicId: number
  /** That of the topic, which keeps it through a restore. */
  readonly createdAt: number
  readonly partition: number
  readonly offset: number
}

interface PastGroup {
  readonly group: string
  readonly isShare: boolean
  /** For a share group, the first record that it had not finished. */
  readonly offsets: readonly PastOffset[]
}

interface Change {
  readonly state: PartitionState
  readonly from: number | undefined
  /** Undefined if the group had no offset. */
  readonly to: number | undefined
}

/**
 * A restored topic has brought the offsets of its groups, under their own names.
 * @returns the groups, and the number of offsets that differ @throws UNKNOWN_GROUP, UNKNOWN_TOPIC, CONFLICT
 */
export async function restoreGroups(
  attempt: Attempt,
  state: PastState,
  { topics, replays }: Selection,
  isDryRun: boolean,
): Promise<{ groups: readonly RestoredGroup[]; changed: number }> {
  const targets = new Map(topics.map(({ past, name }) => [past.name, name]))
  const restored = new Set([...targets].flat())
  const groups: RestoredGroup[] = []
  let changed = 0
  for (const from of attempt.operation.groups) {
    const { isShare, offsets: all } = readPastGroup(state, from)
    const group = targetName(attempt.operation, from)
    const offsets =
      group === from
        ? all.filter(({ topic }) => targets.get(topic) !== topic)
        : all.map(each => ({ ...each, topic: targets.get(each.topic) ?? each.topic }))
    const { position } = state.moment
    const result = await restoreOffsets(attempt, { group, isShare, offsets }, position, isDryRun)
    const skipped = result.skipped.filter(name => !restored.has(name))
    const partitions = all.filter(({ topic }) => !skipped.includes(topic)).length
    const [topic] = skipped
    if (topic !== undefined && partitions === 0)
      throw new LogloomError(
        'UNKNOWN_TOPIC',
        `topic ${topic} no longer has the records that the offsets of group ${from} refer to`,
        { topic },
        { hint: `restore it together with the group: add ${shellCommand(['--topic', topic])}` },
      )
    const { deleted } = result
    groups.push({ group, from, partitions, deleted, skipped, replays: replays.get(from) ?? 0 })
    changed += result.changed
  }
  return { groups, changed }
}

function readPastGroup(state: PastState, group: string): PastGroup {
  const { groups, shares, topics } = state.machine
  const [consumer, share] = [groups.registry.byName.get(group), shares.registry.byName.get(group)]
  if (consumer === undefined && share === undefined)
    throw didNotExist(state, 'UNKNOWN_GROUP', group)
  const rows = share
    ? [...share.partitions.values()].map(({ topicId, partition, start }) => ({
        topicId,
        partition,
        offset: start,
      }))
    : [...(consumer?.offsets ?? [])].flatMap(([topicId, offsets]) =>
        [...offsets].map(([partition, { offset }]) => ({ topicId, partition, offset })),
      )
  const offsets = rows.flatMap(row => {
    const topic = topics.byId.get(row.topicId)
    return topic === undefined || isInternalTopicName(topic.name) || row.offset < 0
      ? []
      : { topic: topic.name, createdAt: topic.createdAt, ...row }
  })
  return { group, isShare: share !== undefined, offsets }
}

/** The group loses its other offsets in the topics that existed at `position`. */
async function restoreOffsets(
  attempt: Attempt,
  { group: name, isShare, offsets }: PastGroup,
  position: number,
  isDryRun: boolean,
): Promise<{ changed: number; deleted: number; skipped: readonly string[] }> {
  const { context, operation } = attempt
  const { broker } = context
  const group = checkStoredGroupName(context, name)
  if ((isShare ? broker.group(group) : broker.shareGroup(group)) !== undefined)
    throw rejectionError(wrongGroupKind(group, isShare ? 'consumer' : 'share'))
  const current = currentOffsets(broker, group)
  const wanted = new Map<PartitionState, number>()
  const skipped = new Set<string>()
  let deleted = 0
  for (const past of offsets) {
    const state = findPartition(broker, past)
    if (state === undefined) {
      skipped.add(past.topic)
      continue
    }
    // A group below the start reports the records that it has missed.
    wanted.set(state, isShare ? Math.max(past.offset, state.start) : past.offset)
    deleted += Math.max(0, state.start - past.offset)
  }
  const changes = findChanges(broker, current, wanted, position)
  const replaced = changes.filter(({ from }) => from !== undefined).length
  if (replaced > 0 && !operation.replaceOffsets) {
    throw new LogloomError(
      'CONFLICT',
      `group ${group} has other offsets in ${pluralize(replaced, 'partition')}`,
      { group },
      { hint: `add --replace-offsets, or keep both with --rename ${group}=NAME` },
    )
  }
  if (changes.length > 0) await requireIdle(context, group)
  if (changes.length > 0 && !isDryRun) {
    const { principal } = operation
    const note: EventNote = { kind: 'resetGroup', ...(principal !== undefined && { principal }) }
    const event = replaced > 0 ? note : undefined
    await attempt.retry(() => store(context, { group, isShare, event }, changes))
  }
  return { changed: changes.length, deleted, skipped: [...skipped] }
}

/** The partition of then, or a restored copy that has the records below the offset. */
function findPartition(broker: StateView, past: PastOffset): PartitionState | undefined {
  const topic = broker.topicByName(past.topic)
  const state = topic?.partitions[past.partition]
  if (topic === undefined || state === undefined || past.offset > state.next) return undefined
  if (topic.id === past.topicId) return state
  if (topic.restore === undefined || topic.createdAt !== past.createdAt) return undefined
  const restoredAt = createdLsn(topic) + 1
  if (past.partition >= epochAt(topic, restoredAt).partitions) return undefined
  return past.offset <= broker.past(topic.id, past.partition, restoredAt).end ? state : undefined
}

/** Topics that were created after `position` keep their offsets. */
function findChanges(
  broker: StateView,
  current: ReadonlyMap<PartitionState, number>,
  wanted: ReadonlyMap<PartitionState, number>,
  position: number,
): readonly Change[] {
  const changes: Change[] = [...wanted].map(([state, to]) => ({
    state,
    from: current.get(state),
    to,
  }))
  const topicsRead = new Set(changes.map(({ state }) => state.topicId))
  for (const [state, from] of current) {
    const topic = broker.topicById(state.topicId)
    if (wanted.has(state) || topic === undefined || createdLsn(topic) >= position) continue
    // All records of an added partition are later than the moment.
    const isAdded =
      topicsRead.has(topic.id) && state.partition >= epochAt(topic, position).partitions
    changes.push({ state, from, to: isAdded ? state.start : undefined })
  }
  return changes.filter(({ from, to }) => from !== to)
}

function createdLsn({ epochs }: TopicState): number {
  return epochs[0]?.lsn ?? 0
}

function currentOffsets(broker: StateView, name: string): ReadonlyMap<PartitionState, number> {
  const offsets = new Map<PartitionState, number>()
  const add = (topicId: number, partition: number, offset: number): void => {
    const state = broker.topicById(topicId)?.partitions[partition]
    if (state !== undefined && offset >= 0) offsets.set(state, offset)
  }
  for (const [topicId, ofTopic] of broker.group(name)?.offsets ?? [])
    for (const [partition, { offset }] of ofTopic) add(topicId, partition, offset)
  for (const { topicId, partition, start } of broker.shareGroup(name)?.partitions.values() ?? [])
    add(topicId, partition, start)
  return offsets
}

async function store(
  context: GroupContext & ClusterContext,
  { group, isShare, event }: { group: string; isShare: boolean; event: EventNote | undefined },
  changes: readonly Change[],
): Promise<void> {
  const offsets = changes.flatMap(({ state, to }) =>
    to === undefined ? [] : [[state.topicId, state.partition, to] as const],
  )
  const unset = changes
    .filter(({ to }) => to === undefined)
    .map(({ state }) => [state.topicId, state.partition] as const)
  const reset = { type: 'resetOffsets', group, offsets, ...(event && { event }) } as const
  if (!isShare) {
    await proposeOrThrow(context, { ...reset, unset })
    return
  }
  for (const topicId of new Set(offsets.map(([id]) => id)))
    await openReservedGroup(context, group, topicId)
  await proposeOrThrow(context, reset)
  // A share group has all partitions of a topic, or none.
  const topics = [...new Set(unset.map(([id]) => id))]
  if (topics.length > 0)
    await proposeOrThrow(context, { type: 'deleteShareOffsets', group, topics })
}

/** Apply checks this too, but a dry run must find it. */
export async function requireIdle(
  context: GroupContext & ClusterContext,
  name: string,
): Promise<void> {
  await requireNoShareConsumers(context, name)
  const group = context.broker.group(name)
  const members = group === undefined ? 0 : memberCount(group)
  if (members === 0) return
  throw new LogloomError('GROUP_NOT_EMPTY', `group ${name} has ${pluralize(members, 'member')}`, {
    group: name,
  })
}
