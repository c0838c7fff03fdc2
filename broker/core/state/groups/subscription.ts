// A member's subscription: topic names, a pattern, or both.

import type { TopicRegistry } from '../topics/topic-registry.ts'
import type { Member } from './group.ts'
import type { SubscribedPatterns } from './subscribed-patterns.ts'

export type Subscription = Pick<Member, 'topics' | 'pattern'>

/** Ids of the existing topics that the subscription covers. */
export function topicsOf(
  { topics: names, pattern }: Subscription,
  topics: TopicRegistry,
  patterns: SubscribedPatterns,
): ReadonlySet<number> {
  const found = new Set<number>()
  for (const name of names) {
    const topic = topics.byName.get(name)
    if (topic !== undefined) found.add(topic.id)
  }
  if (pattern === undefined) return found
  const matching = patterns.matchingTopics(pattern, topics.byName.values())
  if (found.size === 0) return matching
  for (const id of matching) found.add(id)
  return found
}

/** Equal for members with the same subscription. Neither names nor patterns contain a line feed. */
export function subscriptionKey({ topics, pattern }: Subscription): string {
  return `${topics.join('\n')}\n\n${pattern ?? ''}`
}
