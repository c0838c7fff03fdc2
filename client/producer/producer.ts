// The producer: batches records per partition and writes each exactly once and in order, retrying across disconnects
// until the delivery timeout.
//
// A resolved ticket means that the record was written once, as `acks` requires. A rejected one says whether nothing was
// written or the outcome is unknown (`OUTCOME_UNKNOWN`, or `TIMEOUT` with `outcome: 'unknown'`). Memory is bounded by
// `maxInflightBytes`. Options, batching and ordering follow Kafka (KIP-91, KIP-98, KIP-480).

import { abortable } from '../../wire/async/abortable.ts'
import { invalidRequest } from '../../wire/errors.ts'
import { LogloomError, nextLoopIteration, readBatchHeader } from '../../wire/index.ts'
import { checkOptions, rejectOptions, signalOnly } from '../base/check-options.ts'
import { closeOptions } from '../base/close-deadline.ts'
import { asLogloomError, closedError, notStarted, partialFailure } from '../base/failures.ts'
import { allValues, type MaybePromise } from '../base/maybe-promise.ts'
import { endWith, type PendingWrite } from '../base/pending-writes.ts'
import {
  type Ack,
  Outcome,
  type OutgoingRecord,
  PendingTicket,
  type Ticket,
} from '../base/records.ts'
import { type PlainValue, type Topic, type TopicOrName, topicName } from '../base/topic.ts'
import { clampedOption } from '../base/validate-number.ts'
import type { Connection } from '../connection/connection.ts'
import type { MetadataCache } from '../connection/metadata-cache.ts'
import type { SendTracing } from '../tracing/tracing.ts'
import type { PublishEntry } from './atomic-batches.ts'
import { type PublishContext, publishAtomically } from './atomic-publish.ts'
import { CommandLane } from './command-lane.ts'
import {
  hasIdempotencyKey,
  IdempotentSender,
  type IdempotentSenderOwner,
  pairsOf,
} from './idempotent-sender.ts'
import { ProducerIdSource } from './producer-id.ts'
import {
  type BatchEntry,
  checkSendOptions,
  type ProducerOptions,
  type ProducerSettings,
  producerSettings,
  type RejectedBatch,
  type SendBatchOptions,
  type SendOptions,
  sendBatchOptions,
} from './producer-options.ts'
import { ProducerRegistry, type RegisteredProducer } from './producer-registry.ts'
import { type Publisher, PublishMerger } from './publish-merger.ts'
import { RecordAccumulator } from './record-accumulator.ts'
import { copyInput, publishEntry, recordInput } from './record-input.ts'
import { SendWindow } from './send-window.ts'
import { SerializeQueue } from './serialize-queue.ts'
import { UnobservedFailures } from './unobserved-failures.ts'
import { type SerializedRecord, WaitingRecord } from './waiting-record.ts'

/** Memory overhead of a record whose ack is being awaited (measured, then rounded up). */
const sentRecordBytes = 400

/** `ready` waits once an asynchronous codec has this many records, because their size is not known yet. */
const serializingRecordsMax = 64
/** The buffer space that `enqueue` assumes for each of them. */
const serializingRecordBytes = 2048
/** Atomic batches keep their order among themselves. No topic has this name. */
const atomicKey = ''

const readyOptions = signalOnly('ready')
const sendEncodedOptions = signalOnly('sendEncoded')

/**
 * Writes records to topics. Create one with {@link Client.producer}. By default it batches records, retries across
 * reconnects, and writes each record exactly once and in order per partition.
 */
