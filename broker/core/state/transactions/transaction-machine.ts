// Applies transaction commands (Kafka's KIP-98, KIP-360, KIP-890). Deterministic; uses log time.
//
// A transaction's batches and offsets take effect atomically. Nothing is added to a transaction that has ended, and a
// request to end one transaction never ends another.

import { Knob } from '../../../../loglets/knob.ts'
import type { ApplyFlags } from '../apply-flags.ts'
import type { Decision, ParsedCommand } from '../commands.ts'
import {
  type ApplyContext,
  accepted,
  type Rejection,
  rejectedUnstored,
  unknownPartition,
  unknownTopic,
  wrongGroupKind,
} from '../decisions.ts'
import type { BatchSummary } from '../entry/batch-summary.ts'
import { isShareGroupName } from '../group-kind.ts'
import type { ProducerMachine } from '../producers/producer-machine.ts'
import type { Producer } from '../producers/producers.ts'
import { abortedByRecovery, mustAbort, unknownAfterRecovery } from '../producers/recovery.ts'
import { topicPartitionKey } from '../share/share-group.ts'
import type { StateParts } from '../state-parts.ts'
import type { PendingCommit, Steps } from '../steps.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import { lastStableOffset, type PartitionState, type TopicState } from '../topics/topics.ts'
import type { TransactionalProducer, TransactionCommand } from './commands.ts'
import { TransactionHistory } from './history.ts'
import { TransactionRegistry } from './registry.ts'
import { deadlineOf, isOpen, type Transaction } from './transaction.ts'

type Of<T extends TransactionCommand['type']> = TransactionCommand & { readonly type: T }
type Produce = ParsedCommand & { readonly type: 'produce' }

/** Kafka's epochs have 15 bits; the last one is reserved for fencing. */
export const lastEpoch = new Knob('producers.epoch', 32_766)
/** Maximum partitions per transaction. Ending it processes all of them synchronously. */
export const transactionPartitionsMax = 10_000
/** Maximum groups whose offsets one transaction commits. Clients usually have one. */
export const transactionGroupsMax = 100
/** A snapshot has no transaction timeouts. This is the default of Kafka's clients. */
const restoredTimeoutMs = 60_000
const unknownIdRemedy =
  'if it has expired, or the log was recovered or replaced, create a new producer'

export interface TransactionDependencies extends StateParts {
  readonly producerMachine: ProducerMachine
  readonly flags: () => ApplyFlags
}

export class TransactionMachine {
  readonly registry: TransactionRegistry
  readonly history: TransactionHistory
  private readonly deps: TransactionDependencies

  constructor(store: StateStore, deps: TransactionDependencies) {
    this.deps = deps
    this.registry = new TransactionRegistry(store, deps.topics)
    this.history = new TransactionHistory(store, deps.topics, this.registry)
  }

  apply(command: TransactionCommand, context: ApplyContext): Decision {
    switch (command.type) {
      case 'initTransactions':
        return this.init(command, context)
      case 'addToTransaction':
        return this.add(command, context)
      case 'addOffsetsToTransaction':
        return this.addOffsets(command, context)
      case 'endTransaction':
        return this.end(command, context)
      case 'abortTransaction':
        return this.abort(command, context)
      case 'abortedRemoved':
        break
    }
    const partition = this.deps.topics.partition(command.topicId, command.partition)
    if (partition !== undefined) this.history.abortedRemoved(partition, command.to)
    return accepted(context)
  }

  /** Returns the rejection for a batch that cannot be accepted now, or undefined. Has no side effects. */
  checkBatch({ header, joins, partition, topicId }: Produce): Rejection | undefined {
    if (header.kafka === undefined || header.producerId === 0) return undefined
    const transaction = this.registry.get(header.producerId)
    const added = transaction?.places.get(topicPartitionKey(topicId, partition))
    if (!header.kafka.transactional)
      return added === undefined
        ? undefined
        : invalidState(
            'non-transactional batch from a producer with an open transaction in this partition',
          )
    if (transaction === undefined)
      return rejectedUnstored(
        'UNKNOWN_PRODUCER',
        `producer ${header.producerId} has no transactional id; ${unknownIdRemedy}`,
        { producerId: header.producerId },
      )
    if (added !== undefined) return undefined
    if (joins !== true)
      return invalidState(
        isOpen(transaction)
          ? 'the partition was not added to the transaction'
          : 'transactional batch without an open transaction',
      )
    return this.tooManyPartitions(transaction, 1)
  }

