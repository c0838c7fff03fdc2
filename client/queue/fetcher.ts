// A member's fetch loop. It has one request in flight, and retries through outages.
//
// A busy process leaves suspects to idle members, because it may have to wait for its handlers first. It still asks
// for one every second, without waiting, in case no member is idle.

import { fullJitterMs } from '../../wire/async/backoff.ts'
import { hasCode } from '../../wire/errors.ts'
import { type Frame, hasProcessExited, supportedCodecs, warn } from '../../wire/index.ts'
import { sleep } from '../base/clock.ts'
import { asLogloomError, isTransient } from '../base/failures.ts'
import { Notifier } from '../base/notifier.ts'
import type { Connection } from '../connection/connection.ts'
import type { Link } from '../connection/link.ts'
import { deliveredOf, pausedOf } from '../connection/validate-response.ts'
import type { AckBatcher } from './ack-batcher.ts'
import { ackOf, rangesOf } from './ack-requests.ts'
import type { Dispatcher } from './dispatcher.ts'
import { FetchWindow } from './fetch-window.ts'
import type { FullLogRetries } from './full-log-retries.ts'
import { GroupTopics } from './group-topics.ts'
import type { HeldRecords } from './held-records.ts'
import { beginIdlePoll, pollMs } from './idle-polls.ts'
import { type Isolation, suspectLocksMin } from './isolation.ts'
import {
  concurrencyMax,
  type QueueSettings,
  recordLockDurationMsMax,
  recordsPerFetchMax,
} from './queue-options.ts'
import type { QueueReporter } from './queue-reporter.ts'
import type { Receiver } from './receiver.ts'

const suspectPollMs = 1000
/** The lowest limit on held records, unless `maxRecords` is set. */
const windowRecordsMin = 100

export interface FetcherOptions {
  readonly connection: Connection
  readonly settings: QueueSettings
  readonly memberId: () => string
  readonly acks: AckBatcher
  readonly records: HeldRecords
  readonly dispatcher: Dispatcher
  readonly receiver: Receiver
  readonly reporter: QueueReporter
  readonly isolation: Isolation
  readonly fullLog: FullLogRetries
  /** Aborts when the queue starts to close. */
  readonly signal: AbortSignal
}

export class Fetcher {
  readonly #options: FetcherOptions
  readonly #topics: GroupTopics
  readonly #window: FetchWindow
  readonly #woken = new Notifier()
  #isWaiting = false
  #nextSuspectPollMs = 0
  #lastSuspectMs = -Infinity
  /** Set after a slow response. A lock must outlast the download, or its record would be fetched forever. */
  #slowLockMs: number | undefined
  /** The link of a fetch that has timed out, which the broker may yet serve. */
  #timedOutOn: Link | undefined
  #timedOutWaitMs = pollMs

  constructor(options: FetcherOptions) {
    this.#options = options
    const { connection, dispatcher, settings } = options
    const { maxRecords } = settings
    const min =
      maxRecords ?? Math.min(Math.max(windowRecordsMin, 2 * dispatcher.slots), concurrencyMax)
    this.#window = new FetchWindow(min, maxRecords ?? Math.max(min, recordsPerFetchMax))
    this.#topics = new GroupTopics(connection, settings)
  }

  /** Fetches until the queue is closed. @throws non-retriable errors */
  async run(): Promise<void> {
    const { connection, records, signal } = this.#options
    const { clock, backoff } = connection
    let isOpen = true
    for (let failures = 0; !signal.aborted; ) {
      const { divergence } = connection
      try {
        if (!isOpen) this.#topics.reset()
        isOpen = true
        await this.#topics.open(signal)
        await this.#waitForWork()
        if (signal.aborted) return
        if (records.needsRelease) await this.#release()
        else {
          await this.#fetch()
          failures = 0
        }
      } catch (error) {
        if (signal.aborted) return
        const failure = asLogloomError(error)
        // The group was deleted. Recreate it immediately, but back off if that keeps happening.
        if (failure.code === 'UNKNOWN_GROUP') isOpen = false
        // A request from before a divergence may name partitions that are gone.
        else if (!isTransient(failure) && divergence === connection.divergence) throw failure
        // The response may have been lost after its records were locked.
        records.needsRelease = true
        if (isOpen || failures > 0)
          await sleep(clock, fullJitterMs(failures, backoff, clock), signal)
        failures++
      }
    }
  }

