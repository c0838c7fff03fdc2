// Topics, partitions and their batches. All topics and partitions are in memory, and their number is bounded. The batch
// index is mostly in the store (batch-index.ts).

import { isInternalTopicName, isManagedTopicName } from '../../../../wire/topic-name.ts'
import type { RetentionTimes } from '../../config/retention-defaults.ts'
import { keyIndexSetting } from '../../config/topic-settings.ts'
import { configBytes, heapWeights, sizeOf } from '../heap-size.ts'
import { BatchIndex, dropPrepended, dropRecent } from '../index/batch-index.ts'
import { BatchLocations } from '../index/batch-locations.ts'
import { IndexCommit } from '../index/index-commit.ts'
import { emptyEntry, type IndexEntries } from '../index/index-entries.ts'
import { isIndexMigrated } from '../old-formats/index-migration.ts'
import type { PendingCommit, Steps } from '../steps.ts'
import { partitionKey, prefixRange, topicKey, topicRanges } from '../store/keys.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import { TimeCorrections } from '../time/corrections.ts'
import { unpackRow } from '../trusted-frame.ts'
import { isShortJump } from './lost-ranges.ts'
import { ManagedTopicIndex } from './managed-topics.ts'
import { findLongJumps, mayHaveLongJumps, mergeJumps } from './offset-jumps.ts'
import {
  decodeTopic,
  encodePartition,
  encodeTopic,
  loadPartition,
  type PartitionRow,
} from './topic-rows.ts'
import {
  type CompactingState,
  type CompactionState,
  endOf,
  type HiddenTopic,
  type IndexEntry,
  isHidden,
  type Jump,
  lastStableOffset,
  lostOffsets,
  newPartitions,
  type Origin,
  type PartitionState,
  type PartitionTransactions,
  type PastRestore,
  type TopicRestore,
  type TopicState,
  type TopicStatus,
  unchanged,
} from './topics.ts'

/** A queue that is behind more trimmed jumps than this counts the older ones as expired records. */
const trimmedJumpsMax = 8

/** The heap that a topic takes, without its partitions. */
export function topicBytes(name: string, config: TopicState['config']): number {
  return heapWeights.topic + sizeOf(name) + configBytes(config)
}

/** For a replay of the past. It is called before the change, and must not affect the state. */
export interface IndexObserver {
  trimming(partition: PartitionState, offset: number): void
  removing(partition: PartitionState, records: number): void
  aborting(partition: PartitionState, producerId: number, first: number): void
}

export class TopicRegistry {
  /** In the order of the ids, which only grow. */
  readonly byId = new Map<number, TopicState>()
  /** Managed, hidden and internal topics are not included. */
  readonly byName = new Map<string, TopicState>()
  readonly managed = new ManagedTopicIndex()
  /** The internal topics of applications, by name. Hidden ones are not included. */
  readonly internal = new Map<string, TopicState>()
  /** Topics that are being restored, by the names that they will have. */
  readonly hidden = new Map<string, TopicState>()
  /** Topics created by restores, by restore id and index in the archive. */
  readonly restores = new Map<string, Map<number, TopicState>>()
  /** Those of `byName` that ask for a key index. Apply does not use it. */
  readonly keyIndexed = new Set<TopicState>()
  /** By topic id, see `PastRestore.lanesOf`. */
  readonly laneTopics = new Map<number, number>()
  observer: IndexObserver | undefined
  nextTopicId = 1
  /** The first offset of a new partition. It is 0 unless offsets have jumped. */
  firstOffset = 0
  /** The retention times that a broker has set last, as far as they are longer than the default. */
  longRetention: RetentionTimes = {}
  /** Counts the changes that have deleted records, since this process started. */
  deletions = 0
  partitionCount = 0
  /** Bytes of all live batches. */
  bytes = 0
  /** Index entries that were added or replaced since the state was loaded. */
  indexChanges = 0
  readonly timeCorrections = new TimeCorrections()
  readonly locations: BatchLocations
  readonly index: BatchIndex
  private readonly dirtyTopics = new Set<number>()
  /** Excludes new, unchanged partitions, which the topic's row implies. */
  private readonly dirtyPartitions = new Set<PartitionState>()
  /** Those of `dirtyPartitions` whose start has advanced. */
  private readonly trimmedPartitions = new Set<PartitionState>()
  private readonly jumpCache = new WeakMap<PartitionState, readonly Jump[]>()
  private deletedIds: number[] = []
  private topicsBytes = 0
  private readonly store: StateStore
  private readonly statusOf: (topic: TopicState) => TopicStatus

