// Creates, appends to, describes and deletes streams, for the WebSocket operations and the HTTP adapter alike. The
// callers authorize each request first.

import { runSliced } from '../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../wire/errors.ts'
import {
  checkStreamName,
  type StreamDescription,
  type StreamState,
  streamLimits,
  streamNameOf,
} from '../../../wire/streams.ts'
import type { Principal } from '../../core/security/principal.ts'
import { hashOf } from '../../core/security/secrets.ts'
import { commandOf } from '../../core/state/application.ts'
import { heapWeights } from '../../core/state/heap-size.ts'
import { topicBytes } from '../../core/state/topics/topic-registry.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import { checkTopicQuota, ownership } from '../../service/admin/topic-quota.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import type { Caller } from '../../service/caller.ts'
import { proposeOrThrow, rejectionError } from '../../service/propose.ts'
import { eventBy } from '../../service/undo/event-note.ts'
import { appendRecords } from '../../service/write/append.ts'
import { ownerName } from '../../service/write/producer-owner.ts'
import {
  type Batches,
  buildBatches,
  checkContentType,
  contentTypeOf,
  mediaTypeOf,
  type Values,
} from './content.ts'
import { partitionOfStream, streamClosed, unknownStream } from './directory.ts'
import {
  type AppendResult,
  type AppendStream,
  rowsPerStream,
  type Writer,
} from './state/commands.ts'
import { streamState } from './state/stream-machine.ts'
import { streamKeys, streamStateOf } from './state/stream-topics.ts'

export interface NewStream {
  /** The name of its topic. */
  readonly topic: string
  readonly contentType: string
  readonly ttlMs: number | undefined
  readonly expiresAt: number | undefined
  /** Makes a retry of the request report `created` too. */
  readonly requestId?: string | undefined
  /** The initial content. Readers never see the stream without it. */
  readonly initial?: ({ readonly values: Values } & Pick<Append, 'close'>) | undefined
}

export interface Append {
  readonly values: readonly Uint8Array[]
  /** The record key of all values. */
  readonly key?: Uint8Array | undefined
  readonly close?: 'ended' | 'failed' | undefined
  readonly reason?: string | undefined
  readonly writer?: Writer | undefined
  readonly seq?: string | undefined
}

/**
 * Creates a stream, or returns the one that has this name, whatever its options are.
 * @throws INVALID_TOPIC_NAME, UNSUPPORTED_VERSION, QUOTA_EXCEEDED, LIMIT_EXCEEDED, TOPIC_EXISTS
 */
export async function createStream(
  context: ApplicationContext,
  request: NewStream,
  principal: Principal,
): Promise<{ readonly topic: TopicState; readonly created: boolean }> {
  const { broker, load } = context
  const { topic: name, contentType, ttlMs, expiresAt, requestId, initial } = request
  checkStreamName(streamNameOf(name))
  checkContentType(contentType)
  const isNew = !broker.managedTopics.byName.has(name)
  if (isNew) {
    const more = { topics: 1, partitions: 1 }
    checkTopicQuota(broker, owner => load.accounts.quotaOf(owner), principal.name, more)
  }
  const batches =
    initial === undefined ? [] : await runSliced(buildBatches(context, initial.values))
  const config = {
    [streamKeys.state]: initial === undefined ? 'open' : 'creating',
    [streamKeys.contentType]: contentType,
    ...(ttlMs !== undefined && { [streamKeys.ttlMs]: String(ttlMs) }),
    ...(expiresAt !== undefined && { [streamKeys.expiresAt]: String(expiresAt) }),
    ...ownership(principal),
  }
  const creator = requestId === undefined ? null : writerId(principal, requestId)
  const command = { type: 'createStream', now: broker.now, topic: name, config, creator }
  const heapGrowth = {
    part: 'topics',
    bytes: topicBytes(name, config) + heapWeights.partition,
    isNew,
  } as const
  const proposal = commandOf(streamState, command, {
    rows: 3,
    isBulk: true,
    ...(isNew && { heapGrowth }),
  })
  const { result } = await proposeOrThrow(context, proposal)
  const topic = broker.managedTopics.byName.get(name)
  if (topic === undefined || topic.id !== result?.topicId) throw unknownStream(name)
  if (streamStateOf(topic) !== 'creating') return { topic, created: result.created === true }
  // The first of the concurrent requests with the same options provides the content.
  if (initial === undefined || !hasOptions(topic, request)) throw streamExists(name)
  const { duplicate } = await appendToStream(context, topic, initial, batches, true)
  return { topic, created: !duplicate }
}

