// Batches a queue's acknowledgments and sends them as ranges of adjacent offsets on a dedicated command lane.
//
// Each acknowledgment takes effect once, however often it is resent, and has its own result even if others in the same
// request are rejected.
//
// Unless the application sets a linger, an idle batcher sends at the end of the event loop iteration. While a request
// is in flight, acknowledgments wait for its response, but at most 2 ms. They wait the full 2 ms where that saves
// requests at little cost: on a slow link, under a quota, and if nobody awaits them and more will follow.

import { type Frame, LogloomError, nextLoopIteration, wireLimits } from '../../wire/index.ts'
import type { RejectedRange } from '../../wire/responses/groups.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import type { ClientClock } from '../base/clock.ts'
import { asLogloomError } from '../base/failures.ts'
import type { PartitionOffset } from '../base/positions.ts'
import { rejectedRangesOf } from '../connection/validate-response.ts'
import type { CommandLane } from '../producer/command-lane.ts'
import type { Tracing } from '../tracing/tracing.ts'
import { slowRoundTripMs } from './fetch-window.ts'
import type { HeldRecord } from './held-record.ts'

export type AckKind =
  | 'accept'
  | 'release'
  | 'reject'
  | 'renew'
  | 'gap'
  | 'start'
  | 'startAlone'
  | 'deadLettered'

/** An acknowledgment of one offset. */
export interface OffsetAck extends PartitionOffset {
  readonly type: AckKind
  /** The redelivery delay of a release, or the lock duration of a renewal, in ms. */
  readonly ms: number
}

/** Receives the result of an acknowledgment: undefined once the broker has applied it. It must not throw. */
export type AckCallback = (error: LogloomError | undefined) => void

interface Pending extends OffsetAck {
  readonly onResult: AckCallback
}

/** The types that settle a record. */
const outcomes: readonly AckKind[] = ['accept', 'release', 'reject']

const defaultLingerMs = 2
/** Maximum acknowledgments per request, before adjacent ones are merged. */
const acksPerRequest = 1000

export interface AckBatcherOptions {
  readonly clock: ClientClock
  readonly lane: CommandLane
  readonly group: string
  readonly memberId: string
  /** Undefined unless the application has set it. */
  readonly lingerMs: number | undefined
  readonly wasThrottled: () => boolean
  readonly timeoutMs: number
  readonly tracing: Tracing | undefined
}

export class AckBatcher {
  readonly #options: AckBatcherOptions
  #pending: Pending[] = []
  #cancelLinger: (() => void) | undefined
  #isDue = false
  #isSendScheduled = false
  /** True if a pending acknowledgment should not linger. */
  #isUrgent = false
  #lastRoundTripMs: number | undefined
  readonly #sending = new Set<Promise<void>>()

  constructor(options: AckBatcherOptions) {
    this.#options = options
  }

  /**
   * Queues an acknowledgment, and resolves when the broker has applied it.
   * @throws INVALID_RECORD_STATE if this member no longer holds the record; OUTCOME_UNKNOWN, TIMEOUT, CONNECTION_CLOSED
   */
  add(ack: OffsetAck): Promise<void> {
    const result = new Promise<void>((resolve, reject) => {
      this.enqueue(ack, true, error => (error === undefined ? resolve() : reject(error)))
    })
    return ignorable(result)
  }

