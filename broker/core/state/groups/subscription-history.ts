// What a group has subscribed to, which outlives its members. When a group first subscribes, it stores a start offset
// for each partition that exists. So a covered topic without offsets is newer than the subscription, and the group must
// read all of it.

import { isUnnamedDeadLetterTopic } from '../../../../wire/dead-letters.ts'
import { topicsPerMemberMax } from '../group-limits.ts'
import { matchesPattern } from './pattern.ts'

/** The latest entry of each list is last. */
export interface SubscriptionHistory {
  readonly topics: readonly string[]
  readonly patterns: readonly string[]
  /** The topics that the latest member does not read although its pattern may match them: its dead-letter topics. */
  readonly excluded: readonly string[]
}

export const rememberedTopicsMax = 2 * topicsPerMemberMax
export const rememberedPatternsMax = 16

export const emptyHistory: SubscriptionHistory = { topics: [], patterns: [], excluded: [] }

export function covers({ topics, patterns }: SubscriptionHistory, name: string): boolean {
  return topics.includes(name) || patterns.some(pattern => matchesPattern(pattern, name))
}

/** Whether the members leave this topic unread although it matches their pattern. */
export function excludes(
  { topics, patterns, excluded }: SubscriptionHistory,
  name: string,
): boolean {
  return excluded.includes(name) || isUnnamedDeadLetterTopic(name, topics, patterns)
}

export function withSubscription(
  history: SubscriptionHistory,
  { topics, pattern }: { readonly topics: readonly string[]; readonly pattern: string | undefined },
  excluded: readonly string[],
): SubscriptionHistory {
  return {
    topics: withLatest(history.topics, topics, rememberedTopicsMax),
    patterns: withLatest(history.patterns, pattern ? [pattern] : [], rememberedPatternsMax),
    excluded,
  }
}

/**
 * For a topic whose offsets were deleted on purpose, so that it starts at `autoOffsetReset` again. A pattern stays, and
 * then starts the topic at its beginning, because the pattern's other new topics must not be skipped.
 */
export function withoutTopic(history: SubscriptionHistory, name: string): SubscriptionHistory {
  return { ...history, topics: history.topics.filter(each => each !== name) }
}

/** Moves `latest` to the end of the list, and drops the oldest entries beyond `max`. */
export function withLatest(
  list: readonly string[],
  latest: readonly string[],
  max: number,
): readonly string[] {
  return [...new Set(list).difference(new Set(latest)), ...latest].slice(-max)
}
