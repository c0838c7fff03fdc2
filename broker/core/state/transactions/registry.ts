// Transactions, indexed by producer and by the partitions in which they are open.

import { getU32, readU64 } from '../../../../wire/bytes/u64.ts'
import { packFrame } from '../../../../wire/frames/frame.ts'
import type { ClassicOffset } from '../groups/commands.ts'
import { heapWeights, reweigh, sizeOf } from '../heap-size.ts'
import { addTo } from '../set-map.ts'
import { topicPartitionKey } from '../share/share-group.ts'
import { rowsPerStep, type Steps } from '../steps.ts'
import {
  prefixRange,
  transactionKey,
  transactionPartitionKey,
  transactionPartitionRange,
} from '../store/keys.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import type { PartitionState } from '../topics/topics.ts'
import { unpackTrusted } from '../trusted-frame.ts'
import {
  type FormerIdentity,
  isOpen,
  type Transaction,
  type TransactionPartition,
  type TransactionState,
} from './transaction.ts'

export class TransactionRegistry {
  /** Number of the next transaction. */
  nextNumber = 1
  heapBytes = 0
  private readonly store: StateStore
  private readonly topics: TopicRegistry
  private readonly byProducer = new Map<number, Transaction>()
  private readonly openTransactions = new Set<Transaction>()
  /** Per partition, the first offset of each producer's open transaction. Insertion order is offset order. */
  private readonly openIn = new Map<PartitionState, Map<number, number>>()
  private readonly dirty = new Set<Transaction>()
  private readonly dirtyPartitions = new Map<Transaction, Set<string>>()
  private readonly cleared = new Set<number>()
  private readonly deleted = new Set<number>()

  constructor(store: StateStore, topics: TopicRegistry) {
    this.store = store
    this.topics = topics
  }

  load(): void {
    for (const [, value] of this.store.range(prefixRange(18))) {
      const transaction = decode(unpackTrusted(value) as unknown as Row)
      this.byProducer.set(transaction.producerId, transaction)
    }
    const open = [...this.byProducer.values()].filter(isOpen)
    for (const transaction of open.sort((a, b) => a.number - b.number))
      this.openTransactions.add(transaction)
    const begun: (readonly [PartitionState, producerId: number, first: number])[] = []
    for (const [key, value] of this.store.range(prefixRange(19))) {
      const { producerId, topicId, partition, first } = decodePartition(key, value)
      const transaction = this.byProducer.get(producerId)
      if (transaction === undefined) continue
      transaction.places.set(topicPartitionKey(topicId, partition), { topicId, partition, first })
      const state = this.topics.partition(topicId, partition)
      if (state !== undefined && first >= 0) begun.push([state, producerId, first])
    }
    begun.sort(([, , a], [, , b]) => a - b)
    for (const [state, producerId, first] of begun) this.enter(state, producerId, first)
    for (const transaction of this.byProducer.values()) this.weigh(transaction)
  }

  get(producerId: number): Transaction | undefined {
    return this.byProducer.get(producerId)
  }

  all(): Iterable<Transaction> {
    return this.byProducer.values()
  }

  /** Open transactions, oldest first. */
  open(): Iterable<Transaction> {
    return this.openTransactions
  }

  get openCount(): number {
    return this.openTransactions.size
  }

  /** First offset of each open transaction of the partition, by producer, the lowest first. */
  openAt(partition: PartitionState): ReadonlyMap<number, number> {
    return this.openIn.get(partition) ?? noProducers
  }

  create(producerId: number, transactionalId: string, timeoutMs: number): Transaction {
    const transaction: Transaction = {
      producerId,
      transactionalId,
      timeoutMs,
      state: 'empty',
      number: 0,
      startedAt: 0,
      former: undefined,
      places: new Map(),
      commits: new Map(),
    }
    this.byProducer.set(producerId, transaction)
    this.deleted.delete(producerId)
    this.changed(transaction)
    return transaction
  }

  changed(transaction: Transaction): void {
    this.dirty.add(transaction)
    this.weigh(transaction)
  }

  private weigh(transaction: Transaction): void {
    let bytes = heapWeights.transaction + transaction.places.size * heapWeights.transactionPartition
    for (const [group, offsets] of transaction.commits) bytes += sizeOf(group) + sizeOf(offsets)
    this.heapBytes += reweigh(transaction, bytes)
  }

  begin(transaction: Transaction, time: number): void {
    transaction.state = 'ongoing'
    transaction.number = this.nextNumber++
    transaction.startedAt = time
    this.openTransactions.add(transaction)
    this.changed(transaction)
  }

