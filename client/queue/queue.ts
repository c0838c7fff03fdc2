// Queues, built on share groups (KIP-932). Any number of members share a topic's partitions, and each record is locked
// to one member until it is acknowledged.
//
//   fetch ──► buffered ──► delivered ──► ack | nack | reject        if the lock expires, the record is redelivered
//               └───── lock renewed while this process runs ─────┘
//
// Delivery is at least once: an unacknowledged record is redelivered to any member. A record that reaches the delivery
// limit is dead-lettered atomically with its acknowledgment, or archived. Order is not guaranteed, although older
// records are delivered first.

import { type Backoff, backoffMs, fullJitterMs } from '../../wire/async/backoff.ts'
import { callHandler, type Frame, type LogloomError } from '../../wire/index.ts'
import type { Delivered } from '../../wire/responses/groups.ts'
import { checkRun } from '../base/check-options.ts'
import { sleep } from '../base/clock.ts'
import { CloseDeadline, type CloseOptions } from '../base/close-deadline.ts'
import { asLogloomError, closedError, invalidRequest, isTransient } from '../base/failures.ts'
import { interruptible } from '../base/interruptible.ts'
import { Notifier } from '../base/notifier.ts'
import { randomId } from '../base/random-id.ts'
import { topicName } from '../base/topic.ts'
import { clampedOption, numberOption } from '../base/validate-number.ts'
import type { Connection } from '../connection/connection.ts'
import { deliveredOf, skippedOf } from '../connection/validate-response.ts'
import type { DeadLetters, RawRecord } from '../consumer/dead-letter.ts'
import { LoopBody } from '../consumer/loop-body.ts'
import { CommandLane } from '../producer/command-lane.ts'
import { ProducerIdSource } from '../producer/producer-id.ts'
import { type Decoder, decoderOf, undecodable } from '../reader/decoder.ts'
import { notConverted } from '../reader/kafka-decoder.ts'
import { gapOf, handleLostGap, warnLost } from '../reader/lost-records.ts'
import type { ReadGap } from '../reader/read-options.ts'
import { AckBatcher, type AckKind, ackOf, notHeld, rangesOf } from './ack-batcher.ts'
import { DeliveredRecord, type RecordOwner } from './delivered-record.ts'
import { FetchWindow } from './fetch-window.ts'
import { GroupTopics } from './group-topics.ts'
import { HeldRecord } from './held-record.ts'
import {
  type QueueRunOptions,
  type QueueSettings,
  queueRunOptions,
  recordLockDurationMsMax,
  recordsPerFetchMax,
  releaseDelayMsMax,
} from './queue-options.ts'
import { type QueueHandler, type QueueRecord, recordsIn } from './queue-record.ts'

const pollMs = 1000
/** How long {@link Queue.close} waits for the broker to confirm that this member has left, in ms. */
const leaveTimeoutMs = 5000

/**
 * A work queue with per-record acknowledgments and at-least-once delivery. Create one with {@link Client.queue}, then
 * either iterate over it with `for await` or call {@link run}.
 */
