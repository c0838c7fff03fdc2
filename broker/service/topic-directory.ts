// Looks up topics by name. A topic is reported missing only after catching up with the log, so the result is never
// stale. A missing topic is auto-created if the settings and the request allow it; concurrent requests share one
// creation.

import { LogloomError } from '../../wire/errors.ts'
import { checkTopicName, isReplayTopicName, isReservedTopicName } from '../../wire/topic-name.ts'
import type { BrokerCore } from '../core/api.ts'
import type { Settings } from '../core/config/settings.ts'
import { partitionOf } from '../core/engine/read/reader.ts'
import { withoutStack } from '../core/host/without-stack.ts'
import type { Access } from '../core/security/authorizer.ts'
import type { Principal } from '../core/security/principal.ts'
import type { PartitionState, TopicIdPartition, TopicState } from '../core/state/topics/topics.ts'
import { checkTopicQuota, ownership, type QuotaOf } from './admin/topic-quota.ts'

/** A caller that may auto-create topics. */
export interface Creator {
  readonly principal: Principal
  readonly access: Access | undefined
}

/** Catches up with the log, so that all earlier changes are applied. */
export type CatchUp = () => Promise<void>

export class TopicDirectory {
  private readonly broker: BrokerCore
  private readonly settings: Settings
  private readonly quotaOf: QuotaOf
  private readonly creating = new Map<string, Promise<TopicState>>()

  constructor(broker: BrokerCore, settings: Settings, quotaOf: QuotaOf) {
    this.broker = broker
    this.settings = settings
    this.quotaOf = quotaOf
  }

  /**
   * Finds a topic, catching up with the log if necessary. A missing topic is auto-created only for a `creator`. `fresh`
   * overrides the catch-up, so that several lookups can share one.
   * @throws INVALID_TOPIC_NAME, UNKNOWN_TOPIC, AUTHORIZATION_FAILED, QUOTA_EXCEEDED
   */
  find(
    name: string,
    creator?: Creator,
    fresh: CatchUp = this.fresh,
  ): TopicState | Promise<TopicState> {
    return this.broker.topicByName(name) ?? this.findOrCreate(name, creator, fresh)
  }

  /** Like {@link find}, but also finds a replay topic. It is for what group members read, commit and acknowledge. */
  async findConsumed(name: string, fresh: CatchUp = this.fresh): Promise<TopicState> {
    if (!isReplayTopicName(name)) {
      checkTopicName(name)
      return this.find(name, undefined, fresh)
    }
    if (this.broker.internalTopic(name) === undefined) await fresh()
    const topic = this.broker.internalTopic(name)
    if (topic !== undefined) return topic
    throw new LogloomError('UNKNOWN_TOPIC', `topic ${name} does not exist`, { topic: name })
  }

  /** @throws UNKNOWN_PARTITION */
  partition(topic: TopicState, partition: number): PartitionState {
    return partitionOf(topic, partition)
  }

  /** Like {@link partition}, but catches up first if it is missing, because partitions may have been added. */
  findPartition(
    topic: TopicState,
    partition: number,
    fresh: CatchUp = this.fresh,
  ): PartitionState | Promise<PartitionState> {
    return topic.partitions[partition] ?? this.partitionAfterCatchUp(topic, partition, fresh)
  }

  /**
   * Like {@link findPartition}, for a batch whose client has assumed a partition count. A recovery can lower the count.
   * @throws STALE_PARTITIONS instead of UNKNOWN_PARTITION in that case, so that the client partitions again
   */
  findMappedPartition(
    topic: TopicState,
    partition: number,
    assumed = 0,
  ): TopicIdPartition | Promise<TopicIdPartition> {
    const state = topic.partitions[partition]
    if (state !== undefined || partition >= assumed)
      return state ?? this.findPartition(topic, partition)
    return this.fresh().then(() => {
      const found = topic.partitions[partition]
      if (found !== undefined) return found
      // The batch may be a retry of one that the replaced topic has stored. Only apply can tell.
      if (topic.restore?.past?.lanesOf !== undefined) return { topicId: topic.id, partition }
      const {
        name,
        partitions: { length: partitions },
      } = topic
      const message = `${name} has ${partitions} partitions, but the request assumed ${assumed}`
      throw new LogloomError('STALE_PARTITIONS', message, {
        topic: name,
        partitions,
        actual: assumed,
      })
    })
  }

  private readonly fresh: CatchUp = () => this.broker.fresh()

  private async partitionAfterCatchUp(
    topic: TopicState,
    partition: number,
    fresh: CatchUp,
  ): Promise<PartitionState> {
    await fresh()
    return withoutStack(() => partitionOf(topic, partition))
  }

  private async findOrCreate(
    name: string,
    creator: Creator | undefined,
    fresh: CatchUp,
  ): Promise<TopicState> {
    checkTopicName(name)
    const autoCreate = this.settings.autoCreateTopicsEnable
    const access = creator?.access
    const create = creator !== undefined && !isReservedTopicName(name)
    const mayCreate = access === undefined || access.mayCreate(name)
    if (create && autoCreate && mayCreate) return this.create(name, creator.principal)
    await fresh()
    const topic = this.broker.topicByName(name)
    if (topic !== undefined) return topic
    if (create && autoCreate) access?.requireCreate(name)
    const hint = 'create the topic, or start the broker with --auto-create-topics-enable true'
    // Skip the stack trace, because a request may name many missing topics.
    throw withoutStack(
      () =>
        new LogloomError(
          'UNKNOWN_TOPIC',
          `topic ${name} does not exist`,
          { topic: name, autoCreate },
          create && !autoCreate ? { hint } : {},
        ),
    )
  }

  private create(name: string, principal: Principal): Promise<TopicState> {
    return this.creating.getOrInsertComputed(name, () =>
      this.createNow(name, principal).finally(() => this.creating.delete(name)),
    )
  }

  private async createNow(name: string, principal: Principal): Promise<TopicState> {
    const partitions = this.settings.numPartitions
    checkTopicQuota(this.broker, this.quotaOf, principal.name, { topics: 1, partitions })
    const decision = await this.broker.propose({
      type: 'createTopic',
      topic: name,
      partitions,
      config: ownership(principal),
      ifNotExists: true,
    })
    if (!decision.ok) throw new LogloomError(decision.code, decision.message, decision.details)
    const topic = this.broker.topicByName(name)
    if (topic !== undefined) return topic
    throw new LogloomError('UNKNOWN_TOPIC', `topic ${name} was deleted right after its creation`, {
      topic: name,
      autoCreate: true,
    })
  }
}
