// The identity of a log, and its recent timelines (docs/internals/design/recovery.md).
//
//   lsn        0          40          70
//   original   |--- a ----|---- b ---------------|--- c ---->
//   its copy   |--- a ----|---- b ----|--- d ---->
//
// Each broker session starts a timeline with a random id. A log cannot continue from an older copy without a new
// session, so two logs are equal up to the point where either leaves their last common timeline: 70 in the example.
// That holds even if no broker knows that it runs on a copy. The idea is that of Kafka's leader epochs (KIP-101).

import { Knob } from '../../../../loglets/knob.ts'
import { packFrame } from '../../../../wire/frames/frame.ts'
import { historyKey } from '../store/keys.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import { unpackTrusted } from '../trusted-frame.ts'
import type { BeginTimeline, Recovery, RecoveryCause } from './commands.ts'

export interface Timeline {
  readonly id: number
  /** The LSN at which it began. After a loss, that is the first lost position. */
  readonly start: number
  readonly cause?: RecoveryCause
}

/** A range of the log that apply has skipped. */
export interface Loss {
  readonly from: number
  /** An `unreadable` range may be followed by entries whose brokers could still read it. */
  readonly kind: 'power-cut' | 'promotion' | 'discarded' | 'unreadable'
}

type HistoryRow = {
  logId: number
  timelines: Timeline[]
  copies: BeginTimeline['copies']
  losses: Loss[]
  needsRecovery: boolean
  recoveredAt: number
  lostSegment?: Recovery['lostSegment']
}

const timelinesMax = new Knob('history.timelines', 1000)
const copiesMax = 256

export class History {
  private readonly row: HistoryRow
  private isDirty = false

  constructor(store: StateStore) {
    const stored = store.get(historyKey)
    this.row =
      stored === undefined
        ? { logId: 0, timelines: [], copies: [], losses: [], needsRecovery: false, recoveredAt: -1 }
        : (unpackTrusted(stored) as HistoryRow)
  }

  /** False until the first timeline, which the first session of release 0.16.0 or later begins. */
  get hasBegun(): boolean {
    return this.row.timelines.length > 0
  }

  /** The id of the first timeline. Copies and mirrors keep it. */
  get logId(): number {
    return this.row.logId
  }

  /** Oldest first. */
  get timelines(): readonly Timeline[] {
    return this.row.timelines
  }

  /** The losses whose offsets jump when the next session opens. No session is live until then. */
  get pendingLosses(): readonly Loss[] {
    return this.row.losses
  }

  /** Whether a loss has not fenced its clients yet. */
  get needsRecovery(): boolean {
    return this.row.needsRecovery
  }

  /** The LSN at which clients were last fenced after a loss or on a copy; -1 if they never were. */
  get recoveredAt(): number {
    return this.row.recoveredAt
  }

  /** A random number for the last recovery, if there was one. A snapshot is restored into a log with a new id. */
  findRecoveryId(hasRestores: boolean): number | undefined {
    const last = this.timelines.findLast(({ cause }) => cause === 'loss' || cause === 'copy')
    return last?.id ?? (hasRestores && this.hasBegun ? this.logId : undefined)
  }

  /** Whether a broker has run on this copy before. */
  hasCopy(copyId: string): boolean {
    return this.row.copies.some(([, id]) => id === copyId)
  }

  addLoss(loss: Loss): void {
    this.row.losses.push(loss)
    this.row.needsRecovery = true
    this.isDirty = true
  }

  /** Whether the entry is in the last segment that a recovery has found missing. */
  isLost(lsn: number): boolean {
    const [from, to] = this.row.lostSegment ?? [0, 0]
    return lsn >= from && lsn < to
  }

  markRecovered(lsn: number, lostSegment: Recovery['lostSegment']): void {
    if (lostSegment !== undefined) this.row.lostSegment = lostSegment
    this.row.needsRecovery = false
    this.row.recoveredAt = lsn
    this.isDirty = true
  }

  /** Ends the current timeline, and clears the pending losses. */
  begin(timeline: Timeline, copies: BeginTimeline['copies']): void {
    const { row } = this
    if (!this.hasBegun) row.logId = timeline.id
    if (timelinesMax.isReachedBy(row.timelines.length)) row.timelines.shift()
    row.timelines.push(timeline)
    const others = row.copies.filter(([store]) => !copies.some(([each]) => each === store))
    row.copies = [...others, ...copies].slice(-copiesMax)
    row.losses = []
    this.isDirty = true
  }

  takeChanges(ops: StoreOp[]): void {
    if (this.isDirty) ops.push({ type: 'put', key: historyKey, value: packFrame(this.row) })
    this.isDirty = false
  }
}
