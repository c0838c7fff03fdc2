// Requests to the leader of one partition. Each method makes one attempt; `retry` repeats it on the current leader.

import { withTimeout } from '../../wire/async/abortable.ts'
import { fetch, listOffsets, produce } from '../../wire/kafka/messages/records.ts'
import { deleteRecords } from '../../wire/kafka/messages/topics.ts'
import type { Channel } from './cluster.ts'
import { checked, codeOf, KafkaError } from './errors.ts'
import type { Connection } from './port.ts'
import { decodeBatches, type Records, sealTimestamp } from './record-batch.ts'
import type { PartitionState, Topic } from './topic.ts'

export interface Produced {
  /** The offset of the batch's first record. */
  readonly offset: number
  /** True if Kafka confirmed that no seal precedes the batch. */
  readonly isBeforeSeal: boolean
}

export interface Offsets {
  /** The high watermark. */
  readonly end: number
  /** The offset of the first seal. */
  readonly seal: number | undefined
}

export interface FetchOptions {
  readonly channel: Channel
  /** Kafka returns the first batch even if it is larger. */
  readonly maxBytes: number
  /** How long to wait for a record at the offset. */
  readonly maxWaitMs?: number
}

/** Special timestamps of ListOffsets. */
const latest = -1
const earliest = -2
/** How often a request without a response checks whether its node is still the leader. */
const leaderCheckMs = 1000
const produceTimeoutMs = 20_000
/** How long the leader waits for its followers to delete records too. */
const deleteTimeoutMs = 500

const pending = Symbol('pending')

export class Partition {
  readonly topic: Topic
  readonly index: number
  readonly name: string

  constructor(topic: Topic, index: number) {
    this.topic = topic
    this.index = index
    this.name = `${topic.name}-${index}`
  }

  retry<T>(work: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    return this.topic.cluster.retry(work, { signal, recover: () => this.topic.refresh() })
  }

  /** Writes a batch with `acks=all`. `findsSeal` pipelines a search for the seal, which saves a round trip. */
  produce(channel: Channel, records: readonly Uint8Array[], findsSeal = false): Promise<Produced> {
    const { index, topic } = this
    return this.onLeader(channel, async (connection, leader) => {
      const produced = connection.send(produce, {
        transactionalId: null,
        acks: -1,
        timeoutMs: produceTimeoutMs,
        topics: [{ name: topic.name, topicId: topic.id, partitions: [{ index, records }] }],
      })
      // If the search fails, the caller makes its own.
      const seal = findsSeal
        ? this.offsetAt(connection, leader, sealTimestamp).catch(() => 0)
        : undefined
      const response = await produced
      topic.cluster.recordThrottle(response.throttleTimeMs)
      const { baseOffset } = checked(this.name, response.topics[0]?.partitions[0])
      const found = (await seal) ?? 0
      return { offset: baseOffset, isBeforeSeal: found < 0 || found > baseOffset }
    })
  }

  /** Linearizable. A new leader fails the request until its high watermark has caught up (KIP-207). */
  offsets(): Promise<Offsets> {
    return this.onLeader('offsets', async (connection, leader) => {
      // In this order: a seal below the end is then committed when the search runs.
      const [end, seal] = await Promise.all([
        this.offsetAt(connection, leader, latest),
        this.offsetAt(connection, leader, sealTimestamp),
        this.topic.confirmLeader(leader),
      ])
      return { end, seal: seal < 0 ? undefined : seal }
    })
  }

  /** The first offset that Kafka has not deleted. */
  startOffset(): Promise<number> {
    return this.onLeader('offsets', (connection, leader) =>
      this.offsetAt(connection, leader, earliest),
    )
  }

  /** Committed records from the batch that has `offset`; undefined if the leader returned none. */
  fetch(offset: number, options: FetchOptions): Promise<Records | undefined> {
    const { channel, maxBytes, maxWaitMs = 0 } = options
    return this.onLeader(channel, async (connection, { index, leaderEpoch }) => {
      const partition = { index, currentLeaderEpoch: leaderEpoch, fetchOffset: offset, maxBytes }
      const response = await connection.send(fetch, {
        maxWaitMs,
        minBytes: 1,
        maxBytes,
        isolationLevel: 0,
        topics: [{ topicId: this.topic.id, partitions: [partition] }],
      })
      const result = checked(this.name, response).topics[0]?.partitions[0]
      this.topic.cluster.recordThrottle(response.throttleTimeMs)
      // A throttled response has no partitions.
      if (result === undefined) throw new KafkaError(`${this.name}: Kafka throttled the read`)
      const { records } = checked(this.name, result)
      return records.length === 0 ? undefined : decodeBatches(records)
    })
  }

  deleteBefore(offset: number): Promise<void> {
    return this.onLeader('trim', async (connection, { index }) => {
      const { topics } = await connection.send(deleteRecords, {
        topics: [{ name: this.topic.name, partitions: [{ index, offset }] }],
        timeoutMs: deleteTimeoutMs,
      })
      const result = topics[0]?.partitions[0]
      // A timeout means that only a follower has not deleted them yet. It does when it catches up.
      if (result?.errorCode !== codeOf('REQUEST_TIMED_OUT')) checked(this.name, result)
    })
  }

  /** -1 if no committed record has that timestamp or a later one. */
  private async offsetAt(
    connection: Connection,
    { index, leaderEpoch }: PartitionState,
    timestamp: number,
  ): Promise<number> {
    const partitions = [{ index, currentLeaderEpoch: leaderEpoch, timestamp }]
    const { topics } = await connection.send(listOffsets, {
      replicaId: -1,
      topics: [{ name: this.topic.name, partitions }],
      timeoutMs: produceTimeoutMs,
    })
    return checked(this.name, topics[0]?.partitions[0]).offset
  }

  /** Calls `work` synchronously, which keeps requests in order. Stops waiting once another node is the leader. */
  private async onLeader<T>(
    channel: Channel,
    work: (connection: Connection, leader: PartitionState) => Promise<T>,
  ): Promise<T> {
    const { cluster, partitions } = this.topic
    const leader = partitions[this.index]
    if (leader === undefined || leader.leaderId < 0)
      throw new KafkaError(`${this.name} has no leader`, { outcome: 'refused' })
    const response = work(cluster.connectionTo(leader.leaderId, channel), leader)
    for (;;) {
      const result = await withTimeout(cluster.clock, leaderCheckMs, response, () => pending)
      if (result !== pending) return result as T
      await Promise.race([response, this.topic.refresh(leaderCheckMs / 2).catch(ignoreKafkaError)])
      if (partitions[this.index]?.leaderId !== leader.leaderId)
        throw new KafkaError(`the leader of ${this.name} changed during a request`)
    }
  }
}

/** A refused Metadata request says nothing about the request in flight, which may still take effect. */
function ignoreKafkaError(error: unknown): void {
  if (!(error instanceof KafkaError)) throw error
}
