// The responses of one node of the Kafka model. It has only APIs that read.

import { codeOf } from '../../../../loglets/kafka/errors.ts'
import type { RequestOf, ResponseOf } from '../../../../wire/kafka/codec/api.ts'
import type { findCoordinator, metadata } from '../../../../wire/kafka/messages/cluster.ts'
import { configSources, type describeConfigs } from '../../../../wire/kafka/messages/configs.ts'
import type { consumerGroupDescribe } from '../../../../wire/kafka/messages/consumer-groups.ts'
import type { describeGroups, listGroups } from '../../../../wire/kafka/messages/groups.ts'
import type { offsetFetch } from '../../../../wire/kafka/messages/offsets.ts'
import {
  type fetch,
  type listOffsets,
  type offsetForLeaderEpoch,
  zeroUuid,
} from '../../../../wire/kafka/messages/records.ts'
import { encodeBatch } from './model-batch.ts'
import { type ModelGroup, metadataOf } from './model-cluster.ts'
import type { ModelPartition } from './model-partition.ts'
import type { World } from './world.ts'

type Handler<A> = (request: RequestOf<A>) => ResponseOf<A>
type FetchRequest = RequestOf<typeof fetch>
type FetchedPartition = ResponseOf<typeof fetch>['topics'][number]['partitions'][number]

interface Addressed {
  readonly index: number
  readonly currentLeaderEpoch: number
}

const unknownTopic = codeOf('UNKNOWN_TOPIC_OR_PARTITION')

export class ModelNode {
  private readonly world: World
  private readonly id: number

  constructor(world: World, id: number) {
    this.world = world
    this.id = id
  }

  readonly Metadata: Handler<typeof metadata> = request => {
    const { kafka, clock, reach } = this.world
    if (request.allowAutoTopicCreation) throw new Error('Metadata may create topics')
    const stale = kafka.staleMetadata.get(this.id)
    const isStale = stale !== undefined && clock.now() < stale.until
    if (isStale) reach('stale metadata')
    const topics = [
      ...(isStale ? stale.topics : metadataOf(kafka)),
      { errorCode: 0, name: '__consumer_offsets', isInternal: true, partitions: [] },
    ]
    const named = request.topics?.map(
      ({ name }) =>
        topics.find(each => each.name === name) ?? {
          errorCode: unknownTopic,
          name,
          partitions: [],
        },
    )
    const brokers = kafka.nodeIds.map(nodeId => ({ nodeId, host: 'model.invalid', port: nodeId }))
    return { brokers, clusterId: kafka.id, topics: named ?? topics }
  }

  readonly DescribeConfigs: Handler<typeof describeConfigs> = ({ resources }) => ({
    resources: resources.map(({ resourceType, resourceName }) => {
      const topic = this.world.kafka.topics.get(resourceName)
      const configs = Object.entries(topic?.config ?? {}).map(([name, value]) => {
        return { name, value, readOnly: false, source: configSources.topic }
      })
      return { errorCode: topic ? 0 : unknownTopic, resourceType, resourceName, configs }
    }),
  })

