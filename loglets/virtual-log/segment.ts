// One segment and the loglet that serves it. The only file that converts between LSNs and positions:
//
//   lsn        start ............ end
//   position   0 ................ end - start        lsn = start + position
//
// Entries that the loglet holds past the chain's `end` are zombies and are never returned.

import { type Hole, type LsnRange, lostEndOf, type Segment } from '../chain.ts'
import {
  type Entry,
  type GapKind,
  type LogItem,
  type Loglet,
  type Lsn,
  lsn,
  type Position,
  position,
  type Runs,
  type SliceResult,
  type SliceTable,
} from '../contract.ts'
import { followTail } from '../follow-tail.ts'
import type { Allocate } from '../ports/ports.ts'
import { readEntries } from '../read-entries.ts'
import { noRuns, sliceField, sliceFields, toInnerSlices } from '../runs.ts'
import { readMarkedSlices } from './filler-marker.ts'

/** An entry or a gap, in LSN space. */
export type LsnItem =
  | { readonly kind: 'entry'; readonly lsn: Lsn; readonly bytes: Uint8Array }
  | {
      readonly kind: 'gap'
      readonly gap: GapKind
      readonly from: Lsn
      readonly to: Lsn
      /** The gap is recorded in the chain, so every reader sees it, whatever the loglets contain. */
      readonly isAgreed?: true
      /** The gap is an accepted loss: see the fields of `Segment` with these names. */
      readonly accepted?: 'missing' | 'discarded'
    }

/** A piece of one entry: `length` bytes from byte `start` of the entry at `lsn`. */
export interface LsnSlice {
  readonly lsn: Lsn
  readonly start: number
  readonly length: number
}

export interface LsnTail {
  readonly tail: Lsn
  readonly sealed: boolean
}

/** The loglet of one segment; `loglet` is undefined when its store is lost. */
export class SegmentReader {
  readonly id: string
  readonly loglet: Loglet | undefined
  /** The segment in the current chain; replaced when the chain changes. */
  segment: Segment
  private readonly fillerMarker: Buffer | undefined

  constructor(segment: Segment, loglet: Loglet | undefined) {
    this.id = segment.id
    this.segment = segment
    this.loglet = loglet
    const { fillerMarker } = segment
    this.fillerMarker = fillerMarker === undefined ? undefined : Buffer.from(fillerMarker, 'hex')
  }

  toLsn(at: Position): Lsn {
    return lsn(this.segment.start + at)
  }

  /** Clamped to the segment. */
  toPosition(at: Lsn): Position {
    return position(Math.max(0, Math.min(at, this.segment.end ?? at) - this.segment.start))
  }

  async append(loglet: Loglet, entry: Entry): Promise<Lsn> {
    return this.toLsn(await loglet.append(entry))
  }

  async checkTail(loglet: Loglet, signal?: AbortSignal): Promise<LsnTail> {
    const { tail, sealed } = await loglet.checkTail(signal)
    return { tail: this.toLsn(tail), sealed }
  }

  /** A `beyond` below the segment's start counts as the start, since everything below it is committed. */
  async waitTail(loglet: Loglet, beyond: Lsn, signal?: AbortSignal): Promise<LsnTail> {
    const local = position(Math.max(0, beyond - this.segment.start))
    const { tail, sealed } = await loglet.waitTail(local, signal)
    return { tail: this.toLsn(tail), sealed }
  }

  /** Resolves when the loglet is known to be sealed. */
  followTail(
    loglet: Loglet,
    known: Lsn,
    listener: (tail: Lsn) => void,
    signal: AbortSignal,
  ): Promise<unknown> {
    return followTail(loglet, this.toPosition(known), tail => listener(this.toLsn(tail)), signal)
  }

  /** See the contract's `peekHead`. Only for an open segment, where the chain records no gap. */
  peekHead(at: Lsn): Uint8Array | 'filler' | undefined {
    const { loglet, segment } = this
    if (at < segment.start || segment.end !== undefined || gapAt(segment, at) !== undefined)
      return undefined
    return loglet?.peekHead?.(position(at - segment.start), 0)
  }

  /**
   * Items of `[from, min(to, end))`; `from` must be in the segment. A lost range is returned as one gap, even past
   * `to`, so that all readers see the same gap. With a `headOffset`, entries may be cut after their heads.
   */
  async readNext(
    from: Lsn,
    to: Lsn,
    maxBytes: number,
    signal?: AbortSignal,
    headOffset?: number,
  ): Promise<readonly LsnItem[]> {
    const { loglet, segment } = this
    const limit = lsn(Math.min(to, segment.end ?? to))
    if (limit <= from) return []
    const trimmedTo = segment.isTrimmed === true ? limit : (segment.trimmedTo ?? from)
    if (from < trimmedTo)
      return [{ kind: 'gap', gap: 'trimmed', from, to: lsn(Math.min(limit, trimmedTo)) }]
    const loss = nextAcceptedLoss(segment, from)
    if (loss !== undefined && from >= loss.from) {
      const accepted = loss === segment.discarded ? 'discarded' : 'missing'
      return [{ kind: 'gap', gap: 'lost', from, to: loss.to, isAgreed: true, accepted }]
    }
    if (loss !== undefined && limit > loss.from)
      return this.readNext(from, loss.from, maxBytes, signal, headOffset)
    if (loglet === undefined) return [{ kind: 'gap', gap: 'lost', from, to: limit }]
    const lost = lostEndOf(segment)
    if (lost !== undefined && from >= lost.from)
      return [{ kind: 'gap', gap: 'lost', from, to: lost.to, isAgreed: true }]
    if (lost !== undefined && limit > lost.from)
      return this.readNext(from, lost.from, maxBytes, signal, headOffset)
    const items = await readEntries(
      loglet,
      this.toPosition(from),
      this.toPosition(limit),
      maxBytes,
      headOffset,
      signal,
    )
    const converted = items.map(item => this.convert(item))
    if ((segment.holes ?? this.fillerMarker) === undefined) return converted
    return restoreGaps(converted, segment.holes, this.fillerMarker)
  }

