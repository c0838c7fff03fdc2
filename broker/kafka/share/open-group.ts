// Creates share groups and adds topics to them for Kafka's consumers. As in Kafka, the first heartbeat creates the
// group, and the first fetch of a topic decides where the group starts in it.
//
// The group keeps the delivery limit and the dead records that SDK workers have configured.

import { allSliced } from '../../../wire/async/time-slice.ts'
import { deliveryCountLimitDefault } from '../../core/state/groups/group-configs.ts'
import type { ShareCommand } from '../../core/state/share/commands.ts'
import type { ShareGroup } from '../../core/state/share/share-group.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { HandlerContext } from '../../service/context.ts'
import { groupSettings } from '../../service/groups/group-config.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { ApiError, kafkaError } from '../errors.ts'

type Start = Pick<ShareCommand & { type: 'openShareGroup' }, 'offsets' | 'reset' | 'topics'>

/** Returns the group, after creating it if necessary. @throws ApiError if the name is a consumer group's */
export async function createShareGroup(context: HandlerContext, name: string): Promise<ShareGroup> {
  const { broker } = context
  if (broker.shareGroup(name) === undefined && broker.group(name) === undefined)
    await open(context, name, { topics: [], reset: 'latest' })
  const group = broker.shareGroup(name)
  if (group !== undefined) return group
  throw new ApiError(kafkaError.groupIdNotFound, `Group ${name} is not a share group.`)
}

/** Subscribes the group to topics, starting where its `share.auto.offset.reset` says. */
export async function addTopics(
  context: HandlerContext,
  name: string,
  topics: readonly TopicState[],
): Promise<void> {
  const { broker } = context
  const { autoOffsetReset: reset } = groupSettings(context, name)
  if (typeof reset === 'string')
    return open(context, name, { topics: topics.map(({ id }) => id), reset })
  const timestamp = Math.max(0, broker.now - reset.durationMs)
  for (const { id, partitions } of topics) {
    const offsets = await allSliced(partitions, async ({ partition }) =>
      broker.offsetAt(id, partition, { timestamp }),
    )
    await open(context, name, { topics: [id], reset: 'earliest', offsets })
  }
}

async function open(context: HandlerContext, name: string, start: Start): Promise<void> {
  const { broker } = context
  const group = broker.shareGroup(name)
  await proposeOrThrow(context, {
    type: 'openShareGroup',
    group: name,
    ...start,
    deliveryCountLimit: group?.deliveryCountLimit ?? deliveryCountLimitDefault,
    keepsDead: group?.keepsDead ?? false,
    // An SDK worker may open the group concurrently.
    keepsRules: true,
  })
}
