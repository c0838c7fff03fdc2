// The periodic work of a ClockGuard: its check, the log lines about a doubt, and saving the time for the next process.

import { isNoSpace } from '../../../loglets/file/segment-create.ts'
import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import type { ClockState } from '../../host/boot-clock.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import type { BrokerOptions } from '../broker-options.ts'
import { clockFindings } from './clock-findings.ts'
import { type ClockGuard, skewMsMax } from './clock-guard.ts'

/** What the broker knows of the time before it starts; undefined after a reboot. */
export function loadClockState(
  { clockStore, doubtMs = 0, expectedTime: time }: BrokerOptions,
  { logTime }: StateMachine,
): ClockState | undefined {
  if (time === undefined) return clockStore?.load()
  if (doubtMs === 0) return { time }
  return { time, unverified: { since: logTime, earliest: logTime, remainingMs: doubtMs } }
}

/** Calls of the result run one after the other. */
export function clockTask(
  guard: ClockGuard,
  { clock, clockStore, logger }: BrokerOptions,
): () => Promise<void> {
  let wasDoubted = false
  let saved = { key: '', offset: 0 }
  const queue = new SerialQueue()
  const run = async (): Promise<void> => {
    await guard.check()
    const { isDoubted } = guard
    if (isDoubted && !wasDoubted) {
      logger?.warn(
        { hint: clockFindings(guard, clock, true)[0]?.text },
        'the system clock is doubted',
      )
    } else if (!isDoubted && wasDoubted) logger?.info({}, 'the system clock is trusted again')
    wasDoubted = isDoubted
    const { state } = guard
    const key = `${state.epoch} ${state.isTrusted} ${state.unverified?.since}`
    const offset = state.time - clock.now()
    if (key === saved.key && Math.abs(offset - saved.offset) <= skewMsMax) return
    try {
      await clockStore?.save(state)
      saved = { key, offset }
    } catch (error) {
      // Health reports the full disk. Until a retry succeeds, a start counts as a reboot.
      if (!isNoSpace(error)) throw error
    }
  }
  return () => queue.run(run)
}