  /** Must be called for each batch that passed {@link checkBatch}, before it is appended. */
  addBatch({ kafka, producerId }: BatchSummary, partition: PartitionState, time: number): void {
    if (kafka?.transactional !== true) return
    const transaction = this.registry.get(producerId)
    if (transaction === undefined) return
    if (!isOpen(transaction)) this.begin(transaction, time)
    const name = topicPartitionKey(partition.topicId, partition.partition)
    if ((transaction.places.get(name)?.first ?? -1) >= 0) return
    this.registry.setPartition(transaction, partition, partition.next)
    this.registry.enter(partition, producerId, partition.next)
  }

  /** Applies the native `initProducer`, which can take a transactional id from a Kafka client. */
  initProducer(command: ParsedCommand & { type: 'initProducer' }, context: ApplyContext): Decision {
    const { producerMachine, producers } = this.deps
    const before = producers.named(command.transactionalId ?? '')?.id ?? command.producerId ?? 0
    const decision = producerMachine.apply(command, context)
    if (!decision.ok) return decision
    this.fenced(Number(decision.result?.producerId), context)
    if (producers.get(before)?.recovery === 'replaced') this.remove(before, context)
    const transaction = this.registry.get(before)
    // A retry by the fenced client would otherwise get the new identity.
    if (transaction?.former !== undefined && this.deps.flags().forgetsFormerProducer) {
      transaction.former = undefined
      this.registry.changed(transaction)
    }
    return decision
  }

  /** Aborts the producer's open transaction, because another client took over its transactional id. */
  private fenced(producerId: number, context: ApplyContext): void {
    const transaction = this.registry.get(producerId)
    if (isOpen(transaction)) this.finish(transaction, false, context)
  }

  /** Aborts all open transactions: part of the log is lost, so none of them can be complete. */
  abortAll(context: ApplyContext): void {
    for (const transaction of this.registry.open()) this.finish(transaction, false, context)
  }

  /** Fences the transactions that a recovery may have touched (producers/recovery.ts). */
  interrupt(context: ApplyContext, hasLostSegment: boolean): void {
    this.abortAll(context)
    // The last commit may have survived without its records, so its retry must not succeed.
    for (const transaction of hasLostSegment ? this.registry.all() : []) {
      if (transaction.state !== 'committed') continue
      transaction.former = undefined
      this.registry.changed(transaction)
    }
    this.deps.producers.interrupt()
  }

  /** Removes the transactions of the listed producers that have expired. */
  producersExpired(producerIds: readonly number[], context: ApplyContext): void {
    for (const id of producerIds) {
      if (this.deps.producers.get(id) === undefined) this.remove(id, context)
    }
  }

  private remove(producerId: number, context: ApplyContext): void {
    const transaction = this.registry.get(producerId)
    if (transaction === undefined) return
    this.fenced(producerId, context)
    this.registry.delete(transaction)
  }

  topicDeleted({ partitions }: TopicState): void {
    this.registry.topicDeleted(partitions)
    for (const partition of partitions) this.history.deletePartition(partition)
  }

  /** Whether an open transaction, or that of this producer, includes a partition of the topic. */
  isOpenIn(topicId: number, producerId?: number): boolean {
    const all = producerId === undefined ? this.registry.open() : [this.registry.get(producerId)]
    for (const transaction of all)
      if (transaction?.places.values().some(place => place.topicId === topicId)) return true
    return false
  }

  /** Returns a predicate for the group's partitions with a pending offset commit (Kafka's UNSTABLE_OFFSET_COMMIT). */
  pendingOffsets(group: string): (topicId: number, partition: number) => boolean {
    const pending = new Set<string>()
    for (const { commits } of this.registry.open())
      for (const [topicId, partition] of commits.get(group) ?? [])
        pending.add(topicPartitionKey(topicId, partition))
    return (topicId, partition) => pending.has(topicPartitionKey(topicId, partition))
  }

  load(nextNumber: number | undefined): void {
    this.registry.nextNumber = nextNumber ?? 1
    this.registry.load()
    this.history.load()
  }

  /** Adds the changed transactions to `ops`. Returns the changes of their history. */
  *takeChanges(ops: StoreOp[]): Steps<readonly PendingCommit[]> {
    yield* this.registry.takeChanges(ops)
    return this.history.takeChanges()
  }

