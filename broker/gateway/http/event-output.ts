// The output of a stream of server-sent events that a push scheduler drives.

import { LogloomError } from '../../../wire/errors.ts'
import type { ResponseMemory } from '../../core/load/response-memory.ts'
import { PushScheduler } from '../push-scheduler.ts'
import { errorBody } from './http-error.ts'
import type { HttpRequest } from './request.ts'

const keepAliveMs = 15_000

export class EventOutput {
  readonly pushes: PushScheduler
  readonly memory: ResponseMemory
  private readonly http: HttpRequest
  private readonly finished = Promise.withResolvers<void>()
  private isEnded = false

  /** It MUST be ended. */
  constructor(http: HttpRequest) {
    this.http = http
    this.memory = http.connection.output.memory
    this.pushes = new PushScheduler(http.context, this, http.account, () => http.caller.abort())
  }

  get isFull(): boolean {
    return this.http.response.writableNeedDrain
  }

  /** Events are copies of their records. */
  afterSent(fn: () => void): void {
    fn()
  }

  /** Resolves after an error, a disconnect, or when the broker stops. `reauthorize` is called if permissions change. */
  async run(reauthorize: () => void): Promise<void> {
    const { caller, context, message } = this.http
    if (message.method === 'HEAD' || caller.isClosing) return
    const keepAlive = (): void => {
      cancelTimer = context.timers.after(keepAliveMs, keepAlive)
      // Node emits no 'close' for a pipelined response that is still queued when its socket closes.
      if (message.socket.destroyed) this.end()
      // A comment keeps proxies from closing the connection.
      else if (this.checkCredential() && !this.isFull) this.write(':\n\n')
    }
    let cancelTimer = context.timers.after(keepAliveMs, keepAlive)
    const stops = [
      () => cancelTimer(),
      caller.onClosing(() => this.end()),
      context.broker.security.onChange(() => {
        if (this.checkCredential()) reauthorize()
      }),
    ]
    await this.finished.promise
    for (const stop of stops) stop()
  }

  /** Sends events, unless the stream has ended or its credential has expired. */
  write(text: string): void {
    if (!this.checkCredential()) return
    const written = this.http.write(text)
    if (this.isFull) void written.then(this.pushes.pumpStalled)
  }

  /** Ends the stream with an `error` event. */
  fail(error: LogloomError): void {
    if (!this.isEnded) this.http.response.write(`event: error\ndata: ${errorBody(error)}\n\n`)
    this.end()
  }

  end(): void {
    this.isEnded = true
    this.pushes.end()
    this.finished.resolve()
  }

  private checkCredential(): boolean {
    const { caller, context } = this.http
    if (!context.authenticator.isCurrent(caller.principal))
      this.fail(new LogloomError('AUTHENTICATION_FAILED', 'the token has expired or was revoked'))
    return !this.isEnded
  }
}
