// The partitions that a consumer fetches, with their offsets (KIP-227). A fetch without a session uses one that lasts
// for a single request.
//
// Guarantees: a partition leaves `changed` only while a listener watches it and the client knows all about it. A fetch
// therefore costs time only for partitions with records, errors or new bounds.

import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import type { RequestOf } from '../../../wire/kafka/codec/api.ts'
import type { fetch } from '../../../wire/kafka/messages/records.ts'
import { visibleEnd, type WantedRead } from '../../core/engine/read/read-plan.ts'
import {
  lastStableOffset,
  type PartitionState,
  type TopicState,
} from '../../core/state/topics/topics.ts'
import type { Caller } from '../../service/caller.ts'
import type { HandlerContext } from '../../service/context.ts'
import type { ClusterMetadata } from '../cluster-metadata.ts'
import { ApiError, kafkaError } from '../errors.ts'
import { TopicResolver } from '../topic-resolver.ts'

export type FetchRequest = RequestOf<typeof fetch>

/** A topic as the client names it: by `name` up to version 12, and then by `topicId`. */
export interface FetchTopic {
  readonly name: string
  readonly topicId: string
  readonly partitions: Map<number, FetchPartition>
}

export interface FetchPartition {
  readonly topic: FetchTopic
  readonly index: number
  from: number
  maxBytes: number
  /** The watched partition. After {@link FetchSession.refresh}, it is set unless there is an `error`. */
  state: PartitionState | undefined
  unwatch: (() => void) | undefined
  error: unknown
  /** The bounds in the last response; `sentEnd` is -1 if the client does not know them. */
  sentStart: number
  sentStable: number
  sentEnd: number
}

/** A partition that has records at its fetch offset. */
export type ReadablePartition = FetchPartition & WantedRead

export class FetchSession {
  /** 0 unless the session is cached. */
  id = 0
  /** The epoch of the next request. */
  epoch = 1
  /** The number of partitions. */
  size = 0
  /** The length of the longest topic name that it has held. */
  nameLengthMax = 0
  /** Set by any change since the last {@link refresh} began. */
  isStale = false
  /** Called after each change. */
  onChange: (() => void) | undefined
  readonly topics = new Map<string, FetchTopic>()
  /** The partitions that a fetch must examine. Those that were served last are at the end. */
  readonly changed = new Set<FetchPartition>()
  private readonly context: HandlerContext
  private readonly metadata: ClusterMetadata
  private uncommitted = false

  constructor(context: HandlerContext, metadata: ClusterMetadata) {
    this.context = context
    this.metadata = metadata
  }

  /** Adds, updates and removes the partitions that a request lists. */
  async update(request: FetchRequest, isFull: boolean): Promise<void> {
    const uncommitted = request.isolationLevel === 0
    if (uncommitted !== this.uncommitted) this.changeAll()
    this.uncommitted = uncommitted
    for (const { name, partitions, topicId } of request.topics)
      for (const { fetchOffset, index, maxBytes } of partitions) {
        const wait = yieldIfNeeded()
        if (wait !== undefined) await wait
        const partition = this.partitionOf(name, topicId, index)
        partition.from = fetchOffset
        partition.maxBytes = maxBytes
        this.changed.add(partition)
      }
    for (const { name, partitions, topicId } of isFull ? [] : request.forgottenTopics)
      for (const index of partitions) {
        const wait = yieldIfNeeded()
        if (wait !== undefined) await wait
        this.forget(name || topicId, index)
      }
  }

  /** Resolves and authorizes the changed partitions, and drops the idle ones from `changed`. */
  async refresh(
    caller: Caller,
    isFull: boolean,
  ): Promise<{ readonly readable: readonly ReadablePartition[]; readonly hasErrors: boolean }> {
    this.isStale = false
    const readable: ReadablePartition[] = []
    let resolver: TopicResolver | undefined
    let hasErrors = false
    // Listeners add to the set in the meantime, which could keep this loop running.
    const changed = [...this.changed]
    for (const partition of changed) {
      const wait = yieldIfNeeded()
      if (wait !== undefined) await wait
      partition.error = undefined
      try {
        let state = this.lookUp(caller, partition)
        if (state === undefined) {
          resolver ??= new TopicResolver(this.context, this.metadata)
          state = await resolve(resolver, caller, partition)
        }
        if (state !== partition.state) this.watch(partition, state)
        if (partition.from < visibleEnd(state, this.uncommitted))
          readable.push(partition as ReadablePartition)
        else if (isFull || !hasNewBounds(partition, state)) this.changed.delete(partition)
      } catch (error) {
        partition.error = error
        hasErrors = true
      }
    }
    return { readable, hasErrors }
  }

