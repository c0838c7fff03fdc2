// One handle's knowledge of a topic: its id, and the leaders of its partitions. The id never changes, so a topic that
// was deleted and created again is lost rather than empty.

import { CoalescedTask } from '../block/coalesced-task.ts'
import { LogletLostError } from '../contract.ts'
import { majority } from '../majority.ts'
import { topicExists } from './admin.ts'
import type { KafkaCluster, TopicMetadata } from './cluster.ts'
import { checked, codeOf, KafkaError } from './errors.ts'

export type PartitionState = TopicMetadata['partitions'][number]

export class Topic {
  readonly cluster: KafkaCluster
  readonly name: string
  /** Empty until the first `refresh`. */
  id = ''
  readonly partitions: PartitionState[] = []
  private refreshedAt = Number.NEGATIVE_INFINITY
  private readonly refreshing = new CoalescedTask(() => this.load())

  constructor(cluster: KafkaCluster, name: string) {
    this.cluster = cluster
    this.name = name
  }

  /** Reloads the leaders, unless that was done within `ageMsMax`. @throws {LogletLostError} */
  async refresh(ageMsMax = 0): Promise<void> {
    const now = this.cluster.clock.now()
    if (now - this.refreshedAt < ageMsMax) return
    this.refreshedAt = now
    await this.refreshing.run()
  }

  /**
   * Resolves if no leader after `leader` had committed a write when the call began. A deposed leader does not know
   * that it is, and reports a stale end offset without an error.
   *
   * This is a quorum read. A commit needs `min.insync.replicas` replicas that follow the new leader, and a node's
   * metadata has the new leader epoch before it follows. So any set of replicas that is too large to avoid all of them
   * includes one that reports that epoch.
   * @throws {KafkaError} otherwise, or if too few replicas respond
   */
  confirmLeader({ index, leaderEpoch, replicaNodes }: PartitionState): Promise<void> {
    const { cluster, name } = this
    const inSyncMin = Math.min(majority(cluster.address.replicas), replicaNodes.length)
    let missing = replicaNodes.length - inSyncMin + 1
    let failuresLeft = inSyncMin
    const epochAt = async (nodeId: number): Promise<number> => {
      const { topics } = await cluster.metadataFrom(cluster.connectionTo(nodeId, 'metadata'), [
        name,
      ])
      const { partitions } = this.merge(checked(`the topic ${name}`, topics[0]))
      return partitions.find(each => each.index === index)?.leaderEpoch ?? Number.POSITIVE_INFINITY
    }
    return new Promise((resolve, reject) => {
      for (const nodeId of replicaNodes)
        epochAt(nodeId).then(
          epoch => {
            if (epoch > leaderEpoch) reject(new KafkaError(`${name}-${index} has a new leader`))
            else if (--missing === 0) resolve()
          },
          (error: Error) => {
            if (--failuresLeft === 0 || error instanceof LogletLostError) reject(error)
          },
        )
    })
  }

  private async load(): Promise<void> {
    const { cluster, name } = this
    const [topic] = (await cluster.metadata([name])).topics
    const isUnknown = topic?.errorCode === codeOf('UNKNOWN_TOPIC_OR_PARTITION')
    if (isUnknown && !(await topicExists(cluster, name)))
      throw new LogletLostError(`the topic ${name} does not exist on ${cluster.name}`, 'unknown')
    this.merge(checked(`the topic ${name}`, topic))
  }

  private merge(topic: TopicMetadata): TopicMetadata {
    this.id ||= topic.topicId
    if (topic.topicId !== this.id)
      throw new LogletLostError(
        `the topic ${this.name} on ${this.cluster.name} was deleted and created again`,
        'unknown',
      )
    for (const state of topic.partitions)
      if (state.leaderEpoch >= (this.partitions[state.index]?.leaderEpoch ?? -1))
        this.partitions[state.index] = state
    return topic
  }
}
