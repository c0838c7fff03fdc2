// PUT, POST and DELETE of the Durable Streams protocol.

import { runSliced } from '../../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { streamLimits, streamNameOf } from '../../../../wire/streams.ts'
import { parseIsoTime } from '../../../../wire/text/iso-time.ts'
import type { TopicState } from '../../../core/state/topics/topics.ts'
import type { ApplicationOperation, ApplicationRequest } from '../../../gateway/application.ts'
import { invalid as badRequest } from '../../../gateway/http/http-error.ts'
import { checkCreated } from '../../../gateway/http/preconditions.ts'
import { forwardedPrefixOf } from '../../../gateway/http/request.ts'
import { buildBatches, contentTypeOf, defaultContentType, mediaTypeOf } from '../content.ts'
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
import { readBody, splitBody } from './body.ts'
import { formatOffset } from './offsets.ts'
import type { ProducerOrder } from './producer-order.ts'
import type { ProducerRetries } from './producer-retries.ts'
import { headerOf, pathPrefix, sendStatus, uintHeader } from './protocol.ts'

/** What the requests of idempotent producers share. */
export interface Producers {
  readonly order: ProducerOrder
  readonly retries: ProducerRetries
}

type AppendRequest = Append & { readonly topic: string }
type AppendHeaders = Omit<AppendRequest, 'values'>
type Appended = AppendResult & { readonly topicId: number; readonly hasBody: boolean }

/** How long a producer's request may wait in total. It is below the timeout of common proxies. */
const producerWaitMsMax = 50_000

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
      const values = await splitBody(body, options.contentType)
      const request = { ...options, initial: initial && { values, close } }
      outcome = await createStream(context, request, principal)
      return {}
    },
  }
  const parse = (): NewStream => ({ ...options, initial })
  await http.run({ op: 'createStream', operation, parse, bytes: body.length })
  const { topic: stream, created } = outcome as NonNullable<typeof outcome>
  checkCreated(http.message.headers, created)
  const isClosed = isClosedStream(stream)
  if (!created && !(hasOptions(stream, options) && isClosed === (close !== undefined)))
    throw streamExists(topic, 'it has another content type, TTL, expiry time or state: see HEAD')
  sendStatus(http, created ? 201 : 200, {
    ...(created && { location: locationOf(http, topic) }),
    'content-type': contentTypeOf(stream),
    'stream-next-offset': formatOffset(http, stream.id, partitionOfStream(stream).next),
    ...(isClosed && { 'stream-closed': 'true' }),
  })
}

export async function post(
  http: ApplicationRequest,
  topic: string,
  producers: Producers,
): Promise<void> {
  const [close, writer] = [parseClose(http), parseWriter(http)]
  if (writer === undefined && headerOf(http, 'idempotency-key') !== undefined)
    throw badRequest(
      'Idempotency-Key does not apply to streams',
      'use Producer-Id, Producer-Epoch and Producer-Seq',
    )
  const headers = {
    topic,
    close,
    writer,
    seq: checkText('Stream-Seq', headerOf(http, 'stream-seq')),
  }
  // A request that will be denied must not wait, which would reveal that the stream exists.
  const mayWait = writer !== undefined && http.caller.access?.may('topic', topic, 'write') !== false
  const { topicId, endOffset, state, duplicate, sequence, hasBody } = mayWait
    ? await appendInOrder(http, { ...headers, writer }, producers)
    : await appendBody(http, headers, await readBody(http))
  sendStatus(http, writer !== undefined && hasBody && !duplicate ? 200 : 204, {
    'stream-next-offset': formatOffset(http, topicId, endOffset),
    ...(state !== 'open' && { 'stream-closed': 'true' }),
    ...(writer !== undefined &&
      sequence !== null && {
        'producer-epoch': String(writer.epoch),
        'producer-seq': String(sequence),
      }),
  })
}

export async function remove(http: ApplicationRequest, topic: string): Promise<void> {
  await http.send('deleteStream', deleteOperation, {
    stream: streamNameOf(topic),
    dryRun: http.isDryRun,
  })
  sendStatus(http, 204, {})
}

function appendInOrder(
  http: ApplicationRequest,
  headers: AppendHeaders & { readonly writer: Writer },
  { order, retries }: Producers,
): Promise<Appended> {
  const request = {
    http,
    ...headers,
    deadline: http.context.broker.clock.now() + producerWaitMsMax,
  }
  return order.run(request, async onProposed => {
    await retries.waitForMemory(request)
    const body = await readBody(http)
    return retries.run(request, body.length, () => appendBody(http, headers, body, onProposed))
  })
}

/** One attempt, which is authorized and counts toward the quotas. */
async function appendBody(
  http: ApplicationRequest,
  headers: AppendHeaders,
  body: Uint8Array,
  onProposed?: () => void,
): Promise<Appended> {
  const hasBody = body.length > 0
  if (!hasBody && headers.close === undefined)
    throw badRequest('the body is empty', 'send the content to append, or Stream-Closed: true')
  if (hasBody && !headerOf(http, 'content-type'))
    throw badRequest('the request has no Content-Type', 'send that of the stream')
  const operation: Omit<ApplicationOperation<AppendRequest>, 'parse'> = {
    api: 'produce',
    hasRecords: () => hasBody,
    rule: mayAppend,
    handle: () => append(http, headers, body, onProposed),
  }
  const parse = (): AppendRequest => ({ ...headers, values: hasBody ? [body] : [] })
  return (await http.run({ op: 'appendStream', operation, parse, bytes: body.length })) as Appended
}

/** Tries the stream that this broker knows first, which saves a check of the log's tail. */
async function append(
  http: ApplicationRequest,
  request: AppendHeaders,
  body: Uint8Array,
  onProposed: (() => void) | undefined,
): Promise<Appended> {
  const { context } = http
  const contentType = headerOf(http, 'content-type') ?? ''
  const hasBody = body.length > 0
  const accepts = (stream: TopicState): boolean =>
    !hasBody || mediaTypeOf(contentType) === mediaTypeOf(contentTypeOf(stream))
  const appendTo = async (stream: TopicState): Promise<Appended> => {
    const batches = await runSliced(buildBatches(context, await splitBody(body, contentType)))
    if (hasBody && batches.length === 0)
      throw badRequest('the body is an empty array', 'send at least one element')
    const appended = appendToStream(context, stream, request, batches)
    onProposed?.()
    return { topicId: stream.id, hasBody, ...(await appended) }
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
