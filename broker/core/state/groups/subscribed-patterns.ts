// The patterns that groups subscribe to, and the topics that match each. A name is matched once per pattern, when the
// topic or the pattern is new, so the cost does not grow with the number of members or rebalances.

import type { TopicState } from '../topics/topics.ts'
import { matchesPattern } from './pattern.ts'

/** Maximum distinct patterns in the cluster. Each is matched against every new topic. */
export const patternsMax = 500

interface PatternEntry<G> {
  readonly groups: Set<G>
  /** Matching topics; undefined until first needed. */
  topicIds: Set<number> | undefined
}

export class SubscribedPatterns<G = unknown> {
  private readonly byPattern = new Map<string, PatternEntry<G>>()
  private readonly isExcluded: (topic: TopicState) => boolean

  /** When `isExcluded` changes for a topic, the caller reports the topic as deleted or created. */
  constructor(isExcluded: (topic: TopicState) => boolean) {
    this.isExcluded = isExcluded
  }

  /** Whether the pattern is already subscribed to, or the limit allows another one. */
  canSubscribe(pattern: string): boolean {
    return this.byPattern.has(pattern) || this.byPattern.size < patternsMax
  }

  subscribe(pattern: string, group: G): void {
    const known = this.byPattern.get(pattern)
    if (known === undefined)
      this.byPattern.set(pattern, { groups: new Set([group]), topicIds: undefined })
    else known.groups.add(group)
  }

  unsubscribe(pattern: string, group: G): void {
    const known = this.byPattern.get(pattern)
    known?.groups.delete(group)
    if (known?.groups.size === 0) this.byPattern.delete(pattern)
  }

  /** Ids of the existing topics that match the pattern. */
  matchingTopics(pattern: string, topics: Iterable<TopicState>): ReadonlySet<number> {
    const entry = this.byPattern.get(pattern)
    if (entry?.topicIds !== undefined) return entry.topicIds
    const topicIds = new Set<number>()
    for (const topic of topics)
      if (!this.isExcluded(topic) && matchesPattern(pattern, topic.name)) topicIds.add(topic.id)
    if (entry !== undefined) entry.topicIds = topicIds
    return topicIds
  }

  /** The subscriptions of groups to the patterns that match this name. */
  countSubscribers(name: string): number {
    let count = 0
    for (const [pattern, { groups }] of this.byPattern)
      if (matchesPattern(pattern, name)) count += groups.size
    return count
  }

  /** Adds a new topic. @returns the groups that subscribe to it by a pattern */
  topicCreated(topic: TopicState): Set<G> {
    const { id, name } = topic
    const groups = new Set<G>()
    if (this.isExcluded(topic)) return groups
    for (const [pattern, entry] of this.byPattern) {
      if (!matchesPattern(pattern, name)) continue
      entry.topicIds?.add(id)
      for (const group of entry.groups) groups.add(group)
    }
    return groups
  }

  topicDeleted(topicId: number): void {
    for (const { topicIds } of this.byPattern.values()) topicIds?.delete(topicId)
  }
}
