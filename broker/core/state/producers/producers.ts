// Idempotent producers (architecture.md 5.3; KIP-98). The first decision applied for a request is final.
//
// A lane is an ordered sequence of requests from one producer id and epoch. There is one lane per partition for
// `produce`, and one command lane for publish and admin requests. A lane keeps its next sequence number and its last
// five decisions, so a retry gets the original decision before any condition is checked.

import { CachePool } from '../../../../loglets/cache/cache-pool.ts'
import { type Frame, packFrame } from '../../../../wire/frames/frame.ts'
import type { Decision } from '../commands.ts'
import { type Rejection, rejectedUnstored } from '../decisions.ts'
import { heapWeights, SizedMap, sizeOf } from '../heap-size.ts'
import { History } from '../history/history.ts'
import type { PendingCommit, Steps } from '../steps.ts'
import { prefixRange, producerKey } from '../store/keys.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import type { TopicIdPartition } from '../topics/topics.ts'
import { unpackRow } from '../trusted-frame.ts'
import { isSequenceAfter, Lane } from './lane.ts'
import { loadLane, packLane } from './lane-rows.ts'
import { PartitionLanes } from './partition-lanes.ts'
import {
  abortedByRecovery,
  appliedButLost,
  fencedAfterRecovery,
  mustAbort,
  type RecoveryState,
} from './recovery.ts'
import { minterOwnerIn } from './subject-owner.ts'

/** Sequences wrap here, as Kafka's do. */
export const sequenceModulus = 2 ** 31
/** Maximum transactional ids in the cluster. */
export const transactionalIdsMax = 100_000
export const transactionalIdsPerOwnerMax = 10_000
/** Maximum non-transactional producers per owner. Beyond this, the least recently used ones are evicted. */
export const producersPerOwnerMax = 10_000
/** Both limits, for one subject. The subjects of a minter also count as one owner. */
export const producersPerSubjectMax = 100
/** One in this many producers of an owner is evicted at a time. */
const evictedOneIn = 10
/** Log time after which an idle transactional id expires (Kafka's transactional.id.expiration.ms). */
export const transactionalIdExpirationMs = 7 * 86_400_000

/** Each timeline issues ids from a random point in the 2⁴⁸ ids from here. No sequential id is this large. */
const randomIdsFrom = 2 ** 48
/** It exceeds all of Kafka's epochs. */
const lostEpochs = 2 ** 16
/** How far a client's epoch may be ahead of one that has jumped. */
const epochsAheadMax = 256

export interface Producer {
  readonly id: number
  epoch: number
  /** Log time of the last decision, ms. */
  lastSeen: number
  readonly commands: Lane
  /** Kafka's transactional.id. */
  readonly transactionalId?: string
  /** The principal that created it. If absent, any client that knows the id may use it. Immutable. */
  readonly owner?: string
  /** Set if it had its transactional id at a recovery. */
  recovery?: RecoveryState
}

interface Owned {
  named: number
  readonly unnamed: Set<Producer>
}

interface ProducerRow {
  id: number
  /** `epoch` */
  e: number
  /** `lastSeen` */
  s: number
  /** The lane of its commands. */
  l: Uint8Array | Frame
  /** `transactionalId` */
  x?: string
  /** `owner` */
  o?: string
  r?: RecoveryState
}

export class Producers {
  /** Ids are sequential until the first timeline. Lower ids than this may have been issued. */
  nextProducerId = 1
  /** The next id in the range of the current timeline, if there is one. */
  nextRandomId: number | undefined
  private readonly store: StateStore
  private readonly producers = new SizedMap<number, Producer>(
    ({ transactionalId, owner }) => heapWeights.producer + sizeOf(transactionalId) + sizeOf(owner),
  )
  private readonly byTransactionalId = new Map<string, Producer>()
  private readonly byOwner = new Map<string, Owned>()
  private readonly lanes: PartitionLanes
  private readonly dirtyProducers = new Set<Producer>()
  private deletions: StoreOp[] = []
  private readonly history: History

