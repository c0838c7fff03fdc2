// A broker's time, and the commands that make log time follow the system clock
// (docs/internals/adr/0017-doubted-clocks.md).
//
//   time         new schedules: the system clock, unless the other nodes overrule it
//   now          new timestamps and TTLs: the same, but never before log time
//   expiryTime   what has expired for a read: the same, but one fast clock in a cluster moves it only a little
//   clientTime   tokens, which other programs check by their own clocks
//   wait         what has expired, but is not deleted or delivered yet
//
// docs/internals/design/clock.md has worked examples.
//
// The getters have no effects. Only `start`, `stamp`, `onApplied` and `check` change the state.

import type { Clock } from '../../../../loglets/ports/ports.ts'
import { assert } from '../../../../wire/assert.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { formatIsoSeconds } from '../../../../wire/text/iso-time.ts'
import type { ClockState, ClockStore } from '../../host/boot-clock.ts'
import type { Command, Decision } from '../../state/commands.ts'
import { noStamp } from '../../state/sessions.ts'
import {
  type ClockWait,
  deletionWaitMs,
  findWait,
  isProvisional,
  scheduleWaitMs,
} from '../../state/time/clock-wait.ts'
import type {
  CorrectTime,
  Jump,
  ReportClock,
  UnverifiedDowntime,
} from '../../state/time/commands.ts'
import { clockLeadMsMax, type TimeCorrections } from '../../state/time/corrections.ts'
import { type ClockStatus, following, nextClockStatus } from './clock-status.ts'
import { OtherClocks, type OtherClocksOptions } from './other-clocks.ts'
import { type ClockReading, lowerMedian } from './peer-clock.ts'
import { WallClock } from './wall-clock.ts'

export interface ClockGuardOptions extends OtherClocksOptions {
  readonly clock: Clock
  readonly store: ClockStore | undefined
  readonly jumpMaxMs: number
  /** The time of the past moment that a read-only broker serves. */
  readonly frozenAt?: number | undefined
  readonly propose: (command: Command) => Promise<Decision>
}

/** How often {@link ClockGuard.check} must be called. */
export const clockCheckMs = 1000
/** Smaller differences from log time are clock skew. */
export const skewMsMax = 60_000
/** An idle log gets an entry this often, so that a broker without a directory takes little idle time for downtime. */
export const idleStampMs = 6 * 3_600_000

export class ClockGuard {
  /** A larger difference between two times is a jump. */
  readonly toleranceMs: number
  private readonly options: ClockGuardOptions
  private readonly wall: WallClock
  private readonly others: OtherClocks
  private lastStatus = following
  /** The epoch of the wall clock. It stays undefined on a read-only broker, which uses the system clock. */
  private epoch: number | undefined
  /** The machine has rebooted, and its clock has not agreed with log time since. */
  private isRebooted = false
  /** When the previous process was last running, until this one has reported it. */
  private stoppedAt: number | undefined
  private checking: Promise<void> | undefined

  constructor(options: ClockGuardOptions) {
    this.options = options
    this.toleranceMs = Math.max(options.jumpMaxMs, 2 * clockLeadMsMax)
    this.wall = new WallClock(options.clock, this.toleranceMs)
    this.others = new OtherClocks(options, this.toleranceMs)
  }

  /** Continues from the latest time that is known to have passed. `saved` is from an earlier process. */
  start(saved: ClockState | undefined): void {
    const { clock, machine } = this.options
    const { logTime } = machine
    const system = Math.floor(clock.wall())
    this.epoch = this.corrections.epoch
    this.others.ignoreStamps()
    const own = (saved?.epoch ?? this.epoch) === this.epoch ? saved : undefined
    const running = lowerMedian(this.others.brokerTimes)
    const known = running ?? (logTime === 0 ? system : Math.max(logTime, own?.time ?? 0))
    this.isRebooted = logTime > 0 && running === undefined && (own?.isRebooted ?? own === undefined)
    const wasWaiting = running === undefined && machine.time.wait.kind !== 'none'
    this.stoppedAt = wasWaiting ? own?.savedAt : undefined
    this.setTime(known)
    this.lastStatus = { kind: 'undecided', after: machine.time.doubtedAfter ?? this.writtenUntil }
  }

  get status(): ClockStatus {
    const { clock } = this.options
    const disagrees = this.epoch !== undefined && this.wall.distrusted
    return nextClockStatus(
      this.lastStatus,
      disagrees && {
        logTime: this.writtenUntil,
        hasMajority: this.others.isMajority(clock.wall(), this.time),
        hasTrustedPeer: this.hasTrustedPeer,
      },
    )
  }

  get corrections(): Omit<TimeCorrections, 'add'> {
    return this.options.machine.time.corrections
  }

  get time(): number {
    return this.epoch === undefined ? Math.floor(this.options.clock.wall()) : this.wall.now()
  }