  /** Like {@link add}, without the cost of a promise. Unless `isUrgent`, it also lingers while idle. */
  enqueue(
    { topic, partition, offset, type, ms }: OffsetAck,
    isUrgent: boolean,
    onResult: AckCallback,
  ): void {
    this.#isUrgent ||= isUrgent
    this.#pending.push({ topic, partition, offset, type, ms, onResult })
    if (this.#pending.length >= acksPerRequest) this.#send()
    else if (this.#canSkipLinger()) this.#scheduleSend()
    else this.#cancelLinger ??= this.#startLinger()
  }

  /** Provides an estimate of the round trip time, for use until a request has measured it. */
  estimateRoundTrip(roundTripMs: number): void {
    this.#lastRoundTripMs ??= roundTripMs
  }

  /** Sends the pending acknowledgments, and resolves when all requests have completed. */
  async flush(): Promise<void> {
    this.#send()
    await Promise.all(this.#sending)
  }

  #canSkipLinger(): boolean {
    if (!this.#isUrgent || this.#options.lingerMs !== undefined || this.#options.wasThrottled())
      return false
    return this.#sending.size === 0 && (this.#lastRoundTripMs ?? 0) < slowRoundTripMs
  }

  /** Not a microtask, so that the handlers of all records from one fetch can join the request. */
  #scheduleSend(): void {
    if (this.#isSendScheduled) return
    this.#isSendScheduled = true
    void nextLoopIteration().then(() => {
      this.#isSendScheduled = false
      if (this.#canSkipLinger()) this.#send()
    })
  }

  #startLinger(): () => void {
    const { clock, lingerMs = defaultLingerMs } = this.#options
    return clock.schedule(lingerMs, () => {
      this.#isDue = true
      this.#sendIfPossible()
    })
  }

  /** While the lane is full, acknowledgments accumulate for the next request. */
  #sendIfPossible(): void {
    if (this.#isDue && this.#sending.size < wireLimits.producerInFlightMax) this.#send()
  }

  #send(): void {
    this.#isDue = false
    this.#isUrgent = false
    this.#cancelLinger?.()
    this.#cancelLinger = undefined
    const pending = this.#pending
    if (pending.length === 0) return
    this.#pending = []
    const { clock } = this.#options
    const sentMs = clock.nowMs()
    const sent = this.#request(pending).then(errorOf => {
      this.#lastRoundTripMs = clock.nowMs() - sentMs
      this.#sending.delete(sent)
      for (const ack of pending) ack.onResult(errorOf(ack))
      this.#sendIfPossible()
      if (this.#canSkipLinger()) this.#scheduleSend()
    })
    this.#sending.add(sent)
  }

  /** Never rejects. @returns a function that gives the error of an acknowledgment, if it failed */
  async #request(
    pending: readonly OffsetAck[],
  ): Promise<(ack: OffsetAck) => LogloomError | undefined> {
    const { lane, group, memberId, timeoutMs, tracing } = this.#options
    try {
      const fields = { group, memberId, records: rangesOf(pending) }
      const run = (): Promise<Frame> => lane.run('shareAcknowledge', fields, { timeoutMs })
      const settled = tracing && pending.filter(({ type }) => outcomes.includes(type))
      const isTraced = tracing !== undefined && settled !== undefined && settled.length > 0
      const response = await (isTraced ? tracing.settle('settle', group, settled, run) : run())
      const rejected = new Map<string, RejectedRange>()
      for (const row of rejectedRangesOf(response, pending.length))
        for (let i = 0; i < row.count; i++)
          rejected.set(`${row.topic}/${row.partition}/${row.offset + i}`, row)
      if (rejected.size === 0) return () => undefined
      return ack => {
        const row = rejected.get(`${ack.topic}/${ack.partition}/${ack.offset}`)
        return row && (delayLimitError(row) ?? notHeld(ack, group))
      }
    } catch (error) {
      return () => asLogloomError(error)
    }
  }
}

/** The error for a delayed release that exceeds the limit on delayed records. The member still holds the record. */
function delayLimitError({
  code,
  message,
  limit,
  topic,
  partition,
}: RejectedRange): LogloomError | undefined {
  if (code !== 'LIMIT_EXCEEDED') return undefined
  const reason = message ?? `too many records of ${topic}[${partition}] are delayed`
  return new LogloomError(code, reason, withoutUndefined({ topic, partition, limit }))
}

export function notHeld(
  { topic, partition, offset }: PartitionOffset,
  group: string,
): LogloomError {
  return new LogloomError(
    'INVALID_RECORD_STATE',
    `${topic}[${partition}] ${offset} is no longer held by this member of share group ${group}`,
    { group, topic, partition, offset },
  )
}

/** Merges adjacent offsets with the same acknowledgment into the ranges of the `records` field. */
export function rangesOf(acks: readonly OffsetAck[]): readonly Frame[] {
  const inOrder = [...acks].sort(
    (a, b) => compare(a.topic, b.topic) || a.partition - b.partition || a.offset - b.offset,
  )
  const ranges: { ack: OffsetAck; count: number }[] = []
  for (const ack of inOrder) {
    const last = ranges.at(-1)
    const isNext =
      last?.ack.topic === ack.topic &&
      last.ack.partition === ack.partition &&
      last.ack.offset + last.count === ack.offset &&
      last.ack.type === ack.type &&
      last.ack.ms === ack.ms
    if (isNext) last.count++
    else ranges.push({ ack, count: 1 })
  }
  return ranges.map(({ ack: { topic, partition, offset, type, ms }, count }) => ({
    topic,
    partition,
    offset,
    type,
    ...(count === 1 ? {} : { count }),
    ...(type === 'release' && ms > 0 ? { delayMs: ms } : {}),
    ...(type === 'renew' ? { recordLockDurationMs: ms } : {}),
  }))
}

export function ackOf({ raw }: HeldRecord, type: AckKind, ms = 0): OffsetAck {
  const { topic, partition, offset } = raw
  return { topic, partition, offset, type, ms }
}

function compare(a: string, b: string): number {
  if (a === b) return 0
  return a < b ? -1 : 1
}

/** Prevents an unhandled rejection. `result` still rejects, and the record's signal or redelivery shows the failure. */
export function ignorable(result: Promise<void>): Promise<void> {
  result.catch(() => {})
  return result
}
