// The WebSocket operations on streams (protocol.md 18). Clients read a stream with `subscribe`.

import { runUnsliced } from '../../../wire/async/time-slice.ts'
import {
  optArray,
  optBin,
  optBool,
  optMap,
  optStr,
  optUint,
  str,
  uint,
} from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { streamLimits, streamTopic } from '../../../wire/streams.ts'
import {
  type AnyOperation,
  type ApplicationOperation,
  anyPrincipal,
  invalid,
  topicRule,
} from '../../application-api.ts'
import { buildBatches, checkKeyBytes, checkValues, defaultContentType } from './content.ts'
import { currentStream, streamClosed } from './directory.ts'
import type { StreamExpiry } from './expiry.ts'
import { findStreamIds } from './list.ts'
import { mayAppend, mayCreate } from './permissions.ts'
import {
  type Append,
  appendToStream,
  checkText,
  createStream,
  deleteStream,
  describeStream,
  type NewStream,
  streamExists,
  writerId,
} from './service.ts'
import { isClosedStream } from './state/stream-topics.ts'

interface StreamRequest {
  readonly topic: string
  /** Without it, the request is for whichever stream has the name. */
  readonly topicId: number | undefined
}

export function streamOperations(expiry: StreamExpiry): Record<string, AnyOperation> {
  return {
    createStream: createOperation,
    appendStream: appendOperation(expiry),
    describeStream: describeOperation,
    deleteStream: deleteOperation,
    listStreams: listOperation,
  }
}

const parseStream = (frame: Frame): StreamRequest => ({
  topic: streamTopic(str(frame, 'stream')),
  topicId: optUint(frame, 'topicId'),
})

const createOperation: ApplicationOperation<NewStream & { readonly ifNotExists: boolean }> = {
  api: 'produce',
  rule: mayCreate,
  parse: frame => {
    const [ttlMs, expiresAt] = [optUint(frame, 'ttlMs'), optUint(frame, 'expiresAt')]
    const { streamTtlMsMax } = streamLimits
    if (ttlMs !== undefined && ttlMs > streamTtlMsMax)
      throw invalid(frame, `${ttlMs} is above ${streamTtlMsMax} (streamTtlMsMax)`, 'ttlMs')
    if (ttlMs !== undefined && expiresAt !== undefined)
      throw invalid(frame, 'set ttlMs or expiresAt, not both', 'expiresAt')
    return {
      topic: parseStream(frame).topic,
      contentType: optStr(frame, 'contentType') ?? defaultContentType,
      ttlMs,
      expiresAt,
      requestId: checkText('requestId', optStr(frame, 'requestId')),
      ifNotExists: optBool(frame, 'ifNotExists') === true,
    }
  },
  handle: async (context, request, { principal }) => {
    const { topic, created } = await createStream(context, request, principal)
    if (!created && !request.ifNotExists) throw streamExists(topic.name)
    return { topicId: topic.id, created }
  },
}

function parseAppend(frame: Frame): StreamRequest & Append {
  const values = optArray(frame, 'values') ?? []
  if (!values.every(value => value instanceof Uint8Array))
    throw invalid(frame, 'each value must be binary', 'values')
  const close = optStr(frame, 'close')
  if (close !== undefined && close !== 'ended' && close !== 'failed')
    throw invalid(frame, 'close must be ended or failed', 'close')
  const reason = close === 'failed' ? checkText('reason', str(frame, 'reason')) : undefined
  const given = optMap(frame, 'writer')
  const writer = given && {
    id: checkText('writer.id', str(given, 'id')),
    epoch: uint(given, 'epoch'),
    sequence: uint(given, 'sequence'),
  }
  const { topic, topicId } = parseStream(frame)
  return { topic, topicId, values, key: optBin(frame, 'key'), close, reason, writer }
}

/** Without values or `close`, it only restarts the TTL and checks that the stream is still open. */
const appendOperation = (expiry: StreamExpiry): ApplicationOperation<StreamRequest & Append> => ({
  api: 'produce',
  hasRecords: ({ values }) => values.length > 0,
  rule: mayAppend,
  parse: parseAppend,
  handle: async (context, request, { principal }) => {
    const { topic: name, topicId, values, key, close } = request
    const isEmpty = values.length === 0 && close === undefined
    // Apply rejects an id that is outdated.
    const known = context.broker.managedTopic(name)
    const isKnown = known !== undefined && known.id === topicId && !isEmpty
    const topic = isKnown ? known : await currentStream(context, name, topicId)
    if (isEmpty) {
      if (isClosedStream(topic)) throw streamClosed(topic)
      expiry.touch(topic)
      return { topicId: topic.id, state: 'open' }
    }
    checkKeyBytes((key?.length ?? 0) * values.length, context.settings.frameBytesMax)
    await checkValues(topic, values)
    // A frame has few enough values.
    const batches = runUnsliced(buildBatches(context, values, key))
    const writer = request.writer && {
      ...request.writer,
      id: writerId(principal, request.writer.id),
    }
    const { offset, state } = await appendToStream(context, topic, { ...request, writer }, batches)
    return { topicId: topic.id, offset, state }
  },
})

const describeOperation: ApplicationOperation<StreamRequest> = {
  api: 'fetch',
  rule: topicRule('describe'),
  parse: parseStream,
  handle: async (context, { topic, topicId }) => ({
    ...describeStream(await currentStream(context, topic, topicId)),
  }),
}

export const deleteOperation: ApplicationOperation<StreamRequest> = {
  api: 'admin',
  auditedFields: ['topic'],
  rule: topicRule('delete'),
  parse: parseStream,
  handle: async (context, { topic, topicId }) => {
    await deleteStream(context, await currentStream(context, topic, topicId))
    return {}
  },
}

const listOperation: ApplicationOperation<{ readonly prefix: string; readonly after: number }> = {
  api: 'admin',
  isListing: true,
  rule: anyPrincipal,
  parse: frame => {
    const prefix = optStr(frame, 'prefix') ?? ''
    if (prefix.startsWith('/'))
      throw invalid(frame, 'the name of a stream does not start with a slash: omit it', 'prefix')
    return { prefix: streamTopic(prefix), after: optUint(frame, 'after') ?? 0 }
  },
  handle: async ({ broker }, { prefix, after }, { access }) => {
    await broker.fresh()
    const { streamsPerPageMax } = streamLimits
    const mayDescribe = (name: string): boolean => access?.mayDescribe('topic', name) !== false
    const query = { prefix, after, limit: streamsPerPageMax + 1, mayDescribe }
    const ids = await findStreamIds(broker.managedTopics, broker.clock, query)
    const page = ids.slice(0, streamsPerPageMax)
    const streams = page.flatMap(id => broker.topicById(id) ?? []).map(describeStream)
    return { streams, ...(ids.length > page.length && { after: page.at(-1) }) }
  },
}
