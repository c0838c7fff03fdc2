// Log time: the median of the live sessions' stamps (architecture.md 5.1). Only a correction moves it back.
//
// After a correction, a session's stamps count again once its broker has reported its clock in the new epoch. Entries
// that were in flight therefore cannot bring the previous time back.

import type { Frame } from '../../../../wire/frames/frame.ts'
import type { CommandType } from '../commands.ts'
import { noStamp, type Session, type Sessions } from '../sessions.ts'
import {
  applyClockEvent,
  type ClockEvent,
  type ClockHistory,
  type ClockWait,
  findWait,
  noHistory,
} from './clock-wait.ts'
import type { CorrectTime, Jump, ReportClock, UnverifiedDowntime } from './commands.ts'
import { isStep, type TimeCorrection, type TimeCorrections, type TimeMove } from './corrections.ts'

/** A longer step forward is no downtime: the log began on a clock that was not set. */
const unsetClockMs = 3650 * 86_400_000
/** No log is older than 2020, so a later clock was set. */
const unsetClockBefore = 1_577_836_800_000
/** Two opposite steps that differ by less cancel each other. */
const undoMarginMs = 60_000

const deletionsByAge: ReadonlySet<CommandType> = new Set([
  'retain',
  'sweepGroups',
  'sweepShareGroups',
  'sweepGroupStatus',
])

export class LogTime {
  /** Milliseconds since the epoch. */
  now = 0
  /** Set while only brokers with a doubted clock have written since this time. */
  doubtedAfter: number | undefined
  history = noHistory
  /** Before release 0.17.0, this takes the place of `history`. */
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
    this.history = (row.clockHistory as ClockHistory | undefined) ?? noHistory
    this.corrections.all = (row.corrections as TimeCorrection[] | undefined) ?? []
  }

  /** Its fields of the meta row. */
  toRow(): Frame {
    const { corrections, doubtedAfter, now: time, unverified } = this
    return {
      time,
      ...(doubtedAfter !== undefined && { doubtedAfter }),
      ...(unverified && { unverified }),
      ...(this.history !== noHistory && { clockHistory: this.history }),
      ...(corrections.epoch > 0 && { corrections: corrections.all }),
    }
  }

  get wait(): ClockWait {
    return findWait(this.history, this.now)
  }

  /** Whether the command deletes by age, and its broker proposed it before it knew of a jump. */
  isStaleDeletion(type: CommandType, session: number): boolean {
    if (!deletionsByAge.has(type)) return false
    return this.sessions.live.get(session)?.stamp === noStamp && this.wait.kind === 'ahead'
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
    { epoch, doubtedAfter, isBoot, offsetMs, stoppedAt = Infinity, unverified }: ReportClock,
    stamp = this.now,
  ): void {
    if (epoch !== this.corrections.epoch) return
    this.unverified = unverified ?? this.unverified
    this.sessions.setClock(session, stamp, doubtedAfter !== undefined, offsetMs)
    const from = Math.max(this.now, stoppedAt)
    if (from < stamp) this.transition({ type: 'stop', from, to: stamp })
    if (isBoot) this.transition({ type: 'boot', lsn: session.id, time: Math.max(this.now, stamp) })
    this.doubtedAfter = doubtedAfter === undefined ? undefined : this.earliest(doubtedAfter)
    if (this.doubtedAfter === this.now) this.tick()
  }

  /** Distinguishes later writes from earlier ones, although the median may stand still for a heartbeat. */
  tick(): void {
    this.now++
  }

  /** The command's epoch MUST be the current one. */
  correct({ time: to, doubtedAfter, jump, unverified }: CorrectTime, lsn: number): TimeCorrection {
    // The only broker also knows for how long the log was idle.
    const isKnown = jump !== undefined && this.sessions.live.size === 1
    const after = isKnown
      ? Math.min(this.now, doubtedAfter ?? this.now)
      : this.earliest(doubtedAfter)
    const step = { lsn, from: this.now, to, after }
    const correction = jump === undefined ? this.stepWithoutWait(step) : this.jump(step, jump)
    this.unverified = unverified
    this.corrections.add(correction)
    if (isStep(correction)) this.now = to
    for (const session of this.sessions.live.values()) {
      this.sessions.setClock(session, noStamp, false)
    }
    return correction
  }

  private jump(step: TimeCorrection, jump: Jump): TimeCorrection {
    const { from, to } = step
    const after = from < unsetClockBefore && to - from > unsetClockMs ? 0 : step.after
    const moves = isStep(step) ? this.transition({ type: 'jump', ...jump, ...step, after }) : []
    if (jump.isConfirmed) this.transition({ type: 'confirm' })
    this.doubtedAfter = undefined
    // A step back has given its own time to the later times in memory.
    const undone = this.corrections.all.filter(({ lsn }) => lsn >= (moves[0]?.lsn ?? Infinity))
    const movedAfter = [
      ...moves.map(({ time }) => time - 1),
      ...undone.map(({ ceiling = from }) => ceiling - 1),
    ]
    return { ...step, after: Math.min(after, ...movedAfter), moves, ceiling: to }
  }

  /** Before release 0.17.0, only a confirmation or a reboot corrects log time. */
  private stepWithoutWait(step: TimeCorrection): TimeCorrection {
    const { from, to } = step
    const last = this.corrections.all.findLast(isStep)
    const after = to - from > unsetClockMs ? 0 : step.after
    // A step back to a slow clock has given its time to all recent data.
    const undoesLast =
      last !== undefined && Math.abs(to - from + last.to - last.from) < undoMarginMs
    return { ...step, after: undoesLast && to > from ? Math.min(after, last.to - 1) : after }
  }

  private transition(event: ClockEvent): readonly TimeMove[] {
    const { history, moves } = applyClockEvent(this.history, event)
    this.history = history
    return moves
  }

  private earliest(doubtedAfter = this.now): number {
    return Math.min(this.now, doubtedAfter, this.doubtedAfter ?? this.now)
  }
}
