// Log time is the median of the sessions' latest stamps, so it stays in the past while old stamps are the majority. On
// S3 that is common at startup: the only broker sends no heartbeats, and killed brokers return under new names. Writes
// would then get old timestamps, so retention would delete them early, and their transactions would time out at once.

import type { Clock } from '../../../../loglets/ports/ports.ts'
import type { StateMachine } from '../../state/state-machine.ts'

export interface LogTimeOptions {
  readonly machine: StateMachine
  readonly clock: Clock
  /** This broker's time, ms since the epoch. */
  readonly now: number
  /** This broker's session. Its stamps are old until log time has followed a jump of the clock. */
  readonly session: number | undefined
  readonly sessionTimeoutMs: number
  readonly hasFailed: () => boolean
}

const pollMs = 50

/**
 * Waits until log time is current, or until each session with an old stamp has sent a heartbeat or expired; what then
 * remains is clock skew. Heartbeats must be running.
 */
export async function waitForLogTime(options: LogTimeOptions): Promise<void> {
  const { machine, clock, now, session, sessionTimeoutMs, hasFailed } = options
  const { live } = machine.sessions
  const oldBefore = now - sessionTimeoutMs
  const old = [...live.values()]
    .filter(({ id, stamp }) => id !== session && stamp < oldBefore)
    .map(s => ({ ...s }))
  const isStale = (): boolean =>
    machine.logTime < oldBefore && old.some(({ id, stamp }) => live.get(id)?.stamp === stamp)
  const deadline = clock.now() + 2 * sessionTimeoutMs
  while (isStale() && clock.now() < deadline && !hasFailed()) await clock.sleep(pollMs)
}
