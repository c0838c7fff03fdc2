// The SDK's entry point: one connection for producers, readers, consumers, queues, jobs, tables and the admin client.
//
// The client reconnects after every disconnect until it is closed. Closing flushes producers, ends readers and leaves
// no timers or sockets open.

import { onFirstAbort } from '../wire/async/abortable.ts'
import { checkTopicName, mayBeInLockFunction, nextLoopIteration } from '../wire/index.ts'
import { Admin } from './admin/admin.ts'
import { checkOptions, checkRun, signalOnly } from './base/check-options.ts'
import { CloseDeadline, type CloseOptions } from './base/close-deadline.ts'
import { closedError, notStarted } from './base/failures.ts'
import { endWith } from './base/pending-writes.ts'
import type { Lsn } from './base/positions.ts'
import type { Ack } from './base/records.ts'
import { jsonTopic, type Topic, topicName } from './base/topic.ts'
import { Committer } from './commit/committer.ts'
import type { BrokerAddresses } from './connection/broker-url.ts'
import type { Connection } from './connection/connection.ts'
import { MetadataCache } from './connection/metadata-cache.ts'
import {
  type ClientOptions,
  deliveryTimeoutOption,
  openConnection,
} from './connection/open-connection.ts'
import type { ClientStatus } from './connection/status.ts'
import { uintOf } from './connection/validate-response.ts'
import { Consumer } from './consumer/consumer.ts'
import {
  type ConsumerOptions,
  consumerOptions,
  consumerSettings,
} from './consumer/consumer-options.ts'
import { DeadLetters, type QueueDeadLetters, type SendMode } from './consumer/dead-letter.ts'
import { waitBriefly } from './consumer/loop-body.ts'
import { JobClient } from './jobs/job-client.ts'
import { Jobs } from './jobs/jobs.ts'
import { Producer } from './producer/producer.ts'
import { type ProducerOptions, producerOptions } from './producer/producer-options.ts'
import { ProducerRegistry } from './producer/producer-registry.ts'
import { Queue } from './queue/queue.ts'
import { type QueueOptions, queueOptions, queueSettings } from './queue/queue-options.ts'
import { Readers, type ReadTopics } from './reader/read-topics.ts'
import { type SqlClient, type SqlOptions, SqlQuery, type SqlRow } from './sql/query.ts'
import type { SqlValue } from './sql/values.ts'
import { Stream } from './stream/stream.ts'
import type { StreamOptions } from './stream/stream-options.ts'
import { StreamWrites } from './stream/stream-writes.ts'
import { retryOnConflict } from './table/attempt.ts'
import type { TableClient } from './table/context.ts'
import { type Lease, type LeaseOptions, Leases, leaseOptions } from './table/lease.ts'
import { RevisionTracker } from './table/revision-tracker.ts'
import { RowCodec } from './table/row.ts'
import { RowReader } from './table/row-reader.ts'
import { Table } from './table/table.ts'
import { type TableOptions, tableOptions } from './table/table-options.ts'
import { TransactionWrite } from './table/transaction-write.ts'
import { UpdateQueue } from './table/update-queue.ts'
import { Transaction, type TransactionOptions, transactionOptions } from './transaction.ts'

interface BinaryKeys {
  readonly keyAs: 'bytes'
}

interface TextKeys {
  readonly keyAs?: 'text'
}

type AnyTable = string | Pick<Topic<unknown>, 'name' | 'deserialize'>