/** Whether a request to create the stream would result in the same options. */
export function hasOptions(topic: TopicState, wanted: NewStream): boolean {
  const { ttlMs, expiresAt, contentType } = describeStream(topic)
  const isSameType = mediaTypeOf(contentType) === mediaTypeOf(wanted.contentType)
  return isSameType && ttlMs === wanted.ttlMs && expiresAt === wanted.expiresAt
}

export function streamExists(topic: string, hint?: string): LogloomError {
  const message = `stream ${streamNameOf(topic)} already exists`
  return new LogloomError('TOPIC_EXISTS', message, { topic }, hint === undefined ? {} : { hint })
}

/**
 * Appends batches and closes the stream, atomically. It proposes synchronously. The caller has checked the values
 * against the content type.
 * @throws UNKNOWN_TOPIC, STREAM_CLOSED, and the rejections of a writer or a `seq`
 */
export async function appendToStream(
  context: ApplicationContext,
  topic: TopicState,
  { close, reason, writer, seq }: Omit<Append, 'values' | 'key'>,
  built: Batches,
  isInitial = false,
): Promise<AppendResult> {
  const { id: topicId, name } = topic
  const fields: AppendStream = {
    type: 'appendStream',
    now: context.broker.now,
    topicId,
    batches: built.length,
    isInitial,
    close: close ?? null,
    reason: reason ?? null,
    writer: writer ?? null,
    seq: seq ?? null,
  }
  const batches = built.map(batch => ({ topicId, ...batch }))
  const command = commandOf(streamState, fields, { rows: 2 })
  const decision = await appendRecords(context, {
    action: { command, batches, appended: ({ duplicate }) => (duplicate ? [] : batches) },
  })
  if (decision.ok) {
    const result = decision.result as AppendResult
    const { duplicate, offset } = result
    // The state can outlive a segment, and then remembers appends whose values are gone.
    const original = { topicId, partition: 0, offset }
    if (duplicate && built.length > 0 && (await context.broker.isLost(original))) {
      throw valueLost(topic, offset)
    }
    return result
  }
  if (decision.code === 'STREAM_CLOSED') throw streamClosed(topic)
  throw decision.code === 'UNKNOWN_TOPIC' ? unknownStream(name) : rejectionError(decision)
}

/** @throws LOG_LOST unless the stream still has the value that was acknowledged at `offset` */
export async function requireValue(
  { broker }: ApplicationContext,
  topic: TopicState,
  offset: number,
): Promise<void> {
  const state = partitionOfStream(topic)
  if (offset >= state.next) await broker.fresh()
  if (offset < state.next && broker.countSkipped(state, offset, offset + 1) === 0) return
  throw valueLost(topic, offset)
}

function valueLost(topic: TopicState, offset: number): LogloomError {
  return new LogloomError(
    'LOG_LOST',
    `the log has lost its latest writes, including value ${offset} of stream ${streamNameOf(topic.name)}`,
    { topic: topic.name, offset },
    { hint: 'write the content again, to a new stream' },
  )
}

export async function deleteStream(
  context: ApplicationContext,
  { id }: TopicState,
  caller: Caller,
): Promise<void> {
  const command = { type: 'deleteStream', topicId: id }
  const event = eventBy(caller, 'deleteTopic', { topicIds: [id] })
  await proposeOrThrow(context, {
    ...commandOf(streamState, command, { rows: rowsPerStream, freesSpace: true }),
    event,
  })
}

export function describeStream(topic: TopicState): StreamDescription {
  const { config } = topic
  const { next, bytes, records } = partitionOfStream(topic)
  const { [streamKeys.reason]: reason, [streamKeys.ttlMs]: ttlMs } = config
  const expiresAt = config[streamKeys.expiresAt]
  return {
    stream: streamNameOf(topic.name),
    topicId: topic.id,
    state: streamStateOf(topic) as StreamState,
    ...(reason !== undefined && { reason }),
    contentType: contentTypeOf(topic),
    endOffset: next,
    ...(records !== next && { values: records }),
    bytes,
    createdAt: topic.createdAt,
    ...(ttlMs !== undefined && { ttlMs: Number(ttlMs) }),
    ...(expiresAt !== undefined && { expiresAt: Number(expiresAt) }),
  }
}

/** The stored form of the id that a client has chosen for a writer. */
export function writerId(principal: Principal, id: string): string {
  const text = JSON.stringify([ownerName(principal), id])
  return hashOf(text).toString('base64url').slice(0, 22)
}

/** @throws INVALID_REQUEST */
export function checkText<T extends string | undefined>(field: string, text: T): T {
  const limit = streamLimits.streamTextLengthMax
  if (text === undefined || text.length <= limit) return text
  const message = `${field} has ${text.length} characters, the limit is ${limit} (streamTextLengthMax)`
  throw new LogloomError('INVALID_REQUEST', message, { field, limit, actual: text.length })
}
