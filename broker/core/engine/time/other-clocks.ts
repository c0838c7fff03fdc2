// What the other brokers' clocks show. The nodes of a cluster exchange them. Brokers that share only a log report in it
// how far their system clocks are from log time.

import type { Session } from '../../state/sessions.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import type { PeerClockSource } from './peer-clock.ts'

export interface OtherClocksOptions {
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

  constructor(options: OtherClocksOptions, toleranceMs: number) {
    this.options = options
    this.toleranceMs = toleranceMs
  }

  /** The sessions of killed brokers stay for a while, so only later stamps show that a broker is running. */
  ignoreStamps(): void {
    this.ignoredStamp = Math.max(0, ...this.sessions.map(({ stamp }) => stamp))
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

  /** Whether most system clocks, including this one, show `system` instead of `time`. */
  isMajority(system: number, time: number): boolean {
    const { machine, isShared, source } = this.options
    const clocks =
      source?.peerClocks().map(peer => peer.system) ??
      this.sessions.map(({ clockOffsetMs = 0 }) => time + clockOffsetMs)
    const agreeing = clocks.filter(
      each => Math.abs(each - system) < Math.min(this.toleranceMs, Math.abs(each - time)),
    )
    const voters = Math.max(clocks.length + 1, isShared ? machine.sessions.live.size : 0)
    return 2 * (agreeing.length + 1) > voters
  }

  private get sessions(): readonly Session[] {
    const { machine, isShared, session } = this.options
    const own = session()
    return isShared ? [...machine.sessions.live.values()].filter(each => each !== own) : []
  }
}
