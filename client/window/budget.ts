// Keeps a transaction of `aggregate` within the limits of a commit.
//
// The size of the state is estimated as it changes. What the application's functions write is unknown, so the amount of
// work per transaction adapts as well: it shrinks whenever a commit turns out to be too large.

import { tableLimits } from '../../wire/tables.ts'

/** Adding a record or closing a window is one unit of work. A result or a skipped record adds this many. */
export const outputWork = 3
const workMax = 32_768
/** The first results should not wait for a large transaction. */
const firstWork = 256

/** Leaves room for a wrong estimate, and for the application's rows. */
const pagesMax = 300
const changedBytesMax = 512 << 10
const loadedBytesMax = 16 << 20
/** Pages get a new base while the commit stays below these. */
const compactionRowsMax = 600
const compactionShare = 0.9

/** What one attempt at a transaction has used. */
export class Budget {
  workLeft: number
  pages = 0
  /** An estimate of the rows' size. */
  changedBytes = 0
  /** The size of the changed pages, which stay in memory until the commit. */
  loadedBytes = 0
  writtenRows = 0
  writtenBytes = 0

  constructor(work: number) {
    this.workLeft = work
  }

  get isSpent(): boolean {
    return (
      this.workLeft <= 0 ||
      this.pages >= pagesMax ||
      this.changedBytes >= changedBytesMax ||
      this.loadedBytes >= loadedBytesMax
    )
  }

  /** Whether the commit has room for more than the rows that it must write. */
  hasRoomFor(bytes: number): boolean {
    return (
      this.writtenRows < compactionRowsMax &&
      this.writtenBytes + bytes <= compactionShare * tableLimits.tableBatchBytesMax
    )
  }
}

/** The work of the next transaction. It grows quickly at first, and slowly once it has been too large. */
export class WorkLimit {
  #work = firstWork
  #growth = 4

  next(): Budget {
    return new Budget(this.#work)
  }

  onCommitted({ workLeft }: Budget): void {
    if (workLeft <= 0) this.#work = Math.min(workMax, this.#work * this.#growth)
  }

  /** @returns false if the transaction had only one record or window */
  shrink({ workLeft }: Budget): boolean {
    if (this.#work <= 1) return false
    this.#work = Math.max(1, Math.min(this.#work, this.#work - workLeft) / 2)
    this.#growth = 1.02
    return true
  }
}