export class Queue<V = string, K = string> {
  readonly #connection: Connection
  readonly #settings: QueueSettings
  readonly #deadLetters: DeadLetters
  readonly #onClosed: (queue: Queue<never, never>) => void
  readonly #memberId: string = randomId()
  readonly #decoders: ReadonlyMap<string, Decoder>
  readonly #lane: CommandLane
  readonly #acks: AckBatcher
  readonly #topics: GroupTopics
  readonly #window: FetchWindow
  readonly #held = new Set<HeldRecord>()
  readonly #stop = new AbortController()
  #buffer: HeldRecord[] = []
  /** Wakes the workers when there are records in the buffer, or the queue has ended. */
  readonly #available = new Notifier()
  /** Wakes the fetch loop when it can fetch again, or the queue is closing. */
  readonly #freed = new Notifier()
  /** The number of records that {@link run} has acknowledged and that await the broker's response. */
  #accepting = 0
  readonly #allAccepted = new Notifier()
  #acceptFailure: LogloomError | undefined
  #failure: LogloomError | undefined
  #fetching: Promise<void> | undefined
  #cancelRenewal: (() => void) | undefined
  #closing: Promise<void> | undefined
  #working: Promise<unknown> = Promise.resolve()
  readonly #body: LoopBody
  readonly #closeDeadline: CloseDeadline
  /** In-flight appends that acknowledge records. */
  readonly #sending = new Set<Promise<unknown>>()
  /** True once the broker has been asked to convert Kafka batches. */
  #isConverted = false
  readonly #owner: RecordOwner = {
    queue: this,
    ack: held => this.#acknowledge(held, 'accept', 0),
    nack: (held, delayMs) => this.#nack(held, delayMs),
    reject: (held, error) => this.#deadLetter(held, error ?? 'rejected'),
    extend: (held, ms) => this.#extend(held, ms),
  }

  /** Use {@link Client.queue} instead. */
  constructor(
    connection: Connection,
    deadLetters: DeadLetters,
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
    this.#body = new LoopBody(connection.clock)
    this.#closeDeadline = new CloseDeadline(connection.clock)
    const { group, topics, ackLingerMs: lingerMs } = settings
    this.#window = new FetchWindow(settings.maxRecords, settings.fastMaxRecords)
    this.#topics = new GroupTopics(connection, settings)
    this.#decoders = new Map(
      topics.map(topic => [topicName(topic), decoderOf(topic, settings.decode)]),
    )
    this.#lane = new CommandLane(connection, new ProducerIdSource(connection), 'shareAcknowledge')
    this.#acks = new AckBatcher({
      clock: connection.clock,
      lane: this.#lane,
      group,
      memberId: this.#memberId,
      lingerMs,
      wasThrottled: () => connection.wasThrottled,
      timeoutMs: o.deliveryTimeoutMs,
      tracing: connection.tracing,
    })
  }

  get group(): string {
    return this.#settings.group
  }

  /** The number of records locked to this member, including prefetched ones. */
  get held(): number {
    return this.#held.size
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
    this.#start()
    try {
      for (;;) {
        const received = this.#connection.tracing?.startReceive()
        const held = await this.#take()
        if (held === undefined) return
        const record = await this.#decodeOrDeadLetter(held)
        if (record === undefined) continue
        received?.({ group: this.group, records: [record], isSingle: true })
        this.#body.begin()
        yield record
        this.#body.end()
      }
    } finally {
      this.#body.end()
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
    const baseMs = numberOption('backoffMs', options.retry?.backoffMs, 1000, 0)
    const maxMs = numberOption('maxBackoffMs', options.retry?.maxBackoffMs, 60_000, 0)
    const backoff = { baseMs, maxMs: Math.min(maxMs, releaseDelayMsMax) }
    const requested = Math.floor(clampedOption('concurrency', options.concurrency, 1, 1))
    // Additional workers would be idle, since each either holds a record or awaits the response to a release.
    const concurrency = Math.min(requested, 2 * this.#settings.maxRecords)
    this.#start()
    const traced = this.#connection.tracing?.wrapHandler(this.group, handler) ?? handler
    const workers = Array.from({ length: concurrency }, () => this.#work(traced, backoff))
    // One failure ends the run, but other handlers may still be running.
    this.#working = Promise.allSettled(workers)
    try {
      await Promise.all(workers)
    } finally {
      await this.close()
    }
  }

  /**
   * Shuts the queue down gracefully within `timeoutMs` (default 30000). It stops delivering records, waits for
   * in-flight work, sends pending acknowledgments and releases all other records.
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
    for (const held of records) if (held.isSettled) throw notHeld(held.raw, this.group)
    for (const held of records) held.isSettled = true
    const sent = this.#sendWith(records, send)
    this.#sending.add(sent)
    const forget = (): boolean => this.#sending.delete(sent)
    sent.then(forget, forget)
    return sent
  }

  async #sendWith<R>(records: readonly HeldRecord[], send: (ack: Frame) => Promise<R>): Promise<R> {
    const acks = records.map(held => ackOf(held, 'accept'))
    try {
      const sent = await send({ ...this.#member, records: rangesOf(acks) })
      for (const held of records) this.#forget(held)
      return sent
    } catch (error) {
      for (const held of records) held.isSettled = false
      throw error
    }
  }

  get #member(): { readonly group: string; readonly memberId: string } {
    return { group: this.group, memberId: this.#memberId }
  }

  #start(): void {
    if (this.#closing !== undefined) throw closedError('queue')
    if (this.#fetching !== undefined)
      throw invalidRequest('a queue can only be used once: create another one')
    this.#fetching = this.#fetchAll().catch((error: unknown) => this.#fail(asLogloomError(error)))
    this.#scheduleRenewal()
  }

  /** The next record that this member still holds, or undefined once the queue is closed. */
  async #take(): Promise<HeldRecord | undefined> {
    for (;;) {
      const held = this.#poll()
      if (held !== undefined || this.#closing !== undefined) return held
      await this.#available.wait()
    }
  }

  /** Like `#take`, but also returns undefined if the buffer is empty. */
  #poll(): HeldRecord | undefined {
    for (;;) {
      // Deliver the records before a loss first. Otherwise no restart would ever reach them.
      const isDeferred = this.#failure?.code === 'LOG_LOST' && this.#buffer.length > 0
      if (this.#failure !== undefined && !isDeferred) throw this.#failure
      if (this.#closing !== undefined) return undefined
      const held = this.#buffer.shift()
      if (held === undefined) return undefined
      if (held.isSettled) continue
      const nowMs = this.#connection.clock.nowMs()
      if (held.lockedUntilMs <= nowMs) {
        this.#lose(held)
        continue
      }
      held.deliveredMs = nowMs
      return held
    }
  }

  /** One worker. While there are records and their handlers succeed, it awaits nothing but the handlers. */
  async #work(handler: QueueHandler<V, K>, backoff: Backoff): Promise<void> {
    for (;;) {
      const held = this.#poll() ?? (await this.#take())
      if (held === undefined) break
      let isDecoded = false
      try {
        const record = this.#decode(held)
        isDecoded = true
        await callHandler(handler, record)
      } catch (error) {
        // If it is settled, the handler has done so, or another member has acquired it.
        if (!held.isSettled) await this.#settleFailed(held, error, { isDecoded, backoff })
        continue
      }
      if (!held.isSettled) this.#accept(held)
    }
    while (this.#accepting > 0) await this.#allAccepted.wait()
    if (this.#acceptFailure !== undefined) throw this.#acceptFailure
  }

  /** Acknowledges a record without waiting, which would limit a worker to one record per round trip. */
  #accept(held: HeldRecord): void {
    held.isSettled = true
    this.#forget(held)
    this.#accepting++
    const isLast = this.#held.size === 0
    this.#acks.enqueue(ackOf(held, 'accept'), isLast, error => {
      if (error !== undefined) held.abort(error)
      // That code means that another member has acquired the record.
      if (error !== undefined && error.code !== 'INVALID_RECORD_STATE') {
        this.#acceptFailure ??= error
        this.#fail(error)
      }
      if (--this.#accepting === 0) this.#allAccepted.notify()
    })
  }

  /** Releases a record whose handler has thrown, or dead-letters it after its last delivery. */
  async #settleFailed(
    held: HeldRecord,
    error: unknown,
    { isDecoded, backoff }: { readonly isDecoded: boolean; readonly backoff: Backoff },
  ): Promise<void> {
    const { deliveryCountLimit, deadLetter } = this.#settings
    // Retrying does not help if a record cannot be decoded.
    const isUndecodable = !isDecoded && deadLetter !== undefined
    const isLast = isUndecodable || held.deliveryCount >= deliveryCountLimit
    const delayMs = Math.round(backoffMs(backoff, held.deliveryCount - 1))
    await ignoreIfLost(
      isLast ? this.#deadLetter(held, error) : this.#acknowledge(held, 'release', delayMs),
    )
    // The release failed because too many records are delayed. The record is redelivered when its lock expires.
    if (!held.isSettled) this.#lose(held)
  }

  /**
   * Returns undefined if the record could not be decoded and was dead-lettered.
   * @throws INVALID_REQUEST if it cannot be decoded and there is no dead-letter topic
   */
  async #decodeOrDeadLetter(held: HeldRecord): Promise<QueueRecord<V, K> | undefined> {
    try {
      return this.#decode(held)
    } catch (error) {
      if (this.#settings.deadLetter === undefined) throw error
      await ignoreIfLost(this.#deadLetter(held, error))
      return undefined
    }
  }

  /** @throws INVALID_REQUEST if the value cannot be decoded */
  #decode(held: HeldRecord): QueueRecord<V, K> {
    const { raw } = held
    const { topic } = raw
    const decoder = this.#decoders.get(topic) ?? decoderOf(topic, this.#settings.decode)
    let key: K | null
    let value: V | null
    try {
      key = raw.key && (decoder.key(raw.key) as K)
      value = raw.value && (decoder.value(raw.value) as V)
    } catch (cause) {
      throw undecodable(raw, cause, "fix the topic's codec, or consume with as: 'bytes'")
    }
    return new DeliveredRecord(this.#owner, held, key, value)
  }

  /** Validates the delay here, because an invalid one would fail the other acknowledgments in the same request. */
  async #nack(held: HeldRecord, requested: number | undefined): Promise<void> {
    const delayMs = durationOf('delayMs', requested ?? 0, 0, releaseDelayMsMax)
    const { deliveryCountLimit, deadLetter } = this.#settings
    const isLast = held.deliveryCount >= deliveryCountLimit && deadLetter !== undefined
    return isLast
      ? this.#deadLetter(held, `delivered ${held.deliveryCount} times`)
      : this.#acknowledge(held, 'release', delayMs)
  }

  async #extend(held: HeldRecord, requested: number): Promise<void> {
    const ms = durationOf('ms', requested, 1, recordLockDurationMsMax)
    const { clock } = this.#connection
    if (held.isSettled) throw notHeld(held.raw, this.group)
    const sentMs = clock.nowMs()
    await this.#acks.add(ackOf(held, 'renew', ms))
    held.lockedUntilMs = sentMs + ms
    // Move the start of the processing time, so that the lock can last as long as requested.
    held.deliveredMs = Math.max(
      held.deliveredMs ?? sentMs,
      sentMs + ms - this.#settings.maxProcessingMs,
    )
  }

  async #deadLetter(held: HeldRecord, error: unknown): Promise<void> {
    const { deadLetter, group } = this.#settings
    if (deadLetter === undefined) return this.#acknowledge(held, 'reject', 0)
    const { raw, deliveryCount } = held
    await this.acknowledgeWith([held], ack =>
      this.#deadLetters.send(deadLetter, raw, { group, deliveryCount, error }, ack),
    )
  }

  async #acknowledge(held: HeldRecord, type: AckKind, ms: number): Promise<void> {
    if (held.isSettled) throw notHeld(held.raw, this.group)
    held.isSettled = true
    this.#forget(held)
    try {
      await this.#acks.add(ackOf(held, type, ms))
    } catch (error) {
      const failure = asLogloomError(error)
      if (type === 'release' && failure.code === 'LIMIT_EXCEEDED') {
        // The release was rejected, so this member still holds the record and can settle it another way.
        held.isSettled = false
        this.#held.add(held)
      } else held.abort(failure)
      throw error
    }
  }

  #forget(held: HeldRecord): void {
    this.#held.delete(held)
    if (this.#canFetch()) this.#freed.notify()
  }

  #lose(held: HeldRecord): void {
    this.#forget(held)
    if (!held.isSettled) held.lose(notHeld(held.raw, this.group))
  }

  /** A redelivery means that this member had lost the record without noticing. */
  #loseAt({ topic, partition, offset }: RawRecord): void {
    for (const held of this.#held) {
      const { raw } = held
      if (raw.offset === offset && raw.partition === partition && raw.topic === topic)
        this.#lose(held)
    }
  }

  /** Fetches until the queue is closed, retrying through outages. @throws non-retriable errors */
  async #fetchAll(): Promise<void> {
    const { clock, backoff } = this.#connection
    const { signal } = this.#stop
    let isOpen = true
    let mayHaveLostResponse = false
    for (let failures = 0; !this.#stop.signal.aborted; ) {
      try {
        if (!isOpen) this.#topics.reset()
        isOpen = true
        await this.#topics.open(signal)
        if (mayHaveLostResponse) await this.#releaseUnreceived()
        mayHaveLostResponse = false
        const capacity = await this.#waitForCapacity()
        if (this.#stop.signal.aborted) return
        mayHaveLostResponse = true
        await this.#fetch(capacity)
        mayHaveLostResponse = false
        failures = 0
      } catch (error) {
        if (this.#stop.signal.aborted) return
        const failure = asLogloomError(error)
        // The group was deleted. Recreate it immediately, but back off if that keeps happening.
        if (failure.code === 'UNKNOWN_GROUP') isOpen = false
        else if (!isTransient(failure)) throw failure
        if (isOpen || failures > 0)
          await sleep(clock, fullJitterMs(failures, backoff, clock), this.#stop.signal)
        failures++
      }
    }
  }

  /** @returns the number of records to fetch */
  async #waitForCapacity(): Promise<number> {
    while (!this.#canFetch() && !this.#stop.signal.aborted) await this.#freed.wait()
    return this.#window.records - this.#held.size
  }

  /** True if half of the window is free. Fetching earlier would take a request per record. */
  #canFetch(): boolean {
    const { records } = this.#window
    return records - this.#held.size >= Math.max(1, Math.floor(records / 2))
  }

  async #fetch(capacity: number): Promise<void> {
    const { maxBytes, recordLockDurationMs } = this.#settings
    const { clock, requestTimeoutMs: timeoutMs } = this.#connection
    const link = await this.#connection.waitForLink({ signal: this.#stop.signal })
    const sentMs = clock.nowMs()
    const fields = {
      ...this.#member,
      topics: this.#topics.names,
      maxRecords: Math.min(capacity, recordsPerFetchMax),
      maxBytes,
      maxWaitMs: pollMs,
      recordLockDurationMs,
      ...(this.#isConverted ? { stored: false } : {}),
    }
    const response = await link.channel.request('shareFetch', fields, { timeoutMs })
    // These records have already been released.
    if (this.#stop.signal.aborted) return
    this.#topics.unread(response['unread'])
    const lockedUntilMs = sentMs + Number(response['waitedMs']) + recordLockDurationMs
    const rows = deliveredOf(response, fields.maxRecords)
    const nowMs = clock.nowMs()
    const records = rows.flatMap(row => row.acquired).reduce((sum, [, count]) => sum + count, 0)
    const roundTripMs = nowMs - sentMs - Number(response['waitedMs'])
    this.#acks.estimateRoundTrip(roundTripMs)
    this.#window.onResponse({
      nowMs,
      roundTripMs,
      isFull: records === fields.maxRecords,
      isIdle: this.#buffer.length === 0,
    })
    for (const item of skippedOf(response))
      this.#skip(gapOf(String(item['topic']), Number(item['partition']), item))
    await this.#receive(rows, lockedUntilMs)
  }

  /** Queue records are independent, so by default a lost one does not block the others. @throws LOG_LOST */
  #skip(gap: ReadGap): void {
    const { onLost, onGap } = this.#settings
    if (onLost === undefined) warnLost(gap)
    else handleLostGap(gap, onLost)
    onGap(gap)
  }

  /** Releases the records that may have been in a lost response: those locked to this member that it does not hold. */
  async #releaseUnreceived(): Promise<void> {
    const ranges = rangesOf([...this.#held].map(held => ackOf(held, 'gap')))
    const fields = { ...this.#member, except: ranges.map(({ type: _type, ...range }) => range) }
    await this.#connection.call('leaveShareGroup', fields, { signal: this.#stop.signal })
  }

  async #receive(rows: readonly Delivered[], lockedUntilMs: number): Promise<void> {
    const { deliveryCountLimit, deadLetter } = this.#settings
    for (const row of rows) {
      const { topic, partition } = row
      const found = await recordsIn(row)
      if (found === undefined) {
        if (this.#isConverted) throw notConverted(topic, partition)
        this.#isConverted = true
        // This does not count as a delivery. The next fetch gets the records again.
        return this.#releaseUnreceived()
      }
      const lost = new Set<ReadGap>()
      for (const item of row.items)
        if (item['gap'] === 'lost') lost.add(gapOf(topic, partition, item))
      for (const [first, count, deliveryCount] of row.acquired)
        for (let offset = first; offset < first + count; offset++) {
          const record = found.get(offset)
          if (record === undefined) {
            for (const gap of lost) {
              if (gap.offset > offset) break
              this.#skip(gap)
              lost.delete(gap)
            }
            this.#acks.add({ topic, partition, offset, type: 'gap', ms: 0 }).catch(() => {})
            continue
          }
          if (deliveryCount > 1) this.#loseAt(record.raw)
          const held = new HeldRecord(record.raw, record.timestamp, deliveryCount, lockedUntilMs)
          this.#held.add(held)
          // An earlier member may have crashed on this record, so do not process it again.
          if (deliveryCount > deliveryCountLimit && deadLetter !== undefined) {
            await this.#deadLetter(
              held,
              `delivered ${deliveryCountLimit} times without an acknowledgment`,
            )
          } else {
            this.#buffer.push(held)
            this.#available.notify()
          }
        }
    }
  }

  #scheduleRenewal(): void {
    const { recordLockDurationMs } = this.#settings
    this.#cancelRenewal = this.#connection.clock.schedule(recordLockDurationMs / 3, () => {
      this.#renewAll()
      this.#scheduleRenewal()
    })
  }

  #renewAll(): void {
    const { recordLockDurationMs, maxProcessingMs } = this.#settings
    const { clock } = this.#connection
    const nowMs = clock.nowMs()
    for (const held of this.#held) {
      const { deliveredMs, lockedUntilMs, isSettled } = held
      if (isSettled || lockedUntilMs - nowMs > (recordLockDurationMs * 3) / 4) continue
      const isDue = deliveredMs !== undefined && nowMs - deliveredMs >= maxProcessingMs
      if (isDue) {
        // Stop renewing. The record is lost when its lock expires.
        if (lockedUntilMs <= nowMs) this.#lose(held)
        continue
      }
      this.#acks.add(ackOf(held, 'renew', recordLockDurationMs)).then(
        () => {
          held.lockedUntilMs = Math.max(held.lockedUntilMs, nowMs + recordLockDurationMs)
        },
        (error: unknown) => {
          if (asLogloomError(error).code === 'INVALID_RECORD_STATE') this.#lose(held)
        },
      )
    }
  }

  #fail(error: LogloomError): void {
    if (this.#stop.signal.aborted) return
    this.#failure ??= error
    this.#available.notify()
  }

  async #shutDown(hasTimeout: boolean): Promise<void> {
    const deadline = this.#closeDeadline
    this.#stop.abort()
    this.#available.notify()
    this.#freed.notify()
    for (const held of this.#held) held.abort(closedError('queue'))
    await deadline.wait(Promise.all([this.#working, this.#body.ended(hasTimeout)]), deadline.work)
    // Records whose acknowledgment is in flight are still held.
    await deadline.wait(Promise.allSettled([this.#acks.flush(), ...this.#sending]))
    this.#cancelRenewal?.()
    const link = this.#connection.link
    if (this.#fetching !== undefined && link)
      // One short attempt is enough. If it fails, the locks expire.
      await deadline.wait(
        link.channel.request('leaveShareGroup', this.#member, { timeoutMs: leaveTimeoutMs }),
      )
    if (this.#fetching !== undefined) await deadline.wait(this.#fetching)
    deadline.end()
    this.#body.end()
    const error = closedError('queue')
    for (const held of this.#held) if (!held.isSettled) held.lose(error)
    this.#held.clear()
    this.#buffer = []
    this.#lane.close(error)
    this.#onClosed(this as unknown as Queue<never, never>)
  }
}

/** Validates a duration and rounds it to whole ms. @throws INVALID_REQUEST if it is missing or out of range */
const durationOf = (name: string, ms: number, min: number, max: number): number =>
  numberOption(name, ms ?? Number.NaN, min, min, max)

/** Awaits an acknowledgment, ignoring the error if another member has acquired the record. */
async function ignoreIfLost(result: Promise<void>): Promise<void> {
  try {
    await result
  } catch (error) {
    if (asLogloomError(error).code !== 'INVALID_RECORD_STATE') throw error
  }
}

/** Finds the origin of a record that a queue has delivered. */
export const queueOrigins = {
  get: (record: object) =>
    DeliveredRecord.originOf(record) as
      | { readonly queue: Queue<never, never>; readonly held: HeldRecord }
      | undefined,
}
