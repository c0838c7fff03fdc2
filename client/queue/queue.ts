// Queues, built on share groups (KIP-932). Any number of members share a topic's partitions, and each record is locked
// to one member until it is acknowledged.
//
//   fetch ──► buffered ──► delivered ──► ack | nack | reject        if the lock expires, the record is redelivered
//               └───── lock renewed while this process runs ─────┘
//
// Delivery is at least once: an unacknowledged record is redelivered to any member. A record that reaches the delivery
// limit is dead-lettered atomically with its acknowledgment, or archived. Order is not guaranteed, although older
// records are delivered first.

import { loadQueueMember } from '#queue-member'
import { abortable } from '../../wire/async/abortable.ts'
import { invalidRequest } from '../../wire/errors.ts'
import type { Frame } from '../../wire/index.ts'
import { replayedTopicName } from '../../wire/topic-name.ts'
import { checkRun } from '../base/check-options.ts'
import { CloseDeadline, type CloseOptions } from '../base/close-deadline.ts'
import { closedError } from '../base/failures.ts'
import { yieldCheckFor, yieldInOrder } from '../base/handler-slice.ts'
import { interruptible } from '../base/interruptible.ts'
import { isPromise, type MaybePromise } from '../base/maybe-promise.ts'
import { WriteTracker } from '../base/pending-writes.ts'
import { topicName } from '../base/topic.ts'
import type { Connection } from '../connection/connection.ts'
import { controlRoute } from '../connection/control-link.ts'
import type { QueueDeadLetters } from '../consumer/dead-letter.ts'
import { LoopBody } from '../consumer/loop-body.ts'
import { originalOf } from '../consumer/replayed-record.ts'
import { CommandLane } from '../producer/command-lane.ts'
import { ProducerIdSource } from '../producer/producer-id.ts'
import { awaitThroughOutage } from '../reader/codec-outage.ts'
import { type Decoder, decoderOf, undecodable } from '../reader/decoder.ts'
import { DeliveredRecord, type RecordOrigin, type RecordOwner } from './delivered-record.ts'
import type { HeldRecord } from './held-record.ts'
import type { QueueMember } from './queue-member.ts'
import {
  defaultBackoff,
  type QueueRunOptions,
  type QueueSettings,
  queueRunOptions,
  type RunSettings,
  runSettings,
} from './queue-options.ts'
import { type QueueHandler, type QueueRecord, recordsIn } from './queue-record.ts'

/**
 * A work queue with per-record acknowledgments and at-least-once delivery. Create one with {@link Client.queue}, then
 * either iterate over it with `for await` or call {@link run}.
 */
