// Logs when a directory changes its state, and when its I/O hangs, fails or recovers. It accesses no disk.

import type { LogDirState } from '../../../loglets/file/log-dir.ts'
import type { LogDirs } from '../../../loglets/file/log-dirs.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { runEvery } from '../../../loglets/ports/ticks.ts'
import { onAbort } from '../../../wire/async/on-abort.ts'
import { LogThrottle } from './log-throttle.ts'
import type { BrokerLogger } from './logger.ts'

const intervalMs = 250

/** Runs until the signal is aborted. */
export function logDirChanges(
  dirs: LogDirs,
  clock: Clock,
  logger: BrokerLogger,
  signal: AbortSignal,
): void {
  const states = new Map<string, LogDirState>()
  const failing = new Map<string, LogThrottle>()
  const check = (): void => {
    for (const { id, path, state, problem, io } of dirs.all) {
      if (
        state !== (states.get(id) ?? (state === 'cordoned' ? state : 'online')) &&
        dirs.all.length > 1
      ) {
        const level = state === 'full' || state === 'offline' ? 'warn' : 'info'
        logger[level]({ id, path, problem }, `a log directory is ${state}`)
      }
      states.set(id, state)
      if (io.problem !== undefined) {
        const throttle = failing.get(id) ?? new LogThrottle(clock)
        failing.set(id, throttle)
        if (throttle.isDue)
          logger.error({ id, path, problem: io.problem }, 'disk I/O hangs or fails')
      } else if (failing.delete(id)) logger.info({ id, path }, 'disk I/O has recovered')
    }
  }
  onAbort(signal, runEvery(clock, intervalMs, check))
}
