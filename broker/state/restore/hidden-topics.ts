// The ranges of hidden topics. A snapshot fixes them. An import follows a live topic, so its ranges, partitions and
// settings change until it is finished (docs/adr/0019-import.md).

import { getU64, putU64 } from '../../../wire/bytes/u64.ts'
import { viewOf } from '../../../wire/bytes/view.ts'
import { type Rejection, rejectedUnstored } from '../decisions.ts'
import type { StateParts } from '../state-parts.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import {
  type HiddenTopic,
  type ImportSource,
  isHidden,
  partitionsMax,
  type TopicRestore,
  type TopicState,
} from '../topics/topics.ts'

type Parts = Pick<StateParts, 'topics' | 'hash'>

export interface PartitionRange {
  readonly start: number
  readonly end: number
}

/** The final start and end of a partition of a hidden topic. */
export function rangeOf({ restore }: TopicState, partition: number): PartitionRange {
  const view = viewOf((restore as TopicRestore).ranges)
  return { start: getU64(view, partition * 16), end: getU64(view, partition * 16 + 8) }
}

/** No restored batch may pass this offset. */
export function endLimitOf(topic: TopicState, partition: number): number {
  return topic.restore?.source === undefined
    ? rangeOf(topic, partition).end
    : Number.MAX_SAFE_INTEGER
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
  if (source === undefined) return undefined
  if (source.id !== topic.restore?.source?.id) {
    const message = `topic ${topic.name} is not an import of the Kafka topic ${source.id}`
    return rejectedUnstored('TOPIC_EXISTS', message, { topic: topic.name })
  }
  if (!isHidden(topic)) return undefined
  const added = Math.max(0, row.ranges.length / 16 - topic.partitions.length)
  const rejection = checkPartitionCount(parts.topics, added)
  if (rejection === undefined) mergeImport(parts, topic, row, source, lsn)
  return rejection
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
  const merged = {
    id: source.id,
    leaderEpochs: maxOfEach(known.leaderEpochs, source.leaderEpochs),
    copiedAt: Math.max(known.copiedAt, source.copiedAt),
  }
  topics.updateHidden(topic, { ...restore, ranges, source: merged }, ranges.length / 16, lsn)
  topics.configure(topic, row.config)
  for (const partition of topic.partitions) {
    // The first batch may begin below the start, so the partition's end must not skip to there.
    const { start } = rangeOf(topic, partition.partition)
    topics.trim(partition, Math.min(start, partition.next), lsn)
    hash.number(partition.start)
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

/** Of two lists of u64 values, which may differ in length. */
function maxOfEach(a: Uint8Array, b: Uint8Array): Uint8Array {
  const [shorter, longer] = a.length <= b.length ? [a, b] : [b, a]
  const result = new Uint8Array(longer)
  const [own, other] = [viewOf(result), viewOf(shorter)]
  for (let at = 0; at < shorter.length; at += 8)
    putU64(result, at, Math.max(getU64(own, at), getU64(other, at)))
  return result
}