  constructor(store: StateStore, history = new History(store), caches = new CachePool()) {
    this.history = history
    this.store = store
    this.lanes = new PartitionLanes(store, caches)
  }

  load(): void {
    for (const [, value] of this.store.range(prefixRange(5))) {
      const row = unpackRow<ProducerRow>(value)
      const id = row.id
      const commands = new Lane(id, 0)
      loadLane(commands, row.l)
      const name = row.x
      const owner = row.o
      const producer: Producer = {
        id,
        epoch: row.e,
        lastSeen: row.s,
        commands,
        ...(name === undefined ? {} : { transactionalId: name }),
        ...(owner === undefined ? {} : { owner }),
        ...(row.r === undefined ? {} : { recovery: row.r }),
      }
      this.index(producer)
    }
  }

  /** The produce lanes, one producer at a time. Entries may be applied in between. */
  *allLanes(): Iterable<readonly Readonly<Lane>[]> {
    for (const { id, epoch } of this.producers.values()) yield this.lanes.list(id, epoch)
  }

  /** Number of transactional ids of an owner. */
  namedCountOf(owner: string): number {
    return this.byOwner.get(owner)?.named ?? 0
  }

  /** Without the produce lanes, which are a cache. */
  get heapBytes(): number {
    return this.producers.heapBytes
  }

  get namedCount(): number {
    return this.byTransactionalId.size
  }

  /** Whether the producer may expire. Transactional ones are kept longer, so that earlier clients stay fenced. */
  isIdle(
    { lastSeen, recovery, transactionalId }: Producer,
    logTime: number,
    idleMs: number,
  ): boolean {
    const minIdleMs = (transactionalId ?? recovery) === undefined ? 0 : transactionalIdExpirationMs
    return logTime - lastSeen >= Math.max(idleMs, minIdleMs)
  }

  /** The producer of a transactional id. */
  named(transactionalId: string): Producer | undefined {
    return this.byTransactionalId.get(transactionalId)
  }

  get(id: number): Producer | undefined {
    return this.producers.get(id)
  }

  all(): Iterable<Producer> {
    return this.producers.values()
  }

  /** Continues with ids that no lost entry, copy or other log has issued. `random` has 48 bits. */
  beginRange(random: number): void {
    this.nextRandomId = randomIdsFrom + random
  }

  /** Whether the id may have been issued, by this log or by one that it has replaced. */
  mayBeIssued(id: number): boolean {
    const isRandom = id >= randomIdsFrom && id < 4 * randomIdsFrom
    return id < this.nextProducerId || (isRandom && this.nextRandomId !== undefined)
  }

  allocate(logTime: number, transactionalId?: string, owner?: string): Producer {
    // A client may use a random id that it was not given.
    while (this.nextRandomId !== undefined && this.producers.has(this.nextRandomId)) {
      this.nextRandomId++
    }
    const id = this.nextRandomId === undefined ? this.nextProducerId++ : this.nextRandomId++
    return this.insert(id, 0, logTime, { transactionalId, owner })
  }

  /** Restores a transactional producer from a snapshot. It keeps its id unless that is taken. */
  restore(id: number, epoch: number, logTime: number, transactionalId: string): Producer {
    if (this.producers.has(id) || !this.mayBeIssued(id))
      return this.allocate(logTime, transactionalId)
    const hasTimelines = this.nextRandomId !== undefined
    const producer = this.insert(id, hasTimelines ? epoch : epoch + 1, logTime, { transactionalId })
    if (hasTimelines) producer.recovery = 'interrupted'
    return producer
  }

  /** Marks each transactional producer at a recovery (recovery.ts). */
  interrupt(): void {
    for (const producer of this.byTransactionalId.values()) {
      producer.recovery = 'interrupted'
      this.dirtyProducers.add(producer)
    }
  }

  /** Lets a client continue with its own epoch, after it has aborted its interrupted transaction. */
  resume(producer: Producer, epoch: number, logTime: number): void {
    this.bump(producer.id, epoch, logTime).recovery = 'resumed'
    // It may reuse the sequence numbers of the aborted batches.
    this.lanes.delete(producer.id)
  }

