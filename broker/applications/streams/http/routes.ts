// The routes of the Durable Streams protocol (docs/reference/streams.md), without forks and subscriptions. Each path
// names a stream, so no other topic can be reached.

import type { ApplicationRequest, ApplicationRoute } from '../../../gateway/application.ts'
import { createHeaders } from '../../../gateway/http/preconditions.ts'
import { dryRunParameters } from '../../../gateway/http/routes.ts'
import { pathPrefix, securityHeaders, sendProtocolError, topicOfPath } from './protocol.ts'
import { get, head } from './read.ts'
import { type Producers, post, put, remove } from './write.ts'

const exposedHeaders = [
  'location',
  'producer-epoch',
  'producer-expected-seq',
  'producer-received-seq',
  'producer-seq',
  'stream-closed',
  'stream-cursor',
  'stream-expires-at',
  'stream-failed',
  'stream-next-offset',
  'stream-sse-data-encoding',
  'stream-ttl',
  'stream-up-to-date',
]

const route = (
  method: ApplicationRoute['method'],
  handle: (http: ApplicationRequest, topic: string) => Promise<void>,
  description: Pick<ApplicationRoute, 'summary' | 'parameters' | 'headers' | 'body' | 'statuses'>,
): ApplicationRoute => ({
  method,
  path: `${pathPrefix}{name+}`,
  responseSchema: 'Bytes',
  responseHeaders: securityHeaders,
  exposedHeaders,
  ...description,
  run: (http, [rest = '']) =>
    handle(http, topicOfPath(rest)).catch((error: unknown) => sendProtocolError(http, error)),
})

const closed = { 'Stream-Closed': 'true: close the stream after the body' }

export const streamRoutes = (producers: Producers): readonly ApplicationRoute[] => [
  route('PUT', put, {
    summary: 'Create a stream, with the body as its initial content',
    headers: {
      'Stream-TTL': 'seconds without a read or write after which it expires',
      'Stream-Expires-At': 'the time at which it expires, in RFC 3339',
      ...createHeaders,
      ...closed,
    },
    body: 'Bytes',
    statuses: { 201: 'Created', 409: 'It exists with other options' },
  }),
  route('POST', (http, topic) => post(http, topic, producers), {
    summary: 'Append to a stream, close it, or both',
    headers: {
      'Stream-Seq': 'must sort after that of the previous append',
      'Producer-Id': 'with Producer-Epoch and Producer-Seq, makes retries safe',
      'Producer-Epoch': 'a higher one fences earlier instances of the producer',
      'Producer-Seq': 'counts the requests of an epoch from 0',
      ...closed,
    },
    body: 'Bytes',
    statuses: { 204: 'Appended, or a duplicate', 409: 'Closed, or a conflict' },
  }),
  route('GET', (http, topic) => (http.message.method === 'HEAD' ? head : get)(http, topic), {
    summary: 'Read a stream',
    parameters: {
      offset: '-1 for the beginning, now, or the Stream-Next-Offset of an earlier response',
      live: 'long-poll or sse: wait for more',
      cursor: 'the Stream-Cursor of the previous live response',
    },
    headers: {
      'If-Match': 'entity tags of this range',
      'Last-Event-ID': 'with live=sse: replaces offset',
    },
    statuses: { 204: 'Nothing new', 304: 'Not modified', 410: 'The offset is gone' },
  }),
  route('DELETE', remove, {
    summary: 'Delete a stream',
    parameters: dryRunParameters,
    statuses: { 204: 'Deleted' },
  }),
]
