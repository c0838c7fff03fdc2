// SIGHUP makes a broker reload its certificates and log directories (reload.ts). By default it would kill the process,
// so this handler is installed first and remembers a signal that arrives during startup. It replaces the handler in
// logloom.cjs.

import { closeSync, openSync } from 'node:fs'

export class Hangup {
  private readonly hadTerminal = hasTerminal()
  private listener: (() => void) | undefined
  private isPending = false

  constructor() {
    const previous = process.listeners('SIGHUP')
    // Add before removing: without a listener, a signal would kill the process or be lost.
    process.on('SIGHUP', this.receive)
    for (const each of previous) process.off('SIGHUP', each)
  }

  private readonly receive = (): void => {
    if (this.listener === undefined) this.isPending = true
    else this.listener()
  }

  /** Calls `listener` on each signal, and immediately if one is pending. Replaces the previous listener. */
  listen(listener: () => void): void {
    this.listener = listener
    if (this.isPending) listener()
    this.isPending = false
  }

  /** True if the controlling terminal was closed, which also sends SIGHUP. */
  get isTerminalClosed(): boolean {
    return this.hadTerminal && !hasTerminal()
  }

  /** Terminates the process with the default SIGHUP action. Node cannot exit cleanly once its terminal is gone. */
  end(): void {
    process.off('SIGHUP', this.receive)
    process.kill(process.pid, 'SIGHUP')
  }
}

function hasTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', 'r'))
    return true
  } catch {
    return false
  }
}