  constructor(store: StateStore, statusOf: (topic: TopicState) => TopicStatus = () => 'open') {
    this.statusOf = statusOf
    this.store = store
    this.index = new BatchIndex(store)
    this.locations = new BatchLocations(store)
  }

  load(): void {
    this.locations.load()
    for (const [, value] of this.store.range(prefixRange(2))) this.add(decodeTopic(value))
    for (const [, value] of this.store.range(prefixRange(3))) {
      const row = unpackRow<PartitionRow>(value)
      const partition = this.partition(row.t, row.p)
      if (partition === undefined) continue
      loadPartition(partition, row)
      partition.records = row.q ?? this.countRecords(partition)
      this.bytes += partition.bytes
    }
  }

  /** Counts the records of a partition stored before the count existed. Without holes, it is the offset range. */
  private countRecords(partition: PartitionState): number {
    const { start, next, compaction } = partition
    if (compaction.to === 0 && next - start < lostOffsets) return next - start
    let records = 0
    for (const entry of this.entriesFrom(partition, start)) records += entry.count
    this.dirtyPartitions.add(partition)
    return records
  }

  get heapBytes(): number {
    return this.topicsBytes + this.partitionCount * heapWeights.partition
  }

  /** Whether the stored index consists only of blocks. */
  get isIndexMigrated(): boolean {
    return isIndexMigrated(this.store)
  }

  partition(topicId: number, partition: number): PartitionState | undefined {
    return this.byId.get(topicId)?.partitions[partition]
  }

  create(
    name: string,
    partitions: number,
    config: Readonly<Record<string, string>>,
    createdAt: number,
    lsn: number,
  ): TopicState {
    const id = this.nextTopicId++
    const topic: TopicState = {
      id,
      name,
      partitions: newPartitions(id, 0, partitions),
      epochs: [{ partitions, lsn, ends: [] }],
      config,
      createdAt,
    }
    this.add(topic)
    this.dirtyTopics.add(id)
    return topic
  }

  /** Makes new partitions start at {@link firstOffset}. */
  skipToFirstOffset(partitions: readonly PartitionState[]): void {
    if (this.firstOffset === 0) return
    for (const partition of partitions) {
      partition.start = this.firstOffset
      partition.next = this.firstOffset
      this.dirtyPartitions.add(partition)
    }
  }

  /** Creates a topic that cannot be found by name yet. `lsn` is the effect LSN. */
  createHidden(restored: HiddenTopic, createdAt: number, lsn: number): TopicState {
    const { restore: id, index, ranges, topic: name, config } = restored
    const topicId = this.nextTopicId++
    const count = restored.epochs.at(-1)?.[0] ?? 0
    const topic: TopicState = {
      id: topicId,
      name,
      partitions: newPartitions(topicId, 0, count),
      epochs: restored.epochs.map(([partitions, ends]) => ({ partitions, lsn, ends })),
      config,
      createdAt,
      restore: { id, index, done: false, ranges: new Uint8Array(ranges) },
    }
    this.add(topic)
    this.dirtyTopics.add(topicId)
    return topic
  }

  /** Changes a hidden topic, which may gain partitions. */
  updateHidden(topic: TopicState, restore: TopicRestore, count: number, lsn: number): void {
    const added = newPartitions(topic.id, topic.partitions.length, count)
    topic.partitions = [...topic.partitions, ...added]
    // No client has seen the earlier count.
    topic.epochs = [{ partitions: count, lsn, ends: [] }]
    topic.restore = restore
    this.partitionCount += added.length
    this.dirtyTopics.add(topic.id)
  }

