// GET /tables/T/rows with `Accept: text/event-stream`: a watch as server-sent events, one for each push.
//
//   id: 3-1767225600000-18
//   data: {"reset":true,"changes":[{"key":"a","value":"1","revision":17}]}
//
// An EventSource cannot change its request, so a Last-Event-ID that cannot be resumed leads to a snapshot.

import { LogloomError } from '../../../../wire/errors.ts'
import type { Frame } from '../../../../wire/frames/frame.ts'
import type { ResponseMemory } from '../../../core/load/response-memory.ts'
import { errorBody } from '../../../gateway/http/http-error.ts'
import { wantsJson } from '../../../gateway/http/read-records.ts'
import type { HttpRequest } from '../../../gateway/http/request.ts'
import { PushScheduler } from '../../../gateway/push-scheduler.ts'
import { parseQuery } from '../../../gateway/query.ts'
import { tableNamed } from '../find-table.ts'
import { keyParameters, rowText } from '../http/list-rows.ts'
import { mayWatch, parseWatch } from './operation.ts'
import { offsetAt } from './position.ts'
import { type Push, Watcher } from './watcher.ts'
import type { Watchers } from './watchers.ts'

const keepAliveMs = 15_000

export async function streamRows(
  http: HttpRequest,
  table: string,
  watchers: Watchers,
): Promise<void> {
  const { context, caller, message } = http
  const asJson = wantsJson(parseQuery(http.query, ['key', 'prefix', 'as'])['as'])
  const op = 'watch'
  const request = parseWatch({ op, table, ...keyParameters(http.query), credit: 0 })
  const handle = (): Promise<Frame> => context.broker.fresh().then(() => ({}))
  const operation = { api: 'fetch', rule: mayWatch, handle } as const
  await http.run({ op, operation, parse: () => request, bytes: 0 })
  const topic = tableNamed(context, table)
  const from = offsetAt(context.broker, topic, String(message.headers['last-event-id']))
  const stream = new RowStream(http, asJson)
  try {
    const watcher = stream.scheduler.add(
      id =>
        new Watcher(watchers, {
          id,
          topic,
          keys: request.keys,
          from: from instanceof Error ? undefined : from,
          credit: Number.POSITIVE_INFINITY,
          caller,
          scheduler: stream.scheduler,
          send: push => stream.send(push),
          onError: error => stream.fail(error),
        }),
    )
    http.startEvents()
    if (message.method !== 'HEAD' && !caller.isClosing) await stream.run(watcher)
  } finally {
    stream.scheduler.end()
  }
  http.endEvents()
}

class RowStream {
  readonly scheduler: PushScheduler
  readonly memory: ResponseMemory
  private readonly http: HttpRequest
  private readonly asJson: boolean
  /** Whether the last event completed a state. */
  private isComplete = true
  private finish = (): void => {}

  constructor(http: HttpRequest, asJson: boolean) {
    this.http = http
    this.asJson = asJson
    this.memory = http.connection.output.memory
    this.scheduler = new PushScheduler(http.context, this, http.account, () => http.caller.abort())
  }

  get isFull(): boolean {
    return this.http.response.writableNeedDrain
  }

  /** Resolves after an error, a disconnect, or when the broker stops. */
  async run(watcher: Watcher): Promise<void> {
    const { caller, context, message, response } = this.http
    const finished = new Promise<void>(resolve => {
      this.finish = resolve
    })
    const keepAlive = (): void => {
      cancelTimer = context.timers.after(keepAliveMs, keepAlive)
      // Node emits no 'close' for a pipelined response that is still queued when its socket closes.
      if (message.socket.destroyed) this.finish()
      else if (this.checkCredential() && !this.isFull) response.write(':\n\n')
    }
    let cancelTimer = context.timers.after(keepAliveMs, keepAlive)
    const stops = [
      () => cancelTimer(),
      caller.onClosing(this.finish),
      context.broker.security.onChange(() => {
        if (this.checkCredential()) watcher.reauthorize()
      }),
    ]
    await finished
    for (const stop of stops) stop()
  }

  send(push: Push): number {
    if (!this.checkCredential()) return 0
    // An id without data dispatches no event, but a reconnect resumes from it.
    const isProgress = this.isComplete && !push.reset && push.changes.length === 0
    const text = isProgress ? `id: ${push.position}\n\n` : eventOf(push, this.asJson)
    this.isComplete = push.position !== undefined
    this.scheduler.charge(text.length)
    void this.http.write(text).then(() => this.scheduler.pumpStalled())
    return text.length
  }

  fail(error: LogloomError): void {
    this.scheduler.end()
    this.http.response.write(`event: error\ndata: ${errorBody(error)}\n\n`)
    this.finish()
  }

  private checkCredential(): boolean {
    const { caller, context } = this.http
    if (context.authenticator.isCurrent(caller.principal)) return true
    this.fail(new LogloomError('AUTHENTICATION_FAILED', 'the token has expired or was revoked'))
    return false
  }
}

function eventOf({ reset, changes, position }: Push, asJson: boolean): string {
  // A client that has dropped its rows must not resume from an earlier id.
  const id = position ?? (reset ? 'snapshot' : undefined)
  const idLine = id === undefined ? '' : `id: ${id}\n`
  const format = asJson ? 'json' : 'text'
  const rows = changes.map(change => (change[format] ??= rowText(change.row, asJson)))
  const [first, last] = [reset ? '"reset":true,' : '', position === undefined ? ',"more":true' : '']
  return `${idLine}data: {${first}"changes":[${rows.join(',')}]${last}}\n\n`
}
