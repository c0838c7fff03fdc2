// Key compaction for one partition (Kafka's log cleaner, KIP-58, KIP-354): only the latest record of each key is kept,
// at its original offset. It runs off the apply path: it reads batches, builds smaller ones with the same offsets, and
// proposes them as replacements. A batch that is relocated concurrently is left for the next pass.
//
//   offsets   start        compacted to              end        next
//             |---- clean -----|------- dirty -------|-- tail --|
//                              keys → newest offset
//
// A pass removes expired tombstones, and records whose key has a newer record in the dirty section. A tombstone is
// removed only after a complete earlier pass has removed the records that it deletes, so deleted keys cannot reappear.
// The tail has only batches younger than `segment.ms`, and none once a dirty batch exceeds `max.compaction.lag.ms`.
// These decisions use the proposer's log time; apply checks only the batch locations.

import { scanLimits, TimeSlicer } from '../../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { wireLimits } from '../../../../wire/limits.ts'
import { retainRecords } from '../../batches/retain-records.ts'
import { readStoredHeader } from '../../batches/stored-batch.ts'
import { isAborted } from '../../engine/read/aborted.ts'
import { isMissing, type MissingBatch, readBatches } from '../../engine/read/batch-reads.ts'
import { isRemoteAt } from '../../engine/remote-gaps.ts'
import type { Move } from '../../state/commands.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import { pausedMs } from '../../state/topics/retained-batches.ts'
import {
  cleanupPolicy,
  deleteRetentionMs,
  limitOf,
  maxCompactionLagMs,
  minCleanableDirtyRatio,
  minCompactionLagMs,
} from '../../state/topics/topic-policy.ts'
import {
  type IndexEntry,
  lastStableOffset,
  type PartitionState,
  type TopicState,
} from '../../state/topics/topics.ts'
import { downtimeMs } from '../task-context.ts'
import { tombstoneReader } from '../unread-groups.ts'
import { BatchKeys } from './batch-keys.ts'
import { hashWords, KeyHash } from './key-hash.ts'
import { bytesForKeys, KeyMap, offsetsPerMap } from './key-map.ts'
import { flushMoves, MoveGroup, type MoverOptions } from './mover.ts'
import { SupersededReplays } from './replay-erasure.ts'

export interface CompactionOptions extends MoverOptions {
  /** Whether the position is in tiered storage, which is slow to read. */
  readonly isTiered: (lsn: number) => boolean
  /** Memory limit for the key map. */
  readonly keyBytesMax: number
  /** The most recent bytes of each partition, which are compacted only when they reach an age limit. */
  readonly tailBytes: number
  readonly onPass: (removedRecords: number) => void
}

/** A batch read from the log. `batch` is absent if it is corrupt. */
interface StoredBatch {
  readonly entry: IndexEntry
  readonly batch?: Uint8Array
  /** Records of an aborted transaction never count as the latest for their keys. */
  readonly isAborted?: boolean
}

/** The state of one run over a partition. */
interface Run {
  readonly topic: TopicState
  readonly partition: PartitionState
  /** End of the compactable range. */
  readonly end: number
  /** Start of the key map, if it also covers the clean section. */
  readonly mapFrom: number | undefined
  readonly keys: KeyMap
  readonly hash: KeyHash
  readonly batchKeys: BatchKeys
  readonly slicer: TimeSlicer
  readonly signal: AbortSignal
}

/** Limits for one read. */
const readBytesMax = 1 << 20
const readBatchesMax = 256
/** Index entries checked per time slice. */
const entriesPerSlice = 500
/** The scan cost of a partition that may need a store read; see `scanLimits`. */
const partitionScanCost = 100

export class Compaction {
  private readonly options: CompactionOptions
  /** The offset from which the last sweep kept tombstones for a group. Another sweep is useless until it changes. */
  private readonly keptFrom = new WeakMap<PartitionState, number>()

  constructor(options: CompactionOptions) {
    this.options = options
  }

