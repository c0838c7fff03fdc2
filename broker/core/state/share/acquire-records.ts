// Applies `acquireRecords`: locks either one suspect, or records of the command's partitions in order.

import type { StateHash } from '../state-hash.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import { lastStableOffset } from '../topics/topics.ts'
import { type PartitionLog, type RecordSkipper, skippedRecordsMax } from './acquisition.ts'
import type { OffsetRun, ShareCommand } from './commands.ts'
import { countDeliveries, type DeliveryLimit, findAllowance } from './delivery-limit.ts'
import { type ShareGroup, topicPartitionKey } from './share-group.ts'
import { type ExpiredRange, SharePartition } from './share-partition.ts'
import type { ShareRegistry } from './share-registry.ts'

type AcquireCommand = ShareCommand & { readonly type: 'acquireRecords' }
export type AcquiredRun = readonly [...OffsetRun, deliveryCount: number]
export type ExpiredRun = readonly [topicId: number, partition: number, ...ExpiredRange]

export type AcquireRecordsResult = {
  readonly taken: readonly AcquiredRun[]
  /** Present if the only record is a suspect. */
  readonly expiredLocks?: number
  /** Unfinished records that were trimmed from their topic. Each is reported once. */
  readonly expired?: readonly ExpiredRun[]
}

export interface AcquireContext {
  readonly registry: ShareRegistry
  readonly topics: TopicRegistry
  readonly hash: StateHash
  /** Log time, ms. */
  readonly time: number
  /** The proposer's time if it is known, or else `time`. */
  readonly now: number
  readonly limitOf: (topicId: number) => DeliveryLimit | undefined
  readonly skipperOf: (topicId: number, partition: number) => RecordSkipper | undefined
  /** See apply-flags.ts. */
  readonly countsExpired: boolean
}

interface Source {
  readonly partition: SharePartition
  readonly log: PartitionLog
}

export function acquireRecords(
  context: AcquireContext,
  group: ShareGroup,
  command: AcquireCommand,
): AcquireRecordsResult {
  const expired: ExpiredRun[] = []
  const sources = (): Iterable<Source> => refreshedSources(context, group, command, expired)
  const suspect =
    command.isolation === 'takeSuspect'
      ? takeSuspect(context, group, command, sources())
      : undefined
  const result = suspect ?? { taken: takeRecords(context, group, command, sources()) }
  for (const [topicId, , first, count] of result.taken) {
    const limit = context.limitOf(topicId)
    if (limit !== undefined) countDeliveries(group, topicId, limit, context.now, count)
    context.hash.number(first)
    context.hash.number(count)
  }
  return expired.length === 0 ? result : { ...result, expired }
}

function takeSuspect(
  context: AcquireContext,
  group: ShareGroup,
  command: AcquireCommand,
  sources: Iterable<Source>,
): AcquireRecordsResult | undefined {
  const { registry, now: time } = context
  if (command.maxRecords <= 0) return undefined
  const request = { unfinishedMax: undefined, ...command, time }
  for (const { partition, log } of sources) {
    if (allowedRecords(context, group, partition.topicId) === 0) continue
    const suspect = partition.acquireSuspect(request, group, log)
    registry.partitionChanged(group, partition)
    if (suspect === undefined) continue
    const { offset, deliveryCount, expiredLocks } = suspect
    return {
      taken: [[partition.topicId, partition.partition, offset, 1, deliveryCount]],
      expiredLocks,
    }
  }
  return undefined
}

function takeRecords(
  context: AcquireContext,
  group: ShareGroup,
  command: AcquireCommand,
  sources: Iterable<Source>,
): readonly AcquiredRun[] {
  const { registry, now: time } = context
  const { memberId, lockMs, unfinishedMax, kafka, isolation, suspectLocksMin } = command
  const allowances = new Map<number, number>()
  let skipsLeft = skippedRecordsMax
  const taken: AcquiredRun[] = []
  let { maxRecords, maxBytes } = command
  if (maxRecords <= 0) return taken
  for (const { partition, log } of sources) {
    // Only the very first batch may exceed the requested size.
    if (taken.length > 0 && maxBytes <= 0) break
    const hasOthers = kafka !== undefined && taken.length > 0
    const { topicId } = partition
    const allowed = allowances.get(topicId) ?? allowedRecords(context, group, topicId)
    const request = {
      memberId,
      time,
      lockMs,
      maxRecords: Math.min(maxRecords, allowed),
      maxBytes,
      hasOthers,
      unfinishedMax,
      kafka: kafka && allowed < Infinity ? { ...kafka, wholeBatches: false } : kafka,
      isolation,
      suspectLocksMin,
    }
    const { runs, records, bytes, skipped, isIsolated } = partition.acquire(request, group, log)
    registry.partitionChanged(group, partition)
    for (const [first, count, deliveryCount] of runs) {
      taken.push([topicId, partition.partition, first, count, deliveryCount])
    }
    maxRecords -= records
    maxBytes -= bytes
    skipsLeft -= skipped
    allowances.set(topicId, allowed - records)
    if (isIsolated || maxRecords <= 0 || skipsLeft <= 0) break
  }
  return taken
}

function allowedRecords(
  { limitOf, now }: AcquireContext,
  group: ShareGroup,
  topicId: number,
): number {
  const limit = limitOf(topicId)
  return limit === undefined ? Infinity : findAllowance(group, topicId, limit, now).records
}

/** Yields each partition after it has ended expired locks and dropped trimmed records, which it adds to `expired`. */
function* refreshedSources(
  context: AcquireContext,
  group: ShareGroup,
  { partitions, kafka, isolation }: AcquireCommand,
  expired: ExpiredRun[],
): Generator<Source> {
  const { registry, topics, hash, time, now, countsExpired, skipperOf } = context
  const uncommitted = kafka?.uncommitted === true
  for (const [topicId, number] of partitions) {
    const state = topics.partition(topicId, number)
    if (state === undefined) continue
    const known = group.partitions.get(topicPartitionKey(topicId, number))
    if (known === undefined && !group.topics.has(topicId)) continue
    // A partition that was added to the topic later is read from the beginning.
    const partition = known ?? registry.add(group, new SharePartition(topicId, number, state.start))
    if (!countsExpired) partition.trim(state.start)
    const hasExpired = partition.expire(time, group, now)
    const isBehind = partition.end < state.start
    const range = countsExpired
      ? partition.expireBelow(state.start, state.listedJumps ?? [])
      : undefined
    if (range !== undefined) {
      expired.push([topicId, number, ...range])
      hash.number(partition.expired)
    }
    if (hasExpired || isBehind || range !== undefined) registry.partitionChanged(group, partition)
    const log: PartitionLog = {
      next: uncommitted ? state.next : lastStableOffset(state),
      batchesFrom: offset =>
        uncommitted ? topics.entriesFrom(state, offset) : topics.stableEntriesFrom(state, offset),
      // Other members get such records, and ask the application before they start one.
      skip: (isolation ?? kafka) && skipperOf(topicId, number),
    }
    yield { partition, log }
  }
}