  /** Returns the rejection for a producer id that was replaced after a recovery, or undefined. */
  checkReplaced(id: number): Rejection | undefined {
    return this.producers.get(id)?.recovery === 'replaced' ? fencedAfterRecovery(id) : undefined
  }

  /** Whether the epoch is from the jump of another recovery, which was lost. That jump may have been the larger one. */
  isFromLostJump(producer: Producer, epoch: number): boolean {
    return this.hasJumped(producer) && epoch > producer.epoch + epochsAheadMax
  }

  private hasJumped({ epoch, transactionalId }: Producer): boolean {
    return this.nextRandomId !== undefined && transactionalId !== undefined && epoch >= lostEpochs
  }

  /** True if apply is certain to reject a Kafka batch that skips a sequence number. */
  enforcesSequence(id: number, epoch: number, { partition, topicId }: TopicIdPartition): boolean {
    const producer = this.producers.get(id)
    const lane = producer && this.lanes.peek(id, producer.epoch, topicId, partition)
    return lane?.epoch === epoch && lane.lastLsn > this.history.recoveredAt
  }

  /** Sets a new epoch, which fences earlier clients. Recreates the producer if it has expired. */
  bump(id: number, epoch: number, logTime: number, owner?: string): Producer {
    const producer = this.producers.get(id) ?? this.insert(id, epoch, logTime, { owner })
    producer.epoch = epoch
    // The lost entries may have issued this epoch to another client.
    if (producer.recovery === 'resumed') producer.recovery = 'interrupted'
    this.touch(producer, logTime)
    return producer
  }

  /** Continues beyond the epochs that lost entries may have issued. Only the native protocol's epochs have the bits. */
  skipLostEpochs(producer: Producer, logTime: number): Producer {
    if (producer.epoch >= 2 ** 30) return this.renew(producer, logTime)
    delete producer.recovery
    // The random part separates two restores of the same copy.
    const skipped = lostEpochs + ((this.nextRandomId ?? 0) % (256 * lostEpochs))
    return this.bump(producer.id, producer.epoch + skipped, logTime)
  }

  /** Gives the transactional id a new producer id, because the old one can issue no more epochs. */
  renew(producer: Producer, logTime: number): Producer {
    const { epoch, id, owner, recovery, transactionalId } = producer
    this.expire([producer])
    // A client whose id is merely unknown would initialize again, and fence its successor.
    if (recovery !== undefined || this.hasJumped(producer))
      this.insert(id, epoch, logTime).recovery = 'replaced'
    return this.allocate(logTime, transactionalId, owner)
  }

  touch(producer: Producer, logTime: number): void {
    producer.lastSeen = logTime
    this.dirtyProducers.add(producer)
  }

  /** Removes producers and their lanes. */
  expire(producers: readonly Producer[]): void {
    for (const producer of producers) {
      const { id } = producer
      this.unindex(producer)
      this.dirtyProducers.delete(producer)
      this.deletions.push({ type: 'delete', key: producerKey(id) })
      this.lanes.delete(id)
    }
  }

