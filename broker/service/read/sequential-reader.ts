// Reads a partition sequentially with read-ahead, for a subscription or an event stream. While one result is sent to
// the client, the next is already being read from the log.
//
//   client  ├── read 1 ──┤├── read 2 ──┤├── read 3 ──┤
//   log     read 1         read 2        read 3 … runs while read 2 is sent to the client
//
// Read-ahead starts only after the current output is flushed to the kernel. Starting earlier competes for the CPU with
// the response (first byte of 1 MiB after 0.6 ms instead of 0.3 ms).
//
// Guarantees: the result is always what a direct read at that moment would have returned. Prefetched data is dropped if
// the partition was trimmed or compacted, if the consumer seeks, or if it does not read again soon. There is no
// read-ahead at the tail, which is in memory, or before the second sequential read.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { runSoon } from '../../../loglets/ports/timers.ts'
import type { BrokerCore } from '../../core/api.ts'
import { detachFromCache, type ReadItem, type ReadResult } from '../../core/engine/read/reader.ts'
import type { ReadAheadBudget, ReadAheadReservation } from '../../core/load/read-ahead-budget.ts'
import { IndexCursor } from '../../core/state/index/index-cursor.ts'
import { lastStableOffset, type PartitionState } from '../../core/state/topics/topics.ts'
import { batchBytesOf } from './items.ts'

/** Changing `until` discards the prefetched data. */
export interface SequenceOptions {
  /** The end offset of a point-in-time read. */
  readonly until?: number | undefined
  /** These three are as in {@link ReadOptions}, but prefetched data may exceed them. */
  readonly isStrict?: boolean | undefined
  readonly recordsMax?: number | undefined
  readonly coldMax?: number | undefined
}

export type PartitionReader = Pick<SequentialReader, 'topicId' | 'read' | 'end'>

/** The version of the partition when a read started. */
interface Version {
  readonly state: PartitionState
  readonly changes: number
}

/** A read-ahead, in flight or complete, that has not been consumed yet. */
interface Prefetch extends SequenceOptions, Version {
  readonly from: number
  readonly reservation: ReadAheadReservation
  /** Undefined if the read failed; a direct read will then report the reason. */
  readonly result: Promise<ReadResult | undefined>
}

/** A scheduled read-ahead. */
interface PrefetchPlan {
  readonly from: number
  readonly maxBytes: number
  readonly options: SequenceOptions
  /** The unconsumed part of the last read. The next read is appended to it, to avoid a small response. */
  readonly remainder?: (Version & { readonly read: ReadResult }) | undefined
}

/** Output is flushed in an immediate, so a nested immediate runs after it. */
const afterOutput = (clock: Clock, fn: () => void): void => runSoon(clock, () => runSoon(clock, fn))

export class SequentialReader {
  readonly topicId: number
  private readonly broker: Pick<BrokerCore, 'read' | 'deliveredTopic'>
  private readonly budget: ReadAheadBudget
  private readonly defer: (fn: () => void) => void
  private readonly partition: number
  private readonly cursor = new IndexCursor()
  private prefetch: Prefetch | undefined
  private scheduled: PrefetchPlan | undefined
  /** End of the last read that missed the tail cache. */
  private coldEnd = -1
  private lastBytes = 0
  private isEnded = false

  constructor(
    broker: Pick<BrokerCore, 'clock' | 'read' | 'deliveredTopic'>,
    budget: ReadAheadBudget,
    topicPartition: { readonly topicId: number; readonly partition: number },
    defer: (fn: () => void) => void = fn => afterOutput(broker.clock, fn),
  ) {
    this.broker = broker
    this.budget = budget
    this.defer = defer
    this.topicId = topicPartition.topicId
    this.partition = topicPartition.partition
  }

  /**
   * Like {@link BrokerCore.read}, with the same errors: a synchronous result must be used immediately, while an
   * asynchronous one belongs to the caller.
   */
  read(
    from: number,
    maxBytes: number,
    options: SequenceOptions = {},
  ): ReadResult | Promise<ReadResult> {
    const prefetchBytes = Math.max(maxBytes, this.lastBytes)
    this.lastBytes = maxBytes
    const { scheduled } = this
    this.scheduled = undefined
    // Start the scheduled read-ahead now, or the remainder of the last read would be lost.
    if (scheduled?.from === from && scheduled.remainder !== undefined) this.startPrefetch(scheduled)
    const { prefetch } = this
    this.prefetch = undefined
    if (prefetch !== undefined) {
      if (prefetch.from === from && prefetch.until === options.until)
        return this.consume(prefetch, maxBytes, prefetchBytes)
      release(prefetch)
    }
    const found = this.readNow(from, maxBytes, options)
    if (!(found instanceof Promise)) return found
    const isSequential = from === this.coldEnd
    return found.then(result => {
      this.coldEnd = result.next
      if (isSequential)
        this.schedulePrefetch({ from: result.next, maxBytes: prefetchBytes, options })
      return result
    })
  }