/** A client for a broker or cluster. Create one with {@link connect} and share it across the application. */
export class Client {
  /** Reads topics without a consumer group: `for await (const record of client.read('orders')) …` */
  readonly read: ReadTopics
  readonly #connection: Connection
  readonly #metadata: MetadataCache
  readonly #readers: Readers
  readonly #deliveryTimeoutMs: number
  readonly #producers = new ProducerRegistry()
  readonly #consumers = new Set<Consumer<never, never>>()
  readonly #queues = new Set<Queue<never, never>>()
  /** Producers by transactional ID. */
  readonly #transactional = new Map<string, Producer>()
  readonly #tables: TableClient
  readonly #sql: SqlClient
  readonly #deadLetters: DeadLetters
  readonly #deadLetterProducers: Partial<Record<SendMode, Producer>> = {}
  readonly #jobs: JobClient
  readonly #streamWrites: StreamWrites
  #admin: Admin | undefined
  #closing: Promise<void> | undefined
  readonly #closeDeadline: CloseDeadline
  /** Aborts when the close starts to wait for the functions of locks. */
  readonly #draining = new AbortController()
  /** Set once consumers and queues have closed and producers are closing. */
  #ended = false

  /** Use {@link connect} instead. */
  constructor(connection: Connection, deliveryTimeoutMs: number) {
    this.#connection = connection
    this.#closeDeadline = new CloseDeadline(connection.clock)
    this.#metadata = new MetadataCache(connection)
    this.#readers = new Readers(connection, this.#metadata)
    this.#deliveryTimeoutMs = deliveryTimeoutMs
    const committer = new Committer(connection, deliveryTimeoutMs)
    const revisions = new RevisionTracker(connection)
    this.#tables = {
      connection,
      committer,
      revisions,
      rows: new RowReader(connection, revisions),
      waiters: new UpdateQueue(connection.clock, Infinity),
      leases: new Leases(connection, committer.stepTimeoutMs),
      draining: this.#draining.signal,
      updates: new UpdateQueue(connection.clock, deliveryTimeoutMs),
    }
    this.#sql = { connection, writes: new Set(), assertUsable: () => this.#assertUsable() }
    this.#deadLetters = new DeadLetters(connection, mode => {
      const compressionType = mode === 'compressed' ? 'gzip' : 'none'
      this.#deadLetterProducers[mode] ??= this.#newProducer(
        { lingerMs: 0, compressionType },
        { isTraced: mode === 'traced', isBackground: true, isInternal: true },
      )
      return this.#deadLetterProducers[mode]
    })
    this.#jobs = new JobClient({
      connection,
      committer,
      deadLetters: this.#deadLetters,
      newProducer: metadata => this.#newProducer({}, { isInternal: true }, metadata),
      newQueue: (options, deadLetters) => this.#newQueue(options, deadLetters),
    })
    this.#streamWrites = new StreamWrites(connection, deliveryTimeoutMs, committer.serializing)
    this.read = this.#readers.read
  }

  /** Yields the current connection status, then each change, and ends after `closed`. */
  status(): AsyncIterableIterator<ClientStatus> {
    return this.#connection.status.read()
  }

  /** The current connection status. */
  get currentStatus(): ClientStatus {
    return this.#connection.status.current
  }

  /**
   * Calls the token function now and uses its token on the open connection, for example after the user has joined a
   * room. Subscriptions that the new token does not allow end.
   * @throws INVALID_REQUEST without a token function; CONNECTION_CLOSED if it fails; AUTHENTICATION_FAILED if the token
   * is invalid or for another user; AUTHENTICATION_REQUIRED if the function returns null
   */
  refreshToken(): Promise<void> {
    return this.#connection.refreshToken()
  }

  /**
   * Creates a producer. Producers share the client's connection and are closed with it. One that is idle and no
   * longer referenced is garbage collected.
   * @throws INVALID_REQUEST, UNSUPPORTED_CODEC, CONNECTION_CLOSED
   */
  producer(options: ProducerOptions = {}): Producer {
    this.#assertOpen()
    checkOptions(producerOptions, options)
    return this.#newProducer(options)
  }

  /** Also works during a close, for handlers that are still finishing while consumers and queues shut down. */
  #newProducer(
    options: ProducerOptions,
    use: { isTraced?: boolean; isBackground?: boolean; isInternal?: boolean } = {},
    metadata = this.#metadata,
  ): Producer {
    this.#assertUsable()
    return new Producer(this.#connection, metadata, options, {
      deliveryTimeoutMs: this.#deliveryTimeoutMs,
      ...use,
      registry: this.#producers,
    })
  }

  /**
   * Creates a consumer group member, which joins the group when the first record is requested.
   *
   * Values are decoded by the typed topic's codec, or according to `as`. With `as: 'json'` you can state the value
   * type, which is not checked at run time: `consumer<Order>({ …, as: 'json' })`.
   * @throws INVALID_REQUEST for invalid options
   */
  consumer<T>(
    options: ConsumerOptions & BinaryKeys & { readonly topics: Topic<T> | readonly Topic<T>[] },
  ): Consumer<T, Uint8Array>
  consumer<T>(
    options: ConsumerOptions & { readonly topics: Topic<T> | readonly Topic<T>[] },
  ): Consumer<T>
  consumer(
    options: ConsumerOptions & { readonly as: 'bytes'; readonly keyAs: 'text' },
  ): Consumer<Uint8Array>
  consumer(options: ConsumerOptions & { readonly as: 'bytes' }): Consumer<Uint8Array, Uint8Array>
  consumer<T = unknown>(
    options: ConsumerOptions & BinaryKeys & { readonly as: 'json' },
  ): Consumer<T, Uint8Array>
  consumer(options: ConsumerOptions & BinaryKeys): Consumer<string, Uint8Array>
  consumer<T = unknown>(options: ConsumerOptions & { readonly as: 'json' }): Consumer<T>
  consumer(options: ConsumerOptions): Consumer
  consumer(options: ConsumerOptions): Consumer<never, never> {
    this.#assertOpen()
    checkOptions(consumerOptions, options)
    const settings = consumerSettings(options, this.#tables.committer.stepTimeoutMs)
    const consumer = new Consumer<never, never>(
      this.#connection,
      this.#deadLetters,
      settings,
      closed => this.#consumers.delete(closed),
    )
    this.#consumers.add(consumer)
    return consumer
  }

  /**
   * Creates a queue, which is a member of a share group (KIP-932). Each record is locked to one member until that
   * member acknowledges or releases it, or the lock expires. Values are decoded as for {@link consumer}.
   * @throws INVALID_REQUEST or INVALID_TOPIC_NAME for invalid options
   */
  queue<T>(
    options: QueueOptions & BinaryKeys & { readonly topics: Topic<T> | readonly Topic<T>[] },
  ): Queue<T, Uint8Array>
  queue<T>(options: QueueOptions & { readonly topics: Topic<T> | readonly Topic<T>[] }): Queue<T>
  queue(options: QueueOptions & { readonly as: 'bytes'; readonly keyAs: 'text' }): Queue<Uint8Array>
  queue(options: QueueOptions & { readonly as: 'bytes' }): Queue<Uint8Array, Uint8Array>
  queue<T = unknown>(
    options: QueueOptions & BinaryKeys & { readonly as: 'json' },
  ): Queue<T, Uint8Array>
  queue(options: QueueOptions & BinaryKeys): Queue<string, Uint8Array>
  queue<T = unknown>(options: QueueOptions & { readonly as: 'json' }): Queue<T>
  queue(options: QueueOptions): Queue
  queue(options: QueueOptions): Queue<never, never> {
    return this.#newQueue(options, this.#deadLetters)
  }

  #newQueue(options: QueueOptions, deadLetters: QueueDeadLetters): Queue<never, never> {
    this.#assertOpen()
    checkOptions(queueOptions, options)
    const queue = new Queue<never, never>(this.#connection, deadLetters, queueSettings(options), {
      deliveryTimeoutMs: this.#deliveryTimeoutMs,
      onClosed: closed => this.#queues.delete(closed),
    })
    this.#queues.add(queue)
    return queue
  }

  /**
   * Returns a handle to a queue of background jobs, without contacting the broker. With a name instead of a typed
   * topic, values are JSON, and `V` is not checked at run time. `Result` is the type of the jobs' results.
   * @throws INVALID_TOPIC_NAME
   */
  jobs<V = unknown, Input = V, Result = unknown>(
    topic: string | Topic<V, Input>,
  ): Jobs<V, Input, Result> {
    this.#assertUsable()
    checkTopicName(topicName(topic))
    const typed = typeof topic === 'string' ? (jsonTopic(topic) as Topic<V, unknown>) : topic
    return new Jobs<V, Input, Result>(this.#jobs, typed)
  }

  /**
   * Returns a handle to a table, without contacting the broker. Create the table with {@link Admin.createTable}. Keys
   * and values are decoded as for {@link consumer}, and encoded to match.
   * @throws INVALID_REQUEST or INVALID_TOPIC_NAME
   */
  table(
    table: AnyTable,
    options: { readonly as: 'bytes'; readonly keyAs: 'text' },
  ): Table<Uint8Array>
  table(
    table: AnyTable,
    options: { readonly as: 'bytes'; readonly keyAs?: 'bytes' },
  ): Table<Uint8Array, Uint8Array>
  table<T, Input = T>(
    table: Topic<T, Input>,
    options: BinaryKeys & { readonly as?: never },
  ): Table<T, Uint8Array, Input>
  table<T, Input = T>(
    table: Topic<T, Input>,
    options?: TextKeys & { readonly as?: never },
  ): Table<T, string, Input>
  table<T = unknown>(
    table: AnyTable,
    options: BinaryKeys & { readonly as: 'json' },
  ): Table<T, Uint8Array>
  table<T = unknown>(table: AnyTable, options: TextKeys & { readonly as: 'json' }): Table<T>
  table(table: AnyTable, options: BinaryKeys & { readonly as?: 'text' }): Table<string, Uint8Array>
  table(table: AnyTable, options?: TextKeys & { readonly as?: 'text' }): Table
  table(table: AnyTable, options: TableOptions): Table<unknown, string | Uint8Array>
  table(table: AnyTable, options: TableOptions = {}): unknown {
    this.#assertUsable()
    checkOptions(tableOptions, options)
    const name = topicName(table)
    checkTopicName(name)
    const codec = new RowCodec(table as string | Topic<unknown>, options)
    return new Table({ ...this.#tables, name, codec, topicId: undefined })
  }

  /**
   * Returns a handle to a stream, without contacting the broker: a sequence of values that can be closed, and expires
   * when idle. Values are text, unless `as` says otherwise. With `as: 'json'`, `T` is not checked at run time.
   * @param name up to 248 of the characters `a-z A-Z 0-9 . _ - /`. Grants and ACLs name it as the topic `/NAME`.
   * @throws INVALID_TOPIC_NAME
   */
  stream(name: string, options?: { readonly as?: 'text' }): Stream
  stream(name: string, options: { readonly as: 'bytes' }): Stream<Uint8Array>
  stream<T = unknown>(name: string, options: { readonly as: 'json' }): Stream<T>
  stream<T, Input = T>(name: string, options: { readonly as: Topic<T, Input> }): Stream<T, Input>
  stream(name: string, options: StreamOptions): Stream<unknown>
  stream(name: string, options: StreamOptions = {}): unknown {
    this.#assertUsable()
    return new Stream(this.#streamWrites, this.#readers, name, options)
  }

  /**
   * Acquires a lease, which renews itself, also across reconnects, until it is ended or the client is closed.
   * @throws INVALID_REQUEST, LIMIT_EXCEEDED, TIMEOUT
   */
  async lease(options: LeaseOptions = {}): Promise<Lease> {
    this.#assertUsable()
    checkOptions(leaseOptions, options)
    return this.#tables.leases.grant(options.ttlMs, options.signal)
  }

  /**
   * Runs `work`, then atomically appends everything that it added to the transaction: records for any topics, writes to
   * tables, jobs, and the consumer offsets of the input records. If `work` throws, nothing is written. Handlers that
   * are still running during {@link close} can still use transactions.
   *
   * If rows that `work` has read change before the commit, it runs again, so it should have no other side effects.
   * Retries end with CONFLICT after the delivery timeout. A function that reads no table runs only once.
   * @returns the records' acks, in order
   * @throws the error of `work`; STALE_GENERATION, UNKNOWN_MEMBER, PRODUCER_FENCED or another rejection, in which case
   * nothing was written
   */
  async transaction(
    work: (tx: Transaction) => unknown,
    options: TransactionOptions = {},
  ): Promise<readonly Ack[]> {
    this.#assertUsable()
    checkRun(transactionOptions, work, options)
    const { transactionalId, signal } = options
    const name = transactionalId ?? ''
    let producer = this.#transactional.get(name)
    if (producer === undefined) {
      producer = this.#newProducer(transactionalId === undefined ? {} : { transactionalId })
      this.#transactional.set(name, producer)
    }
    const write = TransactionWrite.begin(this.#connection)
    const run = (): Promise<readonly Ack[]> =>
      retryOnConflict(this.#tables, signal, write, attempt => {
        const tx = new Transaction(attempt, this.#jobs)
        return {
          work: () => work(tx),
          commit: () => attempt.commitInOrder(() => tx.complete(producer, options)),
        }
      })
    const { tracing } = this.#connection
    return endWith(write, tracing === undefined ? run() : tracing.transaction(run))
  }

  /**
   * Runs SQL in a broker that was started with `--sql`, with `values` bound to `$1`, `$2` and so on. Await the query
   * for its whole result, or iterate over it to stream the rows. `T` is not checked at run time.
   *
   * The text is sent right away, and is never retried.
   * @throws SQL_ERROR, SQL_UNAVAILABLE, AUTHORIZATION_FAILED; OUTCOME_UNKNOWN if the connection is lost and the text
   * may have written
   */
  sql<T = SqlRow>(
    text: string,
    values: readonly SqlValue[] = [],
    options: SqlOptions = {},
  ): SqlQuery<T> {
    return new SqlQuery(this.#sql, text, values, options)
  }

  /**
   * Returns a log position that includes every record acknowledged so far, to any client. Pass it to `read(topics, {
   * asOf })` at any later time for a consistent view of the topics as they are now.
   */
  async snapshot(options: { readonly signal?: AbortSignal | undefined } = {}): Promise<Lsn> {
    this.#assertOpen()
    checkOptions(signalOnly('snapshot'), options)
    const timeoutMs = this.#connection.requestTimeoutMs
    const response = await this.#connection.pinned(() =>
      this.#connection.call('snapshot', {}, { timeoutMs, ...options }),
    )
    return uintOf(response, 'position') as Lsn
  }

  /** Returns the admin client, which shares this client's connection. */
  admin(): Admin {
    this.#assertOpen()
    this.#admin ??= new Admin(this.#connection)
    return this.#admin
  }

  /**
   * Shuts the client down gracefully within `timeoutMs` (default 30000): consumers and queues finish their in-flight
   * work, locks abort their signals and wait for their functions, producers, tables, streams and SQL writes flush,
   * leases end, and the connection closes. {@link read} loops that are tailing their topics end. A lock whose function
   * outlasts the timeout is not released, and expires.
   *
   * To avoid deadlock, a call without `timeoutMs` waits at most one second if it comes from a handler or a lock's
   * function, or if the body of a consumer's or queue's `for await` loop is running. The shutdown then completes in the
   * background.
   *
   * Idempotent. A later call can shorten the timeout.
   * @throws RECORDS_REJECTED like {@link Producer.flush}, once the client has closed
   */
  close(options: CloseOptions = {}): Promise<void> {
    const deadline = this.#closeDeadline
    deadline.shorten(options)
    const hasTimeout = options.timeoutMs !== undefined
    if (hasTimeout && this.#closing) this.#propagateDeadline()
    this.#closing ??= this.#close(hasTimeout)
    const closing = this.#closing
    return (hasTimeout ? closing : this.#waitUnlessReentrant(closing)).then(() =>
      this.#reportUnobserved(closing),
    )
  }

  #reportUnobserved(closing: Promise<void>): void {
    const { unobserved } = this.#producers
    unobserved.report()
    if (this.#connection.closedBy) return
    // The caller could not wait for the flush, so a later failure is an unhandled rejection, like that of a `send`.
    void closing.then(nextLoopIteration).then(unobserved.report)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Propagates a later call's shorter deadline to the steps in progress. */
  #propagateDeadline(): void {
    const { workMs, leftMs } = this.#closeDeadline
    for (const each of [...this.#consumers, ...this.#queues]) void each.close({ timeoutMs: workMs })
    void this.#producers.closeRegistered({ timeoutMs: leftMs })
    if (this.#ended) void this.#tables.committer.close(leftMs)
  }

  async #waitUnlessReentrant(closing: Promise<void>): Promise<void> {
    const members = [...this.#consumers, ...this.#queues]
    await Promise.all(members.map(each => each.close()))
    // Any that are still open are waiting for a handler or loop body, which may be the caller.
    if (this.#consumers.size + this.#queues.size > 0) return
    if (!mayBeInLockFunction()) return closing
    await Promise.race([
      closing,
      new Promise(resolve => onFirstAbort([this.#draining.signal], resolve)),
    ])
    await waitBriefly(this.#connection.clock, closing)
  }

  async #close(hasTimeout: boolean): Promise<void> {
    const deadline = this.#closeDeadline
    const o = hasTimeout ? { timeoutMs: deadline.workMs } : {}
    await Promise.all(
      [...this.#consumers, ...this.#queues].map(async each => {
        await each.close(o)
        await each.whenClosed()
      }),
    )
    const lockFunctions = this.#tables.leases.drain()
    if (lockFunctions.length > 0) {
      // A function may be in a loop that only the close ends.
      this.#draining.abort()
      await deadline.wait(Promise.all([...lockFunctions, this.#readers.close()]), deadline.work)
    }
    const { serializing } = this.#tables.committer
    if (serializing.size > 0) await deadline.wait(serializing.drained(), deadline.work)
    await deadline.wait(this.#jobs.whenSent())
    this.#ended = true
    const timeoutMs = deadline.leftMs
    const flushed = this.#producers.close({ timeoutMs })
    const writes = [...this.#sql.writes, this.#streamWrites.close()]
    const written = deadline.wait(Promise.allSettled(writes))
    await Promise.all([flushed, this.#tables.committer.close(timeoutMs), written])
    await deadline.wait(this.#tables.leases.close())
    deadline.end()
    await this.#readers.close()
    await this.#connection.close()
  }

  #assertOpen(): void {
    if (this.#closing) throw notStarted(closedError('client'))
    this.#assertUsable()
  }

  #assertUsable(): void {
    if (this.#ended) throw notStarted(closedError('client'))
    if (this.#connection.closedBy) throw notStarted(this.#connection.closedBy)
  }
}

/**
 * Connects to a broker, or to the first of several that responds. The client then reconnects automatically until it is
 * closed.
 * @param url one or more broker addresses, such as `ws://localhost:5640` or `broker1,broker2`
 * @throws TIMEOUT if no broker responds within `connectTimeoutMs`; UNSUPPORTED_PROTOCOL, INVALID_REQUEST
 */
export async function connect(url: BrokerAddresses, options: ClientOptions = {}): Promise<Client> {
  const deliveryTimeoutMs = deliveryTimeoutOption(options)
  return new Client(await openConnection(url, options), deliveryTimeoutMs)
}
