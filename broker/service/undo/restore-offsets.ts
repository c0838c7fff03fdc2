// `restoreOffsets` (protocol.md 13.6): gives a group its offsets of a past moment, in topics that exist now.

import { LogloomError } from '../../../wire/errors.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import type { StateView } from '../../core/api.ts'
import type { PastOffset } from '../../core/snapshot/past-snapshot.ts'
import { wrongGroupKind } from '../../core/state/decisions.ts'
import { memberCount } from '../../core/state/groups/classic.ts'
import { epochAt } from '../../core/state/topics/past.ts'
import type { PartitionState, TopicState } from '../../core/state/topics/topics.ts'
import type { EventNote } from '../../core/state/undo/commands.ts'
import type { ClusterContext, GroupContext, OpHandler } from '../context.ts'
import { checkStoredGroupName } from '../groups/groups.ts'
import { proposeOrThrow, rejectionError } from '../propose.ts'
import { openReservedGroup } from '../share/reserved-group.ts'
import { requireNoShareConsumers } from '../share/share-members.ts'
import { eventBy } from './event-note.ts'

interface Change {
  readonly state: PartitionState
  readonly from: number | undefined
  /** Undefined if the group had no offset. */
  readonly to: number | undefined
}

export const restoreOffsets: OpHandler<'restoreOffsets', GroupContext & ClusterContext> = async (
  context,
  request,
  caller,
) => {
  const { broker } = context
  const { isShare = false, position = 0, replace = false, dryRun = false } = request
  const group = checkStoredGroupName(context, request.group)
  await broker.fresh()
  if ((isShare ? broker.group(group) : broker.shareGroup(group)) !== undefined)
    throw rejectionError(wrongGroupKind(group, isShare ? 'consumer' : 'share'))
  const current = currentOffsets(broker, group)
  const wanted = new Map<PartitionState, number>()
  const skipped = new Set<string>()
  let deleted = 0
  for (const past of request.offsets) {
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
  if (replaced > 0 && !replace) {
    throw new LogloomError(
      'CONFLICT',
      `group ${group} has other offsets in ${pluralize(replaced, 'partition')}`,
      { group },
      { hint: `add --replace-offsets, or keep both with --rename ${group}=NAME` },
    )
  }
  if (changes.length > 0) await requireIdle(context, group)
  if (changes.length > 0 && !dryRun) {
    const event = replaced > 0 ? eventBy(caller, 'resetGroup') : undefined
    await store(context, { group, isShare, event }, changes)
  }
  return { partitions: wanted.size, changed: changes.length, deleted, skipped: [...skipped] }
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
async function requireIdle(context: GroupContext & ClusterContext, name: string): Promise<void> {
  await requireNoShareConsumers(context, name)
  const group = context.broker.group(name)
  const members = group === undefined ? 0 : memberCount(group)
  if (members === 0) return
  throw new LogloomError('GROUP_NOT_EMPTY', `group ${name} has ${pluralize(members, 'member')}`, {
    group: name,
  })
}
