// PUT, POST and DELETE of the Durable Streams protocol. A body is one value, or in a JSON stream one per array element.

import { yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { streamLimits, streamNameOf } from '../../../../wire/streams.ts'
import { parseIsoTime } from '../../../../wire/text/iso-time.ts'
import { elementsOf } from '../../../../wire/text/json-text.ts'
import {
  type ApplicationOperation,
  type ApplicationRequest,
  badRequest,
  forwardedPrefixOf,
  type TopicState,
} from '../../../application-api.ts'
import { contentTypeOf, decodeJson, defaultContentType, isJson, mediaTypeOf } from '../content.ts'
import { currentStream, partitionOfStream, streamClosed } from '../directory.ts'
import { deleteOperation } from '../operations.ts'
import { mayAppend, mayCreate } from '../permissions.ts'
import {
  type Append,
  appendToStream,
  checkText,
  createStream,
  hasOptions,
  type NewStream,
  streamExists,
  writerId,
} from '../service.ts'
import type { AppendResult, Writer } from '../state/commands.ts'
import { isClosedStream } from '../state/stream-topics.ts'
import { formatOffset, headerOf, pathPrefix, sendStatus, uintHeader } from './protocol.ts'
import { textEnd } from './text-end.ts'

/** A larger body is stored as several values, because each must fit in a batch. */
const valueBytesMax = 256 << 10
/** Bounds the time to build the batches of one request. */
const valuesMax = 10_000

export async function put(http: ApplicationRequest, topic: string): Promise<void> {
  if (headerOf(http, 'stream-forked-from') !== undefined)
    throw badRequest(
      'Stream-Forked-From: forks are not supported',
      'create a stream, and copy to it',
    )
  const options = { topic, ...parseOptions(http) }
  const close = parseClose(http)
  const body = await readBody(http)
  const initial = body.length > 0 || close !== undefined ? { values: [body], close } : undefined
  let outcome: Awaited<ReturnType<typeof createStream>> | undefined
  const operation: Omit<ApplicationOperation<NewStream>, 'parse'> = {
    api: 'produce',
    rule: mayCreate,
    handle: async (context, _, { principal }) => {
      const values = await valuesOf(body, options.contentType)
      const request = { ...options, initial: initial && { values, close } }
      outcome = await createStream(context, request, principal)
      return {}
    },
  }
  const parse = (): NewStream => ({ ...options, initial })
  await http.run({ op: 'createStream', operation, parse, bytes: body.length })
  const { topic: stream, created } = outcome as NonNullable<typeof outcome>
  const isClosed = isClosedStream(stream)
  if (!created && !(hasOptions(stream, options) && isClosed === (close !== undefined)))
    throw streamExists(topic, 'it has another content type, TTL, expiry time or state: see HEAD')
  sendStatus(http, created ? 201 : 200, {
    ...(created && { location: locationOf(http, topic) }),
    'content-type': contentTypeOf(stream),
    'stream-next-offset': formatOffset(stream.id, partitionOfStream(stream).next),
    ...(isClosed && { 'stream-closed': 'true' }),
  })
}

export async function post(http: ApplicationRequest, topic: string): Promise<void> {
  const [close, writer] = [parseClose(http), parseWriter(http)]
  const seq = checkText('Stream-Seq', headerOf(http, 'stream-seq'))
  const body = await readBody(http)
  const contentType = headerOf(http, 'content-type')
  const hasBody = body.length > 0
  if (!hasBody && close === undefined)
    throw badRequest('the body is empty', 'send the content to append, or Stream-Closed: true')
  if (hasBody && !contentType)
    throw badRequest('the request has no Content-Type', 'send that of the stream')
  const operation: Omit<ApplicationOperation<Append & { readonly topic: string }>, 'parse'> = {
    api: 'produce',
    hasRecords: () => hasBody,
    rule: mayAppend,
    handle: (_, request) => append(http, request, body, contentType ?? ''),
  }
  const parse = () => ({ topic, values: hasBody ? [body] : [], close, writer, seq })
  const reply = await http.run({ op: 'appendStream', operation, parse, bytes: body.length })
  const { topicId, endOffset, state, duplicate, sequence } = reply as Appended
  sendStatus(http, writer !== undefined && hasBody && !duplicate ? 200 : 204, {
    'stream-next-offset': formatOffset(topicId, endOffset),
    ...(state !== 'open' && { 'stream-closed': 'true' }),
    ...(writer !== undefined &&
      sequence !== null && {
        'producer-epoch': String(writer.epoch),
        'producer-seq': String(sequence),
      }),
  })
}

export async function remove(http: ApplicationRequest, topic: string): Promise<void> {
  await http.send('deleteStream', deleteOperation, { stream: streamNameOf(topic) })
  sendStatus(http, 204, {})
}

type Appended = AppendResult & { readonly topicId: number }

/** Tries the stream that this broker knows first, which saves a check of the log's tail. */
async function append(
  { context }: ApplicationRequest,
  request: Append & { readonly topic: string },
  body: Uint8Array,
  contentType: string,
): Promise<Appended> {
  const accepts = (stream: TopicState): boolean =>
    body.length === 0 || mediaTypeOf(contentType) === mediaTypeOf(contentTypeOf(stream))
  const appendTo = async (stream: TopicState): Promise<Appended> => {
    const values = await valuesOf(body, contentType)
    if (body.length > 0 && values.length === 0)
      throw badRequest('the body is an empty array', 'send at least one element')
    return {
      topicId: stream.id,
      ...(await appendToStream(context, stream, { ...request, values })),
    }
  }
  const known = context.broker.managedTopic(request.topic)
  try {
    if (known !== undefined && accepts(known)) return await appendTo(known)
  } catch (error) {
    if (!(error instanceof LogloomError && error.code === 'UNKNOWN_TOPIC')) throw error
  }
  const stream = await currentStream(context, request.topic)
  if (accepts(stream)) return appendTo(stream)
  if (isClosedStream(stream)) throw streamClosed(stream)
  const [expected, actual] = [contentTypeOf(stream), contentType.slice(0, 60)]
  const message = `the stream has the content type ${expected}, not ${actual}`
  throw new LogloomError('CONFLICT', message, { expected, actual }, { hint: `send ${expected}` })
}

function readBody(http: ApplicationRequest): Promise<Uint8Array> {
  const bytesMax = http.context.settings.frameBytesMax
  return http.body({ name: 'frameBytesMax', bytesMax, hint: 'append it in several requests' })
}

/** JSON keeps its text, and so the digits of its numbers. @throws INVALID_REQUEST, LIMIT_EXCEEDED */
async function valuesOf(body: Uint8Array, contentType: string): Promise<Append['values']> {
  const values: (Uint8Array | string)[] = []
  if (body.length === 0 || !isJson(contentType)) {
    for (let rest = body; rest.length > 0; ) {
      const isLast = rest.length <= valueBytesMax
      const end = isLast ? rest.length : textEnd(rest.subarray(0, valueBytesMax))
      values.push(rest.subarray(0, end))
      rest = rest.subarray(end)
    }
    return values
  }
  const text = (await decodeJson(body, 'the body')).trim()
  for (const element of text.startsWith('[') ? elementsOf(text) : [text]) {
    if (values.push(element.trim()) > valuesMax)
      throw new LogloomError('LIMIT_EXCEEDED', `the array has more than ${valuesMax} elements`, {
        limit: valuesMax,
      })
    const wait = yieldIfNeeded()
    if (wait !== undefined) await wait
  }
  return values
}

function parseOptions(http: ApplicationRequest): Omit<NewStream, 'topic'> {
  const seconds = uintHeader(http, 'stream-ttl', streamLimits.streamTtlMsMax / 1000)
  const time = headerOf(http, 'stream-expires-at')
  const expiresAt = time === undefined ? undefined : (parseIsoTime(time) ?? -1)
  if (seconds !== undefined && time !== undefined)
    throw badRequest('set Stream-TTL or Stream-Expires-At, not both')
  if (expiresAt !== undefined && !(expiresAt >= 0 && expiresAt < 1e15))
    throw badRequest(
      `Stream-Expires-At: ${JSON.stringify(time?.slice(0, 40))} is not a time`,
      'use RFC 3339, such as 2027-01-31T08:00:00Z',
    )
  const contentType = headerOf(http, 'content-type') || defaultContentType
  return { contentType, ttlMs: seconds === undefined ? undefined : seconds * 1000, expiresAt }
}

function parseClose(http: ApplicationRequest): 'ended' | undefined {
  return headerOf(http, 'stream-closed')?.toLowerCase() === 'true' ? 'ended' : undefined
}

function parseWriter(http: ApplicationRequest): Writer | undefined {
  const id = checkText('Producer-Id', headerOf(http, 'producer-id'))
  const [epoch, sequence] = [uintHeader(http, 'producer-epoch'), uintHeader(http, 'producer-seq')]
  if ((id ?? epoch ?? sequence) === undefined) return undefined
  if (!id || epoch === undefined || sequence === undefined)
    throw badRequest('send all of Producer-Id, Producer-Epoch and Producer-Seq, or none')
  return { id: writerId(http.caller.principal, id), epoch, sequence }
}

/** The gateway has checked the Host header. */
function locationOf(http: ApplicationRequest, topic: string): string {
  const path = forwardedPrefixOf(http.message) + pathPrefix + streamNameOf(topic)
  const host = headerOf(http, 'host')
  const isSecure = 'encrypted' in http.message.socket || http.context.settings.tlsTerminatedUpstream
  return host === undefined ? path : `${isSecure ? 'https' : 'http'}://${host}${path}`
}