  /** Partitions that are worth compacting: those beyond their maximum lag, then the dirtiest. */
  async due(signal: AbortSignal): Promise<readonly (readonly [TopicState, PartitionState])[]> {
    const found: {
      readonly priority: number
      readonly target: readonly [TopicState, PartitionState]
    }[] = []
    const { restores, topics } = this.options.machine
    // During a snapshot, apply would reject the replacements.
    if (restores.holds.isActive(this.time)) return []
    const slicer = new TimeSlicer(this.options.clock, scanLimits)
    for (const topic of topics.byName.values()) {
      if (!cleanupPolicy(topic).compact) continue
      for (const partition of topic.partitions) {
        const priority = this.priorityOf(topic, partition)
        if (priority !== undefined) found.push({ priority, target: [topic, partition] })
        if (slicer.step(partition.bytes === 0 ? 1 : partitionScanCost)) await slicer.next(signal)
      }
    }
    return found.sort((a, b) => b.priority - a.priority).map(({ target }) => target)
  }

  /** The dirty ratio, plus 1 beyond the maximum lag. Undefined if the partition is not due. */
  private priorityOf(topic: TopicState, partition: PartitionState): number | undefined {
    const { bytes, compaction, next } = partition
    const dirtyBytes = bytes - compaction.bytes
    const ratio = bytes === 0 ? 0 : dirtyBytes / bytes
    const tail = this.tailOf(topic)
    const hasAgeLimit = Number.isFinite(tail.ms) && compaction.to < next
    const first =
      hasAgeLimit || dirtyBytes > tail.bytes ? this.firstCompactable(topic, partition) : undefined
    const { topics } = this.options.machine
    if (first !== undefined && topics.appendTime(first) + maxCompactionLagMs(topic) <= this.time)
      return 1 + ratio
    if (first !== undefined && ratio >= minCleanableDirtyRatio(topic)) return ratio
    // Removing tombstones alone does not justify reading tiered data. The next compaction removes them.
    return this.hasExpiredTombstones(topic, partition) && !this.isTiered(partition)
      ? ratio
      : undefined
  }

  /** Compacts a partition, in several passes if its keys do not fit in the key map. */
  async run(topic: TopicState, partition: PartitionState, signal: AbortSignal): Promise<void> {
    const { clock, keyBytesMax } = this.options
    const slicer = new TimeSlicer(clock)
    const { end, records } = await this.compactableRange(topic, partition, slicer, signal)
    // A batch that an earlier pass could not read may still have values that the expired tombstones delete.
    const mapsAll =
      this.hasExpiredTombstones(topic, partition) &&
      bytesForKeys(partition.records) <= keyBytesMax &&
      end - partition.start <= offsetsPerMap
    const mapFrom = mapsAll ? partition.start : undefined
    const keyBytes = bytesForKeys(mapsAll ? partition.records : records)
    const keys = new KeyMap(Math.min(keyBytesMax, keyBytes))
    const hash = new KeyHash()
    const batchKeys = new BatchKeys(hash)
    const run: Run = { topic, partition, end, mapFrom, keys, hash, batchKeys, slicer, signal }
    do {
      const { to } = partition.compaction
      for (const _ of keys.clear(mapStartOf(run))) if (slicer.isOver) await slicer.next(signal)
      if (!(await this.pass(run))) return
      if (partition.compaction.to === to) return
    } while (partition.compaction.to < end)
  }

