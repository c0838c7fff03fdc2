// The WebSocket operations on streams (protocol.md 18). Clients read a stream with `subscribe`.

import { mapSliced, runUnsliced } from '../../../wire/async/time-slice.ts'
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
import type { AnyOperation, ApplicationOperation } from '../../gateway/application.ts'
import { invalid } from '../../gateway/parse/fields.ts'
import { anyPrincipal, topic as topicRule } from '../../service/permissions.ts'
import { buildBatches, checkKeyBytes, checkValues, defaultContentType } from './content.ts'
import { currentStream, hasExpired, streamClosed } from './directory.ts'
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
  requireValue,
  streamExists,
  writerId,
} from './service.ts'
import { isClosedStream, streamKeys, streamStateOf } from './state/stream-topics.ts'
import type { WriterLeases } from './writer-leases.ts'

interface StreamRequest {
  readonly topic: string
  /** Without it, the request is for whichever stream has the name. */
  readonly topicId: number | undefined
}

interface AppendRequest extends StreamRequest, Append {
  /** The id under which the client sends heartbeats. */
  readonly pipe: string | undefined
  /** The pipe has written nothing yet, so the values of another attached writer are not its own. */
  readonly isNewPipe: boolean | undefined
  /** The offset of an acknowledged value that the stream must still have. */
  readonly after: number | undefined
}

interface Heartbeat {
  readonly pipe: string
  readonly topicIds: readonly number[]
}

export function streamOperations(
  expiry: StreamExpiry,
  writers: WriterLeases,
): Record<string, AnyOperation> {
  return {
    createStream: createOperation,
    appendStream: appendOperation(expiry, writers),
    heartbeatStreams: heartbeatOperation(expiry, writers),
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

function parseAppend(frame: Frame): AppendRequest {
  const values = (optArray(frame, 'values') ?? []).map(value => {
    if (typeof value === 'string') return Buffer.from(value)
    if (value instanceof Uint8Array) return value
    throw invalid(frame, 'each value must be binary or a string', 'values')
  })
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
  const pipe = checkText('pipe', optStr(frame, 'pipe'))
  if (pipe !== undefined && (values.length > 0 || close !== undefined))
    throw invalid(frame, 'send pipe in a request without values and close', 'pipe')
  const { topic, topicId } = parseStream(frame)
  const [key, after] = [optBin(frame, 'key'), optUint(frame, 'after')]
  const isNewPipe = optBool(frame, 'isNewPipe')
  return { topic, topicId, values, key, close, reason, writer, pipe, isNewPipe, after }
}

const secondPipeReason = 'a second writer started before the first had finished'

/** Without values or `close`, it restarts the TTL, checks that the stream is still open, and attaches a `pipe`. */
const appendOperation = (
  expiry: StreamExpiry,
  writers: WriterLeases,
): ApplicationOperation<AppendRequest> => ({
  api: 'produce',
  hasRecords: ({ values }) => values.length > 0,
  rule: mayAppend,
  hasByteStrings: ({ values }) =>
    Array.isArray(values) && values.some(value => typeof value === 'string'),
  parse: parseAppend,
  handle: async (context, request, caller) => {
    const { topic: name, topicId, values, key, close, pipe } = request
    const isEmpty = values.length === 0 && close === undefined
    // Apply rejects an id that is outdated.
    const known = context.broker.managedTopic(name)
    // An attachment is then proposed before the first values that follow it.
    const isProposed = !isEmpty || pipe !== undefined
    const isKnown = known !== undefined && known.id === topicId && isProposed
    const topic = isKnown ? known : await currentStream(context, name, topicId)
    if (isEmpty) {
      if (isClosedStream(topic)) throw streamClosed(topic)
      expiry.touch(topic)
      const attached = pipe !== undefined
      if (attached && request.isNewPipe && writers.hasOtherOutput(caller, pipe, topic)) {
        // It is proposed before the pipe's own values, which then fail too.
        await appendToStream(context, topic, { close: 'failed', reason: secondPipeReason }, [])
        throw streamClosed(topic)
      }
      if (attached) await writers.attach(caller, pipe, topic)
      return { topicId: topic.id, state: 'open', ...(attached && { attached }) }
    }
    checkKeyBytes((key?.length ?? 0) * values.length, context.settings.frameBytesMax)
    await checkValues(topic, values)
    if (request.after !== undefined) await requireValue(context, topic, request.after)
    // A frame has few enough values.
    const batches = runUnsliced(buildBatches(context, values, key))
    const writer = request.writer && {
      ...request.writer,
      id: writerId(caller.principal, request.writer.id),
    }
    const { offset, state } = await appendToStream(context, topic, { ...request, writer }, batches)
    const reason = topic.config[streamKeys.reason]
    return { topicId: topic.id, offset, state, ...(reason !== undefined && { reason }) }
  },
})

/** It does not wait for the log, and is never shed. A stream that this broker does not know yet counts as stopped. */
const heartbeatOperation = (
  expiry: StreamExpiry,
  writers: WriterLeases,
): ApplicationOperation<Heartbeat> => ({
  api: 'group',
  rule: anyPrincipal,
  parse: frame => {
    const topicIds = optArray(frame, 'topicIds') ?? []
    if (!topicIds.every(id => typeof id === 'number'))
      throw invalid(frame, 'each topic id must be a number', 'topicIds')
    return { pipe: checkText('pipe', str(frame, 'pipe')), topicIds }
  },
  handle: async ({ broker }, { pipe, topicIds }, caller) => {
    writers.heartbeat(caller, pipe)
    const stopped: number[] = []
    await mapSliced(topicIds, id => {
      const topic = broker.topicById(id)
      const isOpen = topic !== undefined && streamStateOf(topic) === 'open'
      if (isOpen && caller.access?.may('topic', topic.name, 'write') !== false) expiry.touch(topic)
      else stopped.push(id)
    })
    return { stopped }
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

export const deleteOperation: ApplicationOperation<StreamRequest & { readonly dryRun?: true }> = {
  api: 'admin',
  auditedFields: ['topic', 'dryRun'],
  rule: topicRule('delete'),
  parse: frame => ({ ...parseStream(frame), ...(optBool(frame, 'dryRun') && { dryRun: true }) }),
  handle: async (context, { topic, topicId, dryRun }, caller) => {
    const stream = await currentStream(context, topic, topicId)
    if (!dryRun) await deleteStream(context, stream, caller)
    return {}
  },
}

const listOperation: ApplicationOperation<{ readonly prefix: string; readonly after: number }> = {
  api: 'admin',
  isListing: true,
  responseRows: () => streamLimits.streamsPerPageMax,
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
    const streams = page
      .filter(id => !hasExpired(broker, id))
      .flatMap(id => broker.topicById(id) ?? [])
      .map(describeStream)
    return { streams, ...(ids.length > page.length && { after: page.at(-1) }) }
  },
}
