// HEAD and GET of the Durable Streams protocol: metadata, catch-up reads and long polls.

import { LogloomError } from '../../../../wire/errors.ts'
import { beginningOf } from '../../../core/state/topics/managed-topics.ts'
import type { TopicState } from '../../../core/state/topics/topics.ts'
import type { ApplicationOperation, ApplicationRequest } from '../../../gateway/application.ts'
import { invalid as badRequest } from '../../../gateway/http/http-error.ts'
import { checkIfMatch } from '../../../gateway/http/preconditions.ts'
import { respond } from '../../../gateway/http/request.ts'
import { topic as topicRule } from '../../../service/permissions.ts'
import { contentTypeOf, isText } from '../content.ts'
import { currentStream, partitionOfStream } from '../directory.ts'
import { describeStream } from '../service.ts'
import { catchUpEnd, sendCatchUp } from './catch-up.ts'
import { finalEventId, sendEvents } from './events.ts'
import { findTimelineSuffix, formatOffset, isReused, parseOffset } from './offsets.ts'
import {
  contentOf,
  nextCursor,
  type Page,
  pageOf,
  readPage,
  waitForChange,
  wholeCharacters,
} from './pages.ts'
import { closedHeaders, gone, type Headers, headerOf, sendStatus } from './protocol.ts'

/** Below the idle timeout of common proxies. */
const longPollMs = 15_000
const startOver = 'discard what was read, and read again with offset=-1'
/**
 * Browsers revalidate each time, so a deletion or a revoked permission applies at once. Shared caches store nothing.
 */
const cacheControl = 'private, no-cache'

export async function head(http: ApplicationRequest, topic: string): Promise<void> {
  const stream = await find(http, topic, 'describe')
  const { contentType, endOffset, expiresAt, state, ttlMs } = describeStream(stream)
  sendStatus(http, 200, {
    'content-type': contentType,
    'stream-next-offset': formatOffset(http, stream.id, endOffset),
    ...(ttlMs !== undefined && { 'stream-ttl': String(Math.ceil(ttlMs / 1000)) }),
    ...(expiresAt !== undefined && { 'stream-expires-at': new Date(expiresAt).toISOString() }),
    ...(state !== 'open' && closedHeaders(stream)),
  })
}

export async function get(http: ApplicationRequest, topic: string): Promise<void> {
  checkDestination(http)
  const parameters = parseParameters(http.query)
  const lastEventId = parameters.live === 'sse' ? headerOf(http, 'last-event-id') : undefined
  if (!lastEventId) return read(http, topic, parameters)
  // An EventSource reconnects after any response that ends, and never after one with another status than 200.
  if (lastEventId === finalEventId) return sendStatus(http, 204, {})
  parseOffset(lastEventId)
  try {
    await read(http, topic, { ...parameters, offset: lastEventId })
  } catch (error) {
    if (!(error instanceof LogloomError && error.retriable)) throw error
    http.startEvents(`id:${lastEventId}\n\n`)
    http.endEvents()
  }
}

