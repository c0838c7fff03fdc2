// Runs the demo's load in a child process, so that it does not share the broker's event loop or its CPU metrics.

import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { LogloomError } from '../../../wire/errors.ts'
import type { LoadReport } from './order-load.ts'

export class LoadProcess {
  /** Aborts with an error when the process exits. */
  readonly exited: AbortSignal
  private readonly child: ChildProcess

  private constructor(child: ChildProcess) {
    const exit = new AbortController()
    child.once('exit', (code, signal) => {
      const message = `the demo's load process stopped with ${signal ?? `exit code ${code}`}`
      exit.abort(new LogloomError('INTERNAL', message))
    })
    child.on('error', error => exit.abort(error))
    this.child = child
    this.exited = exit.signal
  }

  /** Resolves once the clients are connected to the broker at `url`. */
  static async start(url: string): Promise<LoadProcess> {
    const child = fork(new URL('./load-main.js', import.meta.url), [url], {
      // The launcher's large initial heap is meant for a broker.
      execArgv: [],
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
      // Ctrl-C in a terminal signals the whole process group, but the load must still be verified.
      detached: true,
    })
    const load = new LoadProcess(child)
    await load.nextMessage()
    return load
  }

  /** See `OrderLoad.verify`. The load keeps running. */
  async verify(): Promise<LoadReport> {
    this.child.send('verify')
    return (await this.nextMessage()) as LoadReport
  }

  async close(): Promise<void> {
    if (this.child.kill('SIGKILL')) await once(this.child, 'exit')
  }

  private async nextMessage(): Promise<unknown> {
    try {
      return (await once(this.child, 'message', { signal: this.exited }))[0]
    } catch (error) {
      throw this.exited.reason ?? error
    }
  }
}
