// Iterates over live batches in log order (architecture.md 5.2 "Cleaning"): for each window of `BatchLocations`, the
// index entries in its offset ranges that still point into it.
//
// Batches are written only at the tail, so the lowest live location rises until a restore indexes dead ones again. A
// new search therefore scans only the windows that have died since the last one.

import type { Clock } from '../../../../loglets/ports/ports.ts'
import { scanLimits, TimeSlicer } from '../../../../wire/async/time-slice.ts'
import {
  type BatchLocation,
  compareLocations,
  type LocationWindow,
  type LogLocation,
} from '../../state/index/location-window.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import type { IndexEntry, PartitionState } from '../../state/topics/topics.ts'

export interface LiveBatch extends BatchLocation {
  readonly entry: IndexEntry
}

interface Scan {
  readonly slicer: TimeSlicer
  readonly signal: AbortSignal | undefined
  /** No batch below this base offset is live. It skips trimmed ranges without reading the index. */
  readonly firstBases: Map<PartitionState, number>
}

/** The scan cost of reading an index block; see `scanLimits`. */
const blockScanCost = 50

export class LiveBatches {
  private readonly machine: StateMachine
  private readonly clock: Clock
  /** No batch below this location is live. */
  private lowestFound: LogLocation | LiveBatch = { lsn: 0, start: 0 }

  constructor(machine: StateMachine, clock: Clock) {
    this.machine = machine
    this.clock = clock
  }

  /** Returns the batch at this location, if it is still live. */
  confirm(location: BatchLocation): LiveBatch | undefined {
    const { topics } = this.machine
    const partition = topics.partition(location.topicId, location.partition)
    const entry = partition === undefined ? undefined : topics.at(partition, location.base)
    return entry !== undefined && compareLocations(entry, location) === 0
      ? { ...location, entry }
      : undefined
  }

  /**
   * Live batches from `from` up to position `before`, which must not be above `locationsCompleteBelow`. A batch may
   * die before it is yielded.
   */
  async *from(from: LogLocation, before: number, signal?: AbortSignal): AsyncGenerator<LiveBatch> {
    const slicer = new TimeSlicer(this.clock, scanLimits)
    const scan: Scan = { slicer, signal, firstBases: new Map() }
    for (let at = from; at.lsn < before; ) {
      const window = this.machine.topics.locations.windowAt(at)
      if (window === undefined) return
      const next = { lsn: window.last.lsn, start: window.last.start + 1 }
      const end = next.lsn < before ? next : { lsn: before, start: 0 }
      const byLsn = await this.inWindow(window, at, end, scan)
      for (const lsn of Float64Array.from(byLsn.keys()).sort())
        for (const batch of (byLsn.get(lsn) as LiveBatch[]).sort(compareLocations)) {
          yield batch
          if (slicer.step()) await slicer.next(signal)
        }
      at = next
    }
  }

  /** The first batch of {@link from}. It takes one lookup if `from` is an earlier result that is still live. */
  async first(
    from: LogLocation | LiveBatch,
    before: number,
    signal?: AbortSignal,
  ): Promise<LiveBatch | undefined> {
    if ('entry' in from && this.confirm(from) !== undefined) return from
    for await (const batch of this.from(from, before, signal)) return batch
    return undefined
  }

  /** Whether there is a live batch at or after the position. */
  async hasAny(from: number): Promise<boolean> {
    const before = this.machine.locationsCompleteBelow
    return (await this.first({ lsn: from, start: 0 }, before)) !== undefined
  }

  /** Live batches below `before`, oldest first. */
  below(before: number, signal?: AbortSignal): AsyncGenerator<LiveBatch> {
    return this.from(this.lowestKnown, before, signal)
  }

  /** The last result of {@link lowest}. */
  get lowestSeen(): number {
    return this.lowestKnown.lsn
  }

  /** Returns a position below which no batch is live, or will be without a restore. */
  async lowest(signal?: AbortSignal): Promise<number> {
    const before = this.machine.locationsCompleteBelow
    const { locations } = this.machine.topics
    const { revivals } = locations
    const lowest = (await this.first(this.lowestKnown, before, signal)) ?? { lsn: before, start: 0 }
    if (revivals === locations.revivals && compareLocations(lowest, this.lowestKnown) >= 0)
      this.lowestFound = lowest
    return this.lowestKnown.lsn
  }

  private get lowestKnown(): LogLocation | LiveBatch {
    const lsn = this.machine.topics.locations.takeRevivedFrom()
    if (lsn <= this.lowestFound.lsn) this.lowestFound = { lsn, start: 0 }
    return this.lowestFound
  }

  /** The window's live batches in `[from, to)`, by position. */
  private async inWindow(
    window: LocationWindow,
    from: LogLocation,
    to: LogLocation,
    { firstBases, signal, slicer }: Scan,
  ): Promise<Map<number, LiveBatch[]>> {
    const { topics } = this.machine
    const byLsn = new Map<number, LiveBatch[]>()
    for (const range of window.ranges()) {
      const { topicId, partition } = range
      const state = topics.partition(topicId, partition)
      const isTrimmed = state === undefined || range.to <= (firstBases.get(state) ?? 0)
      if (slicer.step(isTrimmed ? 1 : blockScanCost)) await slicer.next(signal)
      if (isTrimmed) continue
      if (!firstBases.has(state))
        firstBases.set(state, topics.floor(state, state.start)?.base ?? state.start)
      for (const entry of topics.entriesFrom(state, range.from)) {
        const { base, length, lsn, start } = entry
        if (base >= range.to) break
        const isInside = compareLocations(entry, from) >= 0 && compareLocations(entry, to) < 0
        if (isInside && base >= range.from && length > 0) {
          const batch = { lsn, start, topicId, partition, base, entry }
          if (byLsn.get(lsn)?.push(batch) === undefined) byLsn.set(lsn, [batch])
        }
        if (slicer.step()) await slicer.next(signal)
      }
    }
    return byLsn
  }
}
