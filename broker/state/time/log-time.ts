// Log time: the median of the live sessions' stamps (architecture.md 5.1). Only a correction moves it back.
//
// After a correction, a session's stamps count again once its broker has reported its clock in the new epoch. Entries
// that were in flight therefore cannot bring the previous time back.

import type { Frame } from '../../../wire/frames/frame.ts'
import { noStamp, type Session, type Sessions } from '../sessions.ts'
import type { CorrectTime, ReportClock, UnverifiedDowntime } from './commands.ts'
import { isStep, type TimeCorrection, type TimeCorrections } from './corrections.ts'

/** A longer step forward is no downtime: the log began on a clock that was not set. */
const unsetClockMs = 3650 * 86_400_000
/** Two opposite steps that differ by less cancel each other. */
const undoMarginMs = 60_000

export class LogTime {
  /** Milliseconds since the epoch. */
  now = 0
  /** Set while only brokers with a doubted clock have written since this time. */
  doubtedAfter: number | undefined
  /** For brokers that start or become maintenance leader before its end. */
  unverified: UnverifiedDowntime | undefined
  readonly corrections: TimeCorrections
  private readonly sessions: Sessions

  constructor(sessions: Sessions, corrections: TimeCorrections) {
    this.sessions = sessions
    this.corrections = corrections
  }

  load(row: Frame): void {
    this.now = row.time as number
    this.doubtedAfter = row.doubtedAfter as number | undefined
    this.unverified = row.unverified as UnverifiedDowntime | undefined
    this.corrections.all = (row.corrections as TimeCorrection[] | undefined) ?? []
  }

  /** Its fields of the meta row. */
  toRow(): Frame {
    const { corrections, doubtedAfter, now: time, unverified } = this
    return {
      time,
      ...(doubtedAfter !== undefined && { doubtedAfter }),
      ...(unverified && { unverified }),
      ...(corrections.epoch > 0 && { corrections: corrections.all }),
    }
  }

  /** Called for each entry of the session, before its commands. */
  advance({ isDoubted, stamp }: Session): void {
    if (isDoubted) this.doubtedAfter ??= this.now
    else if (stamp !== noStamp) this.doubtedAfter = undefined
    this.now = Math.max(this.now, this.sessions.medianStamp() ?? 0)
  }

  /** `stamp` replaces the session's, even if it is lower. */
  report(
    session: Session,
    { epoch, doubtedAfter, unverified }: ReportClock,
    stamp = this.now,
  ): void {
    if (epoch !== this.corrections.epoch) return
    this.unverified = unverified ?? this.unverified
    this.sessions.setClock(session, stamp, doubtedAfter !== undefined)
    this.doubtedAfter = doubtedAfter === undefined ? undefined : this.earliest(doubtedAfter)
    if (this.doubtedAfter === this.now) this.tick()
  }

  /** Distinguishes later writes from earlier ones, although the median may stand still for a heartbeat. */
  tick(): void {
    this.now++
  }

  /** The command's epoch MUST be the current one. */
  correct({ time: to, doubtedAfter, unverified }: CorrectTime, lsn: number): TimeCorrection {
    const from = this.now
    const last = this.corrections.all.findLast(isStep)
    let after = to - from > unsetClockMs ? 0 : this.earliest(doubtedAfter)
    // A step back to a slow clock has given its time to all recent data.
    const undoesLast =
      last !== undefined && Math.abs(to - from + last.to - last.from) < undoMarginMs
    if (undoesLast && to > from) after = Math.min(after, last.to - 1)
    const correction = { lsn, from, to, after }
    this.unverified = unverified
    this.corrections.add(correction)
    if (isStep(correction)) this.now = to
    for (const session of this.sessions.live.values()) {
      this.sessions.setClock(session, noStamp, false)
    }
    return correction
  }

  private earliest(doubtedAfter = this.now): number {
    return Math.min(this.now, doubtedAfter, this.doubtedAfter ?? this.now)
  }
}