  /**
   * Runs one request on a lane: returns the recorded decision for a retry, or calls `decide` and records the result.
   * `count` is how far the sequence advances. Rejections of the producer identity, and those that `decide` marks as
   * rejectedUnstored, are not recorded.
   */
  run(
    identity: { readonly id: number; readonly epoch: number; readonly sequence: number },
    target: { readonly topicId: number; readonly partition: number } | 'command',
    count: number,
    logTime: number,
    decide: () => Decision,
  ): Decision {
    let producer = this.producers.get(identity.id)
    if (producer?.recovery === 'replaced') return fencedAfterRecovery(identity.id)
    if (producer === undefined || identity.epoch > producer.epoch) {
      if (producer !== undefined && this.isFromLostJump(producer, identity.epoch))
        return fencedAfterRecovery(identity.id)
      if (identity.sequence !== 0 || !this.mayBeIssued(identity.id))
        return rejectedUnstored(
          'UNKNOWN_PRODUCER',
          `producer ${identity.id} with epoch ${identity.epoch} is unknown`,
          { producerId: identity.id, producerEpoch: identity.epoch },
        )
      producer = this.bump(identity.id, identity.epoch, logTime)
    }
    if (identity.epoch < producer.epoch)
      return rejectedUnstored(
        'PRODUCER_FENCED',
        `producer ${identity.id} is at epoch ${producer.epoch}, but the request has epoch ${identity.epoch}`,
        { producerEpoch: producer.epoch },
      )
    const lane =
      target === 'command'
        ? producer.commands
        : this.lanes.get(producer.id, producer.epoch, target.topicId, target.partition)
    if (lane.epoch < identity.epoch) lane.reset(identity.epoch)
    if (identity.sequence !== lane.next) {
      const recorded = lane.find(identity.sequence, count)
      const hasRecords = recorded?.ok === true && (recorded.offsets?.length ?? 0) > 0
      if (hasRecords && this.history.isLost(recorded.lsn)) return appliedButLost()
      if (recorded !== undefined) return recorded.ok ? { ...recorded, duplicate: true } : recorded
      return rejectedUnstored(
        'OUT_OF_ORDER_SEQUENCE',
        `sequence ${identity.sequence} is neither the next one nor a recent duplicate`,
        { expected: lane.next, actual: identity.sequence },
      )
    }
    const decision = decide()
    if (!decision.ok && !decision.decided) return decision
    lane.next = (lane.next + count) % sequenceModulus
    lane.record(identity.sequence, count, decision)
    this.touch(producer, logTime)
    if (target !== 'command') this.lanes.markDirty(lane)
    return decision
  }

  /**
   * Runs one batch from a Kafka client, by Kafka's rules:
   * - Without a transactional id, each partition has its own epoch, because clients bump theirs while other partitions
   *   still receive the old one.
   * - An expired producer may continue with any sequence number.
   * - After a recovery, the first batch in each partition may skip the sequence numbers of lost batches.
   * - A rejection does not consume a sequence number.
   */
  runKafka(
    identity: { readonly id: number; readonly epoch: number; readonly sequence: number },
    target: { readonly topicId: number; readonly partition: number },
    count: number,
    logTime: number,
    decide: () => Decision,
  ): Decision {
    const { id, epoch, sequence } = identity
    if (!this.mayBeIssued(id))
      return rejectedUnstored('UNKNOWN_PRODUCER', `producer ${id} was never issued`, {
        producerId: id,
      })
    const producer = this.producers.get(id) ?? this.insert(id, epoch, logTime)
    if (producer.recovery === 'replaced') return fencedAfterRecovery(id)
    if (mustAbort(producer, epoch)) return abortedByRecovery()
    const lane = this.lanes.get(id, producer.epoch, target.topicId, target.partition)
    const isNew = lane.size === 0 && lane.next === 0
    const isNamed = producer.transactionalId !== undefined
    const current = isNamed ? producer.epoch : isNew ? epoch : lane.epoch
    if (epoch < current || (isNamed && epoch > current))
      return rejectedUnstored(
        'PRODUCER_FENCED',
        `producer ${id} is at epoch ${current}, but the request has epoch ${epoch}`,
        { producerEpoch: current },
      )
    const isNewEpoch = epoch > lane.epoch
    const expected = isNewEpoch ? 0 : lane.next
    const isLost = sequence !== expected && this.isLostFrom(lane, sequence, count)
    if (!isNew && !isLost && sequence !== expected) {
      const recorded = isNewEpoch ? undefined : lane.find(sequence, count)
      if (recorded?.ok === true) return { ...recorded, duplicate: true }
      const isAhead = isNewEpoch || isSequenceAfter(sequence, expected)
      if (!isAhead || lane.lastLsn >= this.history.recoveredAt) {
        return rejectedUnstored(
          'OUT_OF_ORDER_SEQUENCE',
          `sequence ${sequence} is neither the next one nor a recent duplicate`,
          { expected, actual: sequence },
        )
      }
    }
    const decision = decide()
    if (!decision.ok) return { ...decision, decided: false }
    if (isNewEpoch || isLost) lane.reset(epoch)
    lane.epoch = epoch
    lane.next = (sequence + count) % sequenceModulus
    lane.record(sequence, count, decision)
    producer.epoch = Math.max(producer.epoch, epoch)
    this.touch(producer, logTime)
    this.lanes.markDirty(lane)
    return decision
  }

