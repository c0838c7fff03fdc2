// Checks the records of a `publish`, chooses their partitions, and encodes them as one batch per partition.

import { scanChunkBytes, yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { readBatchHeader } from '../../../wire/batches/batch.ts'
import { BatchBuilder, batchHeaderBytes } from '../../../wire/batches/batch-builder.ts'
import { partitionForKey } from '../../../wire/batches/partitioner.ts'
import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import type { PartitionBatch, PartitionMap } from '../../core/state/commands.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ServiceContext } from '../context.ts'
import type { PublishedRecord, PublishRequest } from '../requests.ts'
import type { Creator } from '../topic-directory.ts'
import { WritePolicy } from './write-policy.ts'

export interface Target {
  readonly topic: TopicState
  readonly partition: number
}

export interface PreparedPublish {
  readonly batches: readonly PartitionBatch[]
  /** The partition counts used for key-based partitioning, by the broker or by the client. */
  readonly maps: readonly PartitionMap[]
  readonly targets: readonly Target[]
  /** For each offset in the response: the index of its batch. A batch has its records in that order. */
  readonly batchOf: readonly number[]
}

/** The records of a request, which have passed their topics' rules. */
export interface CheckedRecords {
  readonly records: readonly PublishedRecord[]
  /** Each record's partition. */
  readonly writes: readonly PartitionWrite[]
  readonly maps: readonly PartitionMap[]
}

/** The records of a request for one topic. */
interface TopicWrite {
  readonly policy: WritePolicy
  readonly partitions: Map<number, PartitionWrite>
  /** The partition count, if a key has chosen a partition. */
  map: PartitionMap | undefined
}

interface PartitionWrite {
  readonly policy: WritePolicy
  readonly partition: number
  /** About the encoded size of its records. */
  bytes: number
  /** The index of the batch that is being filled; -1 before the first. */
  batch: number
}

interface PendingBatch extends Target {
  readonly builder: BatchBuilder
}

/** The usual size of a record's tags and timestamp, and of a header. */
const recordOverheadBytes = 12
const headerBytes = 48
/** A builder keeps this much free after its header and before each record. */
const builderSlackBytes = 96
/** Keyless records of one request and topic go to the same partition, which rotates with every request. */
const rotations = new WeakMap<ServiceContext, number>()

/** With `appliedAt`, records are partitioned as they were for the attempt that took effect at that position. */
export async function checkRecords(
  context: ServiceContext,
  { records = [], markerTopic, producer }: PublishRequest,
  creator: Creator,
  appliedAt = Number.POSITIVE_INFINITY,
): Promise<CheckedRecords> {
  checkCount(records.length, context.settings.recordsPerPublishMax)
  const topics = new Map<string, TopicWrite>()
  let breaksRule = false
  for (const record of records) {
    const { topic: name, partition } = record
    let policy = topics.get(name)?.policy
    if (policy === undefined) {
      if (topics.size > 0) await yieldIfNeeded()
      const found = context.topics.find(name, creator)
      const topic = found instanceof Promise ? await found : found
      policy = new WritePolicy(context, topic, name === markerTopic ? undefined : creator.access)
      topics.set(name, { policy, partitions: new Map(), map: undefined })
    }
    breaksRule ||= policy.hasRule && policy.breaksRule(record)
    if (partition === undefined) continue
    const found = context.topics.findPartition(policy.topic, partition)
    if (found instanceof Promise) await found
  }
  if (breaksRule) await context.broker.fresh()
  // A retry must form the same batches on any broker, because its cached response has one offset per batch.
  const round = producer === undefined ? nextRound(context) : producer.id + producer.sequence
  // Synchronous, so that all partitions are chosen from the same partition counts.
  const writes = records.map((record, index) => {
    const write = topics.get(record.topic) as TopicWrite
    write.policy.checkRecord(record, index)
    return assignPartition(context, write, record, round, appliedAt)
  })
  const maps: PartitionMap[] = []
  for (const { map } of topics.values()) if (map !== undefined) maps.push(map)
  return { records, writes, maps }
}

/** Several requests MUST have the same, single topic. They share their batches. @throws MESSAGE_TOO_LARGE */
export async function encodeRecords(
  context: ServiceContext,
  requests: readonly CheckedRecords[],
): Promise<PreparedPublish> {
  const { records, writes, maps } =
    requests.length === 1 ? (requests[0] as CheckedRecords) : concat(requests)
  const steps = encode(records, writes, Math.floor(context.broker.clockGuard.clientTime))
  let step = steps.next()
  for (; step.done !== true; step = steps.next()) await yieldIfNeeded()
  const { batches, targets, batchOf } = step.value
  return { batches, maps, targets, batchOf }
}

function concat(requests: readonly CheckedRecords[]): CheckedRecords {
  const [records, writes]: [PublishedRecord[], PartitionWrite[]] = [[], []]
  const byPartition = new Map<number, PartitionWrite>()
  // The state machine must see each distinct count, to reject a stale one.
  const maps = new Map<number, PartitionMap>()
  for (const request of requests) {
    for (const map of request.maps) maps.set(map[1], map)
    request.writes.forEach((own, i) => {
      const record = request.records[i] as PublishedRecord
      const write = byPartition.getOrInsert(own.partition, own)
      if (write !== own) write.bytes += sizeOf(record)
      records.push(record)
      writes.push(write)
    })
  }
  return { records, writes, maps: [...maps.values()] }
}

/** `writes` has each record's partition. Yields regularly. @throws MESSAGE_TOO_LARGE */
function* encode(
  records: readonly PublishedRecord[],
  writes: readonly PartitionWrite[],
  now: number,
): Generator<void, Omit<PreparedPublish, 'maps'>, void> {
  const pending: PendingBatch[] = []
  const batchOf: number[] = []
  const batches: PartitionBatch[] = []
  let stepBytes = 0
  for (let i = 0; i < records.length; i++) {
    if (stepBytes > scanChunkBytes) {
      stepBytes = 0
      yield
    }
    const record = records[i] as PublishedRecord
    batchOf.push(append(pending, writes[i] as PartitionWrite, record, now))
    stepBytes += sizeOf(record)
  }
  for (let i = 0; i < pending.length; i++) {
    if (stepBytes > scanChunkBytes) {
      stepBytes = 0
      yield
    }
    const { topic, partition, builder } = pending[i] as PendingBatch
    const batch = builder.build()
    batches.push({ topicId: topic.id, partition, batch, header: readBatchHeader(batch) })
    stepBytes += batch.length
  }
  return { batches, targets: pending, batchOf }
}

function checkCount(actual: number, limit: number): void {
  if (actual === 0) throw invalidRequest('publish: field records is empty', { field: 'records' })
  if (actual <= limit) return
  const message = `publish: ${actual} records, the limit is ${limit} (recordsPerPublishMax)`
  throw new LogloomError('LIMIT_EXCEEDED', message, { limit, actual })
}

function nextRound(context: ServiceContext): number {
  const round = rotations.get(context) ?? 0
  rotations.set(context, round + 1)
  return round
}

/** @throws UNKNOWN_PARTITION */
function assignPartition(
  context: ServiceContext,
  topicWrite: TopicWrite,
  record: PublishedRecord,
  round: number,
  appliedAt: number,
): PartitionWrite {
  const { policy, partitions } = topicWrite
  const { topic } = policy
  const { key = null } = record
  let { partition } = record
  if (partition === undefined) {
    const epoch = topic.epochs.findLast(({ lsn }) => lsn < appliedAt)
    const count = epoch?.partitions ?? topic.partitions.length
    if (key === null) partition = round % count
    else {
      partition = partitionForKey(typeof key === 'string' ? Buffer.from(key) : key, count)
      topicWrite.map ??= [topic.id, topic.partitions.length]
    }
  }
  let write = partitions.get(partition)
  if (write === undefined) {
    context.topics.partition(topic, partition)
    write = { policy, partition, bytes: 0, batch: -1 }
    partitions.set(partition, write)
  }
  write.bytes += sizeOf(record)
  return write
}

/** Adds a record to its partition's batch. @returns the index of that batch @throws MESSAGE_TOO_LARGE */
function append(
  pending: PendingBatch[],
  write: PartitionWrite,
  given: PublishedRecord,
  now: number,
): number {
  const { policy, partition } = write
  const { appendTime, bytesMax, topic } = policy
  const record = appendTime === undefined ? given : { ...given, timestamp: appendTime }
  const current = write.batch < 0 ? undefined : pending[write.batch]?.builder
  if (current?.tryAppend(record) === true) return write.batch
  // A record whose timestamp is too old for its batch starts a new one. Each record might, so those start small.
  const bytes = current === undefined ? Math.min(write.bytes, bytesMax) : sizeOf(record)
  const builder = new BatchBuilder({
    bytesMax,
    now,
    memory: Buffer.allocUnsafe(batchHeaderBytes + builderSlackBytes + bytes),
    ...(appendTime !== undefined && { baseTimestamp: appendTime }),
  })
  try {
    builder.tryAppend(record)
  } catch (error) {
    if (!(error instanceof LogloomError && error.code === 'MESSAGE_TOO_LARGE')) throw error
    throw policy.tooLarge(Number(error.details['actual']))
  }
  // Starting with `topic, partition`, it would share V8's hidden classes with the response's offsets, and their change
  // of representation left its readers in a deoptimization loop.
  write.batch = pending.push({ builder, topic, partition }) - 1
  return write.batch
}

/** An estimate of the encoded size. */
function sizeOf({ key, value, headers }: PublishedRecord): number {
  const headerCount = Array.isArray(headers) ? headers.length : 0
  return recordOverheadBytes + (key?.length ?? 0) + (value?.length ?? 0) + headerCount * headerBytes
}