  /** @returns whether the pass completed and was recorded */
  private async pass(run: Run): Promise<boolean> {
    const { batchKeys, partition, topic } = run
    const { isLeader, machine, propose, onPass } = this.options
    const from = partition.compaction.to
    const swept = this.canSweep(topic, partition)
    const to = await this.buildKeyMap(run)
    // Tombstones below this offset are removed.
    const { horizon } = partition.compaction
    const neededFrom = swept ? this.tombstonesNeededFrom(topic, partition) : 0
    let sweepBelow = Math.min(horizon, neededFrom)
    const group = new MoveGroup<Move>()
    const replays = this.replaysOf(run)
    const flush = async (): Promise<boolean> =>
      (await replays.remove(run.signal)) && flushMoves(this.options, group)
    let bytes = 0
    let tombstones = 0
    let removed = 0
    let isAnnounced = false
    for await (const { entry, batch, isAborted } of this.batches(run, partition.start, to)) {
      if (!isLeader() || !isCompacted(machine, topic)) return false
      if (isAborted === true) {
        removed += entry.count
        if (group.add(moveOf(partition, entry, new Uint8Array()), 0) && !(await flush()))
          return false
        continue
      }
      if (batch === undefined || !(await tryLoadKeys(batchKeys, batch, entry))) {
        // If it becomes readable again, its values need the tombstones that follow.
        sweepBelow = 0
        bytes += entry.length
        continue
      }
      const kept = await this.recordsToKeep(run, entry, sweepBelow)
      tombstones += kept.tombstones
      if (kept.records === batchKeys.count) {
        bytes += entry.length
        continue
      }
      isAnnounced ||= await this.announce(partition, to)
      if (!isAnnounced) return false
      const compacted = kept.records === 0 ? new Uint8Array() : await tryRetain(batch, kept.deltas)
      // gzip may compress much worse than the producer's codec.
      if (
        compacted === undefined ||
        compacted.length > Math.max(batch.length, wireLimits.topicBatchBytesMax)
      ) {
        sweepBelow = 0
        bytes += entry.length
        continue
      }
      removed += batchKeys.count - kept.records
      bytes += compacted.length
      if (group.add(moveOf(partition, entry, compacted), compacted.length) && !(await flush()))
        return false
    }
    // A replay may have come just before the last removal.
    if (!(await flush()) || !(await replays.remove(run.signal))) return false
    const { topicId, partition: number } = partition
    const decision = await propose({
      type: 'compacted',
      topicId,
      partition: number,
      from,
      to,
      bytes,
      tombstones,
      swept,
    })
    onPass(removed)
    if (swept && neededFrom < horizon) this.keptFrom.set(partition, neededFrom)
    return decision.ok && decision.result?.installed === true
  }

  /** The replayed records whose keys have a newer record in the key map. */
  private replaysOf({ hash, keys, partition, topic }: Run): SupersededReplays {
    const words = new Uint32Array(hashWords)
    return new SupersededReplays(this.options, topic, partition.partition, (key, offset) => {
      if (key === null) return false
      hash.write(key, words, 0)
      return keys.get(words, 0) > offset
    })
  }

  /** Logs the start of a pass, so that past reads can report missing records. @returns whether it may proceed */
  private async announce({ partition, topicId }: PartitionState, to: number): Promise<boolean> {
    const { propose } = this.options
    const decision = await propose({ type: 'compacting', topicId, partition, to })
    return decision.ok && decision.result?.installed === true
  }

  /** Fills the key map from the dirty section. @returns the end of the range that fit in the map */
  private async buildKeyMap(run: Run): Promise<number> {
    const { end, keys, batchKeys, partition, signal, slicer } = run
    const { to } = partition.compaction
    const from = mapStartOf(run)
    let reached = to
    for await (const { entry, batch, isAborted } of this.batches(run, from, end)) {
      const batchEnd = entry.base + entry.span
      // After a jump, even the first batch can be too far from the map's start.
      if (batchEnd - from > offsetsPerMap && entry.base > to) return entry.base
      const isKept = batch !== undefined && isAborted !== true
      if (isKept && (await tryLoadKeys(batchKeys, batch, entry))) {
        if (!keys.fits(batchKeys.count)) {
          if (keys.size > 0) return reached
          const { keyBytesMax } = this.options
          throw new LogloomError(
            'LIMIT_EXCEEDED',
            `the keys of a batch of ${batchKeys.count} records do not fit in ${keyBytesMax} bytes ` +
              '(logCleanerDedupeBufferSize)',
            { limit: keyBytesMax, actual: batchKeys.count },
          )
        }
        for (let i = 0; i < batchKeys.count; i++) {
          const offset = entry.base + batchKeys.offsetDelta(i)
          if (batchKeys.hasKey(i) && offset >= from)
            keys.set(batchKeys.hashes, i * hashWords, offset)
          if (slicer.step()) await slicer.next(signal)
        }
      }
      reached = Math.max(reached, batchEnd)
    }
    return Math.max(reached, Math.min(end, partition.next))
  }

