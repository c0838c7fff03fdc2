// Transactions for exactly-once processing: output records for any topics, writes to tables and the consumed offsets
// take effect in one log append.
//
// Either everything takes effect or nothing does. If the function throws, nothing is sent, and if the broker rejects
// the append, nothing is written. Readers never see a partial transaction, and no transaction markers are needed.
// Offsets are fenced by the group generation, so a member that has lost its partition cannot commit.

import { invalidRequest } from '../wire/errors.ts'
import { checkOptions, type KnownOptions } from './base/check-options.ts'
import { mapValue } from './base/maybe-promise.ts'
import { partitionKey } from './base/positions.ts'
import type { Ack, OutgoingRecord } from './base/records.ts'
import type { PlainValue, Topic } from './base/topic.ts'
import { type CommitRequest, isConditional, putOf } from './commit/commit-request.ts'
import type { OffsetCommit } from './consumer/group-member.ts'
import { type OffsetSource, originOf } from './consumer/group-record.ts'
import { completion, Job } from './jobs/job.ts'
import { type JobAction, type JobClient } from './jobs/job-client.ts'
import { jobIdOf } from './jobs/job-headers.ts'
import type { AddJobOptions } from './jobs/job-options.ts'
import { type Jobs, jobAdders } from './jobs/jobs.ts'
import type { PublishEntry } from './producer/atomic-batches.ts'
import type { CommandOptions } from './producer/command-lane.ts'
import type { Producer } from './producer/producer.ts'
import type { SendBatchOptions } from './producer/producer-options.ts'
import type { Publisher } from './producer/publish-merger.ts'
import { publishEntry } from './producer/record-input.ts'
import { unsupportedSendOptions } from './producer/unsupported-options.ts'
import type { HeldRecord } from './queue/held-record.ts'
import { type Queue, queueOrigins } from './queue/queue.ts'
import type { Attempt } from './table/attempt.ts'
import { requirements, type TableContext, tableContexts } from './table/context.ts'
import type { Lock } from './table/lock.ts'
import { type RowRange, rowRangeOptions, scanOf } from './table/lookup.ts'
import { encodeKey } from './table/row.ts'
import type { Table } from './table/table.ts'
import {
  type DeleteOptions,
  type PutOptions,
  requirementOf,
  txDeleteOptions,
  txPutOptions,
} from './table/table-options.ts'
import type { TransactionRow } from './table/table-view.ts'

export interface TransactionOptions {
  /** Like Kafka's `transactional.id`: using this ID fences all earlier producers that used it, even across restarts. */
  readonly transactionalId?: string | undefined
  readonly signal?: AbortSignal | undefined
}

export const transactionOptions: KnownOptions<TransactionOptions> = {
  call: 'transaction',
  names: { transactionalId: true, signal: true },
}

const txSendOptions: KnownOptions = {
  call: 'tx.send',
  names: { partition: true },
  unsupported: [...unsupportedSendOptions, [/^expect/, 'use sendBatch with atomic and expect']],
}
const txAckOptions: KnownOptions = { call: 'tx.ack', names: { result: true } }

/**
 * Collects the records, table writes, jobs, offsets and acknowledgments of a {@link Client.transaction}. Nothing is
 * written until the function returns.
 */
export class Transaction {
  readonly #entries: PublishEntry[] = []
  readonly #offsets = new Map<OffsetSource, Map<string, OffsetCommit>>()
  readonly #acked = new Map<Queue<never, never>, Set<HeldRecord>>()
  readonly #added: JobAction[] = []
  readonly #completed = new Map<HeldRecord, JobAction>()
  readonly #attempt: Attempt
  readonly #jobs: JobClient

  /** Use {@link Client.transaction} instead. */
  constructor(attempt: Attempt, jobs: JobClient) {
    this.#attempt = attempt
    this.#jobs = jobs
  }

  /**
   * Returns the key's row, including this transaction's own writes. Reads are repeatable, and the transaction commits
   * only if the row, or its absence, is unchanged.
   */
  async get<V, K>(table: Table<V, K>, key: NoInfer<K>): Promise<TransactionRow<V, K> | undefined> {
    return this.#attempt.get(this.#contextOf(table), encodeKey(key))
  }