  /** Moves a partition that was served to the end, so that the others come first in the next fetch. */
  rotate(partition: FetchPartition): void {
    this.changed.delete(partition)
    this.changed.add(partition)
  }

  /** Makes the next fetch examine all partitions. */
  changeAll(): void {
    for (const { partitions } of this.topics.values())
      for (const partition of partitions.values()) this.change(partition)
  }

  /** Removes the listeners. The next fetch, if there is one, adds them again. */
  suspend(): void {
    for (const { partitions } of this.topics.values())
      for (const partition of partitions.values()) {
        partition.unwatch?.()
        partition.unwatch = undefined
        partition.state = undefined
      }
  }

  private change(partition: FetchPartition): void {
    this.changed.add(partition)
    this.isStale = true
    this.onChange?.()
  }

  private watch(partition: FetchPartition, state: PartitionState): void {
    const { broker } = this.context
    const unwatch = broker.onAppend(state.topicId, state.partition, () => this.change(partition))
    partition.unwatch?.()
    partition.unwatch = unwatch
    partition.state = state
  }

  /** The common case of {@link resolve}, which needs no catch-up and has no error. */
  private lookUp(
    { access }: Caller,
    { from, index, topic: { name, topicId } }: FetchPartition,
  ): PartitionState | undefined {
    const topic: TopicState | undefined =
      name === '' ? this.metadata.topicById(topicId) : this.context.broker.topicByName(name)
    const state = topic?.partitions[index]
    if (topic === undefined || state === undefined || !isInRange(state, from)) return undefined
    return access?.may('topic', topic.name, 'read') === false ? undefined : state
  }

  private partitionOf(name: string, topicId: string, index: number): FetchPartition {
    let topic = this.topics.get(name || topicId)
    if (topic === undefined) {
      topic = { name, topicId, partitions: new Map() }
      this.topics.set(name || topicId, topic)
      this.nameLengthMax = Math.max(this.nameLengthMax, name.length)
    }
    let partition = topic.partitions.get(index)
    if (partition === undefined) {
      partition = {
        topic,
        index,
        from: 0,
        maxBytes: 0,
        state: undefined,
        unwatch: undefined,
        error: undefined,
        sentStart: -1,
        sentStable: -1,
        sentEnd: -1,
      }
      topic.partitions.set(index, partition)
      this.size++
    }
    return partition
  }

  private forget(key: string, index: number): void {
    const partition = this.topics.get(key)?.partitions.get(index)
    if (partition === undefined) return
    partition.unwatch?.()
    this.changed.delete(partition)
    partition.topic.partitions.delete(index)
    if (partition.topic.partitions.size === 0) this.topics.delete(key)
    this.size--
  }
}

/** Whether the partition's bounds differ from those that the client knows. */
export function hasNewBounds(
  { sentEnd, sentStable, sentStart }: FetchPartition,
  state: PartitionState,
): boolean {
  return (
    sentEnd !== state.next || sentStart !== state.start || sentStable !== lastStableOffset(state)
  )
}

/** An offset above the last stable offset is valid: the consumer waits for the transaction to end. */
function isInRange({ next, start }: PartitionState, offset: number): boolean {
  return offset >= start && offset <= next
}

/** @throws the partition's error */
async function resolve(
  topics: TopicResolver,
  { access }: Caller,
  { from, index, topic: { name, topicId } }: FetchPartition,
): Promise<PartitionState> {
  const byId = name === '' ? await topics.findById(topicId) : undefined
  access?.require('topic', byId?.name ?? name, 'read')
  const state = await topics.findPartition(byId ?? (await topics.find(name)), index)
  // The client may have just learned this offset from a broker that is ahead of this one.
  if (from > state.next) await topics.fresh()
  if (isInRange(state, from)) return state
  throw new ApiError(kafkaError.offsetOutOfRange, `offset ${from} is out of range`)
}
