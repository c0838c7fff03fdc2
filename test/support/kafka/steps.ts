// Setup steps that many cases share.

import { setTimeout as sleep } from 'node:timers/promises'
import {
  writeAssignment,
  writeSubscription,
} from '../../../broker/core/state/groups/consumer-protocol.ts'
import type { ResponseOf } from '../../../wire/kafka/codec/api.ts'
import { findCoordinator } from '../../../wire/kafka/messages/cluster.ts'
import { heartbeat, joinGroup, syncGroup } from '../../../wire/kafka/messages/groups.ts'
import { fetch, listOffsets, produce } from '../../../wire/kafka/messages/records.ts'
import { createTopics } from '../../../wire/kafka/messages/topics.ts'
import {
  addPartitionsToTxn,
  endTxn,
  initProducerId,
} from '../../../wire/kafka/messages/transactions.ts'
import { type BatchOptions, batchOf, describeBatches } from './batches.ts'
import type { Decoded, Side, Topic, TopicPartition } from './side.ts'

export const noTopicId = '0'.repeat(32)
/** An id that no topic has. */
export const wrongTopicId = '0123456789abcdef0123456789abcdef'

/** Creates a topic for this case only. */
export async function makeTopic(
  side: Side,
  name: string,
  partitions = 1,
  config: Readonly<Record<string, string>> = {},
): Promise<Topic> {
  const full = `${side.own}-${name}`
  const configs = Object.entries(config).map(([key, value]) => ({ name: key, value }))
  const topic = {
    name: full,
    numPartitions: partitions,
    replicationFactor: 1,
    assignments: [],
    configs,
  }
  const request = { topics: [topic], timeoutMs: 10_000, validateOnly: false }
  const created = await side.prepare(createTopics, request, 7)
  const { errorCode, topicId = noTopicId } = created.topics[0] ?? {}
  if (errorCode === 0) await untilLeaderElected(side, full, partitions)
  return { name: full, topicId }
}

async function untilLeaderElected(side: Side, name: string, partitions: number): Promise<void> {
  const query = Array.from({ length: partitions }, (_, index) => ({ index, timestamp: -1 }))
  const request = { replicaId: -1, topics: [{ name, partitions: query }] }
  for (let tries = 0; tries < 200; tries++) {
    const { topics } = await side.prepare(listOffsets, request, 7)
    if (topics[0]?.partitions.every(({ errorCode }) => errorCode === 0) === true) return
    await sleep(20)
  }
  throw new Error(`${name} has partitions without a leader`)
}

export async function write(
  side: Side,
  { index, name }: Pick<TopicPartition, 'index' | 'name'>,
  options: BatchOptions = {},
  transactionalId: string | null = null,
): Promise<number> {
  const request = {
    transactionalId,
    acks: -1,
    timeoutMs: 10_000,
    topics: [{ name, partitions: [{ index, records: batchOf(options) }] }],
  }
  const response = await side.prepare(produce, request, 9)
  return response.topics[0]?.partitions[0]?.errorCode ?? -1
}

/** Fetches a partition and compares the response. */
export function readBack(side: Side, { index, name }: TopicPartition) {
  const request = {
    maxWaitMs: 0,
    minBytes: 0,
    maxBytes: 1 << 20,
    isolationLevel: 0,
    sessionEpoch: -1,
    topics: [{ name, partitions: [{ index, fetchOffset: 0, maxBytes: 1 << 20 }] }],
  }
  return side.request(fetch, request, 12)
}

const control = 32
const abortMarker = 0

/**
 * What a read_committed consumer sees after the transaction has ended. How the broker hides the other records is not
 * compared.
 */