export class Producer {
  readonly #connection: Connection
  readonly #tracing: SendTracing | undefined
  readonly #metadata: MetadataCache
  readonly #options: ProducerOptions
  readonly #settings: ProducerSettings
  readonly #ids: ProducerIdSource | undefined
  readonly #window: SendWindow
  /** Records of an asynchronous codec pass it before the window. */
  readonly #serializing: SerializeQueue
  readonly #accumulator: RecordAccumulator
  readonly #registry: ProducerRegistry
  readonly #unobserved: UnobservedFailures
  /** Closes without reporting failures, which the client does for all its producers. */
  readonly #registered: RegisteredProducer = { close: options => this.#close(options) }
  readonly #isInternal: boolean
  /** Undefined unless the application has set a linger, which an ack must not wait for. */
  readonly #endLinger: (() => void) | undefined
  #isFlushScheduled = false
  /** Undefined while it is released: nothing in the client refers to it then, and its routes retain no metadata. */
  #stopListening: (() => void) | undefined
  /** Atomic batches in flight. */
  readonly #publishing = new Set<Promise<unknown>>()
  /** Waits of atomic batches, aborted when the producer closes. */
  readonly #waits = new Set<AbortController>()
  readonly #publishContext: PublishContext
  #commands: CommandLane | undefined
  #merger: PublishMerger | undefined
  #idempotentSender: IdempotentSender | undefined
  #closing: Promise<void> | undefined
  #closedBy: LogloomError | undefined