  /** Selects the latest record of each key in the loaded batch. Drops expired tombstones and keyless records. */
  private async recordsToKeep(
    { keys, batchKeys, partition, signal, slicer }: Run,
    entry: IndexEntry,
    sweepBelow: number,
  ) {
    const deltas = new Set<number>()
    let tombstones = 0
    for (let i = 0; i < batchKeys.count; i++) {
      if (slicer.step()) await slicer.next(signal)
      const delta = batchKeys.offsetDelta(i)
      const offset = entry.base + delta
      // The last record marks the end of the partition. If it is a tombstone, it stays until another record follows.
      if (offset === partition.next - 1) deltas.add(delta)
      if (offset === partition.next - 1 || !batchKeys.hasKey(i)) continue
      const isTombstone = batchKeys.isTombstone(i)
      if (isTombstone && offset < sweepBelow) continue
      if (keys.get(batchKeys.hashes, i * hashWords) > offset) continue
      deltas.add(delta)
      if (isTombstone) tombstones++
    }
    return { deltas, records: deltas.size, tombstones }
  }

  /** Yields the partition's batches in order. A corrupt batch has no bytes and is left unchanged. */
  private async *batches(run: Run, from: number, to: number): AsyncGenerator<StoredBatch> {
    const { partition, signal, slicer } = run
    const { log, machine, throttle } = this.options
    const isOwned = machine.applications.isOwned(partition.topicId)
    for (let at = from; at < to; ) {
      const entries: IndexEntry[] = []
      let bytes = 0
      for (const entry of machine.topics.entriesFrom(partition, at)) {
        if (entry.base >= to || bytes >= readBytesMax || entries.length >= readBatchesMax) break
        entries.push(entry)
        bytes += entry.length
      }
      const last = entries.at(-1)
      if (last === undefined) return
      const aborted = machine.transactions.history.abortedIn(partition, at, last.base + last.span)
      at = last.base + last.span
      await throttle.acquire(bytes, signal)
      const stored = entries.filter(({ length }) => length > 0)
      const found = await readBatches(log, stored, { willBeStored: true })
      for (const [i, entry] of stored.entries()) {
        if (slicer.isOver) await slicer.next(signal)
        const read = toStoredBatch(entry, found[i] as Uint8Array | MissingBatch)
        // If it became readable again after the pass, the tombstones for its keys might already be gone.
        if (read.batch === undefined && (isOwned || isRemoteAt(log.chain, entry.lsn)))
          throw new LogloomError(
            'LOG_LOST',
            `topic ${run.topic.name}[${partition.partition}] cannot be compacted while offset ${entry.base} is ` +
              'unreadable: repair the storage, or delete the records with ' +
              `\`topic trim --before ${entry.base + entry.span}\``,
            { lsn: entry.lsn },
          )
        const isGone = read.batch !== undefined && isAborted(read.batch, entry.base, aborted)
        yield isGone ? { ...read, isAborted: true } : read
      }
    }
  }

  /** Returns the end of the compactable range and the number of dirty records in it. */
  private async compactableRange(
    topic: TopicState,
    partition: PartitionState,
    slicer: TimeSlicer,
    signal: AbortSignal,
  ): Promise<{ readonly end: number; readonly records: number }> {
    const isCompactable = this.compactablePredicate(topic, partition)
    let end = partition.compaction.to
    let records = 0
    for (;;) {
      let seen = 0
      // Entries may move from memory to the store between time slices, so each slice starts a new lookup.
      for (const entry of this.options.machine.topics.entriesFrom(partition, end)) {
        if (!isCompactable(entry)) return { end, records }
        end = entry.base + entry.span
        records += entry.count
        if (++seen === entriesPerSlice) break
      }
      if (seen < entriesPerSlice) return { end, records }
      if (slicer.isOver) await slicer.next(signal)
    }
  }

  /** The first dirty batch, if it may be compacted. */
  private firstCompactable(topic: TopicState, partition: PartitionState): IndexEntry | undefined {
    const { topics } = this.options.machine
    for (const entry of topics.entriesFrom(partition, partition.compaction.to))
      return this.compactablePredicate(topic, partition)(entry) ? entry : undefined
    return undefined
  }

  /** The limits on the size and age of the tail, which corresponds to Kafka's active segment. */
  private tailOf(topic: TopicState): { readonly bytes: number; readonly ms: number } {
    const segment = (key: string): number => limitOf(topic, key, 1) ?? Number.POSITIVE_INFINITY
    return {
      bytes: Math.min(this.options.tailBytes, segment('segment.bytes')),
      ms: Math.min(maxCompactionLagMs(topic), segment('segment.ms')),
    }
  }

