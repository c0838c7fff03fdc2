// Ends the leases that have not been renewed for their TTL.
//
// Every broker times each lease on its monotonic clock, from when it applied the last renewal, which is after the
// holder sent it. Only the maintenance leader proposes the end, and apply ignores that if a renewal came first.
//
// A holder cannot renew while the log or this broker is stalled, while the log rejects writes, or while it fails over
// from a lost maintenance leader. After such an interruption a lease gets a whole TTL again, but only once per renewal:
// a broker that is always slow must still end leases.

import type { Clock } from '../../../loglets/ports/ports.ts'
import {
  type Lease,
  type LeaseCommand,
  type LeaseMachine,
  leasesPerCommandMax,
} from './state/lease-machine.ts'

export interface LeaseTimerOptions {
  readonly machine: LeaseMachine
  readonly clock: Clock
  readonly isLeader: () => boolean
  readonly propose: (command: LeaseCommand) => Promise<unknown>
}

interface Timer {
  readonly ttlMs: number
  readonly renewals: number
  /** Monotonic time. */
  dueAt: number
  isRestarted: boolean
}

/** How often `check` must be called while there are leases. */
export const leaseCheckMs = 200
/** A longer delay of the event loop or of an append is a stall. */
const stallMs = 1000
/** A write that changes nothing. */
const probe: LeaseCommand = { type: 'renewLeases', ids: [] }

export class LeaseTimer {
  private readonly options: LeaseTimerOptions
  private readonly timers = new Map<string, Timer>()
  private isLoaded = false
  /** Whether the last proposal failed, as it does on a full disk. */
  private hasFailed = false
  /** When this broker was last seen running as the maintenance leader. */
  private activeAt = Number.NEGATIVE_INFINITY
  /** When the last interruption ended. */
  private resumedAt = Number.NEGATIVE_INFINITY

  constructor(options: LeaseTimerOptions) {
    this.options = options
    options.machine.onRenew((id, lease) => this.start(id, lease))
    options.machine.onEnd(id => this.timers.delete(id))
  }

  get isEmpty(): boolean {
    return this.timers.size === 0
  }

  /** Ends all overdue leases. It writes to the log only if there are any, or if its last write failed. */
  async check(signal: AbortSignal): Promise<void> {
    const { isLeader } = this.options
    if (!this.isLoaded) await this.load()
    if (!isLeader()) {
      this.activeAt = Number.NEGATIVE_INFINITY
      return
    }
    if (this.hasFailed) {
      await this.propose(probe)
      this.resumedAt = this.options.clock.now()
    }
    while (!signal.aborted && this.overdue().length > 0) {
      // Only an append reveals a stalled log, and it lets the renewals that were waiting for the log go first.
      await this.propose(probe)
      const leases = this.overdue()
      if (leases.length === 0 || !isLeader()) return
      await this.propose({ type: 'expireLeases', leases })
    }
  }

  private async propose(command: LeaseCommand): Promise<void> {
    this.hasFailed = true
    await this.options.propose(command)
    this.hasFailed = false
  }

  private start(id: string, { ttlMs, renewals }: Lease): void {
    const now = this.options.clock.now()
    // A leader without leases need not check, so that time was no interruption.
    if (this.isEmpty && this.activeAt > Number.NEGATIVE_INFINITY) this.activeAt = now
    const dueAt = now + ttlMs
    this.timers.set(id, { ttlMs, renewals, dueAt, isRestarted: false })
  }

  private async load(): Promise<void> {
    const { machine, clock } = this.options
    for (let page = machine.list(); page.length > 0; page = machine.list(page.at(-1)?.[0])) {
      for (const [id, lease] of page) this.start(id, lease)
      await clock.sleep(0)
    }
    this.isLoaded = true
  }

  /** Up to one command's worth of overdue leases, each with its count of renewals. */
  private overdue(): [string, number][] {
    const now = this.options.clock.now()
    if (now - this.activeAt > leaseCheckMs + stallMs) this.resumedAt = now
    this.activeAt = now
    const leases: [string, number][] = []
    for (const [id, timer] of this.timers) {
      if (timer.dueAt > now) continue
      if (!timer.isRestarted && this.resumedAt + timer.ttlMs > now) {
        timer.dueAt = this.resumedAt + timer.ttlMs
        timer.isRestarted = true
      } else if (leases.push([id, timer.renewals]) === leasesPerCommandMax) break
    }
    return leases
  }
}