  setActivity(topic: TopicState, activity: NonNullable<TopicState['activity']>): void {
    topic.activity = activity
    this.dirtyTopics.add(topic.id)
  }

  /** Completes a restore: makes the topic visible, as if created at `lsn`, and sets its partitions' ranges. */
  reveal(
    topic: TopicState,
    rangeOf: (partition: number) => { readonly start: number; readonly end: number },
    lsn: number,
  ): void {
    for (const partition of topic.partitions) {
      const { start, end } = rangeOf(partition.partition)
      partition.next = end
      this.trim(partition, start, lsn)
      this.dirtyPartitions.add(partition)
    }
    const restore = topic.restore as TopicRestore
    const ranges = restore.source === undefined ? new Uint8Array() : restore.ranges
    topic.restore = { ...restore, done: true, ranges }
    topic.epochs = topic.epochs.map(epoch => ({ ...epoch, lsn }))
    delete topic.activity
    this.hidden.delete(topic.name)
    this.addName(topic)
    this.dirtyTopics.add(topic.id)
  }

  /** Marks a topic that has just been revealed as one of a past moment. */
  setPast(topic: TopicState, past: PastRestore): void {
    topic.restore = { ...(topic.restore as TopicRestore), past }
    if (past.lanesOf !== undefined) this.laneTopics.set(topic.id, past.lanesOf)
    this.dirtyTopics.add(topic.id)
  }

  delete(topic: TopicState): void {
    const { restore } = topic
    this.byId.delete(topic.id)
    this.laneTopics.delete(topic.id)
    this.topicsBytes -= topicBytes(topic.name, topic.config)
    this.removeName(topic)
    if (restore !== undefined) {
      const byIndex = this.restores.get(restore.id)
      if (byIndex?.get(restore.index) === topic) byIndex.delete(restore.index)
      if (byIndex?.size === 0) this.restores.delete(restore.id)
    }
    this.partitionCount -= topic.partitions.length
    this.dirtyTopics.delete(topic.id)
    this.deletedIds.push(topic.id)
    for (const partition of topic.partitions) {
      if (this.dirtyPartitions.size > 0) this.dirtyPartitions.delete(partition)
      if (partition.bytes > 0) this.deletions++
      this.bytes -= partition.bytes
      partition.changed = unchanged
    }
  }

  /** Starts a new partition epoch with `partitions` in total. */
  addPartitions(topic: TopicState, partitions: number, lsn: number): void {
    const before = topic.partitions
    const added = newPartitions(topic.id, before.length, partitions)
    topic.partitions = [...before, ...added]
    topic.epochs = [...topic.epochs, { partitions, lsn, ends: before.map(p => p.next) }]
    this.partitionCount += added.length
    this.dirtyTopics.add(topic.id)
  }

  configure(topic: TopicState, config: Readonly<Record<string, string>>): void {
    const isManaged = isManagedTopicName(topic.name)
    if (isManaged) this.removeName(topic)
    this.topicsBytes += configBytes(config) - configBytes(topic.config)
    topic.config = config
    if (isManaged) this.addName(topic)
    else this.updateKeyIndexed(topic)
    this.dirtyTopics.add(topic.id)
  }

  /** The batch's `timestamp`, after the corrections of log time. */
  appendTime({ timestamp, effectLsn }: IndexEntry): number {
    return this.timeCorrections.correct(timestamp, effectLsn)
  }

  /** Maps the log times outside the batch index. */
  correctTimes(correct: (time: number) => number, keepsCreatedAt: boolean): void {
    for (const topic of this.byId.values()) {
      const createdAt = keepsCreatedAt ? topic.createdAt : correct(topic.createdAt)
      if (createdAt !== topic.createdAt) this.dirtyTopics.add(topic.id)
      topic.createdAt = createdAt
      for (const partition of topic.partitions) {
        const horizonTime = correct(partition.compaction.horizonTime)
        if (horizonTime === partition.compaction.horizonTime) continue
        this.setCompaction(partition, { ...partition.compaction, horizonTime })
      }
    }
  }

