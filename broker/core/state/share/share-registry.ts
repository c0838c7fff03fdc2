// All share groups, in memory, backed by one state store row per group and one per partition.

import { Knob } from '../../../../loglets/knob.ts'
import { packFrame } from '../../../../wire/frames/frame.ts'
import { GroupMap } from '../groups/group-map.ts'
import { decodeStatus, encodeStatus, forgetTopic, type StatusRow } from '../groups/group-status.ts'
import { heapWeights, reweigh, sizeOf } from '../heap-size.ts'
import { addTo, removeFrom } from '../set-map.ts'
import type { Steps } from '../steps.ts'
import {
  prefixRange,
  shareGroupKey,
  shareGroupRanges,
  sharePageKey,
  sharePartitionKey,
} from '../store/keys.ts'
import { packRow } from '../store/row-bytes.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import { unpackRow } from '../trusted-frame.ts'
import type { ShareCounters } from './commands.ts'
import type { Delivery, Stage } from './delivery.ts'
import { type RateWindow, type ShareGroup, topicPartitionKey } from './share-group.ts'
import { offsetsPerPage, recordLocksMax, SharePartition } from './share-partition.ts'

/** Maximum share groups in the cluster. */
export const shareGroupsMax = 10_000
/** A partition with more unfinished records stores them in pages. */
const unpagedRecordsMax = new Knob('queues.unpagedRecords', recordLocksMax)

interface ShareGroupRow extends StatusRow {
  id: number
  name: string
  /** The ids of its topics. */
  t: number[]
  /** `deliveryCountLimit` */
  l: number
  /** `keepsDead` */
  k: boolean
  /** `usedAt` */
  u: number
  /** `subscribed` */
  s?: string[]
  /** Present if `isKafka`. */
  f?: 1
  /** `rateWindows` */
  w?: [number, RateWindow][]
  /** `usedCopies` */
  c?: number[]
}

/** Records of a share partition. */
interface PageRow {
  /** The id of the group. */
  g: number
  /** `topicId` */
  t: number
  /** `partition` */
  p: number
  /** The names of the holders. */
  h?: readonly string[]
  r?: readonly RecordRow[]
}

/** The row has no records if they are in pages of their own. */
interface SharePartitionRow extends PageRow {
  /** `end` */
  e: number
  n: ShareCounters
}

export class ShareRegistry {
  readonly byName = new GroupMap<ShareGroup>(
    () => heapWeights.queue,
    'share groups',
    shareGroupsMax,
    'shareGroupsMax',
  )
  nextShareGroupId = 1
  /** The heap that delayed and released records take. Locked ones are left out, as they are in flight. */
  deliveryBytes = 0
  private readonly store: StateStore
  private readonly dirtyGroups = new Set<ShareGroup>()
  private readonly dirtyPartitions = new Map<SharePartition, ShareGroup>()
  /** Partitions whose records are stored in pages. */
  private readonly paged = new Set<SharePartition>()
  private readonly byTopic = new Map<number, Set<ShareGroup>>()
  private deletions: StoreOp[] = []
  private partitionCount = 0
  private subscribedBytes = 0

  constructor(store: StateStore) {
    this.store = store
  }

  /** The heap that groups and their partitions take. */
  get heapBytes(): number {
    const partitionBytes = this.partitionCount * heapWeights.queuePartition
    return this.byName.heapBytes + partitionBytes + this.subscribedBytes
  }

  load(): void {
    const byId = new Map<number, ShareGroup>()
    for (const [, value] of this.store.range(prefixRange(12))) {
      const row = unpackRow<ShareGroupRow>(value)
      const group: ShareGroup = {
        id: row.id,
        name: row.name,
        topics: new Set(),
        partitions: new Map(),
        deliveryCountLimit: row.l,
        keepsDead: row.k,
        subscribed: row.s ?? [],
        isKafka: row.f !== undefined,
        usedAt: row.u,
        ...decodeStatus(row),
        resets: 0,
      }
      if (row.w !== undefined) group.rateWindows = new Map(row.w)
      if (row.c !== undefined) group.usedCopies = new Set(row.c)
      byId.set(group.id, group)
      this.subscribedBytes += namesBytes(group.subscribed)
      this.byName.set(group.name, group)
      for (const topicId of row.t) this.subscribe(group, topicId)
    }
    for (const [, value] of this.store.range(prefixRange(13))) {
      const row = unpackRow<SharePartitionRow>(value)
      const partition = decodePartition(row)
      byId
        .get(row.g)
        ?.partitions.set(topicPartitionKey(partition.topicId, partition.partition), partition)
      if (row.r === undefined) this.paged.add(partition)
    }
    if (this.paged.size > 0) this.loadPages(byId)
    for (const { partitions } of byId.values()) {
      this.partitionCount += partitions.size
      for (const partition of partitions.values()) this.weigh(partition)
    }
  }