  get now(): number {
    const { time } = this
    const { logTime } = this.options.machine
    return logTime - time > skewMsMax ? this.wall.stampAt(logTime) : Math.max(time, logTime)
  }

  get expiryTime(): number {
    const { logTime, sessions } = this.options.machine
    const { time } = this
    if (this.isLogAhead) return Math.min(time, Math.floor(this.clientTime))
    const isShared = sessions.live.size > 1 && this.epoch !== undefined
    return Math.max(logTime, isShared ? Math.min(time, logTime + clockLeadMsMax) : time)
  }

  /** The time at which rows and streams count as expired. Unlike locks and timeouts, it stands still in the past. */
  get ttlTime(): number {
    return this.options.frozenAt ?? this.expiryTime
  }

  get clientTime(): number {
    return this.status.kind === 'overruled' ? this.time : this.options.clock.wall()
  }

  /** The wait of deletion by age. */
  get wait(): ClockWait {
    return findWait(this.options.machine.time.history, this.expiryTime)
  }

  /** The wait of the schedules from before a jump. */
  get scheduleWait(): ClockWait {
    return findWait(this.options.machine.time.history, this.expiryTime, scheduleWaitMs)
  }

  /** Either log time or the system clock is wrong, so nothing may expire by log time. */
  get isLogAhead(): boolean {
    const { clock, machine } = this.options
    if (machine.logTime - clock.wall() <= skewMsMax) return false
    const isBehind = this.status !== following || machine.logTime - this.time > skewMsMax
    return isBehind && !this.hasTrustedPeer
  }

  get isDoubted(): boolean {
    return this.status !== following || this.isLogAhead
  }

  /** Whether another broker trusts its clock, or the clocks of a majority overrule this one. */
  get hasTrustedPeer(): boolean {
    return this.others.hasTrusted || (this.wall.distrusted && this.others.agreeWith(this.time))
  }

  /** Whether a correction may follow that changes the times which are taken now. */
  get isProvisional(): boolean {
    return this.isDoubted || isProvisional(this.options.machine.time.history, this.now)
  }

  /** The part of log time that may not have passed. It does not count toward the age of records until `until`. */
  get downtime(): UnverifiedDowntime | undefined {
    const { now, wait } = this
    const jump = wait.kind === 'ahead' ? wait : undefined
    if (this.isLogAhead) {
      const ms = now - this.expiryTime + clockLeadMsMax + (jump?.ms ?? 0)
      return { after: Number.MAX_SAFE_INTEGER, ms, until: now + clockCheckMs }
    }
    if (jump) return { after: jump.resumedAt - 1, ms: jump.ms, until: jump.since + deletionWaitMs }
    // Only releases before 0.17.0 have reported it.
    const old = this.options.machine.time.unverified
    return old !== undefined && now < old.until && old.ms > this.toleranceMs ? old : undefined
  }

  /** How much longer there is a {@link downtime}, at least. */
  get doubtMs(): number {
    const { downtime } = this
    return downtime === undefined ? 0 : Math.max(clockCheckMs, downtime.until - this.now)
  }

  /** This broker's time for the other brokers, unless it doubts its clock. */
  get reading(): ClockReading | undefined {
    return this.isDoubted ? undefined : this.state
  }

  /** This broker's time for the next process. */
  get state(): ClockState & ClockReading {
    return { time: this.time, epoch: this.corrections.epoch, isTrusted: !this.isDoubted }
  }

  /** Returns the timestamp for a new entry. */
  stamp(): number {
    this.lastStatus = this.status
    return this.wall.stamp(this.options.machine.logTime)
  }

  /** Returns the commands that follow `open`. */
  openCommands(): readonly Command[] {
    const report = this.report()
    if (this.isRebooted) return [{ ...report, isBoot: true }]
    if (this.stoppedAt !== undefined) return [{ ...report, stoppedAt: this.stoppedAt }]
    return this.status !== following || report.epoch > 0 ? [report] : []
  }

  /** Adopts a correction. It MUST be called after each entry, so that no stamp with the old time follows a report. */
  onApplied(): void {
    const { all, epoch } = this.corrections
    if (this.epoch === undefined || this.epoch === epoch) return
    this.epoch = epoch
    this.setTime(Math.max(this.options.machine.logTime, all.at(-1)?.to ?? 0))
    this.others.ignoreStamps()
    this.lastStatus = following
  }

  /** Makes log time follow a jump, and reports the clock to the other brokers. Concurrent calls share the work. */
  check(): Promise<void> {
    this.checking ??= this.runCheck().finally(() => {
      this.checking = undefined
    })
    return this.checking
  }