  readonly ListOffsets: Handler<typeof listOffsets> = ({ topics, isolationLevel }) => ({
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(each => {
        const [log, row] = [this.lead(name, each), { index: each.index, timestamp: -1 }]
        if (typeof log === 'number') return { ...row, errorCode: log, offset: -1 }
        if (each.timestamp >= 0) {
          const found = log.batches
            .flatMap(({ records }) => records)
            .find(({ offset, timestamp }) => offset >= log.start && timestamp >= each.timestamp)
          return { ...row, errorCode: 0, offset: found?.offset ?? -1 }
        }
        log.listedEnd = Math.max(log.listedEnd, log.end)
        const latest = isolationLevel === 1 ? log.stable : log.end
        return { ...row, errorCode: 0, offset: each.timestamp === -2 ? log.start : latest }
      }),
    })),
  })

  readonly OffsetForLeaderEpoch: Handler<typeof offsetForLeaderEpoch> = ({ topics }) => ({
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(each => {
        const [log, { index }] = [this.lead(name, each), each]
        if (typeof log === 'number') return { index, errorCode: log }
        return { index, errorCode: 0, endOffset: log.endOfEpoch(each.leaderEpoch) }
      }),
    })),
  })

  /** Records are small here, so the size limit is a random one. Only the first batch of a response may exceed it. */
  readonly Fetch: Handler<typeof fetch> = ({ topics, isolationLevel }) => {
    const { kafka, random, reach } = this.world
    if (this.world.hasFaults && random.oneIn(20)) {
      reach('throttled fetch')
      return { throttleTimeMs: 100, topics: [] }
    }
    const budget = { bytes: random.pick([1, 300, 1000, 1 << 20]), isFirst: true }
    return {
      throttleTimeMs: this.world.fetchThrottleMs ?? 0,
      topics: topics.map(({ name, topicId, partitions }) => {
        const byId = [...kafka.topics.values()].find(({ id }) => id === topicId && id !== zeroUuid)
        const found = name || byId?.name
        const results = partitions.map(each => {
          const log = found === undefined ? codeOf('UNKNOWN_TOPIC_ID') : this.lead(found, each)
          return this.read(log, each, isolationLevel === 1, budget)
        })
        return { name, topicId, partitions: results }
      }),
    }
  }

  readonly ListGroups: Handler<typeof listGroups> = () => ({
    errorCode: 0,
    groups: this.groups.flatMap(({ name, type, subscription }) => {
      if (this.world.kafka.listsOnlyActiveGroups && subscription.length === 0) return []
      const state = subscription.length > 0 ? 'Stable' : 'Empty'
      return { groupId: name, protocolType: 'consumer', state, type }
    }),
  })

  readonly FindCoordinator: Handler<typeof findCoordinator> = ({ key }) => {
    const group = this.world.kafka.groups.find(({ name }) => name === key)
    return { nodeId: group?.coordinatorId ?? this.id }
  }

  readonly OffsetFetch: Handler<typeof offsetFetch> = ({ groupId, requireStable }) => {
    const { errorCode, group } = this.coordinate(groupId)
    const topics = (group?.offsets ?? []).map(({ topic, partition, offset, metadata }) => {
      const isPending = group?.pending?.topic === topic && group.pending.partition === partition
      const result =
        requireStable && isPending
          ? { offset: -1, metadata: '', errorCode: codeOf('UNSTABLE_OFFSET_COMMIT') }
          : { offset, metadata }
      return { name: topic, partitions: [{ index: partition, ...result }] }
    })
    return { errorCode, topics }
  }

  readonly DescribeGroups: Handler<typeof describeGroups> = ({ groupIds }) => ({
    groups: groupIds.map(groupId => {
      const { errorCode, group } = this.coordinate(groupId)
      const members = (group?.subscription ?? []).map(topic => {
        // Version 0, one topic, no user data.
        const head = Buffer.from([0, 0, 0, 0, 0, 1, 0, topic.length])
        const metadata = Buffer.concat([head, Buffer.from(topic), Buffer.alloc(4, 0xff)])
        return { memberId: topic, clientId: '', clientHost: '', metadata, assignment: Buffer.of() }
      })
      return { errorCode, groupId, members }
    }),
  })

  readonly ConsumerGroupDescribe: Handler<typeof consumerGroupDescribe> = ({ groupIds }) => ({
    groups: groupIds.map(groupId => {
      const { errorCode, group } = this.coordinate(groupId)
      const members = (group?.subscription ?? []).map(topic => ({
        memberId: topic,
        memberEpoch: 1,
        clientId: '',
        clientHost: '',
        subscribedTopicNames: [topic],
        assignment: { topics: [] },
        targetAssignment: { topics: [] },
      }))
      return { errorCode, groupId, members }
    }),
  })

  private get groups(): readonly ModelGroup[] {
    const { kafka, clock } = this.world
    return kafka.groups.filter(
      each => each.coordinatorId === this.id && each.movingUntil <= clock.now(),
    )
  }

  private coordinate(name: string): { errorCode: number; group: ModelGroup | undefined } {
    const group = this.groups.find(each => each.name === name)
    const isElsewhere = !group && this.world.kafka.groups.some(each => each.name === name)
    return { errorCode: isElsewhere ? codeOf('NOT_COORDINATOR') : 0, group }
  }

  /** The partition, or an error code. */
  private lead(topic: string, { index, currentLeaderEpoch }: Addressed): ModelPartition | number {
    const log = this.world.kafka.topics.get(topic)?.partitions[index]
    if (log === undefined) return unknownTopic
    if (currentLeaderEpoch > log.leaderEpoch) return codeOf('UNKNOWN_LEADER_EPOCH')
    if (currentLeaderEpoch >= 0 && currentLeaderEpoch < log.leaderEpoch) {
      this.world.reach('fenced leader epoch')
      return codeOf('FENCED_LEADER_EPOCH')
    }
    return log.leaderId === this.id ? log : codeOf('NOT_LEADER_OR_FOLLOWER')
  }

  private read(
    log: ModelPartition | number,
    { index, fetchOffset }: FetchRequest['topics'][number]['partitions'][number],
    isReadCommitted: boolean,
    budget: { bytes: number; isFirst: boolean },
  ): FetchedPartition {
    const { reach } = this.world
    const empty = { index, highWatermark: -1, lastStableOffset: -1, records: [] }
    if (typeof log === 'number') return { ...empty, errorCode: log }
    if (fetchOffset < log.start || fetchOffset > log.end) {
      reach('offset out of range')
      return { ...empty, errorCode: codeOf('OFFSET_OUT_OF_RANGE') }
    }
    if (log.preferredReadReplica >= 0 || log.emptyFetchesLeft > 0) {
      log.emptyFetchesLeft--
      const { preferredReadReplica, stable } = log
      return { ...empty, errorCode: 0, lastStableOffset: stable, preferredReadReplica }
    }
    const limit = isReadCommitted ? log.stable : log.end
    const records: Uint8Array[] = []
    let end = fetchOffset
    for (const batch of log.batches) {
      if (batch.next <= fetchOffset || batch.next > limit || budget.bytes <= 0) continue
      const bytes = encodeBatch(batch)
      const sent = budget.isFirst ? bytes : bytes.subarray(0, budget.bytes)
      records.push(sent)
      budget.bytes -= sent.length
      budget.isFirst = false
      end = batch.next
      if (sent.length < bytes.length) reach('incomplete batch')
      else if (batch.records.length === 0) reach('empty batch')
      else if (batch.transaction?.outcome === 'abort') reach('aborted batch')
      else if (batch.deleteHorizon !== undefined) reach('delete horizon')
      else if (batch.records.length < batch.next - batch.offset) reach('sparse batch')
      else if (batch.offset < log.start) reach('start inside a batch')
    }
    const abortedTransactions = log.transactions.filter(
      each =>
        each.outcome === 'abort' && each.markerOffset >= fetchOffset && each.firstOffset < end,
    )
    const ends = { highWatermark: log.end, lastStableOffset: log.stable }
    return {
      index,
      errorCode: 0,
      ...ends,
      records,
      ...(isReadCommitted && { abortedTransactions }),
    }
  }
}
