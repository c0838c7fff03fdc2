// `restoreOffsets` (protocol.md 13.6): gives a group its offsets of a past moment, in topics that exist now.

import { LogloomError } from '../../../wire/errors.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import type { StateView } from '../../core/api.ts'
import type { PastOffset } from '../../core/snapshot/past-snapshot.ts'
import { wrongGroupKind } from '../../core/state/decisions.ts'
import { memberCount } from '../../core/state/groups/classic.ts'
import { committed } from '../../core/state/groups/group.ts'
import { topicPartitionKey } from '../../core/state/share/share-group.ts'
import type { PartitionState } from '../../core/state/topics/topics.ts'
import type { OpHandler } from '../context.ts'
import { checkStoredGroupName } from '../groups/groups.ts'
import { proposeOrThrow, rejectionError } from '../propose.ts'
import { openReservedGroup } from '../share/reserved-group.ts'
import { requireNoShareConsumers } from '../share/share-members.ts'
import { eventBy } from './event-note.ts'

export const restoreOffsets: OpHandler<'restoreOffsets'> = async (context, request, caller) => {
  const { broker } = context
  const { isShare = false, replace = false, dryRun = false } = request
  const group = checkStoredGroupName(context, request.group)
  await broker.fresh()
  if ((isShare ? broker.group(group) : broker.shareGroup(group)) !== undefined)
    throw rejectionError(wrongGroupKind(group, isShare ? 'consumer' : 'share'))
  const resets = request.offsets.map(past => {
    const state = findPartition(broker, past)
    // A group below the start reports the records that it has missed.
    const to = isShare ? Math.max(past.offset, state.start) : past.offset
    return { past, state, from: currentOffset(broker, group, state), to }
  })
  const changed = resets.filter(({ from, to }) => from !== to)
  const replaced = changed.filter(({ from }) => from !== undefined).length
  if (replaced > 0 && !replace) {
    throw new LogloomError(
      'CONFLICT',
      `group ${group} has other offsets in ${pluralize(replaced, 'partition')}`,
      { group },
      { hint: `add --replace-offsets, or keep both with --rename ${group}=NAME` },
    )
  }
  if (changed.length > 0) await requireIdle(context, group)
  if (changed.length > 0 && !dryRun) {
    const topicIds = new Set(isShare ? changed.map(({ state }) => state.topicId) : [])
    for (const topicId of topicIds) await openReservedGroup(context, group, topicId)
    const offsets = changed.map(({ state, to }) => [state.topicId, state.partition, to] as const)
    const event = eventBy(caller, 'resetGroup')
    await proposeOrThrow(context, { type: 'resetOffsets', group, offsets, event })
  }
  const deleted = resets.reduce(
    (sum, { past, state }) => sum + Math.max(0, state.start - past.offset),
    0,
  )
  return { partitions: resets.length, changed: changed.length, deleted }
}

/** The topic must be the one of then, or one that a restore has brought back. @throws UNKNOWN_TOPIC */
function findPartition(
  broker: StateView,
  { topic: name, topicId, partition, offset }: PastOffset,
): PartitionState {
  const topic = broker.topicByName(name)
  const state = topic?.partitions[partition]
  const isSame = topic?.id === topicId || topic?.restore?.past !== undefined
  if (state !== undefined && isSame && offset <= state.next) return state
  throw new LogloomError(
    'UNKNOWN_TOPIC',
    `topic ${name} no longer has the records that the offsets refer to`,
    { topic: name, autoCreate: false },
    { hint: `restore it together with the group: add --topic ${name}` },
  )
}

function currentOffset(
  broker: StateView,
  name: string,
  { topicId, partition }: PartitionState,
): number | undefined {
  const group = broker.group(name)
  if (group !== undefined) return committed(group, topicId, partition)?.offset
  return broker.shareGroup(name)?.partitions.get(topicPartitionKey(topicId, partition))?.start
}

/** Apply checks this too, but a dry run must find it. */
async function requireIdle(
  context: Parameters<typeof restoreOffsets>[0],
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