  /** Adds a batch at the partition's end. The entry is copied. */
  append(partition: PartitionState, entry: IndexEntry): void {
    partition.recent.push(entry)
    this.indexChanges++
    partition.next = endOf(entry)
    partition.bytes += entry.length
    partition.records += entry.count
    this.bytes += entry.length
    this.addLocation(partition, entry)
    partition.maxTimestamp = entry.maxTimestamp
    this.dirtyPartitions.add(partition)
    if (entry.length > 0) return
    this.jumpCache.delete(partition)
    if (isShortJump(entry)) {
      partition.listedJumps = mergeJumps([
        ...(partition.listedJumps ?? []),
        [entry.base, endOf(entry)],
      ])
    }
  }

  /** Like {@link append}, for dead batches. They take effect at `lsn`, and the partition then ends at `to`. */
  appendRevived(partition: PartitionState, entries: IndexEntries, to: number, lsn: number): void {
    const entry = emptyEntry()
    for (let i = 0; i < entries.size; i++) {
      entries.entryOf(i, entry)
      entry.effectLsn = lsn
      this.append(partition, entry)
    }
    this.skipTo(partition, to)
    this.noteRevived(partition, entries, to)
  }

  /** Lowers the partition's start to `from`. The entries must be all that it had between there and its start. */
  prepend(partition: PartitionState, entries: IndexEntries, from: number, lsn: number): void {
    const { start } = partition
    // The first batch may begin below the start.
    const to = Math.min(start, this.floor(partition, start)?.base ?? start)
    partition.prepended = [{ entries, to }, ...partition.prepended]
    partition.start = from
    partition.prependedAt = lsn
    partition.changes++
    // The cleaner has compared none of these keys with the later ones.
    partition.compaction = { ...partition.compaction, to: from, bytes: 0 }
    const jumps = [...(partition.listedJumps ?? [])]
    for (const entry of entries.entries()) {
      if (partition.changed.has(entry.base)) writable(partition).delete(entry.base)
      this.subtractBytes(partition, -entry.length)
      partition.records += entry.count
      this.addLocation(partition, entry)
      if (isShortJump(entry)) jumps.push([entry.base, endOf(entry)])
    }
    if (jumps.length > 0) partition.listedJumps = mergeJumps(jumps)
    this.jumpCache.delete(partition)
    this.indexChanges += entries.size
    this.dirtyPartitions.add(partition)
    this.noteRevived(partition, entries, start)
  }

  private noteRevived(partition: PartitionState, entries: IndexEntries, to: number): void {
    partition.movedTo = Math.max(partition.movedTo, to)
    this.locations.noteRevived(entries.lowestLsn())
  }

  /** Skips `span` offsets. `mark` is from `jumpEntryMark`. */
  appendJump(
    partition: PartitionState,
    span: number,
    mark: number,
    lsn: number,
    time: number,
  ): void {
    const { next: base, maxTimestamp } = partition
    const location = { lsn, start: mark, length: 0, effectLsn: lsn }
    this.append(partition, { base, span, count: 0, ...location, timestamp: time, maxTimestamp })
  }

  /** The partition's jumps, in order. The first ones may be below its start. */
  jumpsOf(partition: PartitionState): readonly Jump[] {
    const { listedJumps = [] } = partition
    if (!mayHaveLongJumps(partition)) return listedJumps
    let jumps = this.jumpCache.get(partition)
    if (jumps === undefined) {
      jumps = mergeJumps([...listedJumps, ...findLongJumps(this.index, partition)])
      this.jumpCache.set(partition, jumps)
    }
    return jumps
  }

  /** Call it before a trim to `offset`, which removes jumps from the index. */
  listJumps(partition: PartitionState, offset: number): void {
    const jumps = this.jumpsOf(partition)
    if (jumps.length === 0) return
    const trimmed = jumps.filter(([, end]) => end <= offset).length
    partition.listedJumps = jumps.slice(Math.max(0, trimmed - trimmedJumpsMax))
  }

