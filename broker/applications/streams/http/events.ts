// `live=sse` of the Durable Streams protocol. Each page is a `data` event, followed by a `control` event with the
// offset to resume from. Content cannot forge an event, because each of its lines gets a `data:` prefix.

import { runSliced, scanChunkBytes } from '../../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import type { ApplicationRequest, TopicState } from '../../../application-api.ts'
import { contentTypeOf, isJson, mediaTypeOf } from '../content.ts'
import { streamKeys } from '../state/stream-topics.ts'
import { contentOf, nextCursor, type Page, readPage, waitForChange } from './pages.ts'
import { formatOffset } from './protocol.ts'
import { textEnd } from './text-end.ts'

/** The protocol expects clients to reconnect this often, which also restarts the TTL. */
const connectionMs = 60_000
const keepaliveMs = 15_000

/** `first` is the page at `from`. */
export async function sendEvents(
  http: ApplicationRequest,
  stream: TopicState,
  from: number,
  first: Page,
  previousCursor: string | undefined,
): Promise<void> {
  const { clock } = http.context.broker
  const contentType = contentTypeOf(stream)
  const isText = isJson(contentType) || mediaTypeOf(contentType).startsWith('text/')
  const cursor = nextCursor(http, previousCursor)
  const endsAt = clock.now() + connectionMs
  http.startEvents('\n', {
    'cache-control': 'no-store, no-cache',
    ...(!isText && { 'stream-sse-data-encoding': 'base64' }),
  })
  try {
    for (let [at, page] = [from, first]; ; page = await readPage(http, stream, at)) {
      const whole = isText ? wholeCharacters(page, at) : page
      const text = contentOf(stream, whole.values).toString(isText ? 'utf8' : 'base64')
      const data = whole.values.length === 0 ? '' : await runSliced(formatDataEvent(text))
      await http.write(data + controlEvent(stream, whole, cursor))
      at = whole.next
      const seen = page.isUpToDate ? page.next : at
      if (whole.isLast || !(await waitForMore(http, stream, seen, endsAt))) break
    }
  } catch (error) {
    // The protocol has no error event. The client reconnects, and then gets the error as a status.
    if (!(error instanceof LogloomError)) throw error
  }
  http.endEvents()
}

async function waitForMore(
  http: ApplicationRequest,
  stream: TopicState,
  end: number,
  endsAt: number,
): Promise<boolean> {
  const { clock } = http.context.broker
  while (clock.now() < endsAt) {
    const deadline = Math.min(endsAt, clock.now() + keepaliveMs)
    if (await waitForChange(http, stream, end, deadline)) return true
    if (clock.now() < deadline) return false
    await http.write(':\n\n')
  }
  return false
}

/** Holds back the last values if they end inside a UTF-8 sequence, until the rest of it has been appended. */
function wholeCharacters(page: Page, from: number): Page {
  const { values, isLast, isUpToDate } = page
  let count = values.length
  // A sequence has at most four bytes, so its start is in the last three values.
  const endsInside = (): boolean => {
    const tail = values.slice(Math.max(0, count - 3), count).map(value => value.subarray(-3))
    const bytes = Buffer.concat(tail)
    return textEnd(bytes) < bytes.length
  }
  if (isLast) return page
  while (count > 0 && endsInside()) count--
  // A full page without any boundary has to be sent as it is.
  if (count === values.length || (count === 0 && !isUpToDate)) return page
  return { values: values.slice(0, count), next: from + count, isUpToDate: false, isLast: false }
}

/** Steps for `runSliced`, since a page can have millions of lines. */
export function* formatDataEvent(text: string): Generator<void, string> {
  let event = 'event: data\ndata:'
  for (let from = 0, to = 0; from < text.length; from = to) {
    if (from > 0) yield
    to = from + scanChunkBytes
    if (text.startsWith('\r\n', to - 1)) to++
    const startsLine = from === 0 || /[\r\n]/.test(text.charAt(from - 1))
    // A parser drops one space after the colon.
    event += text
      .slice(from, to)
      .split(/\r\n|\r|\n/)
      .map((line, i) => (line[0] === ' ' && (i > 0 || startsLine) ? ` ${line}` : line))
      .join('\ndata:')
  }
  return `${event}\n\n`
}

function controlEvent(stream: TopicState, page: Page, streamCursor: string): string {
  const streamFailed = stream.config[streamKeys.reason]
  const control = {
    streamNextOffset: formatOffset(stream.id, page.next),
    ...(page.isUpToDate && { upToDate: true }),
    ...(page.isLast ? { streamClosed: true, streamFailed } : { streamCursor }),
  }
  return `event: control\ndata:${JSON.stringify(control)}\n\n`
}
