// A child process of the demo, and the requests that the demo sends it over the IPC channel.
//
// Guarantees: the child exits when the demo does, even if the demo is killed. An error in the child is rethrown in the
// demo with its code and hint.

import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { type ErrorCode, LogloomError } from '../../../wire/errors.ts'
import { type Failure, failureOf } from '../base/failure.ts'

type Response<T> = { readonly result: T } | { readonly failure: Failure }

export class DemoProcess<Request extends object, Result> {
  /** Aborts with an error when the process exits, unless `kill` ended it. */
  readonly crashed: AbortSignal
  private readonly child: ChildProcess

  /** `main` is a module that calls {@link serveRequests}. `name` appears in errors. */
  constructor(name: string, main: URL, execArgv: readonly string[] = []) {
    const child = fork(main, {
      execArgv: [...execArgv],
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
      // Ctrl-C in a terminal signals the whole process group, but the load must still be verified.
      detached: true,
    })
    const crash = new AbortController()
    child.once('exit', (code, signal) => {
      const message = `the demo's ${name} stopped with ${signal ?? `exit code ${code}`}`
      if (!child.killed) crash.abort(new LogloomError('INTERNAL', message))
    })
    child.on('error', error => crash.abort(error))
    this.child = child
    this.crashed = crash.signal
  }

  /** Sends a request and waits for its response. Only one may be in flight. */
  async call(request: Request): Promise<Result> {
    this.child.send(request)
    const [response] = (await once(this.child, 'message', { signal: this.crashed }).catch(
      (error: unknown) => {
        throw this.crashed.reason ?? error
      },
    )) as [Response<Result>]
    if ('result' in response) return response.result
    const { code, message, hint } = response.failure
    throw new LogloomError(code as ErrorCode, message, {}, { hint })
  }

  /** Sends SIGKILL, and waits for the exit. Idempotent. */
  async kill(): Promise<void> {
    if (this.child.kill('SIGKILL')) await once(this.child, 'exit')
  }
}

/** The child's side of {@link DemoProcess}. `handle` declares the type of its requests. */
export function serveRequests(handle: (request: never) => Promise<unknown>): void {
  // Exit hooks could block on the state store's native thread, and the data is deleted anyway.
  process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
  const respond = (response: Response<unknown>): void => void process.send?.(response)
  process.on('message', request => {
    handle(request as never).then(
      result => respond({ result }),
      (error: unknown) => respond({ failure: failureOf(error) }),
    )
  })
}
