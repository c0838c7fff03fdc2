// The produce lanes of all producers: a write-back cache over the state store.
//
// Guarantees: a lookup gives the same lane whenever commits happen and whatever was evicted, so all brokers decide
// alike. Memory holds the lanes with uncommitted changes, and as many others as the pool of caches has granted. It is
// not a ByteCache, because a lookup must not allocate a key, and a changed lane must stay until its commit.

import type { CacheAccount, CachePool } from '../../../../loglets/cache/cache-pool.ts'
import { Knob } from '../../../../loglets/knob.ts'
import { viewOf } from '../../../../wire/bytes/view.ts'
import type { PendingCommit, Steps } from '../steps.ts'
import { laneKey } from '../store/keys.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import { Lane } from './lane.ts'
import { loadLane, packLane } from './lane-rows.ts'

export const laneBytes = 450
export const cachedLanesMax = new Knob('producers.cachedLanes', 100_000)
/** Lanes considered for eviction when one is added to a full cache. More than one, so that the cache can shrink. */
const evictionChecks = 4

/** A commit whose lanes are still being encoded. Those that may change first are encoded early, into `rows`. */
interface Snapshot {
  readonly commit: number
  readonly rows: Map<Lane, Uint8Array>
}

export class PartitionLanes {
  private readonly store: StateStore
  /** By producer id, topic id and partition. */
  private readonly index = new Map<number, Map<number, Map<number, Lane>>>()
  /** Oldest first. */
  private readonly cached = new Set<Lane>()
  /** Where eviction continues in `cached`. */
  private evictionCursor: Iterator<Lane, undefined> | undefined
  /** The lanes that the next commit stores, and those that were deleted since they changed. */
  private dirty: Lane[] = []
  /** Producers whose deleted lanes may still be in the store, with the number of the commit that deletes them. */
  private readonly deleted = new Map<number, number>()
  /** The memory that the pool has granted. Only changed lanes exceed it. */
  private readonly account: CacheAccount
  /** The result of the last {@link get}, which its caller may be about to change. */
  private latest: Lane | undefined
  private nextCommit = 1
  private finishedCommit = 0
  private snapshot: Snapshot | undefined

  constructor(store: StateStore, pool: CachePool) {
    this.store = store
    this.account = pool.open('producers', () => {
      this.account.add(-laneBytes)
      this.shrinkTo(this.granted)
    })
  }

  /** Number of lanes in memory. */
  get size(): number {
    return this.cached.size
  }

  /**
   * A lane that does not exist yet starts empty at `epoch`. Change it and call {@link markDirty} before the next lookup
   * or commit.
   */
  get(producerId: number, epoch: number, topicId: number, partition: number): Lane {
    const known = this.findCached(producerId, topicId, partition)
    if (known !== undefined) {
      this.preserve(known)
      this.latest = known
      return known
    }
    const lane = this.load(producerId, epoch, topicId, partition)
    this.latest = lane
    this.makeSpace()
    childOf(childOf(this.index, producerId), topicId).set(partition, lane)
    this.cached.add(lane)
    return lane
  }

  /** Like {@link get}, for reading. It leaves the cache unchanged. */
  peek(producerId: number, epoch: number, topicId: number, partition: number): Lane {
    return (
      this.findCached(producerId, topicId, partition) ??
      this.load(producerId, epoch, topicId, partition)
    )
  }

  private load(producerId: number, epoch: number, topicId: number, partition: number): Lane {
    const lane = new Lane(producerId, epoch, topicId, partition)
    const stored = this.deleted.has(producerId) ? undefined : this.store.get(keyOf(lane))
    if (stored !== undefined) loadLane(lane, stored)
    return lane
  }

  private findCached(producerId: number, topicId: number, partition: number): Lane | undefined {
    return this.index.get(producerId)?.get(topicId)?.get(partition)
  }