  /** `first` is the offset of the transaction's first batch in the partition, or -1. */
  setPartition(
    transaction: Transaction,
    { topicId, partition }: PartitionState,
    first: number,
  ): void {
    const name = topicPartitionKey(topicId, partition)
    if (!transaction.places.has(name))
      this.heapBytes += reweigh(
        transaction,
        (transaction.heapBytes ?? 0) + heapWeights.transactionPartition,
      )
    transaction.places.set(name, { topicId, partition, first })
    addTo(this.dirtyPartitions, transaction, name)
  }

  /** Registers the transaction's first batch, which holds back the partition's last stable offset. */
  enter(partition: PartitionState, producerId: number, first: number): void {
    const open = this.openIn.getOrInsertComputed(partition, () => new Map())
    open.set(producerId, first)
    this.updateUnstable(partition, open)
  }

  leave(partition: PartitionState, producerId: number): void {
    const open = this.openIn.get(partition)
    if (open?.delete(producerId) !== true) return
    this.updateUnstable(partition, open)
    if (open.size === 0) this.openIn.delete(partition)
  }

  /** Ends the transaction and removes it from its partitions. */
  end(transaction: Transaction, state: TransactionState): void {
    transaction.state = state
    transaction.places.clear()
    transaction.commits.clear()
    this.openTransactions.delete(transaction)
    this.dirtyPartitions.delete(transaction)
    this.cleared.add(transaction.producerId)
    this.changed(transaction)
  }

  /** Removes an expired producer's transaction, which MUST have ended. */
  delete(transaction: Transaction): void {
    const { producerId } = transaction
    this.byProducer.delete(producerId)
    this.heapBytes += reweigh(transaction, 0)
    this.dirty.delete(transaction)
    this.deleted.add(producerId)
  }

  /** Transactions keep a deleted topic's partitions, which is harmless because topic ids are never reused. */
  topicDeleted(partitions: readonly PartitionState[]): void {
    if (this.openIn.size === 0) return
    for (const partition of partitions) this.openIn.delete(partition)
  }

  *takeChanges(ops: StoreOp[]): Steps {
    for (const producerId of this.cleared)
      ops.push({ type: 'deleteRange', ...transactionPartitionRange(producerId) })
    this.cleared.clear()
    for (const producerId of this.deleted)
      ops.push({ type: 'delete', key: transactionKey(producerId) })
    this.deleted.clear()
    for (const transaction of this.dirty) {
      const { producerId } = transaction
      ops.push({ type: 'put', key: transactionKey(producerId), value: encode(transaction) })
      yield
    }
    this.dirty.clear()
    for (const [{ places, producerId }, names] of this.dirtyPartitions)
      for (const name of names) {
        const entry = places.get(name)
        if (entry === undefined) continue
        const { topicId, partition, first } = entry
        const key = transactionPartitionKey(producerId, topicId, partition)
        ops.push({ type: 'put', key, value: packFrame({ f: first }) })
        if (ops.length % rowsPerStep === 0) yield
      }
    this.dirtyPartitions.clear()
  }

  private updateUnstable(partition: PartitionState, open: ReadonlyMap<number, number>): void {
    const [unstable = Number.MAX_SAFE_INTEGER] = open.values()
    const { abortedTo = 0 } = partition.transactions ?? {}
    if (partition.transactions === undefined)
      this.topics.setTransactions(partition, { unstable, abortedTo })
    else partition.transactions.unstable = unstable
  }
}

const noProducers: ReadonlyMap<number, number> = new Map()

interface Row {
  readonly i: number
  readonly x: string
  readonly t: number
  readonly s: TransactionState
  readonly n: number
  readonly b: number
  readonly f?: readonly [producerId: number, producerEpoch: number]
  readonly c: readonly (readonly [group: string, offsets: readonly ClassicOffset[]])[]
}

function encode(transaction: Transaction): Uint8Array {
  const { producerId, transactionalId, timeoutMs, state, number, startedAt, former } = transaction
  return packFrame({
    i: producerId,
    x: transactionalId,
    t: timeoutMs,
    s: state,
    n: number,
    b: startedAt,
    ...(former === undefined ? {} : { f: [former.producerId, former.producerEpoch] }),
    c: [...transaction.commits],
  } satisfies Row)
}

function decode({ i, x, t, s, n, b, f, c }: Row): Transaction {
  const former: FormerIdentity | undefined =
    f === undefined ? undefined : { producerId: f[0], producerEpoch: f[1] }
  return {
    producerId: i,
    transactionalId: x,
    timeoutMs: t,
    state: s,
    number: n,
    startedAt: b,
    former,
    places: new Map(),
    commits: new Map(c),
  }
}

function decodePartition(
  key: Uint8Array,
  value: Uint8Array,
): TransactionPartition & { readonly producerId: number } {
  return {
    producerId: readU64(key, 1),
    topicId: getU32(key, 9),
    partition: getU32(key, 13),
    first: unpackTrusted(value).f as number,
  }
}