  /**
   * Sets log time to the system clock, which must agree with the operator's `time`, and ends the wait.
   * @returns the new and the previous log time
   * @throws INVALID_REQUEST, CONFLICT, or as `Broker.propose`
   */
  async confirm(time: number): Promise<{ readonly time: number; readonly previous: number }> {
    const { clock, propose } = this.options
    const system = Math.floor(clock.wall())
    if (Math.abs(system - time) > skewMsMax) {
      throw new LogloomError(
        'INVALID_REQUEST',
        `the broker's clock shows ${formatIsoSeconds(system)}, and the client's differs by ${time - system} ms: ` +
          `the limit is ${skewMsMax}`,
        { field: 'time', limit: skewMsMax, actual: Math.abs(time - system) },
        { hint: 'correct the wrong clock first' },
      )
    }
    const previous = this.now
    // A jump that is in flight would conflict with this correction.
    await this.check()
    const correction = this.correction({ isConfirmed: true })
    const decision = await propose(correction)
    if (!decision.ok) throw new LogloomError(decision.code, decision.message)
    return { time: correction.time, previous }
  }

  /** Log time, or nearly the present on an idle log. Later entries have a later time. */
  private get writtenUntil(): number {
    const { isShared, machine } = this.options
    return isShared ? machine.logTime : Math.max(machine.logTime, this.time - clockCheckMs)
  }

  private async runCheck(): Promise<void> {
    const { propose, session } = this.options
    this.limitSteps()
    this.wall.advance()
    this.others.trackOverruling(this.wall.distrusted ? this.time : undefined)
    this.lastStatus = this.status
    const hasJumped = this.lastStatus.kind === 'jumped'
    if (hasJumped) await this.repeatVote()
    const hasAdopted = this.adoptOthersTime()
    if (session() === undefined) return
    this.stoppedAt = undefined
    // It is rejected only if another broker has corrected the time first.
    if (hasJumped && this.status.kind === 'jumped') await propose(this.correction({}))
    if (this.status === following) this.isRebooted = false
    const [own, report] = [session(), this.report()]
    if (own === undefined) return
    const hasChanged =
      hasAdopted ||
      own.stamp === noStamp ||
      own.isDoubted !== (report.doubtedAfter !== undefined) ||
      Math.abs((own.clockOffsetMs ?? 0) - (report.offsetMs ?? 0)) > this.toleranceMs / 2
    if (hasChanged) await propose(report)
    else if (this.time - own.stamp > idleStampMs) await propose({ type: 'stamp' })
  }

  /**
   * Reads the members' clocks again, once the log accepts entries. A proposal cannot be withdrawn, so one from an
   * outage could commit after the clocks were corrected. Old readings could also outvote a jump that the others have
   * just made.
   */
  private async repeatVote(): Promise<void> {
    const { propose, session, source } = this.options
    if (source === undefined) return
    if (session() !== undefined && (this.others.members?.total ?? 0) > 1)
      await propose({ type: 'stamp' })
    await source.refreshClocks()
  }

  private limitSteps(): void {
    this.wall.limit(this.others.majorityTime + clockLeadMsMax)
  }

  private setTime(time: number): void {
    this.limitSteps()
    this.wall.set(time)
  }

  /** The others may have continued while this machine was suspended. @returns whether the time has changed */
  private adoptOthersTime(): boolean {
    const { time } = this
    const isFollowing = this.status === following
    const times = [...this.others.brokerTimes, ...(isFollowing ? [time] : [])]
    const agreed = Math.max(this.options.machine.logTime, lowerMedian(times) ?? time)
    if (Math.abs(agreed - time) <= (isFollowing ? this.toleranceMs : clockLeadMsMax)) return false
    this.setTime(agreed)
    return true
  }

  private report(): ReportClock {
    const { clock, source } = this.options
    const { status } = this
    const { epoch } = this.corrections
    // A read-only broker does not start its guard.
    const adopted = this.epoch ?? epoch
    assert(epoch === adopted, 'a broker adopts a correction before it reports its clock', epoch)
    if (status.kind === 'following') return { type: 'reportClock', epoch }
    return {
      type: 'reportClock',
      epoch,
      ...(status.kind !== 'overruled' && { doubtedAfter: status.after }),
      ...(source === undefined && { offsetMs: Math.floor(clock.wall()) - this.time }),
    }
  }

  private correction(flags: Pick<Jump, 'isConfirmed'>): CorrectTime {
    const { clock, store } = this.options
    const { status, toleranceMs } = this
    const time = Math.floor(clock.wall())
    // Unlike the monotonic clock, the uptime counts the time for which the machine was suspended.
    const wasSuspended = Math.abs((store?.load()?.time ?? -Infinity) - time) <= toleranceMs
    const jump = { toleranceMs, isDowntime: this.isRebooted || wasSuspended, ...flags }
    return {
      type: 'correctTime',
      epoch: this.corrections.epoch,
      time,
      ...(status.kind !== 'following' && { doubtedAfter: status.after }),
      jump,
    }
  }
}
