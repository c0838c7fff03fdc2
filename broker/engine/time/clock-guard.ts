// Decides which time a broker uses, and when it doubts the system clock (docs/adr/0017-doubted-clocks.md).
//
// A starting broker takes the time from the running brokers, or else from the machine's uptime. After a reboot it has
// neither, and knows only the earliest possible time: log time. It then accepts a clock that a few days of downtime
// explain, and otherwise continues from log time until the clock is corrected or confirmed.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { formatIsoSeconds } from '../../../wire/text/iso-time.ts'
import type { ClockState } from '../../host/boot-clock.ts'
import type { Command, Decision } from '../../state/commands.ts'
import { longRunLevel } from '../../state/feature-level.ts'
import { noStamp, type Session } from '../../state/sessions.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import type { CorrectTime, Downtime, ReportClock } from '../../state/time/commands.ts'
import { clockLeadMsMax, type TimeCorrections } from '../../state/time/corrections.ts'
import { type ClockReading, lowerMedian, type PeerClock } from './peer-clock.ts'
import { WallClock } from './wall-clock.ts'

export interface ClockGuardOptions {
  readonly clock: Clock
  readonly machine: StateMachine
  readonly jumpMaxMs: number
  /** Undefined if other brokers share the log, and their clocks cannot be read. */
  readonly peers: (() => readonly PeerClock[]) | undefined
  readonly session: () => Session | undefined
  readonly propose: (command: Command) => Promise<Decision>
}

/** The time since a reboot, while nothing has confirmed it. */
interface Unverified {
  /** Log time at the reboot. */
  readonly since: number
  /** Added to the monotonic clock, it gives the time if there was no downtime. */
  readonly earliestOffset: number
  /** The monotonic time from which a trusted clock counts as verified. */
  readonly until: number
}

/** How often {@link ClockGuard.check} must be called. */
export const clockCheckMs = 1000
/** A long weekend. */
const downtimeMsMax = 4 * 86_400_000
/** Long enough for NTP or an operator to correct the clock after a reboot. */
const unverifiedMs = 3_600_000
/** Smaller differences from log time are clock skew. */
export const skewMsMax = 60_000
/** An idle log gets an entry this often, so that a reboot does not take idle time for downtime. */
export const idleStampMs = 6 * 3_600_000

export class ClockGuard {
  private readonly options: ClockGuardOptions
  private readonly wall: WallClock
  private unverified: Unverified | undefined
  /** Log time when this broker began to doubt its clock. */
  private doubtedAfter: number | undefined
  /** The epoch of the wall clock; undefined until {@link start}. */
  private epoch: number | undefined

  constructor(options: ClockGuardOptions) {
    this.options = options
    this.wall = new WallClock(options.clock, options.jumpMaxMs)
  }

  /** Sets the time after the replay. `saved` is from an earlier process since the machine's boot. */
  start(saved: ClockState | undefined): void {
    const { clock, machine } = this.options
    const { logTime } = machine
    this.epoch = this.corrections.epoch
    const known = (saved?.epoch ?? this.epoch) === this.epoch ? saved : undefined
    const running = lowerMedian(this.readings().map(({ time }) => time))
    const rebooted = { since: logTime, earliest: logTime, remainingMs: unverifiedMs }
    const isOver = known?.isTrusted === true && (known.unverified?.remainingMs ?? 0) <= 0
    const own = (known ?? running) === undefined ? rebooted : known?.unverified
    const logged = this.loggedPeriod(running ?? known?.time ?? clock.wall())
    if (logTime > 0) this.setUnverified(logged ?? (isOver ? undefined : own))
    this.wall.set(
      running ??
        known?.time ??
        lowerMedian(this.plausibleClocks()) ??
        Math.min(clock.wall(), logTime),
    )
  }

  get corrections(): Omit<TimeCorrections, 'add'> {
    return this.options.machine.time.corrections
  }

  /** The broker's own time, ms since the epoch. It follows the system clock unless that is doubted. */
  get time(): number {
    const { wall } = this
    const { clock, machine } = this.options
    let time = wall.now()
    // The other brokers have continued while this machine was suspended, or are too old to doubt their clocks.
    const isOvertaken = wall.distrusted && time < machine.logTime - clockLeadMsMax
    if (isOvertaken && (this.hasTrustedPeer || machine.level < longRunLevel)) {
      time = wall.set(Math.min(machine.logTime, Math.max(time, clock.wall())))
    }
    const isDoubted = wall.distrusted || this.isBehindLog(time)
    this.doubtedAfter = isDoubted ? (this.doubtedAfter ?? machine.logTime) : undefined
    return time
  }

  /** Log time, or the broker's time if that is ahead. Log time alone stops when there are no writes. */
  get now(): number {
    const { time } = this
    const { logTime } = this.options.machine
    return this.isBehindLog(time) ? this.wall.stamp(logTime) : Math.max(time, logTime)
  }

