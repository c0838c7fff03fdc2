// Pure functions that decide which segments on S3 are worth merging, and when to seal the open one for that.

import { segmentsMax } from '../../../../loglets/chain.ts'
import { cleanupPolicy, numberOf } from '../../state/topics/topic-policy.ts'
import type { TopicState } from '../../state/topics/topics.ts'
import { segmentFractionMin } from '../segment-growth.ts'

/** The untrimmed part of a segment. */
export interface BlockUsage {
  readonly blocks: number
  readonly bytes: number
}

/** The age of the open segment and of the whole log. */
export interface LogAge {
  readonly ageMs: number
  readonly logAgeMs: number
  readonly segments: number
}

/** Fewer blocks are read in a few round trips anyway. */
const blocksMin = 256
/** Below this average size, reading a segment is limited by requests and not by bandwidth. */
const smallBlockBytes = 256 << 10
/** At light load, the open segment reaches this many blocks in 17 to 83 minutes. Merging them takes seconds. */
const sealBlocks = 20_000
/** A dense segment is sealed too, eventually. Otherwise later small blocks could cause a rewrite of terabytes. */
const sealDenseBlocks = 10 * sealBlocks
const sealAgeMs = 86_400_000
/** Data that expires sooner is not worth rewriting. */
const lifetimeMinMs = 3_600_000

/** Monotonic in `blocks`, as is {@link isSealDue}: both can be tested with an upper bound first. */
export function isFragmented({ blocks, bytes }: BlockUsage): boolean {
  return blocks >= blocksMin && bytes < blocks * smallBlockBytes
}

export function isSealDue(usage: BlockUsage, { ageMs, logAgeMs, segments }: LogAge): boolean {
  // The other half of the chain is left for switches and failovers, even if the clock is wrong.
  if (segments >= segmentsMax / 2 || ageMs < logAgeMs * segmentFractionMin(segments)) return false
  if (!isFragmented(usage)) return usage.blocks >= sealDenseBlocks
  return usage.blocks >= sealBlocks || ageMs >= sealAgeMs
}

/** Whether retention will soon delete every record that is at least `ageMs` old. */
export function isExpiring(
  topics: Iterable<TopicState>,
  defaultRetentionMs: number,
  ageMs: number,
): boolean {
  for (const topic of topics) {
    const ms = cleanupPolicy(topic).delete
      ? numberOf(topic, 'retention.ms', defaultRetentionMs)
      : -1
    const isKept = ms < 0 || ms > ageMs + lifetimeMinMs
    if (isKept && topic.partitions.some(({ bytes }) => bytes > 0)) return false
  }
  return true
}