  /** The result encodes the produce lanes. */
  *takeChanges(ops: StoreOp[]): Steps<PendingCommit> {
    for (const deletion of this.deletions) ops.push(deletion)
    this.deletions = []
    for (const producer of this.dirtyProducers) {
      const value = encodeProducer(producer)
      ops.push({ type: 'put', key: producerKey(producer.id), value })
      yield
    }
    this.dirtyProducers.clear()
    return this.lanes.takeChanges(ops)
  }

  /** Whether the lane remembers this batch, but the log has lost it and all later ones. It is then appended again. */
  private isLostFrom(lane: Lane, sequence: number, count: number): boolean {
    const recorded = this.history.isLost(lane.lastLsn) ? lane.find(sequence, count) : undefined
    return recorded?.ok === true && this.history.isLost(recorded.lsn)
  }

  private insert(
    id: number,
    epoch: number,
    logTime: number,
    {
      transactionalId,
      owner,
    }: { readonly transactionalId?: string | undefined; readonly owner?: string | undefined } = {},
  ): Producer {
    const producer: Producer = {
      id,
      epoch,
      lastSeen: logTime,
      commands: new Lane(id, epoch),
      ...(transactionalId === undefined ? {} : { transactionalId }),
      ...(owner === undefined ? {} : { owner }),
    }
    for (const holder of holdersOf(owner)) this.evictIfOverLimit(holder)
    this.index(producer)
    this.dirtyProducers.add(producer)
    return producer
  }

  /** Evicts by replicated data only, never by insertion order, so that all brokers evict the same producers. */
  private evictIfOverLimit(owner: string): void {
    const { unnamed } = this.byOwner.get(owner) ?? {}
    const limit = minterOwnerIn(owner) === undefined ? producersPerOwnerMax : producersPerSubjectMax
    if (unnamed === undefined || unnamed.size < limit) return
    const byIdleTime = [...unnamed].sort((a, b) => a.lastSeen - b.lastSeen || a.id - b.id)
    this.expire(byIdleTime.slice(0, limit / evictedOneIn))
  }

  private index(producer: Producer): void {
    const { id, transactionalId, owner } = producer
    this.producers.set(id, producer)
    if (transactionalId !== undefined) this.byTransactionalId.set(transactionalId, producer)
    for (const holder of holdersOf(owner)) {
      const owned = this.byOwner.get(holder) ?? { named: 0, unnamed: new Set() }
      this.byOwner.set(holder, owned)
      if (transactionalId === undefined) owned.unnamed.add(producer)
      else owned.named++
    }
  }

  private unindex(producer: Producer): void {
    const { id, transactionalId, owner } = producer
    this.producers.delete(id)
    if (transactionalId !== undefined) this.byTransactionalId.delete(transactionalId)
    for (const holder of holdersOf(owner)) {
      const owned = this.byOwner.get(holder)
      if (owned === undefined) continue
      if (transactionalId === undefined) owned.unnamed.delete(producer)
      else owned.named--
      if (owned.named === 0 && owned.unnamed.size === 0) this.byOwner.delete(holder)
    }
  }
}

/** The owners whose limits a producer counts toward: its own, and for a subject then its minter. */
export function holdersOf(owner: string | undefined): readonly string[] {
  if (owner === undefined) return []
  const minter = minterOwnerIn(owner)
  return minter === undefined ? [owner] : [owner, minter]
}

function encodeProducer(producer: Producer): Uint8Array {
  const { id, epoch, lastSeen, commands, transactionalId: x, owner: o, recovery: r } = producer
  return packFrame({
    id,
    e: epoch,
    s: lastSeen,
    l: packLane(commands),
    ...(x === undefined ? {} : { x }),
    ...(o === undefined ? {} : { o }),
    ...(r === undefined ? {} : { r }),
  })
}