  private init(command: Of<'initTransactions'>, context: ApplyContext): Decision {
    const { owner, producerEpoch = 0, producerId, timeoutMs, transactionalId } = command
    const { producerMachine, producers } = this.deps
    const named = producers.named(transactionalId)
    const known = named === undefined ? undefined : this.registry.get(named.id)
    if (named !== undefined && producerId !== undefined) {
      const { former } = known ?? {}
      // This is a retry of a request whose response was lost.
      if (former?.producerId === producerId && former.producerEpoch === producerEpoch)
        return this.resume(named, context)
      const isHolder = named.epoch === producerEpoch || mustAbort(named, producerEpoch)
      if (named.id !== producerId || !isHolder) return fencedBy(named, command)
    }
    if (known !== undefined) this.fenced(known.producerId, context)
    let producer = named
    if (producer === undefined) {
      const owned = owner === undefined ? {} : { owner }
      const created = producerMachine.apply(
        { type: 'initProducer', transactionalId, ...owned },
        context,
      )
      if (!created.ok) return created
      producer = producers.named(transactionalId) as Producer
    } else producer = this.bumpEpoch(producer, context.time)
    const transaction =
      this.registry.get(producer.id) ??
      this.registry.create(producer.id, transactionalId, timeoutMs)
    transaction.state = 'empty'
    transaction.timeoutMs = timeoutMs
    transaction.former = producerId === undefined ? undefined : { producerId, producerEpoch }
    this.registry.changed(transaction)
    return this.identity(producer, context)
  }

  /** Bumps the producer's epoch, or allocates a new producer id if it can issue no more epochs. */
  private bumpEpoch(producer: Producer, time: number): Producer {
    const { hash, producers } = this.deps
    if (producer.recovery === undefined && !lastEpoch.isReachedBy(producer.epoch)) {
      return producers.bump(producer.id, producer.epoch + 1, time)
    }
    const before = this.registry.get(producer.id)
    const successor = producers.renew(producer, time)
    hash.number(successor.id)
    if (before === undefined) return successor
    const { number, startedAt, state, timeoutMs, transactionalId } = before
    const after = this.registry.create(successor.id, transactionalId, timeoutMs)
    Object.assign(after, { number, startedAt, state })
    this.registry.delete(before)
    return successor
  }

  /** The identity for a client that has the former one. The broker's abort may have used the last epoch to fence it. */
  private resume(producer: Producer, context: ApplyContext): Decision {
    const before = this.registry.get(producer.id)
    const former = before?.former
    const isExhausted =
      producer.recovery !== undefined ||
      (lastEpoch.isExceededBy(producer.epoch) && this.deps.flags().replacesExhaustedProducers)
    if (!isExhausted || isOpen(before)) return this.identity(producer, context)
    const successor = this.bumpEpoch(producer, context.time)
    const transaction = this.registry.get(successor.id) as Transaction
    transaction.former = former
    this.registry.changed(transaction)
    return this.identity(successor, context)
  }

  private identity({ epoch, id }: Producer, context: ApplyContext): Decision {
    this.deps.hash.number(epoch)
    return accepted(context, { producerId: id, producerEpoch: epoch })
  }

  private add(command: Of<'addToTransaction'>, context: ApplyContext): Decision {
    const { groups, partitions } = command
    // The batch or the offsets are rejected instead. A client that has added nothing would not send its abort.
    if (this.isInterrupted(command)) return accepted(context)
    const found = this.find(command)
    if ('ok' in found) return found
    const added: PartitionState[] = []
    for (const [topicId, partition] of partitions) {
      const topic = this.deps.topics.byId.get(topicId)
      if (topic === undefined) return unknownTopic(topicId)
      const state = topic.partitions[partition]
      if (state === undefined) return unknownPartition(topic, partition)
      if (!found.places.has(topicPartitionKey(topicId, partition))) added.push(state)
    }
    const more = groups.filter(group => !found.commits.has(group)).length
    const tooMany = this.tooManyPartitions(found, added.length) ?? this.tooManyGroups(found, more)
    if (tooMany !== undefined) return tooMany
    if (!isOpen(found)) this.begin(found, context.time)
    for (const partition of added) this.registry.setPartition(found, partition, -1)
    for (const group of groups) if (!found.commits.has(group)) found.commits.set(group, [])
    if (groups.length > 0) this.registry.changed(found)
    return accepted(context)
  }

