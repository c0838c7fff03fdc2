// Finds and empties sealed segments with little live data, anywhere in the log. Prefix trimming is not enough for
// tiered storage: it may hold months of records, which should not be read back just to free a later segment.
//
//   |--full--|--full--|--3 % live--|--full--|--dead--|    the third segment's live batches move to the tail;
//   |--full--|--full--|------------|--full--|--------|    both then read as trimmed, and their storage is freed
//
// A sealed segment's live data only shrinks, unless a restore indexes its batches again.

import type { Segment } from '../../../../loglets/chain.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import { TimeSlicer } from '../../../../wire/async/time-slice.ts'
import type { LiveBatches } from '../../engine/read/live-batches.ts'
import type { LogLocation } from '../../state/index/location-window.ts'
import type { StateMachine } from '../../state/state-machine.ts'

export interface SparseSegmentsOptions {
  readonly machine: StateMachine
  readonly liveBatches: LiveBatches
  readonly clock: Clock
  /** Size of the entries in a segment. */
  readonly bytesOf: (segment: Segment) => number
  /** Relocates the live batches in `[from, to)` to the tail. */
  readonly relocateRange: (from: number, to: number, signal: AbortSignal) => Promise<void>
}

export class SparseSegments {
  private readonly options: SparseSegmentsOptions
  /** Per segment id, a location below which the segment has no live batches. */
  private firstLive = new Map<string, LogLocation>()
  /** `BatchLocations.revivals` as of `firstLive`. */
  private revivals = 0
  /** The last segment whose live bytes were counted. */
  private lastMeasured = -1

  constructor(options: SparseSegmentsOptions) {
    this.options = options
  }

  /**
   * Returns a segment that is dead, or whose live bytes are less than `fraction` of its size. Each call checks all
   * segments for the first condition, and one segment, round robin, for the second.
   * A dead segment that `mustStay` is skipped.
   */
  async find(
    segments: readonly Segment[],
    fraction: number,
    signal: AbortSignal,
    mustStay?: (segment: Segment) => boolean,
  ): Promise<Segment | undefined> {
    const ids = new Set(segments.map(({ id }) => id))
    for (const id of this.firstLive.keys()) if (!ids.has(id)) this.firstLive.delete(id)
    const slicer = new TimeSlicer(this.options.clock)
    for (const segment of segments) {
      if ((await this.isDead(segment, signal)) && !mustStay?.(segment)) return segment
      if (slicer.isOver) await slicer.next(signal)
    }
    const next = segments.find(({ index }) => index > this.lastMeasured) ?? segments[0]
    if (next === undefined) return undefined
    this.lastMeasured = next.index
    return (await this.isSparse(next, fraction, signal)) ? next : undefined
  }

  /** Whether the segment has no live batches. */
  async isDead(segment: Segment, signal: AbortSignal): Promise<boolean> {
    const { liveBatches, machine } = this.options
    const end = this.endOf(segment)
    if (end === undefined) return false
    const { revivals } = machine.topics.locations
    if (revivals !== this.revivals) this.firstLive.clear()
    this.revivals = revivals
    const from = this.firstLive.get(segment.id) ?? { lsn: segment.start, start: 0 }
    const first = await liveBatches.first(from, end, signal)
    this.firstLive.set(segment.id, first ?? { lsn: end, start: 0 })
    return first === undefined
  }

  /** Whether live batches make up less than `fraction` of the segment. */
  async isSparse(segment: Segment, fraction: number, signal: AbortSignal): Promise<boolean> {
    const { bytesOf, liveBatches } = this.options
    const end = this.endOf(segment)
    if (end === undefined) return false
    const threshold = bytesOf(segment) * fraction
    let live = 0
    for await (const { entry } of liveBatches.from({ lsn: segment.start, start: 0 }, end, signal)) {
      live += entry.length
      if (live >= threshold) return false
    }
    return true
  }

  /** Relocates the segment's live batches to the tail. @returns whether the segment is now dead */
  async empty(segment: Segment, signal: AbortSignal): Promise<boolean> {
    const end = this.endOf(segment)
    if (end === undefined) return false
    await this.options.relocateRange(segment.start, end, signal)
    return this.isDead(segment, signal)
  }

  /** Undefined if the segment is open, or the location index does not have all its batches yet. */
  private endOf({ end }: Segment): number | undefined {
    return end === undefined || end > this.options.machine.locationsCompleteBelow ? undefined : end
  }
}