  /**
   * Returns a predicate, to be called on dirty entries in order, for whether an entry may be compacted. The tail, which
   * includes the last batch, and records within the minimum compaction lag may not.
   */
  private compactablePredicate(
    topic: TopicState,
    partition: PartitionState,
  ): (entry: IndexEntry) => boolean {
    const { bytes, compaction } = partition
    // Records above the last stable offset may still be aborted.
    const end = lastStableOffset(partition)
    const tail = this.tailOf(topic)
    const lagMs = minCompactionLagMs(topic)
    const { time } = this
    let left = bytes - compaction.bytes
    const maxLagMs = maxCompactionLagMs(topic)
    const downtime = this.options.downtime?.()
    let isOverdue: boolean | undefined
    return entry => {
      const { base, length } = entry
      const timestamp = this.options.machine.topics.appendTime(entry)
      left -= length
      // An overdue pass takes all dirty batches, so that the next one is not due before the lag has passed again.
      isOverdue ??= timestamp + maxLagMs <= time
      const isTail = (left < tail.bytes || left <= 0) && timestamp + tail.ms > time
      const keptUntil = timestamp + lagMs + (lagMs > 0 ? pausedMs(downtime, timestamp) : 0)
      return (isOverdue || !isTail) && keptUntil <= time && base < end
    }
  }

  private hasExpiredTombstones(topic: TopicState, partition: PartitionState): boolean {
    if (partition.compaction.tombstones === 0 || !this.canSweep(topic, partition)) return false
    const keptFrom = this.keptFrom.get(partition)
    return keptFrom === undefined || keptFrom !== this.tombstonesNeededFrom(topic, partition)
  }

  private tombstonesNeededFrom(topic: TopicState, partition: PartitionState): number {
    return tombstoneReader(this.options.machine, topic, partition)?.offset ?? Infinity
  }

  /** Whether the partition's oldest batches are in tiered storage. */
  private isTiered(partition: PartitionState): boolean {
    const { isTiered, machine } = this.options
    for (const { lsn } of machine.topics.entriesFrom(partition, partition.start))
      return isTiered(lsn)
    return false
  }

  private canSweep(topic: TopicState, partition: PartitionState): boolean {
    const { horizonTime } = partition.compaction
    return horizonTime + deleteRetentionMs(topic) + downtimeMs(this.options) <= this.time
  }

  private get time(): number {
    return this.options.now()
  }
}

function mapStartOf({ mapFrom, partition }: Run): number {
  return Math.min(mapFrom ?? Number.POSITIVE_INFINITY, partition.compaction.to)
}

/** Whether the topic still exists and is still compacted. */
function isCompacted(machine: StateMachine, { id }: TopicState): boolean {
  const topic = machine.topics.byId.get(id)
  return topic !== undefined && cleanupPolicy(topic).compact
}

function toStoredBatch(entry: IndexEntry, found: Uint8Array | MissingBatch): StoredBatch {
  if (!isMissing(found)) return { entry, batch: found }
  // The batch was relocated concurrently, so the pass would be incomplete.
  if (found.trimmed)
    throw new LogloomError('THROTTLED', `offset ${entry.base} was relocated concurrently`)
  return { entry }
}

/** @returns false if the batch is corrupt. @throws UNSUPPORTED_CODEC, because such a batch may hold any key */
async function tryLoadKeys(
  batchKeys: BatchKeys,
  batch: Uint8Array,
  { count }: IndexEntry,
): Promise<boolean> {
  try {
    await batchKeys.read(batch, count)
    return true
  } catch (error) {
    if (error instanceof LogloomError && error.code === 'BATCH_CORRUPT') return false
    throw error
  }
}

/** @returns undefined if the batch is too large to be rewritten */
async function tryRetain(
  batch: Uint8Array,
  kept: ReadonlySet<number>,
): Promise<Uint8Array | undefined> {
  try {
    return await retainRecords(batch, kept)
  } catch (error) {
    if (error instanceof LogloomError && error.code === 'BATCH_CORRUPT') return undefined
    throw error
  }
}

function moveOf(partition: PartitionState, entry: IndexEntry, batch: Uint8Array): Move {
  const { topicId, partition: number } = partition
  const { base, lsn, start } = entry
  const move = { topicId, partition: number, base, lsn, start, batch }
  return batch.length === 0 ? move : { ...move, header: readStoredHeader(batch) }
}
