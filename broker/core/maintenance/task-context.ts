import type { Command, Decision } from '../state/commands.ts'
import type { StateMachine } from '../state/state-machine.ts'
import type { Downtime } from '../state/time/commands.ts'

/**
 * What a maintenance task needs. Tasks only propose: apply rechecks against log time, so all brokers decide the same.
 */
export interface TaskContext {
  readonly machine: StateMachine
  /** Log time, or the wall clock if it is trusted and ahead, ms. Log time alone stops when there are no writes. */
  readonly now: () => number
  /** Set while a part of log time may not have passed. */
  readonly downtime?: () => Downtime | undefined
  /** True on the broker with the oldest session, which runs the cluster-wide tasks. */
  readonly isLeader: () => boolean
  readonly propose: (command: Command) => Promise<Decision>
}

/** What to add to a time limit, so that nothing expires because of a clock that may be wrong. */
export function downtimeMs({ downtime }: Pick<TaskContext, 'downtime'>): number {
  return downtime?.()?.ms ?? 0
}