  private loadPages(byId: ReadonlyMap<number, ShareGroup>): void {
    for (const [, value] of this.store.range(prefixRange(17))) {
      const row = unpackRow<PageRow>(value)
      const key = topicPartitionKey(row.t, row.p)
      const partition = byId.get(row.g)?.partitions.get(key)
      if (partition !== undefined) restoreRecords(partition, row)
    }
  }

  create(name: string, usedAt: number): ShareGroup {
    const group: ShareGroup = {
      id: this.nextShareGroupId++,
      name,
      topics: new Set(),
      partitions: new Map(),
      deliveryCountLimit: 0,
      keepsDead: false,
      subscribed: [],
      isKafka: false,
      usedAt,
      resets: 0,
    }
    this.byName.set(name, group)
    this.changed(group)
    return group
  }

  /** Subscribes the group to the topic. */
  subscribe(group: ShareGroup, topicId: number): void {
    group.topics.add(topicId)
    addTo(this.byTopic, topicId, group)
  }

  /** Replaces {@link ShareGroup.subscribed}. */
  setSubscribed(group: ShareGroup, names: readonly string[]): void {
    this.subscribedBytes += namesBytes(names) - namesBytes(group.subscribed)
    group.subscribed = names
  }

  add(group: ShareGroup, partition: SharePartition): SharePartition {
    const key = topicPartitionKey(partition.topicId, partition.partition)
    const before = group.partitions.get(key)
    if (before !== undefined) this.uncount(before)
    this.partitionCount++
    group.partitions.set(key, partition)
    this.partitionChanged(group, partition)
    return partition
  }

  delete(group: ShareGroup): void {
    for (const partition of group.partitions.values()) this.discard(partition)
    group.partitions.clear()
    this.setSubscribed(group, [])
    for (const topicId of group.topics) removeFrom(this.byTopic, topicId, group)
    for (const range of shareGroupRanges(group.id))
      this.deletions.push({ type: 'deleteRange', ...range })
    this.byName.delete(group.name)
    this.dirtyGroups.delete(group)
    this.deletions.push({ type: 'delete', key: shareGroupKey(group.id) })
  }

  /** Unsubscribes the group from a deleted topic. */
  dropTopic(group: ShareGroup, topicId: number): void {
    group.topics.delete(topicId)
    group.rateWindows?.delete(topicId)
    group.usedCopies?.delete(topicId)
    forgetTopic(group, topicId)
    removeFrom(this.byTopic, topicId, group)
    const wasLastTopic = group.topics.size === 0
    const isStored = this.dirtyPartitions.size === 0 && this.paged.size === 0
    if (wasLastTopic && isStored && this.deliveryBytes === 0)
      this.partitionCount -= group.partitions.size
    else
      for (const [key, partition] of group.partitions) {
        if (partition.topicId !== topicId) continue
        if (!wasLastTopic) group.partitions.delete(key)
        this.discard(partition)
      }
    if (wasLastTopic) group.partitions.clear()
    for (const range of shareGroupRanges(group.id, topicId))
      this.deletions.push({ type: 'deleteRange', ...range })
  }

  private weigh(partition: SharePartition): void {
    const { records, held } = partition
    this.deliveryBytes += reweigh(partition, (records.size - held) * heapWeights.unfinishedRecord)
  }

  private uncount(partition: SharePartition): void {
    this.partitionCount--
    this.deliveryBytes += reweigh(partition, 0)
  }

  /** Discards a removed partition's pending changes. */
  private discard(partition: SharePartition): void {
    this.uncount(partition)
    if (this.dirtyPartitions.size > 0) this.dirtyPartitions.delete(partition)
    if (this.paged.size > 0) this.paged.delete(partition)
  }

  drop(group: ShareGroup, partition: SharePartition): void {
    const { topicId, partition: number } = partition
    if (group.partitions.delete(topicPartitionKey(topicId, number))) this.uncount(partition)
    this.dirtyPartitions.delete(partition)
    if (this.paged.delete(partition)) this.deletions.push(deleteAllPages(group.id, partition))
    this.deletions.push({ type: 'delete', key: sharePartitionKey(group.id, topicId, number) })
  }

  changed(group: ShareGroup): void {
    this.dirtyGroups.add(group)
  }

  partitionChanged(group: ShareGroup, partition: SharePartition): void {
    this.dirtyPartitions.set(partition, group)
    this.weigh(partition)
  }

  /** All groups, in creation order. */
  inOrder(): readonly ShareGroup[] {
    return [...this.byName.values()].sort((a, b) => a.id - b.id)
  }

  /** The groups that subscribe to the topic, in creation order. */
  onTopic(topicId: number): readonly ShareGroup[] {
    return [...(this.byTopic.get(topicId) ?? [])].sort((a, b) => a.id - b.id)
  }

