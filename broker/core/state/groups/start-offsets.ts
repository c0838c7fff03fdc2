// Stores where an SDK group starts in each partition, in the entry that gives the group that partition. A start that
// was resolved later, or again after a restart, would skip the records in between. Runs inside apply.

import type { StateHash } from '../state-hash.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import { lastStableOffset, type PartitionState, type TopicState } from '../topics/topics.ts'
import type { BalancedGroup } from './balance.ts'
import type { StartRule } from './commands.ts'
import { committed } from './group.ts'
import type { GroupRegistry } from './registry.ts'
import { type Subscription, topicsOf } from './subscription.ts'
import { covers, emptyHistory, excludes, withSubscription } from './subscription-history.ts'

type StartOf = (partition: PartitionState) => number

const startRules: Readonly<Record<StartRule['reset'], StartOf | undefined>> = {
  earliest: ({ start }) => start,
  latest: lastStableOffset,
  error: undefined,
}

/** If the first records are gone, the group must learn of that. A restored topic may never have had them. */
export function beginningOf({ firstOffset }: TopicRegistry, { restore }: TopicState): StartOf {
  return restore === undefined && firstOffset === 0 ? () => 0 : ({ start }) => start
}

export class StartOffsets {
  private readonly registry: GroupRegistry
  private readonly topics: TopicRegistry
  private readonly hash: StateHash

  constructor(registry: GroupRegistry, topics: TopicRegistry, hash: StateHash) {
    this.registry = registry
    this.topics = topics
    this.hash = hash
  }

  /** For a member that has joined. @returns the topics in which the group has new offsets */
  subscribe(
    group: BalancedGroup,
    subscription: Subscription,
    { reset, excluded }: StartRule,
    time: number,
  ): readonly TopicState[] {
    const history = group.history ?? emptyHistory
    const extended = withSubscription(history, subscription, excluded)
    const started: TopicState[] = []
    let isComplete = true
    for (const id of topicsOf(subscription, this.topics, this.registry.patterns)) {
      const topic = this.topics.byId.get(id) as TopicState
      if (group.offsets.get(id)?.size === topic.partitions.length) continue
      if (excludes(extended, topic.name)) continue
      const startOf = covers(history, topic.name)
        ? beginningOf(this.topics, topic)
        : startRules[reset]
      if (startOf === undefined) isComplete = false
      else {
        this.store(group, topic, startOf, time)
        started.push(topic)
      }
    }
    // A subscription counts only once it has all its offsets, or the next join would take its topics for new ones.
    group.history = isComplete ? extended : history
    // Brokers find the matches of a pattern in different orders.
    for (const { id } of started.sort((a, b) => a.id - b.id)) this.hashOffsets(group, id)
    return started
  }

  /** For a new topic to which a member of the group subscribes. */
  topicCreated(group: BalancedGroup, topic: TopicState, time: number): void {
    if (group.history === undefined || excludes(group.history, topic.name)) return
    this.store(group, topic, beginningOf(this.topics, topic), time)
    this.hashOffsets(group, topic.id)
  }

  /** The same for a restored topic, whichever clients the group has. */
  topicRestored(group: BalancedGroup, topic: TopicState, time: number): void {
    if (group.history !== undefined) return
    this.store(group, topic, ({ start }) => start, time)
    this.hashOffsets(group, topic.id)
  }

  private store(group: BalancedGroup, topic: TopicState, startOf: StartOf, time: number): void {
    if (group.offsets.size === 0) group.hasOnlyStarts = true
    const missing = topic.partitions.filter(
      ({ partition }) => committed(group, topic.id, partition) === undefined,
    )
    for (const [offset, states] of Map.groupBy(missing, startOf)) {
      const partitions = states.map(({ partition }) => partition)
      this.registry.commitAll(group, topic.id, partitions, {
        offset,
        metadata: '',
        committedAt: time,
      })
    }
    this.registry.changed(group)
  }

  private hashOffsets(group: BalancedGroup, topicId: number): void {
    this.hash.number(topicId)
    for (const { partition } of this.topics.byId.get(topicId)?.partitions ?? [])
      this.hash.number(committed(group, topicId, partition)?.offset ?? -1)
  }
}