  /**
   * Like {@link get} for a range. The transaction commits only if no row was added, changed or deleted in the part of
   * the range that was iterated over.
   * @throws LIMIT_EXCEEDED once the transaction has read more than 1,000 rows
   */
  async *list<V, K>(
    table: Table<V, K>,
    range: RowRange<NoInfer<K>> = {},
  ): AsyncGenerator<TransactionRow<V, K>, void, void> {
    const context = this.#contextOf(table)
    checkOptions(rowRangeOptions, range)
    const view = this.#attempt.view(context.name)
    if (this.#attempt.deferred) await this.#attempt.afterSteps(async () => {})
    for await (const row of view.list(scanOf(range))) {
      this.#attempt.assertOpen()
      context.topicId = view.topicId
      yield this.#attempt.decode(context, row)
    }
  }

  /**
   * Adds a put to the transaction. If `ifRevision` does not match, the transaction fails with CONFLICT and is not
   * retried. It sees the transaction's own writes: no revision matches after a put, and only null after a delete.
   * @throws CONFLICT, INVALID_REQUEST, LIMIT_EXCEEDED
   */
  put<V, K, Input = V>(
    table: Table<V, K, Input>,
    key: NoInfer<K>,
    value: NoInfer<Input>,
    options: Omit<PutOptions, 'signal'> = {},
  ): void {
    const context = this.#contextOf(table)
    checkOptions(txPutOptions, options)
    const bytes = encodeKey(key)
    const condition = requirementOf(context, bytes, options)
    const write = mapValue(context.codec.encodeValue(value), each => putOf(bytes, each, options))
    this.#attempt.write(context, write, value, condition)
  }

  /** Like {@link put}, for a delete. */
  delete<V, K>(
    table: Table<V, K>,
    key: NoInfer<K>,
    options: Omit<DeleteOptions, 'signal'> = {},
  ): void {
    checkOptions(txDeleteOptions, options)
    const context = this.#contextOf(table)
    const bytes = encodeKey(key)
    this.#attempt.write(context, { key: bytes }, undefined, requirementOf(context, bytes, options))
  }

  /** Makes the transaction fail, without a retry, unless the lock is still held when it commits. */
  require(lock: Lock): void {
    const requirement = requirements.get(lock)
    if (requirement === undefined) throw invalidRequest('tx.require expects a lock from table.lock')
    this.#attempt.view(requirement.table).require(requirement)
  }

  /** Adds a record to the transaction. @throws INVALID_REQUEST if the transaction has already ended */
  send<T = PlainValue>(
    topic: string | Topic<unknown, T>,
    record: OutgoingRecord<NoInfer<T>>,
    options: { readonly partition?: number } = {},
  ): void {
    this.#attempt.assertOpen()
    checkOptions(txSendOptions, options)
    // A record that was read from a topic is partitioned by its key, not by its original partition.
    const own = Object(record) as { readonly partition?: number }
    const partition = options.partition ?? ('offset' in own ? undefined : own.partition)
    this.#attempt.step(publishEntry(topic, record, partition), entry => {
      this.#entries.push(entry)
      if (entry.record.key) this.#attempt.send(entry.topic, entry.record.key)
    })
  }

  /**
   * Commits a consumer's record or batch, and everything before it in its partition, as part of the transaction.
   * @throws INVALID_REQUEST if earlier records are still in flight; run the consumer with `order: 'partition'`
   */
  commit(consumed: object): void {
    this.#attempt.assertOpen()
    const origin = originOf(consumed)
    if (origin === undefined)
      throw invalidRequest('tx.commit expects a record or batch from a consumer')
    const { consumer, commit, check } = origin
    check()
    const offsets = this.#offsets.get(consumer) ?? new Map<string, OffsetCommit>()
    this.#offsets.set(consumer, offsets)
    const key = partitionKey(commit)
    if (commit.offset > (offsets.get(key)?.offset ?? -1)) offsets.set(key, commit)
  }

  /**
   * Adds a job as part of the transaction, like {@link Jobs.add}. If its id exists, the rest still takes effect.
   * @throws INVALID_REQUEST
   */
  add<Input>(jobs: Jobs<unknown, Input>, value: NoInfer<Input>, options: AddJobOptions = {}): void {
    this.#attempt.assertOpen()
    const adder = jobAdders.get(jobs)
    if (adder?.client !== this.#jobs)
      throw invalidRequest('tx.add expects jobs from client.jobs() of the same client', {
        field: 'jobs',
      })
    this.#attempt.step(
      adder.action(value as never, options),
      action => void this.#added.push(action),
    )
  }

  /** Acknowledges a queue record or completes a job as part of the transaction. @throws INVALID_REQUEST */
  ack(record: object): void
  /** `result` is for a job with an id. It has its own signature so that `records.forEach(tx.ack, tx)` compiles. */
  ack<Result = unknown>(
    record: Job<unknown, Result> | object,
    options?: { readonly result?: NoInfer<Result> },
  ): void
  ack(record: object, options: { readonly result?: unknown } = {}): void {
    this.#attempt.assertOpen()
    // `forEach` passes an index.
    if (typeof options !== 'number') checkOptions(txAckOptions, options)
    const { result } = options
    const jobRecord = Job.recordOf(record)
    const origin = queueOrigins.get(jobRecord ?? record)
    if (origin === undefined) throw invalidRequest('tx.ack expects a record from a queue, or a job')
    const { queue, held } = origin
    const id = jobRecord && jobIdOf(jobRecord)
    if (id !== undefined) this.#completed.set(held, completion(id, held.raw, result))
    const records = this.#acked.get(queue) ?? new Set<HeldRecord>()
    this.#acked.set(queue, records)
    records.add(held)
  }

  /** Used by {@link Client.transaction} to send everything in one append. */
  complete(producer: Producer, options: TransactionOptions): Promise<readonly Ack[]> {
    const request = this.#attempt.end()
    // Its commit or ack waits for the pending writes, so it must not be one of them.
    if (this.#offsets.size + this.#acked.size > 0) this.#attempt.pendingWrite?.end()
    // The request can wait for metadata and earlier commits, also across a reconnect.
    const since = { divergence: this.#attempt.client.connection.divergence }
    const actions = [...this.#added, ...this.#completed.values()]
    if (actions.length === 0) return this.#commit(request, since, producer, options)
    return this.#jobs.write(actions, jobs =>
      this.#commit({ tables: [], ...request, jobs }, since, producer, options),
    )
  }

  #commit(
    request: CommitRequest | undefined,
    since: CommandOptions['since'],
    producer: Producer,
    { signal, transactionalId }: TransactionOptions,
  ): Promise<readonly Ack[]> {
    const { committer } = this.#attempt.client
    const options = signal === undefined ? {} : { signal }
    const [committed, ...otherConsumers] = this.#offsets
    const [acked, ...otherQueues] = this.#acked
    if (otherConsumers.length > 0 || otherQueues.length > 0)
      throw invalidRequest('a transaction can involve at most one consumer and one queue')
    const isReadOnly = this.#entries.length === 0 && !committed && !acked && !request?.jobs
    if (isReadOnly && request === undefined) return Promise.resolve([])
    if (isReadOnly && request?.tables.every(({ writes }) => writes === undefined))
      return this.#attempt.validate(request).then(() => [])
    const publish = (all: SendBatchOptions): Promise<readonly Ack[]> => {
      if (request === undefined) return producer.sendAtomic(this.#entries, all)
      // The producer's own lane keeps the order of transactions, and only that lane is fenced by the transactional ID.
      const isOwnLane = transactionalId !== undefined || !isConditional(request)
      const wrap = (own: Publisher): Publisher =>
        committer.publisherOf(request, isOwnLane ? own : undefined, since)
      return committer.track(producer.sendAtomic(this.#entries, all, wrap))
    }
    const send = (all: SendBatchOptions): Promise<readonly Ack[]> => {
      if (committed === undefined) return publish(all)
      const [consumer, offsets] = committed
      return consumer.transact([...offsets.values()], commit => publish({ ...all, commit }))
    }
    if (acked === undefined) return send(options)
    const [queue, records] = acked
    return queue.acknowledgeWith([...records], ack => send({ ...options, ack }))
  }

  #contextOf<V, K>(table: Table<V, K, never>): TableContext<V, K> {
    const context = tableContexts.get(table) as TableContext<V, K> | undefined
    if (context?.connection === this.#attempt.client.connection) return context
    throw invalidRequest('a transaction expects a table from client.table() of the same client', {
      field: 'table',
    })
  }
}