export async function readCommitted(
  side: Side,
  { index, name }: TopicPartition,
  isOpen = false,
): Promise<void> {
  const partition = { index, fetchOffset: 0, maxBytes: 1 << 20 }
  const request = {
    maxWaitMs: 0,
    minBytes: 0,
    maxBytes: 1 << 20,
    isolationLevel: 1,
    sessionEpoch: -1,
    topics: [{ name, partitions: [partition] }],
  }
  const deadline = performance.now() + (isOpen ? 0 : 5000)
  for (;;) {
    const response = (await side.prepare(fetch, request, 12)).topics[0]?.partitions[0]
    if (response === undefined) return
    const isEnded = response.highWatermark === response.lastStableOffset
    if (!isEnded && performance.now() < deadline) {
      await sleep(20)
      continue
    }
    const open = new Set<unknown>()
    const records: unknown[] = []
    for (const batch of describeBatches(response.records as unknown as Uint8Array)) {
      const { baseOffset, count, markerType, producerId } = batch
      for (const aborted of response.abortedTransactions ?? [])
        if (aborted.firstOffset === baseOffset) open.add(aborted.producerId)
      if ((Number(batch['attributes']) & control) === 0) {
        if (!open.has(producerId)) records.push({ baseOffset, count })
      } else if (markerType === abortMarker) open.delete(producerId)
    }
    side.note('Fetch', { committed: { isEnded, batches: records.length, seen: records } })
    return
  }
}

export async function coordinatorOf(side: Side, key: string, keyType = 0): Promise<void> {
  await side.prepare(findCoordinator, { key, keyType }, 3)
}

const rebalanceInProgress = 27

export type Joined = Decoded<ResponseOf<typeof joinGroup>>

export interface JoinOptions {
  readonly memberId?: string
  readonly instanceId?: string
  readonly topics?: readonly string[]
  /** The protocols that the member supports. Default: `range`. */
  readonly protocols?: readonly string[]
}

export function joinOf(side: Side, groupId: string, options: JoinOptions = {}) {
  const metadata = writeSubscription(options.topics ?? [side.found.full.name])
  return {
    groupId,
    sessionTimeoutMs: 30_000,
    rebalanceTimeoutMs: 3000,
    memberId: options.memberId ?? '',
    instanceId: options.instanceId ?? null,
    protocolType: 'consumer',
    protocols: (options.protocols ?? ['range']).map(name => ({ name, metadata })),
  }
}

/** The only member of a group, with an assignment. */
export async function member(
  side: Side,
  groupId: string,
  options: JoinOptions = {},
): Promise<Joined> {
  await coordinatorOf(side, groupId)
  // Up to this version, a member gets its id without a second request.
  const joined = await side.prepare(
    joinGroup,
    joinOf(side, groupId, options),
    options.instanceId ? 5 : 3,
  )
  const { generationId, memberId } = joined
  const topic = side.found.full.name
  const assignment = writeAssignment([{ topic, partitions: [0, 1] }])
  const assignments = [{ memberId, assignment }]
  const instanceId = options.instanceId ?? null
  const request = { groupId, generationId, memberId, instanceId, assignments }
  const { errorCode } = await side.prepare(syncGroup, request, 3)
  // Record the failed setup, which explains any later differences.
  if (joined.errorCode + errorCode !== 0)
    side.note('JoinGroup', { errorCode: `${joined.errorCode}, then ${errorCode}` })
  return joined
}

/** Waits until the group is rebalancing because another member has joined. */
export async function untilRebalancing(
  side: Side,
  groupId: string,
  { generationId, memberId }: Pick<Joined, 'generationId' | 'memberId'>,
): Promise<void> {
  const beat = { groupId, generationId, memberId }
  for (let tries = 0; tries < 200; tries++) {
    if ((await side.prepare(heartbeat, beat, 3)).errorCode === rebalanceInProgress) return
    await sleep(10)
  }
}

export interface Producer {
  readonly transactionalId: string
  readonly producerId: number
  readonly producerEpoch: number
}

/** A transactional id that is ready for its first transaction. */
export async function transactional(side: Side, name = 'tx'): Promise<Producer> {
  const transactionalId = `${side.own}-${name}`
  await coordinatorOf(side, transactionalId, 1)
  const request = { transactionalId, transactionTimeoutMs: 60_000 }
  const response = await side.prepare(initProducerId, request, 4)
  const { errorCode, producerEpoch, producerId } = response
  if (errorCode !== 0) side.note('InitProducerId', { errorCode })
  return { transactionalId, producerId, producerEpoch }
}

export async function begin(
  side: Side,
  producer: Producer,
  { index, name }: TopicPartition,
): Promise<void> {
  const topics = [{ name, partitions: [index] }]
  await side.prepare(addPartitionsToTxn, { ...producer, topics }, 3)
}

export async function end(side: Side, producer: Producer, committed: boolean): Promise<void> {
  await side.prepare(endTxn, { ...producer, committed }, 3)
}
