// The ranges of hidden topics. A snapshot fixes them. An import follows a live topic, so its ranges, partitions and
// settings change until it is finished (docs/internals/adr/0019-import.md).

import { getU64, putU64 } from '../../../../wire/bytes/u64.ts'
import { viewOf } from '../../../../wire/bytes/view.ts'
import { type Rejection, rejectedUnstored } from '../decisions.ts'
import type { StateParts } from '../state-parts.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import {
  endOf,
  type HiddenTopic,
  type ImportSource,
  isHidden,
  type PartitionState,
  partitionsMax,
  type TopicRestore,
  type TopicState,
} from '../topics/topics.ts'
import { operationKeyPrefix } from '../undo/operations.ts'
import type { RestoredBatch } from './commands.ts'

type Parts = Pick<StateParts, 'topics' | 'hash'>

/** No import ends after this offset, so that the offsets of later records are safe integers. */
export const importedOffsetMax = 2 ** 52

export interface PartitionRange {
  readonly start: number
  readonly end: number
}

/** The final start and end of a partition of a hidden topic. */
export function rangeOf({ restore }: TopicState, partition: number): PartitionRange {
  const view = viewOf((restore as TopicRestore).ranges)
  return { start: getU64(view, partition * 16), end: getU64(view, partition * 16 + 8) }
}

/** No restored batch may pass this offset. An undo appends the records that were written since. */
export function endLimitOf(topic: TopicState, partition: number): number {
  const mayGrow = isImport(topic) || topic.restore?.id.startsWith(operationKeyPrefix) === true
  return mayGrow ? importedOffsetMax : rangeOf(topic, partition).end
}

export function isImport(topic: TopicState | undefined): boolean {
  return topic?.restore?.source !== undefined
}

/** Rejects a new topic that would take the restore id and index of another, if either is an import. */
export function checkIndexIsFree(topics: TopicRegistry, row: HiddenTopic): Rejection | undefined {
  const other = topics.restores.get(row.restore)?.get(row.index)
  if (other === undefined || (row.source === undefined && !isImport(other))) return undefined
  const message = `restore ${row.restore} already has the topic ${other.name} at index ${row.index}`
  return rejectedUnstored('INVALID_REQUEST', message, { topic: other.name })
}

/** Records that log entries were lost during an import. Its offsets are Kafka's, so they cannot jump instead. */
export function markLoss(topics: TopicRegistry, topic: TopicState, lsn: number): void {
  const restore = topic.restore as TopicRestore
  const source: ImportSource = { ...(restore.source as ImportSource), hasLoss: true }
  topics.updateHidden(topic, { ...restore, source }, topic.partitions.length, lsn)
}

/** Rejects an unfinished import that may lack acknowledged batches, which would look like Kafka's own holes. */
export function checkNoLoss({ name, restore }: TopicState): Rejection | undefined {
  if (restore?.source?.hasLoss !== true) return undefined
  const message = `log entries were lost during the import of ${name}: drop it and import it again`
  return rejectedUnstored('RESTORE_INCOMPLETE', message, { topic: name })
}

/** Also rejects an import whose records a forced `log trim` has deleted, unless the source has deleted them too. */
export function checkComplete(topic: TopicState): Rejection | undefined {
  if (!isImport(topic)) return undefined
  if (topic.partitions.every(({ partition, start }) => start <= rangeOf(topic, partition).start))
    return checkNoLoss(topic)
  const message = `a trim of the log has deleted records of ${topic.name}: drop it and import it again`
  return rejectedUnstored('RESTORE_INCOMPLETE', message, { topic: topic.name })
}

/** Rejects batches that cannot continue a partition of an import. */
export function checkImportedBatches(
  topic: TopicState,
  { partition, next }: PartitionState,
  items: readonly Pick<RestoredBatch, 'offset' | 'next'>[],
  leaderEpoch = Infinity,
): Rejection | undefined {
  const name = `${topic.name}[${partition}]`
  if (leaderEpoch < leaderEpochOf(topic.restore?.source as ImportSource, partition))
    return fenced(`another importer reads ${name} from a later leader`)
  const end = items.at(-1)?.next ?? 0
  if (end > importedOffsetMax)
    return rejectedUnstored('INVALID_REQUEST', `${name} cannot be imported past offset 2^52`, {
      limit: importedOffsetMax,
      actual: end,
    })
  if (!items.some(item => item.offset < next && next < item.next)) return undefined
  const message = `${name} is imported up to ${next}, which is inside a batch`
  return rejectedUnstored('INVALID_REQUEST', message, { expected: next })
}

/** The append time of the partition's last batch; 0 if it has none. */
export function lastAppendTime(topics: TopicRegistry, partition: PartitionState): number {
  const { start, next } = partition
  const last = start < next ? topics.floor(partition, next - 1) : undefined
  // Whether a trimmed entry is still in the store differs between brokers.
  return last === undefined || endOf(last) <= start ? 0 : topics.appendTime(last)
}

