// Creates the share group whose name an application has reserved, for a change that precedes its first member.

import { deliveryCountLimitDefault } from '../../core/state/groups/group-configs.ts'
import type { ApplicationContext } from '../application-context.ts'
import { proposeOrThrow } from '../propose.ts'

/** Makes the group read the topic from its first record, unless it reads it already. Members set the group's rules. */
export async function openReservedGroup(
  context: ApplicationContext,
  group: string,
  topicId: number,
): Promise<void> {
  if (context.broker.shareGroup(group)?.topics.has(topicId) === true) return
  await proposeOrThrow(context, {
    type: 'openShareGroup',
    group,
    topics: [topicId],
    reset: 'earliest',
    deliveryCountLimit: deliveryCountLimitDefault,
    keepsDead: false,
    keepsRules: true,
  })
}