  /** Call this when there may be something to fetch or release, or the queue is closing. */
  wake(): void {
    if (!this.#isWaiting || !this.#hasWork()) return
    this.#isWaiting = false
    this.#woken.notify()
  }

  /** The release makes the next fetch wait for pending acknowledgments, which could settle its records. */
  onDivergence(): void {
    this.#options.records.needsRelease = true
    this.#topics.onDivergence()
    this.wake()
  }

  /** Resolves to a `leaveShareGroup` request for the records that this member does not hold. */
  async releaseRequest(): Promise<Frame> {
    const { acks, memberId, records, settings } = this.#options
    const ranges = rangesOf([...records].map(held => ackOf(held, 'gap')))
    // Records that were settled earlier are not listed, so their acknowledgments must arrive first.
    await acks.flush()
    return {
      group: settings.group,
      memberId: memberId(),
      except: ranges.map(({ type: _type, ...range }) => range),
    }
  }

  async #waitForWork(): Promise<void> {
    while (!this.#hasWork()) {
      this.#isWaiting = true
      await this.#woken.wait()
    }
  }

  /** It waits until half of the buffer is free, because fetching earlier would take a request per record. */
  #hasWork(): boolean {
    const { dispatcher, isolation, records, settings, signal } = this.#options
    if (records.needsRelease || signal.aborted) return true
    if (isolation.isBlocked) return false
    const capacity = this.#capacity()
    if (capacity < 1) return false
    if (settings.maxRecords !== undefined) return capacity >= Math.floor(settings.maxRecords / 2)
    const bufferSize = Math.min(
      dispatcher.prefetch.records,
      this.#window.records - dispatcher.slots,
    )
    return dispatcher.unfilledSlots > 0 || capacity >= Math.floor(bufferSize / 2)
  }

  #capacity(): number {
    const { dispatcher, records, settings } = this.#options
    const free = this.#window.records + this.#options.fullLog.extraRecords - records.size
    if (settings.maxRecords !== undefined) return free
    return Math.min(free, dispatcher.unfilledSlots + dispatcher.prefetch.records)
  }

  /** Runs between fetches, so that it cannot release the records of a response that is in flight. */
  async #release(): Promise<void> {
    const { acks, connection, records, signal } = this.#options
    if (this.#timedOutOn !== undefined && this.#timedOutOn === connection.link) {
      // On the control connection, the release would overtake that fetch. A pong shows that its long poll has begun.
      await connection.call('ping', {}, { signal })
      await sleep(connection.clock, this.#timedOutWaitMs, signal)
    }
    this.#timedOutOn = undefined
    records.needsRelease = false
    const request = await this.releaseRequest()
    // On the lane, an attempt that arrives after its retry cannot release the records of a later fetch.
    await acks.run('leaveShareGroup', request, signal)
  }

  async #fetch(): Promise<void> {
    const { acks, connection, dispatcher, memberId, receiver, records, settings, signal } =
      this.#options
    const { group, maxBytes } = settings
    const recordLockDurationMs = this.#slowLockMs ?? settings.recordLockDurationMs
    const { clock, requestTimeoutMs: timeoutMs } = connection
    const link = await connection.waitForLink({ signal })
    if (link.divergence && records.needsRelease) return
    // A late release would end the next delivery of its record, which would cost an attempt.
    if (acks.hasLateOutcome(clock.nowMs(), clock.nowMs())) await acks.flush()
    const sentMs = clock.nowMs()
    const maxRecords = Math.min(this.#capacity(), recordsPerFetchMax)
    if (maxRecords < 1 || signal.aborted) return
    const { end, ...polling } = this.#pollingFields(sentMs)
    const fields = {
      group,
      memberId: memberId(),
      topics: this.#topics.names,
      maxRecords,
      maxBytes,
      recordLockDurationMs,
      ...polling,
      suspectLocksMin,
      notify: true,
      replays: true,
      codecs: [...supportedCodecs],
      ...(receiver.needsConversion ? { stored: false } : {}),
    }
    const response = await link
      .request('shareFetch', fields, { timeoutMs })
      .catch((error: unknown) => {
        if (hasCode(error, ['TIMEOUT'])) {
          this.#timedOutOn = link
          this.#timedOutWaitMs = Math.max(pollMs, polling.maxWaitMs)
        }
        throw error
      })
      .finally(end)
    // The close releases these records.
    if (signal.aborted) return
    this.#takeOver(link, response)
    const { reporter } = this.#options
    for (const topic of this.#topics.unread(response['unread'])) {
      reporter.count('topic-deleted', { topic, partition: 0, offset: 0 })
      reporter.warnDeleted(topic)
    }
    reporter.onPaused(pausedOf(response), clock.nowMs())
    const rows = deliveredOf(response, maxRecords)
    const lockedMs = sentMs + Number(response['waitedMs'])
    const nowMs = clock.nowMs()
    const count = rows.flatMap(row => row.acquired).reduce((sum, [, count]) => sum + count, 0)
    // An empty response does not say how long it has waited.
    if (count > 0) {
      const roundTripMs = nowMs - lockedMs
      const lockMs = settings.recordLockDurationMs
      // A longer one was probably a pause of this process, and such a lock would delay the retry after a crash.
      const slowMs = Math.min(roundTripMs, Math.max(timeoutMs, recordLockDurationMs))
      this.#slowLockMs =
        roundTripMs > lockMs / 2
          ? Math.min(Math.ceil(lockMs + 2 * slowMs), recordLockDurationMsMax)
          : undefined
      acks.estimateRoundTrip(roundTripMs)
      dispatcher.prefetch.onResponse(roundTripMs)
      dispatcher.prefetch.isOff = response['limited'] === true
    }
    this.#window.onResponse({
      nowMs,
      roundTripMs: nowMs - lockedMs,
      isFull: count === maxRecords,
      isIdle: dispatcher.buffered === 0,
    })
    if (polling.isolation === 'takeSuspect') {
      this.#nextSuspectPollMs = response['suspect'] === undefined ? nowMs + suspectPollMs : nowMs
    }
    if (response['suspect'] !== undefined) this.#lastSuspectMs = nowMs
    const mayBeSettled = count > 0 && acks.hasLateOutcome(sentMs, nowMs)
    records.needsRelease ||= mayBeSettled
    await receiver.receive(response, mayBeSettled ? [] : rows, lockedMs + recordLockDurationMs)
  }

  /** Ends the locks of disconnected members whose processes have exited. The others may still be running handlers. */
  #takeOver({ channel }: Link, { disconnected, warning }: Frame): void {
    const { group } = this.#options.settings
    // Nothing waits for the response. If this fails, the next fetch names the member again.
    for (const memberId of Array.isArray(disconnected) ? disconnected.map(String) : [])
      if (hasProcessExited(memberId))
        channel.send({ op: 'leaveShareGroup', id: 0, group, memberId, expire: true })
    if (typeof warning === 'string') warn(warning, 'LOGLOOM_TAKEOVER')
  }

  #pollingFields(nowMs: number): ReturnType<typeof beginIdlePoll> & { readonly isolation: string } {
    const { connection, dispatcher, isolation, settings } = this.#options
    const { buffered, prefetch } = dispatcher
    if (!isolation.hasSuspect) {
      if (!isolation.isBusy && buffered === 0) {
        const queue = JSON.stringify([settings.group, this.#topics.names])
        return { isolation: 'takeSuspect', ...beginIdlePoll(connection, queue) }
      }
      if (nowMs >= this.#nextSuspectPollMs) return { isolation: 'takeSuspect', maxWaitMs: 0 }
    }
    // A waiting fetch would delay the release of buffered records, and the next suspect of a series.
    const maxWaitMs = Math.min(
      pollMs,
      buffered > 0 ? prefetch.waitMsMax : pollMs,
      Math.ceil((nowMs - this.#lastSuspectMs) / 2) + 1,
    )
    return { isolation: 'skipSuspects', maxWaitMs }
  }
}