  /** The slices must be in the segment. */
  async readSlices(
    slices: readonly LsnSlice[],
    signal?: AbortSignal,
  ): Promise<readonly SliceResult[]> {
    const { loglet, segment } = this
    if (segment.isTrimmed === true) return slices.map(() => ({ gap: 'trimmed' }))
    if (loglet === undefined)
      return slices.map(() => ({ gap: 'lost', detail: `segment ${segment.index} is lost` }))
    const read = (requested: readonly LsnSlice[]): Promise<readonly SliceResult[]> => {
      const local = requested.map(s => ({
        position: position(s.lsn - segment.start),
        start: s.start,
        length: s.length,
      }))
      if (this.fillerMarker === undefined) return loglet.readSlices(local, signal)
      return readMarkedSlices(loglet, this.fillerMarker, local, signal)
    }
    const { holes, trimmedTo, missing, discarded } = segment
    if ((holes ?? trimmedTo ?? missing ?? discarded) === undefined) return read(slices)
    const gaps = slices.map(s => gapAt(segment, s.lsn))
    const results = await read(slices.filter((_, i) => gaps[i] === undefined))
    let next = 0
    return gaps.map(gap => (gap === undefined ? (results[next++] as SliceResult) : { gap }))
  }

  /** See the contract's `RunReads`. `at` must be in the segment. */
  sortedEnd(at: Lsn): Lsn {
    const end = this.loglet?.runs?.sortedEnd(this.toPosition(at))
    return end === undefined ? at : lsn(Math.min(this.toLsn(end), this.segment.end ?? Infinity))
  }

  /** See the contract's `RunReads`. The slices must be in the segment. */
  async readRuns(slices: SliceTable, allocate?: Allocate): Promise<Runs> {
    const { loglet, segment } = this
    if (loglet?.runs === undefined || segment.isTrimmed === true) return noRuns(slices)
    const { start: first, holes, trimmedTo, missing, discarded } = segment
    const inner = first === 0 ? slices : toInnerSlices(slices, at => at - first)
    const runs = await loglet.runs.readRuns(inner, undefined, allocate)
    if ((holes ?? trimmedTo ?? missing ?? discarded) === undefined) return runs
    const offsets = runs.offsets.map((offset, i) => {
      const at = lsn(slices[i * sliceFields + sliceField.position] as number)
      return gapAt(segment, at) === undefined ? offset : -1
    })
    return { bytes: runs.bytes, offsets }
  }

  private convert(item: LogItem): LsnItem {
    if (item.kind === 'entry')
      return { kind: 'entry', lsn: this.toLsn(item.position), bytes: item.bytes }
    const { gap, from, to } = item
    return { kind: 'gap', gap, from: this.toLsn(from), to: this.toLsn(to) }
  }
}

/** The gap that the chain records at a position, if any. */
function gapAt(segment: Segment, at: Lsn): GapKind | undefined {
  const { holes, trimmedTo } = segment
  if (trimmedTo !== undefined && at < trimmedTo) return 'trimmed'
  if (at >= (nextAcceptedLoss(segment, at)?.from ?? Infinity)) return 'lost'
  return holeAt(holes, at)?.gap
}

/** The first one that ends after `at`. */
function nextAcceptedLoss({ missing, discarded }: Segment, at: Lsn): LsnRange | undefined {
  return missing?.find(({ to }) => to > at) ?? discarded
}

function holeAt(holes: readonly Hole[] | undefined, at: Lsn): Hole | undefined {
  return holes?.find(hole => hole.from <= at && at < hole.to)
}

/** Turns the placeholders and filler markers of a copied segment back into gaps. */
function restoreGaps(
  items: readonly LsnItem[],
  holes: readonly Hole[] | undefined,
  fillerMarker: Buffer | undefined,
): readonly LsnItem[] {
  const findGap = (at: Lsn, bytes: Uint8Array): GapKind | undefined =>
    fillerMarker?.equals(bytes) === true ? 'filler' : holeAt(holes, at)?.gap
  const result: LsnItem[] = []
  for (const item of items) {
    const gap = item.kind === 'entry' ? findGap(item.lsn, item.bytes) : undefined
    if (item.kind === 'gap' || gap === undefined) {
      result.push(item)
      continue
    }
    const previous = result.at(-1)
    const to = lsn(item.lsn + 1)
    if (previous?.kind === 'gap' && previous.gap === gap && previous.to === item.lsn)
      result[result.length - 1] = { ...previous, to }
    else result.push({ kind: 'gap', gap, from: item.lsn, to })
  }
  return result
}
