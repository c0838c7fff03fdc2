// Reads ahead in the sorted batches of one partition of a {@link Replay}. They are next to each other on disk, so the
// partition needs no scan. But its share of the client's credit is often only a few kilobytes, and a log read of that
// size would cost several times as much for each record.
//
// Guarantees: memory comes from the read-ahead budget, and is freed if the reader stops. The read size doubles while
// the buffer is consumed in time, so little is wasted on a slow client.

import { runSliced, yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import type { BrokerCore } from '../../../core/api.ts'
import type { PlannedRead } from '../../../core/engine/read/planned-read.ts'
import type { WantedRead } from '../../../core/engine/read/read-plan.ts'
import type { ReadAheadReservation } from '../../../core/load/read-ahead-budget.ts'
import type { IndexCursor } from '../../../core/state/index/index-cursor.ts'
import type { PartitionState } from '../../../core/state/topics/topics.ts'
import type { ReadContext } from '../../context.ts'
import { PrefetchBuffer } from './prefetch-buffer.ts'

const readBytesMax = 512 << 10
/** The partitions of a connection hold at most this share of the budget, each with up to one and a half reads. */
const budgetShare = 1 / 3

export type RunContext = Pick<ReadContext, 'readAhead' | 'onInternalError'> & {
  readonly broker: Pick<BrokerCore, 'plannedReads'>
}

export class RunPrefetcher {
  private readonly context: RunContext
  private readonly state: PartitionState
  private readonly partitions: () => number
  private readonly cursors = new Map<PartitionState, IndexCursor>()
  private buffer: PrefetchBuffer | undefined
  private reservation: ReadAheadReservation | undefined
  private loading: Promise<void> | undefined
  private readBytes = 0

  /** `partitions` returns the number of partitions that the connection reads. */
  constructor(context: RunContext, state: PartitionState, partitions: () => number) {
    this.context = context
    this.state = state
    this.partitions = partitions
  }

  /** The buffer, if it has batches to deliver. */
  get buffered(): PrefetchBuffer | undefined {
    if (this.buffer?.isValid === false) this.drop()
    return this.buffer?.isEmpty === false ? this.buffer : undefined
  }

  /**
   * Reads ahead in `[next, until)` if the buffer is low, for a reader that takes `maxBytes` at a time.
   * @returns the read in flight, which never rejects
   */
  fill(next: number, until: number, maxBytes: number): Promise<void> | undefined {
    const { buffered, context, loading, state } = this
    if (loading !== undefined) return loading
    if (buffered !== undefined && (buffered.endsRun || buffered.bytes > this.readBytes / 2))
      return undefined
    const from = Math.max(buffered?.end ?? 0, next, state.start)
    const share = Math.floor((context.readAhead.bytesMax * budgetShare) / this.partitions())
    const bytes = Math.min(2 * Math.max(this.readBytes, maxBytes), readBytesMax, share)
    if (from >= until || bytes < maxBytes / 2) return undefined
    const reservation = context.readAhead.reserve(bytes + (buffered?.memoryBytes ?? 0), () => {
      if (this.reservation === reservation) this.drop()
    })
    if (reservation === undefined) return undefined
    this.reservation?.release()
    this.reservation = reservation
    this.readBytes = bytes
    this.buffer = buffered ?? new PrefetchBuffer(state)
    this.loading = this.load(this.buffer, { state, from, until, maxBytes: bytes })
      .catch((error: unknown) => context.onInternalError(error, 'replay'))
      .then(() => {
        this.loading = undefined
        if (this.reservation === reservation) reservation.resize(this.buffer?.memoryBytes ?? 0)
        else reservation.release()
      })
    return this.loading
  }

  /** Drops the batches that end at or before `offset`. */
  dropBefore(offset: number): void {
    this.buffer?.dropBefore(offset)
  }

  /** Frees the buffer. The memory of a read in flight counts until it completes. */
  drop(): void {
    if (this.loading === undefined) this.reservation?.release()
    this.reservation = undefined
    this.buffer = undefined
    this.readBytes = 0
    this.cursors.clear()
  }

  private async load(buffer: PrefetchBuffer, wanted: WantedRead): Promise<void> {
    const { cursors } = this
    const { plannedReads } = this.context.broker
    const options = { maxBytes: wanted.maxBytes, uncommitted: false, isCachedOnly: false, cursors }
    await yieldIfNeeded('background')
    if (this.buffer !== buffer || !buffer.isValid) return
    const plan = await runSliced(plannedReads.plan([wanted], options), 'background')
    await Promise.all(plannedReads.load(plan))
    await yieldIfNeeded('background')
    if (this.buffer === buffer) buffer.add(plan.reads[0] as PlannedRead)
  }
}
