// The periodic work of a ClockGuard: its check, the log lines about its findings, and saving the time for the next
// process.

import { isNoSpace } from '../../../../loglets/file/segment-create.ts'
import { SerialQueue } from '../../../../wire/async/serial-queue.ts'
import type { ClockState } from '../../host/boot-clock.ts'
import type { BrokerOptions } from '../broker-options.ts'
import { clockFindings } from './clock-findings.ts'
import { type ClockGuard, skewMsMax } from './clock-guard.ts'

/** After a reboot, the time since the last save counts as downtime. */
const saveEveryMs = 120_000

/** What the broker knows of the time before it starts. */
export function loadClockState(options: BrokerOptions): ClockState | undefined {
  const { clockStore, doubtMs = 0, expectedTime: time } = options
  if (time === undefined) return clockStore?.load()
  return doubtMs === 0 ? { time } : undefined
}

/** Calls of the result run one after the other. */
export function clockTask(
  guard: ClockGuard,
  { clock, clockStore, logger }: BrokerOptions,
): () => Promise<void> {
  let loggedCode: string | undefined
  let saved = { epoch: -1, time: 0, at: 0 }
  const queue = new SerialQueue()
  const run = async (): Promise<void> => {
    await guard.check()
    const [{ code, text: hint } = {}] = clockFindings(guard, clock, true)
    if (code !== loggedCode) {
      if (code === undefined) logger?.info({}, 'the system clock is trusted again')
      else logger?.warn({ finding: code, hint }, 'the system clock is doubted')
    }
    loggedCode = code
    const [{ state }, at] = [guard, clock.now()]
    const elapsedMs = at - saved.at
    const isCurrent =
      state.epoch === saved.epoch && Math.abs(saved.time + elapsedMs - state.time) <= skewMsMax
    if (!state.isTrusted || (isCurrent && elapsedMs < saveEveryMs)) return
    try {
      await clockStore?.save(state)
      saved = { ...state, at }
    } catch (error) {
      // Health reports the full disk. Until a retry succeeds, a start counts as a reboot.
      if (!isNoSpace(error)) throw error
    }
  }
  return () => queue.run(run)
}