  /** Use {@link Client.producer} instead. */
  constructor(
    connection: Connection,
    metadata: MetadataCache,
    options: ProducerOptions,
    defaults: {
      readonly deliveryTimeoutMs: number
      readonly registry?: ProducerRegistry
      /** Whether to create spans and trace headers. Default: true if the connection has tracing. */
      readonly isTraced?: boolean
      /** True if acks and commits need not wait for its writes. */
      readonly isInternal?: boolean
      /** True if the SDK sends for itself, so that the spans are not part of the active trace. */
      readonly isBackground?: boolean
    },
  ) {
    this.#connection = connection
    const tracing = defaults.isTraced === false ? undefined : connection.tracing
    this.#tracing = defaults.isBackground ? tracing?.forBackground() : tracing
    this.#metadata = metadata
    this.#options = { ...options }
    this.#settings = producerSettings(options, defaults.deliveryTimeoutMs)
    this.#registry = defaults.registry ?? new ProducerRegistry()
    this.#unobserved = new UnobservedFailures(this.#registry.unobserved)
    const { acks, maxInflightBytes, maxBlockMs, lingerMs } = this.#settings
    this.#ids = this.#settings.idempotent
      ? new ProducerIdSource(connection, options.transactionalId)
      : undefined
    this.#window = new SendWindow(maxInflightBytes, maxBlockMs, connection.clock, () =>
      this.#accumulator.releaseIfStalled(),
    )
    this.#serializing = new SerializeQueue(connection.clock, this.#settings.deliveryTimeoutMs)
    // Without acks, neither the requests in flight nor the latency are known.
    const isAdaptive = options.lingerMs === undefined && acks !== 0
    this.#accumulator = new RecordAccumulator({
      connection,
      metadata,
      settings: this.#settings,
      ids: this.#ids,
      window: this.#window,
      isTransactional: options.transactionalId !== undefined,
      isAdaptive,
      onRejected: (error, batch) => this.#onRejected(error, batch),
      onIdle: () => this.#touch(),
    })
    this.#publishContext = {
      connection,
      metadata,
      window: this.#window,
      acks: acks === 0 ? 1 : acks,
      codec: this.#settings.codec,
      deliveryTimeoutMs: this.#settings.deliveryTimeoutMs,
      waits: this.#waits,
      lastWait: Promise.resolve(),
      route: name => this.#accumulator.routes.use(name),
    }
    this.#isInternal = defaults.isInternal === true
    this.#endLinger = isAdaptive || lingerMs === 0 ? undefined : () => this.#flushSoon()
    this.#register()
  }

  /** The buffer space used by unacknowledged records, including the per-record overhead of `send`. */
  get inflightBytes(): number {
    return this.#window.bytes
  }

  /**
   * Sends one record and resolves with its ack. If the buffer is full, the record first waits in memory for space. When
   * sending many records without awaiting each, await {@link ready} before each call for backpressure.
   * @throws a {@link LogloomError} (docs/reference/errors.md). After OUTCOME_UNKNOWN, or TIMEOUT with `details.outcome`
   * set to `'unknown'`, the record may have been written.
   */
  send<T = PlainValue>(
    topic: string | Topic<unknown, T>,
    record: OutgoingRecord<NoInfer<T>>,
    options: SendOptions = {},
  ): Promise<Ack> {
    // Avoids async and closures, because a million calls can be pending at once.
    try {
      checkSendOptions(options)
      this.#throwIfClosing()
      const name = nameOf(topic)
      const input = serialize(topic, record, options)
      if (options.signal !== undefined)
        return endWith(this.#beginWrite(), this.#sendUntil(name, input, options, options.signal))
      const ticket = new PendingTicket(this.#beginWrite())
      const acked = ticket.toPromise()
      if (this.#window.isBusy && !this.#serializing.mustWait(name, input)) {
        const waiting = this.#toWaitingRecord(name, input as SerializedRecord, options, ticket)
        const rejection = this.#window.wait(waiting)
        if (rejection) {
          ticket.endWrite()
          return rejection
        }
      } else this.#add(name, input, options, ticket, sentRecordBytes)
      // Tracing attaches its own handler to the promise. Return a derived one so that an ignored failure is still an
      // unhandled rejection.
      return this.#tracing === undefined ? acked : acked.then()
    } catch (error) {
      return Promise.reject(error)
    }
  }

  #beginWrite(): PendingWrite | undefined {
    return this.#isInternal ? undefined : this.#connection.writes?.begin(this.#endLinger)
  }

  /** Not at once, so that the handlers of all records from one fetch can share the batches. */
  #flushSoon(): void {
    if (this.#isFlushScheduled) return
    this.#isFlushScheduled = true
    void nextLoopIteration().then(() => {
      this.#isFlushScheduled = false
      return this.#flush()
    })
  }

  async #sendUntil(
    topic: string,
    input: MaybePromise<SerializedRecord>,
    options: SendOptions,
    signal: AbortSignal,
  ): Promise<Ack> {
    const ticket = new PendingTicket()
    const admit = (serialized: SerializedRecord): Promise<void> => {
      const waiting = this.#toWaitingRecord(topic, serialized, options, ticket)
      return this.#window.admit(() => waiting.run(), signal)
    }
    await this.#afterCodec(topic, input, admit, signal)
    return abortable(ticket.acked, signal)
  }

  /** Copies the record, because the caller may modify it while it waits for buffer space. */
  #toWaitingRecord(
    topic: string,
    input: SerializedRecord,
    options: SendOptions,
    ticket: PendingTicket,
    overhead = sentRecordBytes,
  ): WaitingRecord {
    const take = this.#tracing?.bind(this.#enqueueWaiting) ?? this.#enqueueWaiting
    return new WaitingRecord(take, topic, copyOf(input), options, ticket, overhead)
  }

  readonly #enqueueWaiting = ({ topic, input, options, ticket, overhead }: WaitingRecord): void => {
    this.#enqueue(topic, input, options, ticket, overhead)
  }

  /** Buffers a record for which there is space now, unless it or an earlier one of its topic waits for a codec. */
  #add(
    topic: string,
    input: MaybePromise<SerializedRecord>,
    options: SendOptions,
    ticket: PendingTicket,
    overhead: number,
  ): void {
    if (this.#serializing.mustWait(topic, input))
      void this.#addLater(topic, input, { ...options }, ticket, overhead)
    else this.#enqueue(topic, input as SerializedRecord, options, ticket, overhead)
  }

  /** Never rejects: the ticket gets the error. */
  async #addLater(
    topic: string,
    input: MaybePromise<SerializedRecord>,
    options: SendOptions,
    ticket: PendingTicket,
    overhead: number,
  ): Promise<void> {
    try {
      await this.#afterCodec(topic, input, serialized =>
        this.#window.isBusy && !(serialized instanceof LogloomError)
          ? this.#window.wait(this.#toWaitingRecord(topic, serialized, options, ticket, overhead))
          : this.#enqueue(topic, serialized, options, ticket, overhead),
      )
    } catch (error) {
      this.#enqueue(topic, asLogloomError(error), options, ticket, overhead)
    }
  }

  /** Calls `write` with the record or its error, after the earlier records of its topic. */
  #afterCodec(
    topic: string,
    input: MaybePromise<SerializedRecord>,
    write: (serialized: SerializedRecord) => Promise<void> | void,
    signal?: AbortSignal,
  ): Promise<void> | void {
    // The serializer may have released this producer, as in #enqueue.
    this.#register()
    const held = input instanceof Promise ? input : copyOf(input)
    const inTurn = (take: () => SerializedRecord): Promise<void> | void => {
      let serialized: SerializedRecord
      try {
        serialized = take()
      } catch (error) {
        serialized = asLogloomError(error)
      }
      const written = write(serialized)
      if (this.#serializing.size === 0) this.#touch()
      return written
    }
    return this.#serializing.run(topic, held, inTurn, signal)
  }

  /**
   * Buffers a record synchronously. This is cheaper than {@link send}, because no promise is created unless you read
   * the ticket's `acked`. A failure is reported through the ticket and `onRejected`, or else by {@link flush} or
   * {@link close}.
   * @throws LIMIT_EXCEEDED if the buffer is full (await {@link ready} first); CONNECTION_CLOSED after close
   */
  enqueue<T = PlainValue>(
    topic: string | Topic<unknown, T>,
    record: OutgoingRecord<NoInfer<T>>,
    options: SendOptions = {},
  ): Ticket {
    checkSendOptions(options)
    this.#throwIfClosing()
    this.#window.assertCapacity(this.#serializing.size * serializingRecordBytes)
    const counter = this.#options.onRejected ? undefined : this.#unobserved
    const ticket = new PendingTicket(this.#beginWrite(), counter)
    this.#add(nameOf(topic), serialize(topic, record, options), options, ticket, 0)
    return ticket
  }

  /** Ties a new or released producer to its client, or closes it if the client has closed. */
  #register(): void {
    if (this.#stopListening || this.#closedBy) return
    const connection = this.#connection
    if (this.#registry.isClosed || connection.closedBy) {
      this.#terminate(connection.closedBy ?? closedError('producer'))
      return
    }
    this.#stopListening = connection.onLink(link => {
      if (link) this.#accumulator.pump()
      else this.#terminate(connection.closedBy as LogloomError)
    })
    this.#accumulator.resume()
    this.#touch()
  }

  #touch(): void {
    if (this.#stopListening) this.#registry.touch(this.#registered, this.#tryRelease)
  }

  readonly #tryRelease = (): boolean => {
    if (this.#closing || !this.#isIdle) return false
    this.#recycleId()
    this.#unregister()
    return true
  }

  get #isIdle(): boolean {
    if (this.#publishing.size > 0 || this.#window.isBusy || !this.#accumulator.isIdle) return false
    if (this.#serializing.size > 0) return false
    return this.#commands?.isIdle !== false && this.#idempotentSender?.isIdle !== false
  }

  /** Leaves its ID to the client's next producer, because the broker keeps each ID for a day. It must be idle. */
  #recycleId(): void {
    if (this.#ids?.isAnonymous !== true) return
    this.#ids.recycle()
    this.#accumulator.resetLanes()
    this.#commands?.suspend()
    this.#commands = this.#merger = undefined
  }

  #unregister(): void {
    if (!this.#stopListening) return
    this.#stopListening()
    this.#stopListening = undefined
    this.#commands?.suspend()
    this.#accumulator.suspend()
    this.#registry.delete(this.#registered)
  }

  #throwIfClosing(): void {
    this.#register()
    if (this.#closing || this.#closedBy) throw notStarted(this.#closedBy ?? closedError('producer'))
  }

  /**
   * Buffers a record for which there is space. This also works during a close, for records that were already waiting.
   * `overhead` is counted in addition to the record's size.
   */
  #enqueue(
    name: string,
    input: SerializedRecord,
    options: SendOptions,
    ticket: PendingTicket,
    overhead: number,
  ): void {
    try {
      if (input instanceof LogloomError) throw input
      const isIdempotent = hasIdempotencyKey(options, this.#options)
      const span = this.#tracing?.send(name, input)
      span?.end(ticket.result)
      const traced = span === undefined ? input : { ...input, headers: span.headers }
      // A serializer may have used other producers, and so have released this one.
      this.#register()
      if (isIdempotent || this.#idempotentSender?.isIdle === false) {
        this.#idempotentSender ??= this.#newIdempotentSender()
        const ownHeaderCount = pairsOf(input.headers).length
        this.#idempotentSender.add({ topic: name, record: traced, options, ticket, ownHeaderCount })
      } else this.#accumulator.add(name, traced, options, ticket, overhead)
    } catch (error) {
      this.#accumulator.reject(name, ticket, asLogloomError(error), options.partition)
    }
  }

  #newIdempotentSender(): IdempotentSender {
    const reject: IdempotentSenderOwner['reject'] = ({ topic, ticket, options }, error) =>
      this.#accumulator.reject(topic, ticket, error, options.partition)
    return new IdempotentSender({
      connection: this.#connection,
      window: this.#window,
      deliveryTimeoutMs: this.#settings.deliveryTimeoutMs,
      flushBatches: () => this.#accumulator.flush().finally(this.#accumulator.linger.suspend()),
      batch: queued => {
        try {
          this.#register()
          this.#accumulator.add(
            queued.topic,
            queued.record,
            queued.options,
            queued.ticket,
            sentRecordBytes,
          )
        } catch (error) {
          reject(queued, asLogloomError(error))
        }
      },
      reject,
      onIdle: () => this.#touch(),
    })
  }

  /** Resolves when the buffer has space for more records. @throws TIMEOUT after `maxBlockMs` */
  ready(options: { signal?: AbortSignal } = {}): Promise<void> {
    checkOptions(readyOptions, options)
    this.#register()
    const admit = (): Promise<void> => this.#window.admit(() => {}, options.signal)
    const { size } = this.#serializing
    const hasSpace =
      this.inflightBytes + size * serializingRecordBytes < this.#settings.maxInflightBytes
    if (size === 0 || (size < serializingRecordsMax && hasSpace)) return admit()
    return abortable(this.#serializing.drained(), options.signal).then(admit)
  }

  /**
   * Sends several records, to any topics. With `atomic`, readers see either all of them or none.
   * @returns one ack per record, in order
   * @throws without `atomic`, the first error, once all records have settled. Its `details` list the indexes of the
   * records that were `written` and `notWritten`, and of those whose outcome is `unknown`.
   */
  async sendBatch<const E extends readonly unknown[]>(
    entries: { readonly [I in keyof E]: BatchEntry<E[I], unknown> },
    options: SendBatchOptions = {},
  ): Promise<readonly Ack[]> {
    const list = entries as unknown as readonly BatchEntry<unknown>[]
    checkOptions(sendBatchOptions, options)
    if (!Array.isArray(list) || list.some(entry => typeof entry !== 'object' || entry === null))
      throw invalidRequest('sendBatch expects an array of { topic, key, value }')
    if (!options.atomic) {
      const { expect, commit, ack } = options
      const ignored = expect?.length ? 'expect' : commit ? 'commit' : ack && 'ack'
      if (ignored) throw invalidRequest(`sendBatch: ${ignored} requires atomic: true`)
      return this.#sendEach(list, options.signal)
    }
    this.#throwIfClosing()
    if (list.length === 0 && options.commit === undefined && options.ack === undefined) return []
    const expect = options.expect?.map(each => ({ ...each, topic: topicName(each.topic) }))
    const records = list.map(entry => publishEntry(entry.topic, recordOf(entry), entry.partition))
    const all = allValues(records)
    const publish = (take: () => readonly PublishEntry[]): Promise<readonly Ack[]> =>
      this.#publish(take(), expect ? { ...options, expect } : options)
    const published = this.#serializing.run(atomicKey, all, publish, options.signal)
    return this.#serializing.mustWait(atomicKey)
      ? endWith(this.#beginWrite(), published)
      : published
  }

  /** Calls {@link send} for each record, but usually without a promise per record. */
  #sendEach(list: readonly BatchEntry<unknown>[], signal?: AbortSignal): Promise<readonly Ack[]> {
    return new Promise((resolve, reject) => {
      const results = list.map((): unknown => undefined)
      const common = signal ? { signal } : {}
      // The loop counts too, because an invalid record fails synchronously.
      let pending = 1
      let firstError: LogloomError | undefined
      const finish = (): void =>
        firstError ? reject(partialFailure(firstError, results)) : resolve(results as Ack[])
      list.forEach((entry, i) => {
        pending++
        const { topic, partition } = entry
        const options = partition === undefined ? common : { partition, ...common }
        const onSettled = (result: unknown): void => {
          results[i] = result
          if (result instanceof Error) firstError ??= result as LogloomError
          if (--pending === 0) finish()
        }
        const record = recordOf(entry)
        if (signal || this.#tracing || this.#closing || this.#closedBy || this.#window.isBusy) {
          this.send(topic, record, options).then(onSettled, (error: unknown) =>
            signal?.aborted ? reject(error) : onSettled(asLogloomError(error)),
          )
          return
        }
        const ticket = new PendingTicket(this.#beginWrite())
        ticket.listen(onSettled, onSettled)
        this.#add(
          nameOf(topic),
          serialize(topic, record, options),
          options,
          ticket,
          sentRecordBytes,
        )
      })
      if (--pending === 0) finish()
    })
  }

  /**
   * Used by {@link Client.transaction}. `wrap` gets this producer's publisher, and returns the one to use instead.
   * @throws CONNECTION_CLOSED and INVALID_TOPIC_NAME synchronously
   */
  sendAtomic(
    entries: readonly PublishEntry[],
    options: SendBatchOptions,
    wrap?: (own: Publisher) => Publisher,
  ): Promise<readonly Ack[]> {
    this.#throwIfClosing()
    return this.#publish(entries, options, wrap)
  }

  /** This also works during a close, for a batch that was waiting for a codec. */
  #publish(
    entries: readonly PublishEntry[],
    options: SendBatchOptions,
    wrap?: (own: Publisher) => Publisher,
  ): Promise<readonly Ack[]> {
    const connection = this.#connection
    const ids = this.#settings.idempotent ? this.#ids : undefined
    this.#commands ??= new CommandLane(connection, ids, 'publish', this.#metadata)
    this.#merger ??= new PublishMerger(this.#commands, connection)
    // The routes keep the partition counts in the cache, from which the records are partitioned.
    const routes = entries.map(({ topic }) => this.#accumulator.routes.use(topic))
    for (const route of routes) route.atomicRecords++
    const span =
      entries.length === 0
        ? undefined
        : this.#tracing?.sendAtomic(entries.map(({ topic }) => topic))
    const traced =
      span &&
      entries.map(({ record, ...entry }) => ({
        ...entry,
        record: { ...record, headers: span.headersOf(record.headers) },
      }))
    const publisher = wrap?.(this.#merger) ?? this.#merger
    const published = publishAtomically(this.#publishContext, publisher, traced ?? entries, options)
    this.#publishing.add(published)
    span?.end(published)
    const write = this.#beginWrite()
    const end = (error?: unknown): void => {
      for (const route of routes) route.atomicRecords--
      this.#publishing.delete(published)
      if (this.#publishing.size === 0) this.#touch()
      write?.end(error)
    }
    return published.then(
      acks => (end(), acks),
      (error: unknown) => {
        end(error)
        throw error
      },
    )
  }

  /** Sends a copy of a batch that was encoded with `encodeBatch`, overwriting its producer fields. */
  async sendEncoded(
    topic: TopicOrName,
    partition: number,
    batch: Uint8Array,
    options: { signal?: AbortSignal } = {},
  ): Promise<Ack> {
    this.#throwIfClosing()
    checkOptions(sendEncodedOptions, options)
    const { count } = readBatchHeader(batch)
    // Copy, because the bytes will be stamped and the caller could modify them before they are sent.
    const bytes = new Uint8Array(batch)
    const ticket = new PendingTicket(this.#beginWrite())
    const add = (): Outcome =>
      this.#accumulator.addEncoded(topicName(topic), partition, bytes, count)
    const outcome = await this.#window.admit(add, options.signal).catch((error: unknown) => {
      ticket.endWrite(error as Error)
      throw error
    })
    ticket.bind(outcome, 0)
    return options.signal ? abortable(ticket.acked, options.signal) : ticket.acked
  }

  /**
   * Sends all buffered records without lingering, and resolves when every record sent before the call has succeeded or
   * failed, including those still waiting for buffer space.
   * @throws RECORDS_REJECTED if enqueued records have failed, and neither their tickets nor `onRejected` reported it
   */
  flush(): Promise<void>
  async flush(extra?: unknown): Promise<void> {
    rejectOptions('flush', extra)
    await this.#flush()
    this.#unobserved.report()
  }

  async #flush(): Promise<void> {
    if (this.#serializing.size > 0) await this.#serializing.drained()
    const published = [...this.#publishing]
    const finish = this.#accumulator.linger.suspend()
    try {
      await this.#window.drained()
      if (this.#idempotentSender) await this.#idempotentSender.drained()
      await Promise.all([this.#accumulator.flush(), Promise.allSettled(published)])
    } finally {
      finish()
    }
  }

  /**
   * Stops accepting records, flushes for at most `timeoutMs` (default: the delivery timeout), then rejects any that
   * remain. Idempotent. A later call can shorten the timeout.
   * @throws RECORDS_REJECTED like {@link flush}, once the producer has closed
   */
  close(options: { timeoutMs?: number } = {}): Promise<void> {
    checkOptions(closeOptions, options)
    return this.#close(options).then(this.#unobserved.report)
  }

  #close(options: { timeoutMs?: number }): Promise<void> {
    const isFirst = this.#closing === undefined
    const requestedMs =
      options.timeoutMs === undefined
        ? undefined
        : clampedOption('timeoutMs', options.timeoutMs, 0, 0)
    this.#closing ??= this.#drain()
    const timeoutMs = requestedMs ?? (isFirst ? this.#settings.deliveryTimeoutMs : undefined)
    if (timeoutMs === undefined || this.#closedBy) return this.#closing
    const abort = (): void => this.#terminate(closedError('producer'))
    const cancel = this.#connection.clock.schedule(timeoutMs, abort)
    return this.#closing.finally(cancel)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #drain(): Promise<void> {
    await this.#flush()
    if (!this.#closedBy && this.#isIdle) this.#recycleId()
    this.#terminate(closedError('producer'))
  }

  #terminate(error: LogloomError): void {
    if (this.#closedBy) return
    this.#closedBy = error
    for (const wait of this.#waits) wait.abort(error)
    this.#unregister()
    this.#serializing.close(error)
    this.#accumulator.close(error)
    this.#commands?.close(error)
    this.#idempotentSender?.close(error)
  }

  #onRejected(error: LogloomError, batch: RejectedBatch): void {
    try {
      this.#options.onRejected?.(error, batch)
    } catch {
      // The exception must not interrupt the handling of a batch, and the callback has not handled the failure.
      this.#unobserved.add(error, batch.count)
    }
  }
}

/** An invalid record becomes its error, which is reported in the record's turn. */
function serialize<T>(
  topic: string | Topic<unknown, T>,
  record: OutgoingRecord<T>,
  { partition }: SendOptions,
): MaybePromise<SerializedRecord> {
  try {
    topicName(topic)
    return recordInput(topic, record, partition)
  } catch (error) {
    return asLogloomError(error)
  }
}

/** Like `topicName`, but it leaves an invalid topic for {@link serialize} to reject. */
function nameOf(topic: TopicOrName): string {
  return typeof topic === 'string' ? topic : String((topic as typeof topic | null)?.name)
}

const copyOf = (input: SerializedRecord): SerializedRecord =>
  input instanceof LogloomError ? input : copyInput(input)

/** A record with a value may have a `topic` field, so most entries need no copy. */
function recordOf(entry: BatchEntry<unknown>): OutgoingRecord<unknown> {
  if ('value' in entry && !('partition' in entry)) return entry
  const { topic: _topic, partition: _partition, ...record } = entry
  return record
}
