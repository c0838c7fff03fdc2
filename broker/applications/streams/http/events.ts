// `live=sse` of the Durable Streams protocol. Each page is a `data` event, followed by a `control` event with the
// offset to resume from. Content cannot forge an event, because each of its lines gets a `data:` prefix.
//
// The `id` of each event is the offset after it, so an EventSource resumes exactly, wherever its connection breaks.

import { runSliced, scanChunkBytes } from '../../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import type { TopicState } from '../../../core/state/topics/topics.ts'
import type { ApplicationRequest } from '../../../gateway/application.ts'
import { contentTypeOf, isJson, isText } from '../content.ts'
import { streamKeys } from '../state/stream-topics.ts'
import { EventText } from './event-text.ts'
import { formatOffset } from './offsets.ts'
import {
  contentOf,
  nextCursor,
  type Page,
  readPage,
  waitForChange,
  wholeCharacters,
} from './pages.ts'

/** The `id` of the last event of a closed stream. */
export const finalEventId = 'closed'

/** The protocol expects clients to reconnect this often. */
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
  const text = isText(contentType) ? new EventText(http, stream, from) : undefined
  const encoding = text !== undefined || isJson(contentType) ? 'utf8' : 'base64'
  const encode = ({ values }: Page): string =>
    values.length === 0 ? '' : contentOf(stream, values).toString(encoding)
  const idField = (offset: number): string => `id:${formatOffset(http, stream.id, offset)}\n`
  const cursor = nextCursor(http, previousCursor)
  const endsAt = clock.now() + connectionMs
  http.startEvents(`${idField(from)}\n`, {
    'cache-control': 'no-store, no-cache',
    ...(encoding === 'base64' && { 'stream-sse-data-encoding': encoding }),
  })
  /** Empties the page, so that a slow or idle client holds only the bytes that the memory budget counts. */
  const send = async (page: Page): Promise<Page> => {
    const whole = text === undefined ? page : wholeCharacters(page)
    const data = text === undefined ? encode(whole) : await text.decode(whole)
    const id = idField(whole.next)
    const dataEvent = data === '' ? '' : id + (await runSliced(formatDataEvent(data)))
    const controlId = whole.isLast ? `id:${finalEventId}\n` : id
    const sent = { ...whole, values: [] }
    page.values.length = 0
    return http
      .write(dataEvent + controlId + formatControlEvent(http, stream, whole, cursor))
      .then(() => sent)
  }
  try {
    for (let [at, page] = [from, first]; ; page = await readPage(http, stream, at)) {
      const whole = await send(page)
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

function formatControlEvent(
  http: ApplicationRequest,
  stream: TopicState,
  page: Page,
  streamCursor: string,
): string {
  const streamFailed = stream.config[streamKeys.reason]
  const control = {
    streamNextOffset: formatOffset(http, stream.id, page.next),
    ...(page.isUpToDate && { upToDate: true }),
    ...(page.isLast ? { streamClosed: true, streamFailed } : { streamCursor }),
  }
  return `event: control\ndata:${JSON.stringify(control)}\n\n`
}