export class Queue<V = string, K = string> {
  readonly #connection: Connection
  readonly #settings: QueueSettings
  readonly #deadLetters: QueueDeadLetters
  readonly #onClosed: (queue: Queue<never, never>) => void
  readonly #deliveryTimeoutMs: number
  readonly #decoders: ReadonlyMap<string, Decoder>
  readonly #body: LoopBody
  readonly #writes: WriteTracker
  readonly #closeDeadline: CloseDeadline
  /** Aborts when the queue starts to close. */
  readonly #stop = new AbortController()
  /** Created when the queue is first used. */
  #member: QueueMember | undefined
  #closing: Promise<void> | undefined
  /** True if {@link run} is used instead of a loop. */
  #hasHandler = false
  #isUsed = false
  readonly #owner: RecordOwner = {
    queue: this,
    member: () => this.#member as QueueMember,
    ack: held => this.#settler.ack(held),
    nack: (held, delayMs) => this.#settler.nack(held, delayMs),
    reject: (held, error) => this.#settler.reject(held, error ?? 'rejected'),
    extend: (held, ms) => this.#settler.extend(held, ms),
  }

  /** Use {@link Client.queue} instead. */
  constructor(
    connection: Connection,
    deadLetters: QueueDeadLetters,
    settings: QueueSettings,
    o: {
      readonly deliveryTimeoutMs: number
      readonly onClosed: (queue: Queue<never, never>) => void
    },
  ) {
    this.#connection = connection
    this.#deadLetters = deadLetters
    this.#settings = settings
    this.#onClosed = o.onClosed
    this.#writes = connection.writes ??= new WriteTracker()
    this.#body = new LoopBody(connection.clock)
    this.#closeDeadline = new CloseDeadline(connection.clock)
    this.#deliveryTimeoutMs = o.deliveryTimeoutMs
    this.#decoders = new Map(
      settings.topics.map(topic => [topicName(topic), decoderOf(topic, settings.decode)]),
    )
  }

  get group(): string {
    return this.#settings.group
  }

  /** True once {@link close} has been called, also by the client. */
  get isClosing(): boolean {
    return this.#closing !== undefined
  }

  /** The number of records locked to this member, including prefetched ones. */
  get held(): number {
    return this.#member?.records.size ?? 0
  }

  /**
   * Iterates over records, each of which you must settle. Unacknowledged records are redelivered, to this member or
   * another. Leaving the loop closes the queue.
   */
  [Symbol.asyncIterator](): AsyncGenerator<QueueRecord<V, K>, void, void> {
    return interruptible(this.#records(), () => {
      this.#body.end()
      void this.close()
    })
  }

  async *#records(): AsyncGenerator<QueueRecord<V, K>, void, void> {
    const member = await this.#start({
      settings: this.#settings,
      concurrency: undefined,
      backoff: defaultBackoff,
    })
    if (member === undefined) return
    const yieldIfNeeded = yieldCheckFor(this.#connection.clock)
    try {
      for (;;) {
        await yieldInOrder(yieldIfNeeded)
        const received = this.#connection.tracing?.startReceive()
        const held = await take(member)
        if (held === undefined) return
        try {
          const record = await this.#decodeOrDeadLetter(held)
          if (record === undefined) continue
          received?.({ group: this.group, records: [record], isSingle: true })
          held.writes = this.#writes.openWindow()
          this.#body.begin()
          yield record
        } finally {
          this.#body.end()
          member.dispatcher.finish(held)
        }
      }
    } finally {
      await this.close()
    }
  }

  /**
   * Calls `handler` for each record until the queue is closed. A record is acknowledged when its handler returns, and
   * released for redelivery when it throws.
   * @throws the error that stopped the queue, or the error from writing a dead letter
   */
  async run(handler: QueueHandler<V, K>, options: QueueRunOptions = {}): Promise<void> {
    checkRun(queueRunOptions, handler, options)
    const member = await this.#start(runSettings(this.#settings, options))
    if (member === undefined) return
    try {
      const { runHandlers } = await loadQueueMember()
      await runHandlers(member, {
        handler: this.#connection.tracing?.wrapHandler(this.group, handler) ?? handler,
        decode: held => this.#decode(held),
        yieldIfNeeded: yieldCheckFor(this.#connection.clock),
        hasDeadLetter: this.#settings.deadLetter !== false,
        writes: this.#writes,
      })
    } finally {
      await this.close()
    }
  }

  /**
   * Shuts the queue down gracefully within `timeoutMs` (default 30000). It releases prefetched records at once, and
   * lets running handlers finish. At the deadline their signals abort, and their attempts do not count.
   *
   * Handlers and loop bodies may call this. To avoid deadlock, a call without `timeoutMs` waits at most one second if
   * it comes from a handler or while a loop body is running. The shutdown then completes in the background.
   *
   * Idempotent. A later call can shorten the timeout.
   */
  close(options: CloseOptions = {}): Promise<void> {
    this.#closeDeadline.shorten(options)
    const hasTimeout = options.timeoutMs !== undefined
    this.#closing ??= this.#shutDown(hasTimeout)
    return hasTimeout ? this.#closing : this.#body.waitUnlessReentrant(this.#closing)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Resolves when a {@link close} has completed, including any part that continued in the background. */
  async whenClosed(): Promise<void> {
    await this.#closing
  }

  /**
   * Used by {@link Client.transaction}. Calls `send` with the `ack` field of a publish that acknowledges the records.
   * They are settled if it resolves.
   */
  async acknowledgeWith<R>(
    records: readonly HeldRecord[],
    send: (ack: Frame) => Promise<R>,
  ): Promise<R> {
    return this.#settler.acknowledgeWith(records, send)
  }

  /** Only records use this, so the queue has started. */
  get #settler(): QueueMember['settler'] {
    return (this.#member as QueueMember).settler
  }

  /** @returns undefined if the queue was closed meanwhile */
  async #start(settings: RunSettings): Promise<QueueMember | undefined> {
    if (this.#closing !== undefined) throw closedError('queue')
    if (this.#isUsed) throw invalidRequest('a queue can only be used once: create another one')
    this.#isUsed = true
    this.#hasHandler = settings.concurrency !== undefined
    const { QueueMember: Member } = await loadQueueMember()
    if (this.isClosing) return undefined
    const connection = this.#connection
    this.#member = new Member({
      ...settings,
      connection,
      deadLetters: this.#deadLetters,
      deliveryTimeoutMs: this.#deliveryTimeoutMs,
      lane: new CommandLane(
        connection,
        new ProducerIdSource(connection, undefined, controlRoute),
        'shareAcknowledge',
      ),
      recordsIn,
    })
    this.#member.start()
    return this.#member
  }

  /**
   * Returns undefined if the record is not to be delivered, as when it could not be decoded and was dead-lettered.
   * @throws INVALID_REQUEST if it cannot be decoded and `deadLetter` is false
   */
  async #decodeOrDeadLetter(held: HeldRecord): Promise<QueueRecord<V, K> | undefined> {
    try {
      const record = this.#decode(held)
      return record instanceof Promise ? await record : record
    } catch (error) {
      if (this.#settings.deadLetter === false) throw error
      await this.#settler.fail(held, error, true)
      return undefined
    }
  }

  /** @throws INVALID_REQUEST if the value cannot be decoded */
  #decode(held: HeldRecord): MaybePromise<QueueRecord<V, K> | undefined> {
    const { raw } = held
    const topic = replayedTopicName(raw.topic)
    const decoder = this.#decoders.get(topic) ?? decoderOf(topic, this.#settings.decode)
    try {
      const key = raw.key && (decoder.key(raw.key) as K)
      const value = raw.value && (decoder.value(raw.value) as V)
      if (isPromise(value)) return this.#decodeLater(held, decoder, key, value)
      return new DeliveredRecord(this.#owner, held, key, value)
    } catch (cause) {
      throw undecodableRecord(held, cause)
    }
  }

  /**
   * The wait is not part of the attempt, so that an outage of the codec uses up none.
   * @returns undefined if the record was lost meanwhile, or the queue is closing
   */
  async #decodeLater(
    held: HeldRecord,
    decoder: Decoder,
    key: K | null,
    pending: Promise<unknown>,
  ): Promise<QueueRecord<V, K> | undefined> {
    const { dispatcher, records } = this.#member as QueueMember
    const { topic, value: bytes } = held.raw
    const { signal } = this.#stop
    const decode = (): unknown => held.isSettled || decoder.value(bytes as Uint8Array)
    held.deadlineMs = Number.POSITIVE_INFINITY
    try {
      const { clock } = this.#connection
      const value = await abortable(
        awaitThroughOutage(pending, decode, topic, { clock, signal }),
        signal,
      )
      if (held.isSettled || !dispatcher.beginAttempt(held)) return undefined
      return new DeliveredRecord(this.#owner, held, key, value as V)
    } catch (cause) {
      if (held.isSettled) return undefined
      if (!signal.aborted) throw undecodableRecord(held, cause)
      records.abandon(held)
      return undefined
    }
  }

  async #shutDown(hasTimeout: boolean): Promise<void> {
    this.#stop.abort()
    const member = this.#member
    if (member !== undefined) {
      const { dispatcher } = member
      // A loop body that still has to settle its record gets the whole timeout.
      const isUnsettled = [...dispatcher.running].some(held => !held.isSettled)
      const work = this.#hasHandler
        ? dispatcher.whenIdle()
        : this.#body.ended(hasTimeout || isUnsettled)
      await member.close(work, this.#closeDeadline)
    }
    this.#closeDeadline.end()
    this.#body.end()
    this.#onClosed(this as unknown as Queue<never, never>)
  }
}

function undecodableRecord({ raw }: HeldRecord, cause: unknown): Error {
  return undecodable(originalOf(raw), cause, "fix the topic's codec, or consume with as: 'bytes'")
}

/** The next record, or undefined once the queue is closing. @throws the error that stopped the queue */
async function take(member: QueueMember): Promise<HeldRecord | undefined> {
  for (;;) {
    const held = member.dispatcher.poll()
    if (held !== undefined || member.isClosing) return held
    await member.dispatcher.changed.wait()
  }
}

/** Finds the origin of a record that a queue has delivered. */
export const queueOrigins = {
  get: (record: object) =>
    DeliveredRecord.originOf(record) as
      | (RecordOrigin & { readonly queue: Queue<never, never> })
      | undefined,
}
