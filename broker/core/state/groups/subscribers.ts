// Which topics the members of a consumer group read now, whichever protocol they use.

import type { TopicState } from '../topics/topics.ts'
import type { ClassicArrangement } from './classic.ts'
import { readAssignment, readSubscription } from './consumer-protocol.ts'
import type { Group } from './group.ts'

const classicTopics = new WeakMap<ClassicArrangement, ReadonlySet<string>>()

/** Whether a member has partitions of the topic, or subscribes to it with Kafka's classic protocol. */
export function hasSubscriber({ holdings, classic }: Group, { id, name }: TopicState): boolean {
  if (holdings.hasTopic(id)) return true
  return classic !== undefined && classicTopics.getOrInsertComputed(classic, topicsOf).has(name)
}

/** Whether the group has members, and the broker knows their topics. It does not for those of Kafka Connect. */
export function hasKnownSubscribers({ members, classic }: Group): boolean {
  return members.size > 0 || (classic?.protocolType === 'consumer' && classic.members.size > 0)
}

/** An assignor may also assign topics that no member has named, as that of Kafka Streams does. */
function topicsOf({ members }: ClassicArrangement): ReadonlySet<string> {
  return new Set(
    members
      .values()
      .flatMap(({ subscription, assignment }) => [
        ...readSubscription(subscription),
        ...readAssignment(assignment).map(({ topic }) => topic),
      ]),
  )
}
