// A queue's member of its share group, from the first fetch until it leaves. It connects the parts and owns the timers.
//
//   Fetcher ──► Receiver ──► Dispatcher ──► handler ──► Settler ──► AckBatcher
//                   └─────── HeldRecords: locks are renewed ───────┘

import { type Frame, LogloomError, processTag } from '../../wire/index.ts'
import type { CloseDeadline } from '../base/close-deadline.ts'
import { asLogloomError, closedError } from '../base/failures.ts'
import { randomId } from '../base/random-id.ts'
import type { Connection } from '../connection/connection.ts'
import { limitPause, waitForMove } from '../connection/move-guards.ts'
import type { QueueDeadLetters } from '../consumer/dead-letter.ts'
import { originalOf } from '../consumer/replayed-record.ts'
import type { CommandLane } from '../producer/command-lane.ts'
import { AckBatcher } from './ack-batcher.ts'
import { DefaultDeadLetters } from './default-dead-letters.ts'
import { Dispatcher } from './dispatcher.ts'
import { Fetcher } from './fetcher.ts'
import { FullLogRetries } from './full-log-retries.ts'
import type { HeldRecord } from './held-record.ts'
import { HeldRecords } from './held-records.ts'
import { Isolation } from './isolation.ts'
import type { RunSettings } from './queue-options.ts'
import { QueueReporter } from './queue-reporter.ts'
import { Receiver, type ReceiverOptions } from './receiver.ts'
import { Settler } from './settler.ts'

/** The interval between checks of the held records, while there are any. */
const checkIntervalMs = 50
/** How long a close waits for the broker to confirm a release, in ms. */
const leaveTimeoutMs = 5000

export interface QueueMemberOptions extends RunSettings {
  readonly connection: Connection
  readonly deadLetters: QueueDeadLetters
  readonly deliveryTimeoutMs: number
  /** These two are passed in, so that the browser's chunk does not duplicate their code. The member closes the lane. */
  readonly lane: CommandLane
  readonly recordsIn: ReceiverOptions['recordsIn']
}

export class QueueMember {
  readonly records: HeldRecords
  readonly dispatcher: Dispatcher
  readonly settler: Settler
  readonly reporter: QueueReporter
  readonly #options: QueueMemberOptions
  #memberId: string = randomId() + processTag()
  readonly #stop = new AbortController()
  readonly #isolation: Isolation
  readonly #fetcher: Fetcher
  #fetching: Promise<void> = Promise.resolve()
  #unsubscribe: (() => void) | undefined
  #stopListening: (() => void) | undefined
  #cancelRenewal: (() => void) | undefined
  #cancelCheck: (() => void) | undefined
  readonly #left = new AbortController()

  constructor(options: QueueMemberOptions) {
    this.#options = options
    const { connection, lane, settings } = options
    const { clock, tracing } = connection
    const [memberId, signal] = [(): string => this.#memberId, this.#stop.signal]
    const acks = new AckBatcher({
      clock,
      lane,
      group: settings.group,
      memberId,
      lingerMs: settings.ackLingerMs,
      wasThrottled: () => connection.wasThrottled,
      timeoutMs: options.deliveryTimeoutMs,
      // Only a loop can react to a rejected delay. Otherwise the lock would expire, which counts as a crash.
      backpressure: options.concurrency !== undefined,
      tracing,
    })
    const isolation = Isolation.shared(clock)
    const reporter = new QueueReporter(connection, settings)
    const wake = (): void => this.#fetcher.wake()
    const records = new HeldRecords({
      clock,
      connection,
      settings,
      acks,
      isolation,
      reporter,
      onRemoved: wake,
    })
    const fullLog = new FullLogRetries(connection.clock, wake)
    const parts = {
      ...options,
      fullLog,
      clock,
      memberId,
      signal,
      acks,
      isolation,
      reporter,
      records,
    }
    const dispatcher = new Dispatcher({ ...parts, onSlotFreed: wake })
    const settler = new Settler({
      ...parts,
      defaultDeadLetters: new DefaultDeadLetters(connection, settings.group),
      isClosed: () => this.#left.signal.aborted || connection.closedBy !== undefined,
      onFailure: error => dispatcher.fail(error),
    })
    const receiver = new Receiver({
      ...parts,
      dispatcher,
      settler,
      onReceived: () => this.#scheduleCheck(),
    })
    this.#fetcher = new Fetcher({ ...parts, dispatcher, receiver })
    this.#isolation = isolation
    this.reporter = reporter
    this.records = records
    this.dispatcher = dispatcher
    this.settler = settler
  }

  get isClosing(): boolean {
    return this.#stop.signal.aborted
  }

  start(): void {
    this.#unsubscribe = this.#isolation.onUnblocked(() => {
      this.dispatcher.changed.notify()
      this.#fetcher.wake()
    })
    const { connection, settings } = this.#options
    limitPause(connection, settings.recordLockDurationMs, this.#left.signal)
    this.#stopListening = connection.onLink(link => {
      if (link === undefined) return
      // Otherwise a busy member would count as disconnected until its next renewal.
      if (link.divergence === undefined) return this.records.renewLocks(1)
      // The offsets that it holds may belong to other records now, so their acknowledgments must be refused.
      // Nothing waits for the response. If this fails, the locks expire.
      const { group } = settings
      link.channel.send({ op: 'leaveShareGroup', id: 0, group, memberId: this.#memberId })
      this.#memberId = randomId() + processTag()
      for (const held of this.records) this.records.lose(held)
      this.#fetcher.onDivergence()
    })
    this.#fetching = this.#fetcher.run().catch(this.fail)
    this.#scheduleRenewal()
    const { deadLetter, group } = settings
    if (deadLetter) this.#options.deadLetters.openExisting?.(deadLetter, group, this.reporter)
  }

