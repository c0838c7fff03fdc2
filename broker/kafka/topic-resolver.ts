// Resolves the topics and partitions of one request. Unknown names may just have been created through another broker.
//
// Guarantees: everything that existed before the request is found. The broker catches up with the log at most once per
// request, however many names are unknown.

import { uuidText } from '../../wire/kafka/codec/writer.ts'
import type { PartitionState, TopicState } from '../core/state/topics/topics.ts'
import type { HandlerContext } from '../service/context.ts'
import type { Creator } from '../service/topic-directory.ts'
import type { ClusterMetadata } from './cluster-metadata.ts'
import { ApiError, kafkaError } from './errors.ts'

export class TopicResolver {
  private readonly context: HandlerContext
  private readonly metadata: ClusterMetadata
  private catchingUp: Promise<void> | undefined
  private loadingIds: Promise<void> | undefined

  constructor(context: HandlerContext, metadata: ClusterMetadata) {
    this.context = context
    this.metadata = metadata
  }

  /** Resolves once this broker has applied everything committed before the request. @throws LOG_UNAVAILABLE */
  readonly fresh = (): Promise<void> => {
    this.catchingUp ??= this.context.broker.fresh()
    return this.catchingUp
  }

  /** Like {@link TopicDirectory.find}. */
  find(name: string, creator?: Creator): TopicState | Promise<TopicState> {
    return this.context.topics.find(name, creator, this.fresh)
  }

  /** Like {@link TopicDirectory.findPartition}. */
  findPartition(topic: TopicState, partition: number): PartitionState | Promise<PartitionState> {
    return this.context.topics.findPartition(topic, partition, this.fresh)
  }

  /** @throws ApiError, LOG_UNAVAILABLE */
  async findById(id: string): Promise<TopicState> {
    const cached = this.metadata.topicById(id)
    if (cached !== undefined) return cached
    this.loadingIds ??= this.fresh().then(() => this.metadata.loadTopicIds())
    await this.loadingIds
    const found = this.metadata.topicById(id)
    if (found !== undefined) return found
    throw new ApiError(kafkaError.unknownTopicId, `no topic has the id ${uuidText(id)}`)
  }
}
