// A catch-up response with more than one page. With `live: false`, the protocol's own client reads only one response,
// even if that is not up to date. So it has all values if possible, and is sent page by page to bound its memory.

import type { TopicState } from '../../../core/state/topics/topics.ts'
import type { ApplicationRequest } from '../../../gateway/application.ts'
import { contentTypeOf, isJson } from '../content.ts'
import { partitionOfStream } from '../directory.ts'
import { contentOf, type Page, pageOf, readPage } from './pages.ts'
import type { Headers } from './protocol.ts'

/** Clients keep a whole response in memory. */
const responseBytesMax = 64 << 20
/** The protocol's own client passes the elements of a response as arguments, and more overflow its stack. */
const responseElementsMax = 100_000

/** Where the response that starts with `first` ends. It has no values. The size is estimated from the average value. */
export function catchUpEnd({ context }: ApplicationRequest, stream: TopicState, first: Page): Page {
  const state = partitionOfStream(stream)
  const { bytes, next, records } = state
  const valuesMax = Math.floor((responseBytesMax * records) / Math.max(1, bytes))
  const elementsMax = isJson(contentTypeOf(stream))
    ? responseElementsMax - first.values.length
    : Infinity
  const end = context.broker.shiftOffset(state, first.next, Math.min(valuesMax, elementsMax))
  return pageOf(stream, [], Math.min(next, end))
}

/**
 * Sends the values of `first`, and the rest before `to`. It empties each page, so that a slow client holds only the
 * bytes that the memory budget counts.
 * @throws like {@link readPage}, after the headers are sent
 */
export async function sendCatchUp(
  http: ApplicationRequest,
  stream: TopicState,
  first: Page,
  to: number,
  headers: Headers,
): Promise<void> {
  const contentType = contentTypeOf(stream)
  const isArray = isJson(contentType)
  http.response.writeHead(200, { 'content-type': contentType, ...headers })
  for (let page = first; ; page = await readPage(http, stream, page.next)) {
    if (page.values.length === 0) continue
    const from = page.next - page.values.length
    const content = contentOf(stream, page.values.splice(0).slice(0, to - from))
    // The arrays of the pages are joined into one.
    if (isArray && page !== first) content.write(',')
    const skipped = http.context.broker.countSkipped(partitionOfStream(stream), page.next, to)
    const isLast = page.next + skipped >= to
    await http.write(isArray && !isLast ? content.subarray(0, -1) : content)
    if (isLast) break
  }
  http.response.end()
}