  *takeChanges(ops: StoreOp[]): Steps {
    for (const deletion of this.deletions) ops.push(deletion)
    this.deletions = []
    for (const group of this.dirtyGroups) {
      const { id, name, topics, deliveryCountLimit, keepsDead, usedAt, rateWindows } = group
      const row = { id, name, t: [...topics], l: deliveryCountLimit, k: keepsDead, u: usedAt }
      const value = packFrame({
        ...row,
        ...(rateWindows && { w: [...rateWindows] }),
        ...(group.subscribed.length > 0 && { s: group.subscribed }),
        ...(group.isKafka && { f: 1 }),
        ...(group.usedCopies?.size ? { c: [...group.usedCopies] } : {}),
        ...encodeStatus(group),
      })
      ops.push({ type: 'put', key: shareGroupKey(id), value })
      yield
    }
    this.dirtyGroups.clear()
    for (const [partition, { id }] of this.dirtyPartitions) {
      const isPaged = unpagedRecordsMax.isExceededBy(partition.records.size)
      ops.push({
        type: 'put',
        key: sharePartitionKey(id, partition.topicId, partition.partition),
        value: encodePartition(id, partition, isPaged),
      })
      yield
      yield* this.takePages(ops, id, partition, isPaged)
    }
    this.dirtyPartitions.clear()
  }

  /** A partition with many records stores them in pages, so that a commit rewrites only the changed pages. */
  private *takePages(
    ops: StoreOp[],
    group: number,
    partition: SharePartition,
    isPaged: boolean,
  ): Steps {
    const { paged } = this
    if (!isPaged && paged.delete(partition)) ops.push(deleteAllPages(group, partition))
    if (isPaged && !paged.has(partition)) {
      paged.add(partition)
      for (const offset of partition.records.keys()) partition.changed(offset)
    }
    if (isPaged)
      for (const page of partition.changedPages) {
        const key = sharePageKey(group, partition.topicId, partition.partition, page)
        const value = encodePage(group, partition, page)
        ops.push(value === undefined ? { type: 'delete', key } : { type: 'put', key, value })
        yield
      }
    partition.clearChanges()
  }
}

const namesBytes = (names: readonly string[]): number => (names.length === 0 ? 0 : sizeOf(names))

type RecordRow = readonly [
  offset: number,
  count: number,
  holder: number | null,
  until: number | null,
  /** Only if one of them is set. */
  stage?: Stage | null,
  expiredLocks?: number,
]

/** With `isPaged`, the records are stored in separate rows. */
function encodePartition(group: number, partition: SharePartition, isPaged: boolean): Uint8Array {
  const { topicId, end, records, counters } = partition
  return packRow({
    g: group,
    t: topicId,
    p: partition.partition,
    e: end,
    n: counters,
    ...(isPaged ? {} : recordFields(records)),
  })
}

/** The records of one page; undefined when there are none. */
function encodePage(
  group: number,
  { topicId, partition, records }: SharePartition,
  page: number,
): Uint8Array | undefined {
  const found: [number, Delivery][] = []
  for (let offset = page * offsetsPerPage; offset < (page + 1) * offsetsPerPage; offset++) {
    const delivery = records.get(offset)
    if (delivery !== undefined) found.push([offset, delivery])
  }
  if (found.length === 0) return undefined
  return packFrame({ g: group, t: topicId, p: partition, ...recordFields(found) })
}

function deleteAllPages(group: number, { topicId, partition }: SharePartition): StoreOp {
  const [low, high] = [0, Number.MAX_SAFE_INTEGER].map(page =>
    sharePageKey(group, topicId, partition, page),
  ) as [Uint8Array, Uint8Array]
  return { type: 'deleteRange', low, high }
}

/** Stores each holder's name once, and refers to it by index. */
function recordFields(records: Iterable<readonly [number, Delivery]>) {
  const holders = new Map<string, number>()
  const rows = [...records].map(([offset, delivery]): RecordRow => {
    const { count, holder, until, stage, expiredLocks } = delivery
    if (holder !== undefined && !holders.has(holder)) holders.set(holder, holders.size)
    const index = holder === undefined ? null : (holders.get(holder) ?? null)
    return stage === undefined && expiredLocks === 0
      ? [offset, count, index, until ?? null]
      : [offset, count, index, until ?? null, stage ?? null, expiredLocks]
  })
  return { h: [...holders.keys()], r: rows }
}

function decodePartition(row: SharePartitionRow): SharePartition {
  const partition = new SharePartition(row.t, row.p, row.e)
  partition.restoreCounters(row.n)
  restoreRecords(partition, row)
  return partition
}

function restoreRecords(partition: SharePartition, row: PageRow): void {
  const { h: holders = [], r: records = [] } = row
  for (const [offset, count, holder, until, stage, expiredLocks = 0] of records) {
    const delivery: Delivery = {
      count,
      holder: holder === null ? undefined : holders[holder],
      until: until ?? undefined,
      stage: stage ?? undefined,
      expiredLocks,
    }
    partition.restore(offset, delivery)
  }
}
