// What the clients of one sequence know about one broker. Steps name topics, producers and members by number, and
// offsets as Logloom counts them; this class turns those into the broker's own names, ids and offsets.

import { listOffsets } from '../../../../wire/kafka/messages/records.ts'
import { wrongTopicId } from '../../../support/kafka/steps.ts'
import { Normalizer } from '../compare/normalize.ts'
import { Connections, type Target } from './connections.ts'
import type { Fact } from './facts.ts'
import { OffsetMap } from './offset-map.ts'
import type { ClassicMember } from './operations/classic-groups.ts'
import type { ConsumerMember } from './operations/consumer-groups.ts'
import type { FetchSession } from './operations/fetch-sessions.ts'
import type { Producer } from './operations/producers.ts'

export type TopicPartition = readonly [topic: number, partition: number]

export interface PartitionState {
  readonly offsets: OffsetMap
  /** The ids of the producers that have written to it. */
  readonly writers: Set<number | undefined>
  /** The ids of the producers with a batch that was rejected for being outside a transaction. */
  readonly lateWriters: Set<number | undefined>
  /** The log start offset, as Logloom counts it. */
  start: number
  /** True once it was added to a transaction, so that Kafka's log may have markers. */
  hasMarkers: boolean
  /** True if the broker has set the timestamp of a batch. */
  hasAppendTime: boolean
}

/** What has happened to the current transaction of a transactional id. */
export interface TransactionState {
  hasAcceptedWrite: boolean
  hasRejectedWrite: boolean
  hasDeletedTopic: boolean
  /** Its offsets, as `GROUP/TOPIC/PARTITION`. */
  readonly pending: Set<string>
}

export class Clients {
  readonly isKafka: boolean
  /** The prefix of all names, and the timestamp of the first record. Both are the same on both brokers. */
  readonly prefix: string
  readonly time: number
  readonly connections: Connections
  readonly normalizer: Normalizer
  readonly facts = new Set<Fact>()
  /** Facts that hold for the rest of the sequence. */
  readonly lastingFacts = new Set<Fact>()
  readonly transactions = new Map<string, TransactionState>()
  /** The offsets that were committed or deleted while a transaction had them pending. */
  readonly contested = new Set<string>()
  /** The producer ids and partitions whose last batch got UNKNOWN_TOPIC_OR_PARTITION. */
  readonly missedPartitions = new Set<string>()

  readonly producers = new Map<number, Producer>()
  readonly sessions = new Map<number, FetchSession>()
  /** Both are keyed by the member's client id. */
  readonly classicMembers = new Map<string, ClassicMember>()
  readonly consumerMembers = new Map<string, ConsumerMember>()
  /** The id of each topic's latest incarnation. Clients remember it after a deletion. */
  private readonly topicIds = new Map<number, string>()
  private readonly partitions = new Map<string, PartitionState>()
  private readonly inheritMarkers = new Set<string>()
  private readonly epochs = new Map<number, Set<number>>()
  private readonly memberIds = new Map<string, string[]>()

  constructor(target: Target, isKafka: boolean, prefix: string, time: number) {
    this.isKafka = isKafka
    this.prefix = prefix
    this.time = time
    // Logloom has no coordinators to load, so its first response counts.
    this.connections = new Connections(target, isKafka)
    this.normalizer = new Normalizer([[prefix, '']])
  }

  topicName(topic: number): string {
    return `${this.prefix}t${topic}`
  }

  /** The inverse of {@link topicName}. */
  topicNumber(name: string): number {
    return Number(name.slice(this.prefix.length + 1))
  }

  groupId(group: number): string {
    return `${this.prefix}g${group}`
  }

  transactionalId(id: number): string {
    return `${this.prefix}x${id}`
  }

  topicId(topic: number): string {
    return this.topicIds.get(topic) ?? `${wrongTopicId.slice(0, -1)}${topic}`
  }

  topicCreated(topic: number, topicId: string): void {
    this.topicIds.set(topic, topicId)
    // Kafka writes the marker of a deleted topic's transaction to the new topic with its name.
    if ([...this.transactions.values()].some(each => each.hasDeletedTopic))
      this.inheritMarkers.add(topicId)
  }

  /** The state of a partition, in the latest incarnation of its topic. */
  partition([topic, index]: TopicPartition): PartitionState {
    const key = `${this.topicId(topic)}/${index}`
    const state = this.partitions.get(key) ?? {
      offsets: new OffsetMap(),
      writers: new Set(),
      lateWriters: new Set(),
      start: 0,
      hasMarkers: this.inheritMarkers.has(this.topicId(topic)),
      hasAppendTime: false,
    }
    this.partitions.set(key, state)
    return state
  }

  transaction(transactionalId: string): TransactionState {
    const state = this.transactions.get(transactionalId) ?? {
      hasAcceptedWrite: false,
      hasRejectedWrite: false,
      hasDeletedTopic: false,
      pending: new Set(),
    }
    this.transactions.set(transactionalId, state)
    return state
  }

  /** Groups partitions by topic, in the form of most requests. */
  byTopic<T extends { readonly at: TopicPartition }, P>(
    items: readonly T[],
    toPartition: (item: T, index: number) => P,
  ): { name: string; topicId: string; partitions: P[] }[] {
    return [...new Set(items.map(({ at: [topic] }) => topic))].map(topic => ({
      name: this.topicName(topic),
      topicId: this.topicId(topic),
      partitions: items
        .filter(({ at }) => at[0] === topic)
        .map(item => toPartition(item, item.at[1])),
    }))
  }

  /** An offset from a response, as Logloom counts it. Logloom's own offsets are never changed. */
  comparableOffset(at: TopicPartition, offset: number): number {
    return this.isKafka ? this.partition(at).offsets.toLogloom(offset) : offset
  }

  /** The inverse of {@link comparableOffset}, for a request. */
  async brokerOffset(at: TopicPartition, offset: number): Promise<number> {
    const { hasMarkers, offsets } = this.partition(at)
    if (!this.isKafka || !hasMarkers) return offset
    if (offset < offsets.size) return offsets.toKafka(offset, 0)
    const topics = this.byTopic([{ at }], (_, index) => ({ index, timestamp: -1 }))
    const response = await this.connections.request(listOffsets, 7, { replicaId: -1, topics })
    return offsets.toKafka(offset, Math.max(0, response.topics[0]?.partitions[0]?.offset ?? 0))
  }

  /** The offset at a percentage of the partition's records. Above 100, it is out of range. */
  offsetAt(at: TopicPartition, percent: number): number {
    const { size } = this.partition(at).offsets
    return percent > 100 ? size + 1 : Math.floor((size * percent) / 100)
  }

  epochIssued(producerId: number, epoch: number): void {
    this.epochs.set(producerId, (this.epochs.get(producerId) ?? new Set<number>()).add(epoch))
  }

  /** The position of an epoch among those that clients were given. The brokers skip different numbers. */
  comparableEpoch(producerId: number, epoch: number): number | string {
    const issued = [...(this.epochs.get(producerId) ?? [])]
    if (epoch < 0) return epoch
    const rank = issued.filter(each => each < epoch).length
    return issued.includes(epoch) ? `epoch #${rank}` : `before epoch #${rank}`
  }

  /** Names a member id after the client id or instance id that it starts with, and numbers it. */
  memberIdSeen(memberId: string): void {
    const [client = ''] = memberId.split('-')
    const known = this.memberIds.get(client) ?? []
    if (memberId === '' || known.includes(memberId)) return
    this.memberIds.set(client, [...known, memberId])
    this.normalizer.call('member', memberId, `${client} #${known.length}`)
  }
}