  /** A producer's lanes, for reading. It leaves the cache unchanged. */
  list(producerId: number, epoch: number): readonly Lane[] {
    const cached = this.index.get(producerId)
    const lanes = [...(cached?.values() ?? [])].flatMap(byPartition => [...byPartition.values()])
    const range = {
      low: laneKey(producerId, 0, 0),
      high: laneKey(producerId, 0xffff_ffff, 0xffff_ffff),
    }
    for (const [key, value] of this.deleted.has(producerId) ? [] : this.store.range(range)) {
      const partition = viewOf(key).getUint32(key.length - 4)
      const topicId = viewOf(key).getUint32(key.length - 8)
      if (cached?.get(topicId)?.has(partition) === true) continue
      const lane = new Lane(producerId, epoch, topicId, partition)
      loadLane(lane, value)
      lanes.push(lane)
    }
    return lanes
  }

  markDirty(lane: Lane): void {
    if (lane.commit === this.nextCommit) return
    lane.commit = this.nextCommit
    this.dirty.push(lane)
  }

  /** Deletes the lanes of a producer. */
  delete(producerId: number): void {
    for (const lanes of this.index.get(producerId)?.values() ?? [])
      for (const lane of lanes.values()) {
        this.preserve(lane)
        this.cached.delete(lane)
        lane.commit = 0
      }
    this.index.delete(producerId)
    this.account.add(laneBytes * Math.min(0, this.cached.size - this.granted))
    this.deleted.set(producerId, this.nextCommit)
  }

  /** Adds the deletions to `ops`, and takes a copy-on-write snapshot of the changed lanes. */
  takeChanges(ops: StoreOp[]): PendingCommit {
    const commit = this.nextCommit++
    for (const [id, deletedIn] of this.deleted)
      if (deletedIn === commit) {
        const high = laneKey(id, 0xffff_ffff, 0xffff_ffff)
        ops.push({ type: 'deleteRange', low: laneKey(id, 0, 0), high })
      }
    const snapshot: Snapshot = { commit, rows: new Map() }
    const lanes = this.dirty
    this.snapshot = snapshot
    this.dirty = []
    return {
      encode: puts => this.encode(snapshot, lanes, puts),
      done: () => {
        this.finishedCommit = commit
        for (const [id, deletedIn] of this.deleted) if (deletedIn <= commit) this.deleted.delete(id)
      },
    }
  }

  private *encode({ commit, rows }: Snapshot, lanes: readonly Lane[], ops: StoreOp[]): Steps {
    for (const lane of lanes) {
      const value = rows.get(lane) ?? (lane.commit === commit ? packLane(lane) : undefined)
      if (value !== undefined) ops.push({ type: 'put', key: keyOf(lane), value })
      yield
    }
    this.snapshot = undefined
  }

  /** Call before a lane changes. */
  private preserve(lane: Lane): void {
    const { snapshot } = this
    if (snapshot?.commit === lane.commit && !snapshot.rows.has(lane))
      snapshot.rows.set(lane, packLane(lane))
  }

  private get granted(): number {
    return this.account.bytes / laneBytes
  }

  /** Makes space for one more lane: from the pool, or else by eviction. */
  private makeSpace(): void {
    const { account, granted } = this
    if (!cachedLanesMax.isReachedBy(granted) && account.hasCapacity(laneBytes)) {
      account.makeSpace(laneBytes)
      account.add(laneBytes)
    }
    this.shrinkTo(this.granted - 1)
  }

  private shrinkTo(size: number): void {
    // An idle iterator would retain each table that the set has outgrown.
    if (this.cached.size <= size) this.evictionCursor = undefined
    for (let i = 0; i < evictionChecks && this.cached.size > size; i++) {
      this.evictionCursor ??= this.cached.values()
      const lane = this.evictionCursor.next().value
      if (lane === undefined) this.evictionCursor = undefined
      else if (lane.commit <= this.finishedCommit && lane !== this.latest) this.evict(lane)
    }
  }

  private evict(lane: Lane): void {
    this.cached.delete(lane)
    const topics = childOf(this.index, lane.producerId)
    const partitions = childOf(topics, lane.topicId)
    partitions.delete(lane.partition)
    if (partitions.size === 0) topics.delete(lane.topicId)
    if (topics.size === 0) this.index.delete(lane.producerId)
  }
}

function keyOf({ producerId, topicId, partition }: Lane): Uint8Array {
  return laneKey(producerId, topicId, partition)
}

/** The map at `key`, which is created if it is missing. */
function childOf<V>(parent: Map<number, Map<number, V>>, key: number): Map<number, V> {
  return parent.getOrInsertComputed(key, () => new Map())
}