export function checkPartitionCount(
  { partitionCount }: TopicRegistry,
  added: number,
): Rejection | undefined {
  if (partitionCount + added <= partitionsMax) return undefined
  return rejectedUnstored(
    'LIMIT_EXCEEDED',
    `the cluster allows at most ${partitionsMax} partitions and has ${partitionCount}`,
    { limit: partitionsMax, actual: partitionCount + added },
  )
}

/** Applies a repeated `restoreTopic`, which changes only an unfinished import. */
export function updateImport(
  parts: Parts,
  topic: TopicState,
  row: HiddenTopic,
  lsn: number,
): Rejection | undefined {
  const { source } = row
  if (source === undefined) {
    if (!isImport(topic)) return undefined
    const message = `topic ${topic.name} is an import, not part of a snapshot`
    return rejectedUnstored('TOPIC_EXISTS', message, { topic: topic.name })
  }
  if (source.id !== topic.restore?.source?.id) {
    const message = `topic ${topic.name} is not an import of the Kafka topic ${source.id}`
    return rejectedUnstored('TOPIC_EXISTS', message, { topic: topic.name })
  }
  if (!isHidden(topic)) return undefined
  const added = Math.max(0, row.ranges.length / 16 - topic.partitions.length)
  const rejection =
    checkNoLoss(topic) ??
    checkVerified(topic, source, row.verified) ??
    checkPartitionCount(parts.topics, added)
  if (rejection === undefined) mergeImport(parts, topic, row, source, lsn)
  return rejection
}

/** The importer has checked only the batches that it knew of against the log of the new leader. */
function checkVerified(
  topic: TopicState,
  source: ImportSource,
  verified?: Uint8Array,
): Rejection | undefined {
  if (verified === undefined) return undefined
  const known = topic.restore?.source as ImportSource
  const grown = topic.partitions
    .slice(0, verified.length / 8)
    .find(
      ({ partition, next }) =>
        leaderEpochOf(source, partition) > leaderEpochOf(known, partition) &&
        next > getU64(viewOf(verified), partition * 8),
    )
  return (
    grown &&
    fenced(`another importer has added to ${topic.name}[${grown.partition}] from an earlier leader`)
  )
}

function leaderEpochOf({ leaderEpochs }: ImportSource, partition: number): number {
  return getU64(viewOf(leaderEpochs), partition * 8)
}

function fenced(message: string): Rejection {
  return rejectedUnstored('PRODUCER_FENCED', message, {})
}

/** Keeps the higher of each number, takes the row's settings, and deletes the batches that the source has deleted. */
export function mergeImport(
  { topics, hash }: Parts,
  topic: TopicState,
  row: HiddenTopic,
  source: ImportSource,
  lsn: number,
): void {
  const restore = topic.restore as TopicRestore
  const known = restore.source ?? source
  const ranges = maxOfEach(restore.ranges, row.ranges)
  const merged: ImportSource = {
    id: source.id,
    leaderEpochs: maxOfEach(known.leaderEpochs, source.leaderEpochs),
    copiedAt: Math.max(known.copiedAt, source.copiedAt),
  }
  topics.updateHidden(topic, { ...restore, ranges, source: merged }, ranges.length / 16, lsn)
  topics.configure(topic, row.config)
  hash.number(merged.copiedAt)
  for (const text of Object.entries(row.config).flat()) hash.string(text)
  for (const partition of topic.partitions) {
    // The first batch may begin below the start, so the partition's end must not skip to there.
    const { start, end } = rangeOf(topic, partition.partition)
    topics.trim(partition, Math.min(start, partition.next), lsn)
    hash.number(partition.start)
    hash.number(start)
    hash.number(end)
    hash.number(leaderEpochOf(merged, partition.partition))
  }
}

/** Makes an import end after its last batches, or at its recorded ends if those are higher. */
export function fixImportedEnds(topics: TopicRegistry, topic: TopicState, lsn: number): void {
  const restore = topic.restore as TopicRestore
  if (restore.source === undefined) return
  const stored = new Uint8Array(restore.ranges.length)
  for (const { partition, next } of topic.partitions) putU64(stored, partition * 16 + 8, next)
  const ranges = maxOfEach(restore.ranges, stored)
  topics.updateHidden(topic, { ...restore, ranges }, topic.partitions.length, lsn)
}

/** Returns the element-wise maximum of two lists of u64 values, which may differ in length. */
function maxOfEach(a: Uint8Array, b: Uint8Array): Uint8Array {
  const [shorter, longer] = a.length <= b.length ? [a, b] : [b, a]
  const result = new Uint8Array(longer)
  const [own, other] = [viewOf(result), viewOf(shorter)]
  for (let at = 0; at < shorter.length; at += 8)
    putU64(result, at, Math.max(getU64(own, at), getU64(other, at)))
  return result
}
