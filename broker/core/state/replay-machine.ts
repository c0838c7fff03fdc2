// Creates the replay topics of groups (topics/replay-topics.ts), and decides how far they may be trimmed. Runs inside
// apply.

import { type ApplyContext, done, limitReached, type Outcome, rejected } from './decisions.ts'
import { committed } from './groups/group.ts'
import type { GroupMachine } from './groups/group-machine.ts'
import { topicPartitionKey } from './share/share-group.ts'
import type { ShareMachine } from './share/share-machine.ts'
import type { StateHash } from './state-hash.ts'
import { findReplayTopics } from './topics/replay-topics.ts'
import type { TopicRegistry } from './topics/topic-registry.ts'
import { partitionsMax, type TopicState } from './topics/topics.ts'

export interface ReplayDependencies {
  readonly topics: TopicRegistry
  readonly groups: GroupMachine
  readonly shares: ShareMachine
  readonly hash: StateHash
}

/** Retention deletes each record as soon as the trim limit allows it. */
const config = { 'retention.ms': '0', 'cleanup.policy': 'delete' }

export class ReplayMachine {
  private readonly deps: ReplayDependencies

  constructor(deps: ReplayDependencies) {
    this.deps = deps
  }

  /** The replay topics of a consumer group or a share group, by the name of their source. */
  topicsOf(name: string): ReadonlyMap<string, TopicState> {
    const { groups, shares, topics } = this.deps
    const ids =
      groups.registry.byName.get(name)?.offsets.keys() ?? shares.registry.byName.get(name)?.topics
    return findReplayTopics(topics, ids ?? [])
  }

  /** Gives the group a replay topic with as many partitions as `source`, and postpones the group's expiry. */
  open(name: string, source: TopicState, { time, effectLsn }: ApplyContext): Outcome {
    const { groups, hash, shares, topics } = this.deps
    const group = groups.registry.byName.get(name)
    if (group === undefined && !shares.has(name))
      return rejected('UNKNOWN_GROUP', `group ${name} does not exist`, { group: name })
    const known = this.topicsOf(name).get(source.name)
    const [before, after] = [known?.partitions.length ?? 0, source.partitions.length]
    const count = topics.partitionCount + after - before
    if (count > partitionsMax)
      return limitReached('partitions', partitionsMax, 'partitionsMax', count - 1)
    const topic = known ?? topics.create(this.unusedName(source), after, config, time, effectLsn)
    if (topic.partitions.length < after) topics.addPartitions(topic, after, effectLsn)
    hash.number(topic.id)
    hash.number(topic.partitions.length)
    if (group === undefined) shares.addReplayTopic(name, topic, time)
    else groups.addReplayTopic(group, topic, time)
    return done
  }

  /** The first offset that the topic's group has not finished. A restore can leave a topic without a group. */
  trimLimit(topic: TopicState, partition: number): number {
    const { groups, shares } = this.deps
    const key = topicPartitionKey(topic.id, partition)
    const [group] = groups.registry.onTopic(topic)
    if (group !== undefined) return committed(group, topic.id, partition)?.offset ?? 0
    const [share] = shares.registry.onTopic(topic.id)
    return share === undefined ? Infinity : (share.partitions.get(key)?.start ?? 0)
  }

  /** A restored topic has the number that it got in another log. */
  private unusedName({ name }: TopicState): string {
    const { topics } = this.deps
    let number = topics.nextTopicId
    while (topics.internal.has(`${name}/replay.${number}`)) number++
    return `${name}/replay.${number}`
  }
}
