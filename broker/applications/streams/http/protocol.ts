// The offsets, headers and errors of the Durable Streams protocol (docs/reference/streams.md).
//
//   offset  TOPIC-ID_OFFSET, both zero-padded so that offsets sort as strings: 0000000017_0000000000000042

import { LogloomError } from '../../../../wire/errors.ts'
import { streamNameOf, streamTopic } from '../../../../wire/streams.ts'
import type { TopicState } from '../../../core/state/topics/topics.ts'
import type { ApplicationRequest } from '../../../gateway/application.ts'
import { invalid as badRequest, sendError } from '../../../gateway/http/http-error.ts'
import { percentDecode } from '../../../gateway/query.ts'
import { streamKeys, streamStateOf } from '../state/stream-topics.ts'
import { formatOffset } from './offsets.ts'

export const pathPrefix = '/v1/stream/'

/** The requests that the protocol's own producer has in flight by default. */
const producerInFlightMax = 5

export type Headers = Record<string, string>

/**
 * Writers choose the content and its type. These headers keep a browser from running it as a page on the console's
 * origin, and other sites from embedding it with the session cookie. CORS requests are not affected.
 */
export const securityHeaders: Readonly<Headers> = {
  'content-security-policy': "sandbox; default-src 'none'",
  'content-disposition': 'attachment',
  'cross-origin-resource-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
}

/** The name of the topic for the rest of a path. */
export function topicOfPath(rest: string): string {
  return streamTopic(rest.includes('%') ? percentDecode(rest).toString() : rest)
}

export function headerOf({ message }: ApplicationRequest, name: string): string | undefined {
  const value = message.headers[name]
  return Array.isArray(value) ? value.join(', ') : value
}

/** A header that is a non-negative integer without a sign or leading zeros. @throws INVALID_REQUEST */
export function uintHeader(
  http: ApplicationRequest,
  name: string,
  max = Number.MAX_SAFE_INTEGER,
): number | undefined {
  const text = headerOf(http, name)
  if (text === undefined) return undefined
  if (/^(0|[1-9]\d*)$/.test(text) && Number(text) <= max) return Number(text)
  throw badRequest(
    `${name}: ${JSON.stringify(text.slice(0, 40))} is not an integer from 0 to ${max}`,
  )
}

/** The protocol cannot say that a stream has failed, so this is an extension. The value is percent-encoded. */
export function closedHeaders(topic: TopicState): Headers {
  const reason = streamStateOf(topic) === 'failed' ? topic.config[streamKeys.reason] : undefined
  return {
    'stream-closed': 'true',
    ...(reason !== undefined && { 'stream-failed': encodeURIComponent(reason) }),
  }
}

/** Sends a response without content. */
export function sendStatus(
  { response }: ApplicationRequest,
  status: number,
  headers: Headers,
): void {
  response.writeHead(status, { 'cache-control': 'no-store', ...headers })
  response.end()
}

/** The content is gone for good, so a client must not retry. */
export function gone({ name }: TopicState, problem: string, hint: string): LogloomError {
  const message = `stream ${streamNameOf(name)} ${problem}`
  return new LogloomError('OFFSET_TRIMMED', message, { topic: name }, { hint })
}

/** Sends an error for which the protocol has its own status or headers. @throws any other */
export function sendProtocolError(http: ApplicationRequest, error: unknown): Promise<void> {
  const mapped = error instanceof LogloomError ? statusOf(http, error) : undefined
  if (mapped === undefined || http.response.headersSent) throw error
  const [status, headers = {}] = mapped
  const { context, message, response } = http
  // The protocol's own producer takes any 409 for a gap, and resends forever unless its sequence number was expected.
  const sequence = headerOf(http, 'producer-seq')
  if (status === 409 && sequence !== undefined)
    response.setHeader('producer-expected-seq', sequence)
  for (const [name, value] of Object.entries(headers)) response.setHeader(name, value)
  return sendError(context.broker.clock, message, response, error as LogloomError, () => ({
    status,
  }))
}

function statusOf(
  http: ApplicationRequest,
  { code, details, retriable }: LogloomError,
): readonly [number, Headers?] | undefined {
  const { actual, end, expected, producerEpoch, topicId } = details
  const gap = { 'producer-expected-seq': String(expected), 'producer-received-seq': String(actual) }
  switch (code) {
    case 'STREAM_CLOSED': {
      const offset = formatOffset(http, Number(topicId), Number(end))
      return [409, { 'stream-closed': 'true', 'stream-next-offset': offset }]
    }
    case 'PRODUCER_FENCED':
      return [403, { 'producer-epoch': String(producerEpoch) }]
    case 'OUT_OF_ORDER_SEQUENCE':
      return [409, gap]
    // The protocol has 400 for a new epoch that does not start at sequence 0. But one of the first requests may only
    // have overtaken that one, and clients resend it only after a 409.
    case 'INVALID_REQUEST':
      return expected === 0 && Number(actual) < producerInFlightMax ? [409, gap] : undefined
    case 'OFFSET_CONFLICT':
    case 'CONFLICT':
      // A failed precondition keeps its 412.
      return 'header' in details ? undefined : [409]
    case 'OFFSET_TRIMMED':
      return [410]
    case 'OFFSET_OUT_OF_RANGE':
      return [400]
    case 'TOPIC_RESTORING':
      return [503]
    case 'UNSUPPORTED_VERSION':
      return retriable ? [503] : undefined
    default:
      return undefined
  }
}