  /** Deadlines up to this time have passed. One fast clock among several moves it by `clockLeadMsMax` at most. */
  get expiryTime(): number {
    const { logTime, sessions } = this.options.machine
    const { time } = this
    if (this.isBehindLog(time)) return time
    const isShared = sessions.live.size > 1 && this.epoch !== undefined
    return Math.max(logTime, isShared ? Math.min(time, logTime + clockLeadMsMax) : time)
  }

  /** The best estimate of the clients' clocks: the system clock, unless other brokers show that it is wrong. */
  get clientTime(): number {
    const isWrong = this.doubtedAfter !== undefined && this.hasTrustedPeer
    return isWrong ? this.time : this.options.clock.wall()
  }

  /** Either log time or the system clock is wrong, so nothing may expire by log time. */
  get isLogAhead(): boolean {
    return this.isBehindLog(this.time)
  }

  /** Whether a correction may follow that changes the times which are taken now. */
  get isProvisional(): boolean {
    return (this.unverified ?? this.loggedPeriod(this.time)) !== undefined || this.isDoubted
  }

  /** The part of log time that may not have passed, and does not count toward the age of records. */
  get downtime(): Downtime | undefined {
    const { now, earliest, unverified } = this
    if (this.isLogAhead)
      return { after: Number.MAX_SAFE_INTEGER, ms: now - this.time + clockLeadMsMax }
    if (unverified === undefined || now - earliest <= this.options.jumpMaxMs) return undefined
    return { after: unverified.since, ms: Math.ceil(now - earliest) }
  }

  /** How much longer there is a {@link downtime}, at least. */
  get doubtMs(): number {
    return this.downtime === undefined ? 0 : Math.max(clockCheckMs, this.remainingMs)
  }

  /** For the other brokers. Undefined while this one does not know the time. */
  get reading(): ClockReading | undefined {
    const { isDoubted, time } = this
    if (this.isLogAhead || (isDoubted && this.unverified !== undefined)) return undefined
    return { time, epoch: this.corrections.epoch, isTrusted: !isDoubted }
  }

  /** For the next process. */
  get state(): ClockState {
    const { time, earliest, remainingMs, unverified } = this
    return {
      time,
      epoch: this.corrections.epoch,
      isTrusted: !this.isDoubted,
      ...(unverified && { unverified: { since: unverified.since, earliest, remainingMs } }),
    }
  }

  /** The timestamp for a new entry. */
  stamp(): number {
    return this.wall.stamp(this.now)
  }

  /** The commands that follow `open`. If the time is known again, they correct what was written in doubt. */
  openCommands(): readonly Command[] {
    const { level, logTime, time: log } = this.options.machine
    const { isDoubted, time } = this
    if (level < longRunLevel) return []
    const endsDoubt = !isDoubted || time - logTime > skewMsMax
    const isInDoubt = log.doubtedAfter !== undefined && this.epoch !== undefined
    if (isInDoubt && endsDoubt && this.options.peers !== undefined && !this.hasTrustedPeer) {
      return [{ type: 'correctTime', epoch: this.corrections.epoch, time, ...this.periodAt(time) }]
    }
    return isDoubted || this.corrections.epoch > 0 ? [this.report()] : []
  }

  /** Adopts a correction. It MUST be called after each entry, so that no stamp with the old time follows a report. */
  onApplied(): void {
    const { all, epoch } = this.corrections
    if (this.epoch === undefined || this.epoch === epoch) return
    this.epoch = epoch
    const { machine, session } = this.options
    // A correction that came with this broker's `open` has its time, and verifies nothing.
    if (session()?.id === epoch) return
    const time = this.wall.set(Math.max(machine.logTime, all.at(-1)?.to ?? 0))
    this.setUnverified(this.loggedPeriod(time))
    this.doubtedAfter = undefined
  }

  /** Follows a clock that was corrected after a reboot, and reports whether the clock is doubted. */
  async check(): Promise<void> {
    const { machine, propose, session } = this.options
    const wasSet = this.unverified !== undefined && (await this.verify(this.unverified))
    const own = session()
    if (own === undefined) return
    const isUnlogged = this.mustLogPeriod && this.loggedPeriod(this.time) === undefined
    const hasChanged =
      wasSet || isUnlogged || own.stamp === noStamp || own.isDoubted !== this.isReportedDoubt
    if (hasChanged && machine.level >= longRunLevel) await propose(this.report())
    else if (this.time - own.stamp > idleStampMs) await propose({ type: 'stamp' })
  }

