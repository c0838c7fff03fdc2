// Reads ahead for all partitions that one connection replays. Small batches of many partitions are interleaved in the
// log, so reading each partition on its own takes one log read per batch. A scan instead merges the partitions by log
// position and reads the next few megabytes for all of them, whichever have credit at that moment.
//
//   log   a b c a c b a b c c a b│b a c a b c a c b a b c│a b …
//         └─────── scan 1 ───────┴─────── scan 2 ────────┘   starts when half of the buffered bytes are consumed
//
// A reader whose buffer is empty waits for the next scan, which keeps the partitions at one log position. It reads
// directly if that scan has nothing for it, or if the other readers stop consuming, so they cannot block it.
//
// Guarantees: memory comes from the read-ahead budget, and is freed when a reader is no longer used. Each reader gets
// its share of the scanned bytes (fair-shares.ts).

import { runSoon } from '../../../../loglets/ports/timers.ts'
import { runSliced, yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import type { BrokerCore } from '../../../core/api.ts'
import { FairShares } from '../../../core/engine/read/fair-shares.ts'
import type { PlannedRead } from '../../../core/engine/read/planned-read.ts'
import { type ReadPlan, visibleEnd, type WantedRead } from '../../../core/engine/read/read-plan.ts'
import type { IndexCursor } from '../../../core/state/index/index-cursor.ts'
import type { PartitionState } from '../../../core/state/topics/topics.ts'
import type { ReadContext } from '../../context.ts'
import { SequentialReader } from '../sequential-reader.ts'
import { ReplayReader, type Scanner, type ScanPart } from './replay-reader.ts'
import { RunPrefetcher } from './run-prefetcher.ts'

/** The batch bytes of one scan. A replay holds about two scans. */
const scanBytesMax = 4 << 20
/** With less memory than this, reads are direct. */
const scanBytesMin = 64 << 10
/** Readers stop waiting for the others if those consume less than `progressBytesMin` within `checkMs`. */
const progressBytesMin = 256 << 10
const checkMs = 200
/** Readers that are not used for this many checks are evicted. */
const checksPerEviction = 10
/** A scan is delayed while more readers keep arriving, in steps of `lingerMs`. */
const lingerMs = 5
const lingersMax = 20

type Context = Pick<ReadContext, 'readAhead' | 'onInternalError'> & {
  readonly broker: Pick<
    BrokerCore,
    'clock' | 'plannedReads' | 'read' | 'deliveredTopic' | 'uncachedAt'
  >
  readonly timers: Pick<ReadContext['timers'], 'after'>
}

interface Loading {
  readonly part: ScanPart
  readonly read: PlannedRead
}

export class Replay implements Scanner {
  readonly broker: Context['broker']
  readonly sortedReaders = new Set<ReplayReader>()
  private readonly context: Context
  private readonly partitions: () => number
  /** The readers that are behind. */
  private readonly readers = new Set<ReplayReader>()
  private readonly waiters = new Map<ReplayReader, PromiseWithResolvers<void>>()
  /** The readers whose part of the current scan is in flight. */
  private readonly loading = new Map<ReplayReader, Loading>()
  /** The index positions of the readers that are behind. */
  private readonly cursors = new Map<PartitionState, IndexCursor>()
  private readonly shares = new FairShares()
  private phase: 'idle' | 'planning' | 'loading' = 'idle'
  private bufferedBytes = 0
  /** The next scan starts when no more than this is buffered. */
  private lowBytes = 0
  private consumedBytes = 0
  /** True while the buffered batches are not being consumed. */
  private isStalled = false
  /** The number of partitions at the last scan. */
  private knownPartitions = 0
  private checks = 0
  private isChecking = false

  /** `partitions` returns the number of partitions that the connection reads. */
  constructor(context: Context, partitions: () => number) {
    this.context = context
    this.broker = context.broker
    this.partitions = partitions
  }

  /** A reader that starts at offset `next`. It MUST be ended. */
  open(state: PartitionState, next: number): ReplayReader {
    const { broker, readAhead } = this.context
    return new ReplayReader(this, state, next, new SequentialReader(broker, readAhead, state))
  }

  newPrefetcher(state: PartitionState): RunPrefetcher {
    return new RunPrefetcher(this.context, state, () => Math.max(1, this.partitions()))
  }

  get isMerging(): boolean {
    return this.partitions() > 1
  }

  /** True while scanned or sorted batches wait to be pushed. */
  get isActive(): boolean {
    return this.bufferedBytes > 0 || this.sortedReaders.size > 0
  }

  request(reader: ReplayReader): Promise<void> {
    this.readers.add(reader)
    this.scheduleCheck()
    const waiter = this.waiters.get(reader) ?? Promise.withResolvers()
    this.waiters.set(reader, waiter)
    this.scanIfLow()
    if (this.isStalled && !this.loading.has(reader)) this.release(reader)
    return waiter.promise
  }

  onBuffered(bytes: number): void {
    this.bufferedBytes += bytes
    this.context.readAhead.add(bytes)
    if (bytes >= 0) return
    this.consumedBytes -= bytes
    if (this.consumedBytes >= progressBytesMin) this.isStalled = false
    this.scanIfLow()
  }

  remove(reader: ReplayReader): void {
    this.readers.delete(reader)
    this.cursors.delete(reader.state)
    this.wake(reader)
  }

  private scanIfLow(): void {
    if (this.phase !== 'idle' || this.bufferedBytes > this.lowBytes || this.readers.size === 0)
      return
    this.phase = 'planning'
    this.isStalled = false
    void this.scan()
      .catch((error: unknown) => {
        this.context.onInternalError(error, 'replay')
        this.loading.clear()
        this.releaseWaiters()
      })
      .then(() => {
        this.phase = 'idle'
        this.lowBytes = this.bufferedBytes / 2
        if (this.waiters.size > 0) this.scanIfLow()
      })
  }

  private async scan(): Promise<void> {
    const { broker, readAhead } = this.context
    await this.linger()
    // Small batches take up to twice their size in memory, and half of the budget remains for other connections.
    const maxBytes = Math.min(scanBytesMax, Math.floor(readAhead.availableBytes / 4))
    if (maxBytes < scanBytesMin) return this.releaseWaiters()
    const waiting = [...this.waiters.keys()]
    const parts = [...this.readers].flatMap(reader => {
      const part = reader.nextPart()
      return part === undefined ? [] : [{ reader, part }]
    })
    readAhead.add(2 * maxBytes)
    try {
      const wanted = parts.map(({ part }) => part)
      const plan = await this.plan(wanted, maxBytes)
      this.phase = 'loading'
      parts.forEach(({ reader, part }, i) => {
        const read = plan.reads[i] as PlannedRead
        if (!this.readers.has(reader)) this.cursors.delete(part.state)
        // The plan gives some partitions one batch wherever it is.
        reader.isPastScan = read.size <= 1
        if (read.size > 0) this.loading.set(reader, { part, read })
      })
      for (const reader of waiting) {
        if (reader.isPastScan) reader.isReleased = true
        if (!this.loading.has(reader)) this.release(reader)
      }
      const chunks = broker.plannedReads.load(plan)
      const fill = (): Promise<void> => this.fillLoaded()
      await Promise.all([fill(), ...chunks.map(chunk => chunk.then(fill))])
    } finally {
      readAhead.add(-2 * maxBytes)
    }
  }

  private async plan(wanted: readonly WantedRead[], maxBytes: number): Promise<ReadPlan> {
    const { broker, cursors } = this
    const shares = this.shares.allocate(wanted, wanted, maxBytes)
    const options = { maxBytes, uncommitted: false, isCachedOnly: false, cursors, shares }
    const plan = await runSliced(broker.plannedReads.plan(wanted, options), 'background')
    this.shares.onPlan(plan)
    const served = plan.reads.map(({ bytes, next, size, state }) => {
      return { state, bytes, batches: size, hasMore: next < visibleEnd(state, false) }
    })
    this.shares.charge(served, maxBytes)
    return plan
  }

  /** Waits for the readers that start together. They arrive and first read over several event loop iterations. */
  private async linger(): Promise<void> {
    const arrivals = (): number => this.partitions() + this.readers.size
    await new Promise<void>(resolve => runSoon(this.broker.clock, resolve))
    const steps = this.knownPartitions < this.partitions() ? lingersMax : 0
    for (let i = 0, known = 0; i < steps && known < arrivals(); i++) {
      known = arrivals()
      await this.broker.clock.sleep(lingerMs)
    }
    this.knownPartitions = this.partitions()
  }

  /** A reader waits only for its own batches, so slow storage under one partition does not delay the others. */
  private async fillLoaded(): Promise<void> {
    for (const [reader, { part, read }] of this.loading) {
      if (read.isLoading) continue
      this.loading.delete(reader)
      part.fill(read)
      this.wake(reader)
      const wait = yieldIfNeeded('background')
      if (wait !== undefined) await wait
    }
  }

  private wake(reader: ReplayReader): void {
    this.waiters.get(reader)?.resolve()
    if (this.waiters.delete(reader)) reader.isUsed = true
  }

  /** Lets a reader read directly. */
  private release(reader: ReplayReader): void {
    reader.isReleased = true
    this.wake(reader)
  }

  private releaseWaiters(): void {
    for (const reader of this.waiters.keys()) if (!this.loading.has(reader)) this.release(reader)
  }

  private scheduleCheck(): void {
    if (this.isChecking || this.readers.size === 0) return
    this.isChecking = true
    this.context.timers.after(checkMs, () => {
      this.isChecking = false
      this.check()
      this.scheduleCheck()
    })
  }

  private check(): void {
    this.isStalled = this.phase !== 'planning' && this.consumedBytes < progressBytesMin
    this.consumedBytes = 0
    if (this.isStalled) this.releaseWaiters()
    if (++this.checks % checksPerEviction !== 0) return
    for (const reader of this.readers)
      if (reader.isUsed || this.waiters.has(reader)) reader.isUsed = false
      else reader.evict()
  }
}
