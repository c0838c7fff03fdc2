// What the other brokers' clocks show. The nodes of a cluster exchange them. Brokers that share only a log report in it
// how far their system clocks are from log time.
//
// A majority is one of the members, up or not. A node that is alone cannot append, but what it proposes commits as soon
// as a quorum returns.

import { majority } from '../../../../loglets/majority.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import type { Session } from '../../state/sessions.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import type { MemberClocks, PeerClockSource } from './peer-clock.ts'

export interface OtherClocksOptions {
  readonly clock: Clock
  readonly machine: StateMachine
  readonly isShared: boolean
  /** It is undefined outside a cluster. */
  readonly source: PeerClockSource | undefined
  /** Returns this broker's session. */
  readonly session: () => Session | undefined
}

export class OtherClocks {
  private readonly options: OtherClocksOptions
  private readonly toleranceMs: number
  private ignoredStamp = Infinity
  /** The number of members when their majority overruled this node's clock; 0 unless it is still wrong. */
  private overruledAmong = 0

  constructor(options: OtherClocksOptions, toleranceMs: number) {
    this.options = options
    this.toleranceMs = toleranceMs
  }

  /** The sessions of killed brokers stay for a while, so only later stamps show that a broker is running. */
  ignoreStamps(): void {
    this.ignoredStamp = Math.max(0, ...this.sessions.map(({ stamp }) => stamp))
  }

  /** It is undefined outside a cluster. */
  get members(): MemberClocks | undefined {
    const { clock, source } = this.options
    if (source === undefined) return undefined
    if (source.memberClocks !== undefined) return source.memberClocks()
    const clocks = [clock.wall(), ...source.peerClocks().flatMap(({ system }) => system ?? [])]
    return { clocks, total: clocks.length }
  }

  /** The times of the cluster's brokers that trust their system clocks. */
  get brokerTimes(): readonly number[] {
    const { machine, source } = this.options
    const { epoch } = machine.time.corrections
    return (source?.peerClocks() ?? []).flatMap(({ broker }) =>
      broker?.epoch === epoch && broker.isTrusted ? [broker.time] : [],
    )
  }

  get hasTrusted(): boolean {
    if (this.options.source !== undefined) return this.brokerTimes.length > 0
    return this.sessions.some(
      ({ clockOffsetMs, isDoubted, stamp }) =>
        clockOffsetMs === undefined && !isDoubted && stamp > this.ignoredStamp,
    )
  }

  /** The latest time that a majority's system clocks have reached. It is infinite if this node decides alone. */
  get majorityTime(): number {
    const { clocks = [], total = 0 } = this.members ?? {}
    if (total <= 1) return Infinity
    return clocks.toSorted((a, b) => b - a)[majority(total) - 1] ?? -Infinity
  }

  /** Whether the system clocks of a majority show `time`. The nodes need not run a broker. */
  agreeWith(time: number): boolean {
    const { clocks = [], total = 0 } = this.members ?? {}
    const agreeing = clocks.filter(each => Math.abs(each - time) <= this.toleranceMs)
    return agreeing.length >= majority(total)
  }

  /**
   * Brokers with `storage` leave the cluster when they stop, which must not turn a clock that they have overruled into
   * a majority. Call it regularly, with the broker's time while its system clock differs from that.
   */
  trackOverruling(time: number | undefined): void {
    const { total = 0 } = this.members ?? {}
    if (time === undefined) this.overruledAmong = 0
    else if (this.agreeWith(time)) this.overruledAmong = total
  }

  /** Whether the system clocks of a majority show `system`, which is this node's, instead of `time`. */
  isMajority(system: number, time: number): boolean {
    const { machine, isShared } = this.options
    const { clocks, total } = this.members ?? this.sessionClocks(system, time)
    const agreeing = clocks.filter(
      each => Math.abs(each - system) < Math.min(this.toleranceMs, Math.abs(each - time)),
    )
    const sessions = isShared ? machine.sessions.live.size : 0
    return agreeing.length >= majority(Math.max(total, sessions, this.overruledAmong))
  }

  private sessionClocks(system: number, time: number): MemberClocks {
    const clocks = [system, ...this.sessions.map(({ clockOffsetMs = 0 }) => time + clockOffsetMs)]
    return { clocks, total: clocks.length }
  }

  private get sessions(): readonly Session[] {
    const { machine, isShared, session } = this.options
    const own = session()
    return isShared ? [...machine.sessions.live.values()].filter(each => each !== own) : []
  }
}