async function read(
  http: ApplicationRequest,
  topic: string,
  { offset, live, cursor }: ReturnType<typeof parseParameters>,
): Promise<void> {
  const position = offset === '-1' || offset === 'now' ? undefined : parseOffset(offset)
  const stream = await find(http, topic, 'read')
  if (position !== undefined && position.topicId !== stream.id)
    throw gone(stream, 'was deleted and recreated since it had this offset', startOver)
  if (position !== undefined && isReused(http, position))
    throw gone(
      stream,
      'was restored from a copy that lacks the values before this offset',
      startOver,
    )
  const end = partitionOfStream(stream).next
  const from = position?.offset ?? (offset === 'now' ? end : beginningOf(stream))
  // A live read restarts the TTL only when it gets values, because a reader that waits repeats its request forever.
  if (live === undefined) http.context.applications.managedTopics?.onRead(stream)
  let page = await readPage(http, stream, from)
  if (live === 'sse') return sendEvents(http, stream, from, page, cursor)
  if (live !== undefined && page.values.length === 0) {
    const deadline = http.context.broker.clock.now() + longPollMs
    const hasChanged = await waitForChange(http, stream, from, deadline)
    page = hasChanged ? await readPage(http, stream, from) : pageOf(stream, [], from)
  }
  // Clients decode each response by itself.
  if (!page.isUpToDate && isText(contentTypeOf(stream))) page = wholeCharacters(page)
  const hasMore =
    live === undefined && page.values.length > 0 && !page.isUpToDate && page.isBeforeGap !== true
  const last = hasMore ? catchUpEnd(http, stream, page) : page
  const headers: Headers = {
    'stream-next-offset': formatOffset(http, stream.id, last.next),
    ...(last.isUpToDate && { 'stream-up-to-date': 'true' }),
    ...(last.isLast && closedHeaders(stream)),
    ...(live !== undefined && !last.isLast && { 'stream-cursor': nextCursor(http, cursor) }),
  }
  if (live !== undefined && page.values.length === 0) return sendStatus(http, 204, headers)
  if (offset !== 'now') {
    const etag = etagOf(stream, from, last, findTimelineSuffix(http, stream.id, last.next))
    checkIfMatch(http.message.headers, etag)
    Object.assign(headers, { etag, 'cache-control': cacheControl })
    const known = headerOf(http, 'if-none-match')?.split(',') ?? []
    if (known.some(each => each.trim().replace(/^W\//, '') === etag))
      return sendStatus(http, 304, headers)
  }
  if (hasMore)
    return sendCatchUp(http, stream, page, last.next, { 'cache-control': 'no-store', ...headers })
  respond(http.response, 200, contentTypeOf(stream), contentOf(stream, page.values), headers)
}

/** Finds the stream in a request of its own, which is authorized and counts toward the quotas. */
async function find(
  http: ApplicationRequest,
  topic: string,
  permission: 'describe' | 'read',
): Promise<TopicState> {
  const operation: Omit<ApplicationOperation<{ readonly topic: string }>, 'parse'> = {
    api: 'fetch',
    rule: topicRule(permission),
    handle: async context => ({ stream: await currentStream(context, topic) }),
  }
  const reply = await http.run({
    op: 'describeStream',
    operation,
    parse: () => ({ topic }),
    bytes: 0,
  })
  return reply['stream'] as TopicState
}

/** A cached response that is up to date must not stand in for one that is not, nor an open one for a closed one. */
function etagOf({ id, createdAt }: TopicState, from: number, page: Page, copy: string): string {
  const suffix = page.isLast ? ':c' : page.isUpToDate ? '' : ':m'
  return `"${id}.${createdAt}:${from}:${page.next}${copy}${suffix}"`
}

/** The protocol requires that unknown parameters are ignored. @throws INVALID_REQUEST */
function parseParameters(query: string) {
  const parameters = new URLSearchParams(query)
  const [offset, live, cursor] = ['offset', 'live', 'cursor'].map(name => {
    if (parameters.getAll(name).length > 1) throw badRequest(`parameter ${name} is repeated`)
    return parameters.get(name) ?? undefined
  })
  if (live !== undefined && live !== 'long-poll' && live !== 'sse')
    throw badRequest(`live=${live.slice(0, 40)}: use long-poll or sse`)
  if (live !== undefined && offset === undefined)
    throw badRequest(`live=${live} needs an offset`, 'add offset=-1 or offset=now')
  return { offset: offset ?? '-1', live, cursor }
}

/** The response headers do not keep a page of the same origin from loading the content as a script or a worker. */
function checkDestination(http: ApplicationRequest): void {
  const destination = headerOf(http, 'sec-fetch-dest') ?? 'empty'
  if (destination === 'empty' || destination === 'document') return
  const message = `a browser cannot load a stream as ${JSON.stringify(destination.slice(0, 40))}`
  throw new LogloomError('FORBIDDEN_ORIGIN', message, {}, { hint: 'use fetch or EventSource' })
}