  private addOffsets(command: Of<'addOffsetsToTransaction'>, context: ApplyContext): Decision {
    const { group, joins } = command
    const { groups } = this.deps
    if (this.isInterrupted(command)) return abortedByRecovery()
    const found = this.find(command)
    if ('ok' in found) return found
    const before = found.commits.get(group)
    if (!joins && (!isOpen(found) || before === undefined))
      return invalidState(`group ${group} was not added to the transaction`)
    const rejection = isShareGroupName(this.deps, group)
      ? wrongGroupKind(group, 'share')
      : groups.classic.checkTransactionalCommit(command)
    if (rejection !== undefined) return rejection
    const tooMany = before === undefined ? this.tooManyGroups(found, 1) : undefined
    if (tooMany !== undefined) return tooMany
    const offsets = new Map(
      [...(before ?? []), ...command.offsets].map(row => [topicPartitionKey(row[0], row[1]), row]),
    )
    if (offsets.size > transactionPartitionsMax)
      return rejectedUnstored(
        'LIMIT_EXCEEDED',
        `the transaction has offsets for ${offsets.size} partitions, ` +
          `above the limit of ${transactionPartitionsMax} (transactionPartitionsMax)`,
        { limit: transactionPartitionsMax, actual: offsets.size },
      )
    if (!isOpen(found)) this.begin(found, context.time)
    found.commits.set(group, [...offsets.values()])
    this.registry.changed(found)
    return accepted(context)
  }

  private end(command: Of<'endTransaction'>, context: ApplyContext): Decision {
    const { bumps, commits, producerEpoch, producerId, transactionalId } = command
    const { producers } = this.deps
    const outcome = commits ? 'committed' : 'aborted'
    const named = producers.named(transactionalId)
    const known = named === undefined ? undefined : this.registry.get(named.id)
    const { former } = known ?? {}
    const isRetry = former?.producerId === producerId && former.producerEpoch === producerEpoch
    if (bumps && named !== undefined && isRetry)
      return known?.state === outcome
        ? this.resume(named, context)
        : invalidState(`the transaction is ${known?.state}`)
    if (named !== undefined && this.isInterrupted(command)) {
      if (commits) return this.rejectInterrupted(command, named)
      this.abortInterrupted(command, named, context)
    }
    const found = this.find(command)
    if ('ok' in found) return found
    if (isOpen(found)) {
      // If every transaction has its own epoch, the epoch already identifies it.
      if (!bumps && found.number !== command.transaction)
        return invalidState('the transaction that was open when the request arrived has ended')
      this.finish(found, commits, context)
    } else if (bumps ? commits : found.state !== outcome)
      // A client that does not announce its partitions may abort before the transaction has started.
      return invalidState(`there is no open transaction: the last one is ${found.state}`)
    if (!bumps) return accepted(context)
    const producer = this.bumpEpoch(named as Producer, context.time)
    const transaction = this.registry.get(producer.id) as Transaction
    transaction.state = outcome
    transaction.former = { producerId, producerEpoch }
    this.registry.changed(transaction)
    return this.identity(producer, context)
  }

  private isInterrupted(request: TransactionalProducer): boolean {
    const named = this.deps.producers.named(request.transactionalId)
    return named?.id === request.producerId && mustAbort(named, request.producerEpoch)
  }

  /** In protocol 1, the commit of a lost transaction looks like a retry of the last surviving commit. */
  private rejectInterrupted(command: Of<'endTransaction'>, { epoch, id }: Producer): Rejection {
    // A snapshot does not say how the last transaction ended.
    const { state = 'committed' } = this.registry.get(id) ?? {}
    const mayBeRetry = !command.bumps && command.producerEpoch === epoch && state === 'committed'
    return mayBeRetry ? unknownAfterRecovery() : abortedByRecovery()
  }

  private abortInterrupted(
    { producerEpoch, transactionalId }: TransactionalProducer,
    producer: Producer,
    context: ApplyContext,
  ): void {
    this.fenced(producer.id, context)
    const transaction =
      this.registry.get(producer.id) ??
      this.registry.create(producer.id, transactionalId, restoredTimeoutMs)
    transaction.former = undefined
    this.registry.end(transaction, 'aborted')
    this.deps.producers.resume(producer, producerEpoch, context.time)
  }

  private abort(command: Of<'abortTransaction'>, context: ApplyContext): Decision {
    const { isOverdue, transactionalId } = command
    const { producers } = this.deps
    const producer = producers.named(transactionalId)
    const found = producer === undefined ? undefined : this.registry.get(producer.id)
    const isTarget = isOpen(found) && found.number === command.transaction
    if (producer === undefined || !isTarget)
      return invalidState(`${transactionalId} has no such open transaction`)
    if (isOverdue && context.time < deadlineOf(found))
      return invalidState('the transaction has not timed out yet')
    this.finish(found, false, context)
    // The client learns its new epoch when it aborts the transaction itself, and can then continue.
    found.former = { producerId: producer.id, producerEpoch: producer.epoch }
    producers.bump(producer.id, producer.epoch + 1, context.time)
    return accepted(context, { producerId: producer.id, producerEpoch: producer.epoch })
  }

