// Finds where the last N matching records of a partition start, in bounded steps. Windows of growing size move backward
// from the end, and each is scanned forward:
//
//   start         from     next        to                  end
//     |------------|-- window ----------|---- searched -----|
//
// With a key index, a window starts at the oldest candidate that is needed, however far back that is.

import { type ScanSources, type ScanTarget, scan } from './filter-scan.ts'
import { findCandidates } from './key-candidates.ts'

const firstWindowOffsets = 256
const windowOffsetsMax = 65_536
const windowCandidatesMax = 4096

export class LastMatches {
  /** The result. With fewer than N matches, it is the offset of the oldest match or loss, or else the end. */
  offset: number
  /** The offset from which it counts back. */
  readonly end: number
  private readonly sources: ScanSources
  private readonly target: ScanTarget
  private missing: number
  private windowOffsets = firstWindowOffsets
  /** Grows, because candidates may fail the other conditions of the filter. */
  private windowCandidates = 1
  private from: number
  private next: number
  private to: number
  private matches: number[] = []
  private firstLoss = Number.POSITIVE_INFINITY

  constructor(sources: ScanSources, target: ScanTarget, count: number, end: number) {
    this.sources = sources
    this.target = target
    this.missing = count
    this.end = end
    this.offset = end
    this.to = end
    this.from = end
    this.next = end
    this.endWindow()
  }

  get isDone(): boolean {
    return this.missing <= 0 || this.next >= this.to
  }

  /** MUST NOT be called once it is done. @returns the scanned bytes @throws the errors of {@link scan} */
  async step(scanBytesMax: number): Promise<number> {
    if (this.next === this.from) await this.fitWindow()
    const range = { from: this.next, to: this.to, maxBytes: scanBytesMax, scanBytesMax }
    const { parts, next, scannedBytes } = await scan(this.sources, this.target, range)
    for (const part of parts) {
      if (part.kind === 'matches')
        for (const record of part.records)
          this.matches.push(part.source.offset + record.offsetDelta)
      // Retention is the start of the history, not a gap in it.
      else if (part.gap !== 'trimmed') this.firstLoss = Math.min(this.firstLoss, part.offset)
    }
    this.next = next
    if (next >= this.to) this.endWindow()
    return scannedBytes
  }

  private async fitWindow(): Promise<void> {
    const { sources, target, to } = this
    const limit = Math.min(Math.max(this.missing, this.windowCandidates), windowCandidatesMax)
    const from = Math.min(target.state.start, this.from)
    const candidates = await findCandidates(sources, target, { from, to, limit, isBackward: true })
    if (candidates === undefined) return
    this.from = candidates.from
    this.next = candidates.from
    this.windowCandidates *= 2
  }

  private endWindow(): void {
    const { matches, missing } = this
    this.offset =
      matches[matches.length - missing] ?? Math.min(matches[0] ?? this.offset, this.firstLoss)
    this.missing -= matches.length
    this.matches = []
    this.to = this.from
    const { state } = this.target
    const from = this.sources.broker.shiftOffset(state, this.to, -this.windowOffsets)
    this.from = Math.max(state.start, from)
    this.next = this.from
    this.windowOffsets = Math.min(2 * this.windowOffsets, windowOffsetsMax)
  }
}