  /** Stops the queue with this error. */
  readonly fail = (error: unknown): void => this.dispatcher.fail(asLogloomError(error))

  /** Warns about a handler that threw after it had settled its record, unless its signal had aborted. */
  reportLateError(held: HeldRecord, error: unknown): void {
    if (!held.isAborted) this.reporter.reportSettled(held, error)
  }

  /** Releases the records that have not started, waits for `work` until the deadline, and leaves the group. */
  async close(work: Promise<unknown>, deadline: CloseDeadline): Promise<void> {
    const { dispatcher, records } = this
    this.#stop.abort()
    this.#fetcher.wake()
    dispatcher.close()
    const hasWork = dispatcher.running.size > 0
    const released = hasWork && this.#fetcher.releaseRequest().then(request => this.#leave(request))
    await deadline.wait(Promise.allSettled([work, released]), deadline.work)
    // The interrupted attempts do not count: their outcome is ignored, and leaving releases their records.
    const error = closedError('queue')
    for (const held of records) if (!held.isSettled) held.lose(error)
    for (const held of dispatcher.running) held.abort(error)
    await deadline.wait(this.settler.flush())
    this.reporter.flush()
    await deadline.wait(
      this.#leave({ group: this.#options.settings.group, memberId: this.#memberId }),
    )
    await deadline.wait(this.#fetching)
    this.#left.abort()
    this.#cancelRenewal?.()
    this.#cancelCheck?.()
    this.#unsubscribe?.()
    this.#stopListening?.()
    for (const held of records) records.lose(held, error)
    for (const held of dispatcher.running) dispatcher.detach(held)
    this.#options.lane.close(error)
    this.reporter.close()
  }

  /** One short attempt is enough. If it fails, the locks expire. */
  async #leave(request: Frame): Promise<void> {
    const { connection } = this.#options
    if (connection.moving) await waitForMove(connection)
    await connection.link?.channel.request('leaveShareGroup', request, {
      timeoutMs: leaveTimeoutMs,
    })
  }

  #scheduleRenewal(): void {
    const { connection, settings } = this.#options
    this.#cancelRenewal = connection.clock.schedule(settings.recordLockDurationMs / 3, () => {
      this.records.renewLocks()
      this.#scheduleRenewal()
    })
  }

  #scheduleCheck(): void {
    if (this.#left.signal.aborted) return
    this.#cancelCheck ??= this.#options.connection.clock.schedule(checkIntervalMs, () => {
      this.#cancelCheck = undefined
      this.#check()
      if (this.records.size + this.dispatcher.running.size > 0) this.#scheduleCheck()
    })
  }

  #check(): void {
    const { dispatcher, records } = this
    const nowMs = this.#options.connection.clock.nowMs()
    for (const held of records) {
      if (held.isSettled || held.deadlineMs > nowMs) continue
      const error = this.#timeoutError(held)
      // A write may be what the handler hangs on.
      held.writes = undefined
      this.reporter.count('hung', originalOf(held.raw))
      // Settle it first, so that the handler cannot do so when its signal aborts.
      this.settler.failInBackground(held, error)
      held.abort(error)
    }
    for (const held of dispatcher.running) {
      if (held.deadlineMs > nowMs) continue
      held.abort(this.#timeoutError(held))
      dispatcher.detach(held)
    }
    records.loseExpired(nowMs)
    records.reportStarts(nowMs)
    dispatcher.releaseStale(nowMs)
  }

  #timeoutError({ raw }: HeldRecord): LogloomError {
    const { topic, partition, offset } = originalOf(raw)
    const { group, maxProcessingMs: limit } = this.#options.settings
    return new LogloomError(
      'TIMEOUT',
      `${topic}[${partition}] ${offset} was not processed within ${limit} ms (maxProcessingMs)`,
      { group, topic, partition, offset, limit },
      { hint: 'raise maxProcessingMs, or call extend(ms) on the record' },
    )
  }
}
