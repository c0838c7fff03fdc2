// Estimates the bytes below each log position, so that the cleaner can compare the log's size with its live bytes. It
// keeps marks whose spacing grows with the log. It is not part of the state hash, and apply does not depend on it.
//
//   marks   lsn 0 ------- lsn 812 ------- lsn 1650 ---      total
//           0 bytes       65 KiB          131 KiB           bytes of all entries ever applied

import { Knob } from '../../../../loglets/knob.ts'
import { partitionPoint } from '../../../../wire/binary-search.ts'
import { getU64, putU64 } from '../../../../wire/bytes/u64.ts'
import { viewOf } from '../../../../wire/bytes/view.ts'
import { markKey, prefixRange } from '../store/keys.ts'
import type { StateStore, StoreOp } from '../store/store.ts'

interface Mark {
  readonly lsn: number
  /** Bytes of all entries below. */
  readonly below: number
}

const markBytesMin = new Knob('meter.markBytes', 64 << 10)
/** The distance between marks is less than the log's size divided by this. */
const marksPerLog = 4096

export class LogMeter {
  /** Bytes of all entries ever applied. */
  total = 0
  /** The highest trim point that a broker has announced in the log. */
  trimPoint = 0
  /** The position of the last entry that may have deleted records, or -1. The log above it has no deleted ones. */
  deletedAt = -1
  /** The position after the last applied entry. */
  private end = 0
  private readonly store: StateStore
  private marks: Mark[] = []
  private unsaved: Mark[] = []
  private deletions: StoreOp[] = []

  constructor(store: StateStore) {
    this.store = store
  }

  /** `total` is the stored value. It is undefined for a state that predates the meter, and `live` is then used. */
  load(total: number | undefined, live: number): void {
    this.total = total ?? live
    if (total === undefined && live > 0) {
      this.marks = [{ lsn: 0, below: 0 }]
      this.unsaved = [...this.marks]
    }
    for (const [key, value] of this.store.range(prefixRange(11)))
      this.marks.push({ lsn: getU64(viewOf(key), 1), below: getU64(viewOf(value), 0) })
  }

  /** Adds the size of the entry at `lsn`. Positions must increase. */
  add(lsn: number, bytes: number): void {
    const last = this.marks.at(-1)
    const inLog = this.total - (this.marks[0]?.below ?? 0)
    // A large entry gets a mark of its own, or an estimate would spread its bytes over the small ones before it.
    const distance = Math.max(bytes, this.total - (last?.below ?? 0))
    if (
      last === undefined ||
      (markBytesMin.isReachedBy(distance) && distance >= inLog / marksPerLog)
    ) {
      const mark = { lsn, below: this.total }
      this.marks.push(mark)
      this.unsaved.push(mark)
    }
    this.total += bytes
    this.end = lsn + 1
  }

  /** Bytes of the entries below `lsn`, rounded down to the previous mark. */
  below(lsn: number): number {
    return this.marks[Math.max(0, this.lastMark(lsn))]?.below ?? 0
  }

  /** Like {@link below}, but interpolated linearly between marks. */
  estimateBelow(lsn: number): number {
    const at = this.lastMark(lsn)
    const from = this.marks[Math.max(0, at)]
    if (at < 0 || from === undefined) return from?.below ?? 0
    const to = this.marks[at + 1] ?? { lsn: this.end, below: this.total }
    const fraction = to.lsn <= from.lsn ? 0 : Math.min(1, (lsn - from.lsn) / (to.lsn - from.lsn))
    return Math.round(from.below + fraction * (to.below - from.below))
  }

  /** Drops the marks that only describe positions below `before`. */
  prune(before: number): void {
    this.trimPoint = Math.max(this.trimPoint, before)
    const kept = this.lastMark(before)
    if (kept <= 0) return
    const { lsn } = this.marks[kept] as Mark
    this.marks = this.marks.slice(kept)
    this.unsaved = this.unsaved.filter(mark => mark.lsn >= lsn)
    this.deletions.push({ type: 'deleteRange', low: markKey(0), high: markKey(lsn - 1) })
  }

  takeChanges(ops: StoreOp[]): void {
    for (const deletion of this.deletions) ops.push(deletion)
    this.deletions = []
    for (const { lsn, below } of this.unsaved) {
      const value = new Uint8Array(8)
      putU64(value, 0, below)
      ops.push({ type: 'put', key: markKey(lsn), value })
    }
    this.unsaved = []
  }

  /** Index of the last mark at or before the position; -1 when there is none. */
  private lastMark(lsn: number): number {
    return partitionPoint(this.marks, mark => mark.lsn <= lsn) - 1
  }
}
