// The contract's `RunReads` across the segments of the log, with LSNs as positions.

import {
  LogletClosedError,
  LogletLostError,
  type Lsn,
  lsn,
  type Runs,
  type SliceTable,
} from '../contract.ts'
import type { Allocate } from '../ports/ports.ts'
import { noRuns, routeRuns } from '../runs.ts'
import type { ChainView } from './chain-view.ts'

export class LogRunReads {
  private readonly view: Pick<ChainView, 'readerAt'>
  private readonly trimPoint: () => Lsn

  constructor(view: Pick<ChainView, 'readerAt'>, trimPoint: () => Lsn) {
    this.view = view
    this.trimPoint = trimPoint
  }

  /** The result is within the segment of `at`. */
  sortedEnd(at: Lsn): Lsn {
    return at < this.trimPoint() ? at : (this.view.readerAt(at)?.sortedEnd(at) ?? at)
  }

  isByBlock(at: Lsn): boolean {
    return this.view.readerAt(at)?.loglet?.runs?.isByBlock === true
  }

  /** It omits the slices of a loglet that is gone, since only `readSlices` follows a segment that has moved. */
  readRuns(slices: SliceTable, allocate?: Allocate): Promise<Runs> {
    const trimPoint = this.trimPoint()
    return routeRuns(slices, at => {
      const reader = at < trimPoint ? undefined : this.view.readerAt(lsn(at))
      if (reader === undefined) return { from: 0, to: Math.max(trimPoint, at + 1) }
      const { start, end = Infinity } = reader.segment
      const read = (part: SliceTable): Promise<Runs> =>
        reader.readRuns(part, allocate).catch((error: unknown) => {
          if (error instanceof LogletClosedError || error instanceof LogletLostError)
            return noRuns(part)
          throw error
        })
      return { from: Math.max(start, trimPoint), to: end, read }
    })
  }
}
