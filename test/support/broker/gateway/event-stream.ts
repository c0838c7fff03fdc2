// A client for the server-sent events of a topic.

import { expect, onTestFinished } from 'vitest'
import { until } from '../../until.ts'

export interface EventStream {
  /** Record values and gap objects. */
  readonly events: unknown[]
  /** The whole `data` of each event. */
  readonly data: unknown[]
  id: string
  isEnded: boolean
}

/** Opens a stream as a browser does, and waits for its first id. It is closed when the test finishes. */
export async function openEventStream(
  url: string,
  headers: Readonly<Record<string, string>> = {},
): Promise<EventStream> {
  const abort = new AbortController()
  onTestFinished(() => abort.abort())
  const { body, status } = await fetch(url, {
    headers: { accept: 'text/event-stream', ...headers },
    signal: abort.signal,
  })
  expect(status).toBe(200)
  const stream: EventStream = { events: [], data: [], id: '', isEnded: false }
  const read = async (): Promise<void> => {
    let rest = ''
    for await (const text of body?.pipeThrough(new TextDecoderStream()) ?? []) {
      const blocks = (rest + text).split('\n\n')
      rest = blocks.pop() ?? ''
      for (const block of blocks) {
        stream.id = /^id: (.*)$/m.exec(block)?.[1] ?? stream.id
        const data = /^data: (.*)$/m.exec(block)?.[1]
        const event = data === undefined ? undefined : (JSON.parse(data) as { value?: string })
        if (event === undefined) continue
        stream.events.push(event.value ?? event)
        stream.data.push(event)
      }
    }
    stream.isEnded = true
  }
  // An aborted stream never counts as ended.
  read().catch(() => {})
  await until(() => stream.id !== '')
  return stream
}

export async function eventsOf(stream: EventStream, count: number): Promise<unknown[]> {
  await until(() => stream.events.length >= count)
  return stream.events
}
