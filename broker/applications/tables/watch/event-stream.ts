// GET /tables/T/rows with `Accept: text/event-stream`: a watch as server-sent events, one for each push.
//
//   id: 3-1767225600000-18
//   data: {"reset":true,"changes":[{"key":"a","value":"1","revision":17}]}
//
// An EventSource cannot change its request, so a Last-Event-ID that cannot be resumed leads to a snapshot.

import type { Frame } from '../../../../wire/frames/frame.ts'
import { EventOutput } from '../../../gateway/http/event-output.ts'
import { wantsJson } from '../../../gateway/http/read-records.ts'
import type { HttpRequest } from '../../../gateway/http/request.ts'
import { parseQuery } from '../../../gateway/query.ts'
import { tableNamed } from '../find-table.ts'
import { keyParameters, rowText } from '../http/list-rows.ts'
import { mayWatch, parseWatch } from './operation.ts'
import { offsetAt } from './position.ts'
import { type Push, Watcher } from './watcher.ts'
import type { Watchers } from './watchers.ts'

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
  const output = new EventOutput(http)
  /** Whether the last event completed a state. */
  let isComplete = true
  const send = (push: Push): number => {
    // An id without data dispatches no event, but a reconnect resumes from it.
    const isProgress = isComplete && !push.reset && push.changes.length === 0
    const text = isProgress ? `id: ${push.position}\n\n` : eventOf(push, asJson)
    isComplete = push.position !== undefined
    output.pushes.charge(text.length)
    output.write(text)
    return text.length
  }
  try {
    const watcher = output.pushes.add(
      id =>
        new Watcher(watchers, {
          id,
          topic,
          keys: request.keys,
          from: from instanceof Error ? undefined : from,
          credit: Number.POSITIVE_INFINITY,
          caller,
          scheduler: output.pushes,
          send,
          onError: error => output.fail(error),
        }),
    )
    http.startEvents()
    await output.run(() => watcher.reauthorize())
  } finally {
    output.end()
  }
  http.endEvents()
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