  end(): void {
    this.isEnded = true
    this.drop()
  }

  private readNow(
    from: number,
    maxBytes: number,
    { coldMax, isStrict, recordsMax, until }: SequenceOptions,
  ): ReadResult | Promise<ReadResult> {
    const { broker, cursor, partition, topicId } = this
    const options = { coldMax, cursor, isStrict, recordsMax }
    return broker.read(topicId, partition, from, maxBytes, until, options)
  }

  private async consume(
    prefetch: Prefetch,
    maxBytes: number,
    prefetchBytes: number,
  ): Promise<ReadResult> {
    const { from } = prefetch
    const found = await prefetch.result
    if (found === undefined || !this.isCurrent(prefetch)) {
      release(prefetch)
      const result = this.readNow(from, maxBytes, prefetch)
      return detachFromCache(result)
    }
    const range = { start: prefetch.state.start, end: endOf(prefetch.state, prefetch) }
    const count = countFitting(found.items, maxBytes)
    const items = found.items.slice(0, count)
    const remainder = found.items.slice(count)
    const next = remainder[0]?.offset ?? found.next
    const bytes = batchBytesOf(items)
    this.coldEnd = next
    release(prefetch)
    const leftover = { ...found, items: remainder, bytes: found.bytes - bytes }
    this.schedulePrefetch({
      from: next,
      maxBytes: prefetchBytes,
      options: prefetch,
      remainder: remainder.length > 0 ? { ...prefetch, read: leftover } : undefined,
    })
    return { items, next, bytes, ...range }
  }

  private schedulePrefetch(next: PrefetchPlan): void {
    this.scheduled = next
    this.defer(() => {
      if (this.scheduled === next) this.startPrefetch(next)
    })
  }

  private startPrefetch({ from, maxBytes, options, remainder }: PrefetchPlan): void {
    this.scheduled = undefined
    const state = this.broker.deliveredTopic(this.topicId)?.partitions[this.partition]
    if (state === undefined || this.isEnded || this.prefetch !== undefined) return
    if (from >= endOf(state, options) || from < state.start) return
    const leftover =
      remainder !== undefined && this.isCurrent(remainder) ? remainder.read : undefined
    const reservation = this.budget.reserve(Math.max(maxBytes, leftover?.bytes ?? 0), () => {
      if (this.prefetch?.reservation === reservation) this.drop()
    })
    if (reservation === undefined) return
    const { changes } = state
    const more = this.readAfter(leftover, { from, maxBytes, options })
    if (more === undefined && leftover === undefined) {
      reservation.release()
      return
    }
    const all = Promise.resolve(more).then(
      read => concat(leftover, read),
      () => leftover,
    )
    // Data that is already in memory must not wait for an unresponsive log.
    const result = (leftover === undefined ? all : this.budget.withTimeout(all, leftover)).then(
      read => {
        reservation.resize(read?.bytes ?? 0)
        return read
      },
    )
    this.prefetch = { ...options, isStrict: false, from, state, changes, reservation, result }
  }

  /**
   * Reads what follows the remainder. Undefined if there is nothing to wait for: the data is cached, the remainder is
   * large enough, or the read fails, which a direct read will report.
   */
  private readAfter(
    leftover: ReadResult | undefined,
    { from, maxBytes, options }: PrefetchPlan,
  ): Promise<ReadResult> | undefined {
    const bytes = maxBytes - (leftover?.bytes ?? 0)
    if (bytes <= 0) return undefined
    try {
      const found = this.readNow(leftover?.next ?? from, bytes, { ...options, isStrict: false })
      return found instanceof Promise ? found : undefined
    } catch {
      return undefined
    }
  }

  private drop(): void {
    this.scheduled = undefined
    const { prefetch } = this
    this.prefetch = undefined
    if (prefetch !== undefined) release(prefetch)
  }

  private isCurrent({ changes, state }: Version): boolean {
    const now = this.broker.deliveredTopic(this.topicId)?.partitions[this.partition]
    return now === state && state.changes === changes
  }
}

function concat(
  leftover: ReadResult | undefined,
  read: ReadResult | undefined,
): ReadResult | undefined {
  if (leftover === undefined || read === undefined) return leftover ?? read
  return { ...read, items: [...leftover.items, ...read.items], bytes: leftover.bytes + read.bytes }
}

/** Releases prefetched data. If the read is still in flight, its memory counts until it completes. */
function release({ reservation, result }: Prefetch): void {
  void result.then(() => reservation.release())
}

function endOf(state: PartitionState, { until }: SequenceOptions): number {
  return until ?? lastStableOffset(state)
}

/** The number of items that fit in `maxBytes`; at least one. */
function countFitting(items: readonly ReadItem[], maxBytes: number): number {
  let bytes = 0
  const at = items.findIndex((item, i) => {
    if (item.kind === 'batch') bytes += item.batch.length
    return i > 0 && bytes > maxBytes
  })
  return at < 0 ? items.length : at
}
