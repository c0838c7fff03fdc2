// Handles SIGINT and SIGTERM: the first starts a graceful shutdown, the second exits with code 1. The exit of a parent
// npm process counts as SIGTERM.

import { exitCodes } from './exit-codes.ts'
import { onParentExit } from './parent-exit.ts'

const signals = ['SIGINT', 'SIGTERM'] as const

/** Calls `stop` on the first signal. @returns a function that removes the handlers */
export function onStopSignal(stop: (signal: NodeJS.Signals) => void): () => void {
  let isStopping = false
  const handle = (signal: NodeJS.Signals): void => {
    if (isStopping) reallyExit(exitCodes.error)
    isStopping = true
    stop(signal)
  }
  for (const signal of signals) process.on(signal, handle)
  const release = onParentExit(() => {
    if (!isStopping) handle('SIGTERM')
  })
  return () => {
    release()
    for (const signal of signals) process.off(signal, handle)
  }
}

/** npm passes on a Ctrl-C that the terminal has already delivered. */
const duplicateSignalMs = 1000

/**
 * Like {@link onStopSignal}, for a command that must undo something before it exits. It also handles SIGHUP, and only a
 * deliberate second signal exits at once.
 */
export function onInterrupt(stop: (signal: NodeJS.Signals) => void): () => void {
  const all = [...signals, 'SIGHUP'] as const
  let firstAt: number | undefined
  const handle = (signal: NodeJS.Signals): void => {
    // Node aborts at a normal exit once its terminal is gone, so end with the signal's default action.
    if (signal === 'SIGHUP') process.once('exit', () => process.kill(process.pid, signal))
    if (firstAt === undefined) {
      firstAt = performance.now()
      stop(signal)
    } else if (signal !== 'SIGHUP' && performance.now() - firstAt > duplicateSignalMs)
      reallyExit(exitCodes.error)
  }
  for (const signal of all) process.on(signal, handle)
  const release = onParentExit(() => {
    if (firstAt === undefined) handle('SIGTERM')
  })
  return () => {
    release()
    for (const signal of all) process.off(signal, handle)
  }
}

/** Exits immediately, skipping exit hooks, which could block on the state store's native thread. */
function reallyExit(code: number): never {
  return (process as unknown as { reallyExit(code: number): never }).reallyExit(code)
}