  /** Advances the partition's end to `next`, leaving a hole. */
  skipTo(partition: PartitionState, next: number): void {
    partition.next = next
    this.dirtyPartitions.add(partition)
  }

  /** Advances the start to `offset`, and drops the index entries entirely below it. `lsn` is the effect LSN. */
  trim(partition: PartitionState, offset: number, lsn: number): void {
    if (offset <= partition.start) return
    this.observer?.trimming(partition, offset)
    if (partition.bytes > 0) this.deletions++
    partition.changes++
    const { compaction } = partition
    partition.trimmedAt = lsn
    this.jumpCache.delete(partition)
    let dropped = 0
    let compactedBytes = compaction.bytes
    for (const entry of this.entriesFrom(partition, partition.start)) {
      if (endOf(entry) > offset) break
      dropped += entry.length
      partition.records -= entry.count
      if (entry.base < compaction.to) compactedBytes -= entry.length
    }
    partition.start = offset
    partition.compaction = {
      ...compaction,
      to: Math.max(compaction.to, offset),
      bytes: offset < compaction.to ? Math.max(0, compactedBytes) : 0,
    }
    this.subtractBytes(partition, dropped)
    dropRecent(partition, offset)
    dropPrepended(partition, offset)
    this.trimmedPartitions.add(partition)
  }

  /** The entry that starts at `base`, if it still exists. */
  at(partition: PartitionState, base: number): IndexEntry | undefined {
    return this.index.at(partition, base)
  }

  /** Replaces an entry with `replacement`, which has the same offsets. Undefined removes the entry. */
  replace(partition: PartitionState, entry: IndexEntry, replacement: IndexEntry | undefined): void {
    const { compaction } = partition
    partition.changes++
    this.indexChanges++
    const freedBytes = entry.length - (replacement?.length ?? 0)
    if (partition.changed === unchanged) partition.changed = new Map()
    writable(partition).set(entry.base, replacement)
    if (replacement?.count !== entry.count) this.deletions++
    const removed = entry.count - (replacement?.count ?? 0)
    if (removed > 0) this.observer?.removing(partition, removed)
    partition.records -= removed
    if (entry.base < compaction.to)
      partition.compaction = { ...compaction, bytes: Math.max(0, compaction.bytes - freedBytes) }
    this.subtractBytes(partition, freedBytes)
    partition.movedTo = Math.max(partition.movedTo, endOf(entry))
    if (replacement !== undefined) this.addLocation(partition, replacement)
  }

  setTransactions(partition: PartitionState, transactions: PartitionTransactions): void {
    partition.transactions = transactions
    this.dirtyPartitions.add(partition)
  }

  setCompaction(partition: PartitionState, compaction: CompactionState): void {
    partition.compaction = compaction
    this.dirtyPartitions.add(partition)
  }

  setCompacting(partition: PartitionState, compacting: CompactingState): void {
    partition.compacting = compacting
    this.dirtyPartitions.add(partition)
  }

  setOrigins({ partitions }: TopicState, origins: readonly Origin[]): void {
    for (const partition of partitions) {
      partition.origins = origins
      this.dirtyPartitions.add(partition)
    }
  }

  setHistoryFrom(partition: PartitionState, lsn: number): void {
    partition.historyFrom = lsn
    this.dirtyPartitions.add(partition)
  }

  /** Indexes the locations of all batches, for a state that predates the location index. */
  indexAllLocations(): void {
    for (const topic of this.byId.values())
      for (const partition of topic.partitions)
        for (const entry of this.entriesFrom(partition, partition.start))
          this.addLocation(partition, entry)
  }

  private addLocation(partition: PartitionState, entry: IndexEntry): void {
    if (entry.length > 0) this.locations.add(partition, entry)
  }

  private subtractBytes(partition: PartitionState, bytes: number): void {
    partition.bytes -= bytes
    this.bytes -= bytes
    this.dirtyPartitions.add(partition)
  }