  /**
   * Sets log time to the system clock, which must agree with the operator's `time`.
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
    const decision = await propose(this.correction(system))
    if (!decision.ok) throw new LogloomError(decision.code, decision.message)
    return { time: system, previous }
  }

  get isDoubted(): boolean {
    return this.isLogAhead || this.wall.distrusted
  }

  /** With a trusted peer, this broker's stamps are right although its system clock is wrong. */
  private get isReportedDoubt(): boolean {
    return this.isDoubted && !this.hasTrustedPeer
  }

  /** Whether another broker trusts its clock. */
  get hasTrustedPeer(): boolean {
    return this.readings().some(({ isTrusted }) => isTrusted)
  }

  private get earliest(): number {
    return this.options.clock.now() + (this.unverified?.earliestOffset ?? -Infinity)
  }

  private get remainingMs(): number {
    return Math.max(0, (this.unverified?.until ?? -Infinity) - this.options.clock.now())
  }

  private isBehindLog(time: number): boolean {
    return this.options.machine.logTime - time > skewMsMax && !this.hasTrustedPeer
  }

  private readings(): readonly ClockReading[] {
    const { epoch } = this.corrections
    const peers = this.options.peers?.() ?? []
    return peers.flatMap(({ broker }) => (broker?.epoch === epoch ? [broker] : []))
  }

  /** The nodes' system clocks that some downtime explains. */
  private plausibleClocks(): readonly number[] {
    const { clock, jumpMaxMs, peers } = this.options
    const { earliest, unverified } = this
    const latest = unverified ? earliest + Math.max(downtimeMsMax, jumpMaxMs) : Infinity
    const clocks = [clock.wall(), ...(peers?.() ?? []).map(({ system }) => system)]
    return clocks.filter(time => time >= earliest - skewMsMax && time <= latest)
  }

  /** @returns whether it has changed the time without a correction */
  private async verify(unverified: Unverified): Promise<boolean> {
    const { clock, jumpMaxMs, machine, peers, propose } = this.options
    const { time } = this
    const trusted = this.readings().flatMap(reading => (reading.isTrusted ? [reading.time] : []))
    const agreed = lowerMedian(this.isDoubted ? trusted : [...trusted, time])
    if (agreed !== undefined) {
      const differs = Math.abs(agreed - time) > Math.max(jumpMaxMs, skewMsMax)
      if (differs) this.wall.set(agreed)
      if (differs || this.remainingMs === 0) this.unverified = undefined
      return differs
    }
    const corrected = clock.wall()
    const agreeing = this.plausibleClocks().filter(each => Math.abs(each - corrected) <= skewMsMax)
    if (peers === undefined || 2 * agreeing.length <= machine.sessions.live.size) return false
    this.unverified = { ...unverified, until: clock.now() + unverifiedMs }
    if (machine.level < longRunLevel) this.wall.set(corrected)
    else await propose({ ...this.correction(corrected), ...this.periodAt(corrected) })
    return false
  }

  /** Whether other processes need to know that the time is unverified. */
  private get mustLogPeriod(): boolean {
    if (this.remainingMs === 0 || this.isDoubted) return false
    return this.downtime !== undefined || (this.options.peers?.().length ?? 0) > 0
  }

  private setUnverified(period: ClockState['unverified']): void {
    const now = this.options.clock.now()
    this.unverified = period && {
      since: period.since,
      earliestOffset: period.earliest - now,
      until: now + period.remainingMs,
    }
  }

  /** The unverified period that a broker has recorded in the log, unless it is over at `time`. */
  private loggedPeriod(time: number): ClockState['unverified'] {
    const { now, unverified } = this.options.machine.time
    if (unverified === undefined || Math.max(time, now) >= unverified.until) return undefined
    const { after: since, ms, until } = unverified
    return {
      since,
      earliest: Math.max(since, now - ms),
      remainingMs: Math.min(until - time, unverifiedMs),
    }
  }

  /** This broker's unverified period, for the log. */
  private periodAt(time: number): Pick<CorrectTime, 'unverified'> {
    if (this.unverified === undefined) return {}
    const [ms, until] = [Math.ceil(time - this.earliest), Math.ceil(time + this.remainingMs)]
    return { unverified: { after: this.unverified.since, ms, until } }
  }

  private report(): ReportClock {
    const { epoch } = this.corrections
    const period = this.mustLogPeriod && this.periodAt(this.time)
    return {
      type: 'reportClock',
      epoch,
      ...period,
      ...(this.isReportedDoubt && this.doubtedPeriod()),
    }
  }

  private correction(time: number): CorrectTime {
    const { epoch } = this.corrections
    return { type: 'correctTime', epoch, time: Math.floor(time), ...this.doubtedPeriod() }
  }

  private doubtedPeriod(): { readonly doubtedAfter: number } {
    const { logTime } = this.options.machine
    return { doubtedAfter: this.unverified?.since ?? this.doubtedAfter ?? logTime }
  }
}
