// A state machine with a lease timer, on a clock that the test advances.

import { LeaseTimer, leaseCheckMs } from '../../../../broker/applications/leases/lease-timer.ts'
import {
  type LeaseCommand,
  type LeaseMachine,
  leaseState,
} from '../../../../broker/applications/leases/state/lease-machine.ts'
import { commandOf } from '../../../../broker/core/state/application.ts'
import type { Decision } from '../../../../broker/core/state/commands.ts'
import { TableWorld } from '../tables/table-world.ts'

export class TimedWorld {
  readonly state = new TableWorld()
  /** The timer's commands. */
  readonly proposed: LeaseCommand[] = []
  now = 0
  isLeader = true
  /** Runs between the timer's proposal and its apply. */
  inFlight: (command: LeaseCommand) => void = () => {}
  private timer = this.newTimer()

  get leases(): LeaseMachine {
    return this.state.machine.applications.machineOf(leaseState)
  }

  grant(id: string, ttlMs = 10_000, owner: string | null = null, token?: string): Decision {
    const command = { type: 'grantLease', id, ttlMs, owner, token: token ?? null } as const
    return this.state.run(commandOf(leaseState, command))
  }

  renew(id: string): void {
    this.state.lease({ type: 'renewLeases', ids: [id] })
  }

  /** Runs the job until the clock shows `time`. */
  async runUntil(time: number): Promise<void> {
    while (this.now < time) {
      this.now += leaseCheckMs
      await this.timer.check(new AbortController().signal)
    }
  }

  /** Runs the job until the lease ends. @returns the time of its end */
  async endOf(id: string): Promise<number> {
    while (this.leases.isLive(id) && this.now < 100_000) await this.runUntil(this.now + 1)
    return this.now
  }

  async restart(): Promise<void> {
    await this.state.restart()
    this.timer = this.newTimer()
  }

  private newTimer(): LeaseTimer {
    return new LeaseTimer({
      machine: this.leases,
      clock: { now: () => this.now, wall: () => Number.NaN, sleep: () => Promise.resolve() },
      isLeader: () => this.isLeader,
      propose: async command => {
        this.proposed.push(command)
        await Promise.resolve()
        this.inFlight(command)
        this.state.lease(command)
      },
    })
  }
}