  /** The entry that covers `offset`, or the last one before it if `offset` is in a hole. */
  floor(partition: PartitionState, offset: number): IndexEntry | undefined {
    return this.index.floor(partition, offset)
  }

  /** Index entries in offset order, from the one that covers `from`. */
  entriesFrom(partition: PartitionState, from: number): Generator<IndexEntry> {
    return this.index.entriesFrom(partition, from)
  }

  /** Like {@link entriesFrom}, but stops at the last stable offset. */
  *stableEntriesFrom(partition: PartitionState, from: number): Generator<IndexEntry> {
    const end = lastStableOffset(partition)
    for (const entry of this.entriesFrom(partition, from)) {
      if (entry.base >= end) return
      yield entry
    }
  }

  /** Adds the changed topics and partitions to `ops`. Returns the changes of their batches. */
  *takeChanges(ops: StoreOp[]): Steps<PendingCommit> {
    for (const id of this.deletedIds) {
      ops.push({ type: 'delete', key: topicKey(id) })
      for (const range of topicRanges(id)) ops.push({ type: 'deleteRange', ...range })
      yield
    }
    this.deletedIds = []
    for (const id of this.dirtyTopics) {
      const topic = this.byId.get(id)
      if (topic !== undefined)
        ops.push({ type: 'put', key: topicKey(id), value: encodeTopic(topic) })
      yield
    }
    this.dirtyTopics.clear()
    const commits: IndexCommit[] = []
    for (const partition of this.dirtyPartitions) {
      const key = partitionKey(partition.topicId, partition.partition)
      ops.push({ type: 'put', key, value: encodePartition(partition) })
      commits.push(new IndexCommit(partition, this.trimmedPartitions.has(partition)))
      yield
    }
    this.dirtyPartitions.clear()
    this.trimmedPartitions.clear()
    const { index, store } = this
    const locations = this.locations.takeChanges()
    return {
      *encode(indexOps) {
        for (const commit of commits) yield* commit.encode(store, indexOps)
        yield* locations.encode(indexOps)
      },
      done() {
        for (const commit of commits) commit.done()
        locations.done()
        index.invalidate()
      },
    }
  }

  private addName(topic: TopicState): void {
    if (isManagedTopicName(topic.name)) topic.status = this.statusOf(topic)
    const names = this.namesOf(topic)
    if (names === undefined) this.managed.add(topic)
    else names.set(topic.name, topic)
    this.updateKeyIndexed(topic)
  }

  private removeName(topic: TopicState): void {
    const names = this.namesOf(topic)
    if (names === undefined) this.managed.remove(topic)
    else names.delete(topic.name)
    this.keyIndexed.delete(topic)
  }

  private updateKeyIndexed(topic: TopicState): void {
    const isIndexed =
      topic.config[keyIndexSetting] === 'true' && this.namesOf(topic) === this.byName
    if (isIndexed) this.keyIndexed.add(topic)
    else this.keyIndexed.delete(topic)
  }

  /** Undefined for a managed topic. */
  private namesOf(topic: TopicState): Map<string, TopicState> | undefined {
    if (isHidden(topic)) return this.hidden
    if (isManagedTopicName(topic.name)) return undefined
    return isInternalTopicName(topic.name) ? this.internal : this.byName
  }

  private add(topic: TopicState): void {
    this.byId.set(topic.id, topic)
    this.topicsBytes += topicBytes(topic.name, topic.config)
    this.addName(topic)
    if (topic.restore !== undefined) {
      const { id, index, past } = topic.restore
      if (past?.lanesOf !== undefined) this.laneTopics.set(topic.id, past.lanesOf)
      const byIndex = this.restores.get(id)
      if (byIndex === undefined) this.restores.set(id, new Map([[index, topic]]))
      else byIndex.set(index, topic)
    }
    this.partitionCount += topic.partitions.length
  }
}

/** The partition's mutable `changed` map. It MUST NOT be the shared `unchanged` map. */
function writable({ changed }: PartitionState): Map<number, IndexEntry | undefined> {
  return changed as Map<number, IndexEntry | undefined>
}