  /** The client's transaction, if the client still owns the transactional id. */
  private find(request: TransactionalProducer): Transaction | Rejection {
    const { producerEpoch, producerId, transactionalId } = request
    const named = this.deps.producers.named(transactionalId)
    const found = named === undefined ? undefined : this.registry.get(named.id)
    // Clients can abort after UNKNOWN_PRODUCER, although the request may be a retry of a surviving commit.
    const replaced = this.deps.producers.checkReplaced(producerId)
    if (replaced !== undefined) return replaced
    if (named?.id === producerId && named.recovery === 'interrupted')
      return fencedBy(named, request)
    if (named === undefined || found === undefined || named.id !== producerId)
      return rejectedUnstored(
        'UNKNOWN_PRODUCER',
        `producer ${producerId} does not own the transactional id; ${unknownIdRemedy}`,
        { producerId },
      )
    return named.epoch === producerEpoch ? found : fencedBy(named, request)
  }

  private tooManyPartitions({ places }: Transaction, more: number): Rejection | undefined {
    const actual = places.size + more
    if (more === 0 || actual <= transactionPartitionsMax) return undefined
    return rejectedUnstored(
      'LIMIT_EXCEEDED',
      `the transaction has ${actual} partitions, ` +
        `above the limit of ${transactionPartitionsMax} (transactionPartitionsMax)`,
      { limit: transactionPartitionsMax, actual },
    )
  }

  private tooManyGroups({ commits }: Transaction, more: number): Rejection | undefined {
    const actual = commits.size + more
    if (more === 0 || actual <= transactionGroupsMax) return undefined
    return rejectedUnstored(
      'LIMIT_EXCEEDED',
      `the transaction has ${actual} groups, above the limit of ${transactionGroupsMax} (transactionGroupsMax)`,
      { limit: transactionGroupsMax, actual },
    )
  }

  private begin(transaction: Transaction, time: number): void {
    const { hash, producers } = this.deps
    const producer = producers.get(transaction.producerId)
    if (producer !== undefined) producers.touch(producer, time)
    this.registry.begin(transaction, time)
    hash.number(transaction.number)
  }

  private finish(transaction: Transaction, commits: boolean, context: ApplyContext): void {
    const { groups, hash, shares, topics, touched } = this.deps
    const { producerId } = transaction
    hash.number(transaction.number)
    // Use a sum, since the partitions may have another order after a restart.
    let sum = 0
    for (const { first, partition: number, topicId } of transaction.places.values()) {
      const partition = topics.partition(topicId, number)
      if (partition === undefined || first < 0) continue
      const before = lastStableOffset(partition)
      this.registry.leave(partition, producerId)
      const stable = lastStableOffset(partition)
      if (!commits && partition.start < partition.next)
        this.history.addAborted(partition, producerId, first, stable)
      if (context.effectLsn >= this.history.endsFrom)
        this.history.ends.add(partition, producerId, first, context.effectLsn)
      else if (stable > before) this.history.addStableAdvance(partition, before, context.effectLsn)
      sum += stable
      touched.add(partition)
    }
    hash.number(sum)
    const pending = commits ? [...transaction.commits] : []
    this.registry.end(transaction, commits ? 'committed' : 'aborted')
    // The member's permission to commit was checked when its offsets were added.
    const shouldCommit = ([group, offsets]: (typeof pending)[number]): boolean =>
      offsets.length > 0 && !shares.has(group)
    for (const [group, offsets] of pending.filter(shouldCommit))
      groups.classic.applyCommit({ group, memberId: '', generation: -1, offsets }, context)
  }
}

function invalidState(message: string): Rejection {
  return rejectedUnstored('INVALID_TXN_STATE', message, {})
}

function fencedBy({ epoch }: Producer, request: Partial<TransactionalProducer>): Rejection {
  const { producerEpoch, producerId } = request
  return rejectedUnstored(
    'PRODUCER_FENCED',
    `the transactional id is at epoch ${epoch}, but producer ${producerId} sent epoch ${producerEpoch}`,
    { producerEpoch: epoch },
  )
}
