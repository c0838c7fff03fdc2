// Atomic multi-record writes (protocol.md 3). The records are encoded as batches, normally one per partition, and sent
// as one `publish` on the command lane, which also handles retries.
//
// Acks are in record order. Nothing is sent if the records do not fit in one frame.

import { abortable } from '../../wire/async/abortable.ts'
import {
  BatchBuilder,
  type Codec,
  compressBatch,
  encodeBatch,
  LogloomError,
  type RecordInput,
} from '../../wire/index.ts'
import { isMissingTopic, isTooLarge, notSentError } from '../base/failures.ts'
import type { Lsn, Offset, TopicPartition } from '../base/positions.ts'
import { type Ack, sealedAndRetriedOf } from '../base/records.ts'
import type { Connection } from '../connection/connection.ts'
import type { MetadataCache } from '../connection/metadata-cache.ts'
import { rowsOf, uintOf } from '../connection/validate-response.ts'
import type { SendBatchOptions } from './producer-options.ts'
import type { Publisher } from './publish-merger.ts'
import type { SendWindow } from './send-window.ts'
import type { TopicRoute } from './topic-route.ts'

/** A record with its destination. Without `partition`, the route chooses one. */
export interface PublishEntry {
  readonly topic: string
  readonly partition: number | undefined
  readonly record: RecordInput
}

export interface PublishContext {
  readonly connection: Connection
  readonly metadata: MetadataCache
  readonly merger: Publisher
  readonly window: SendWindow
  readonly acks: number
  /** Applied only to a single-record publish, which then needs to fit the limits only after compression. */
  readonly codec: Codec
  readonly deliveryTimeoutMs: number
  /**
   * Waits that the producer aborts when it closes. Each has its own controller, because Node warns of a leak when a
   * signal has more than ten listeners.
   */
  readonly waits: Set<AbortController>
  route(topic: string): TopicRoute
}

interface Group extends TopicPartition {
  readonly builder: BatchBuilder
  /** The partition count that the broker must confirm; undefined if no record depends on it. */
  partitions: number | undefined
}

/** Allowance for the frame's other fields. Per-batch fields and topic names are counted separately. */
const frameOverheadBytes = 1024

export async function publishAtomically(
  context: PublishContext,
  entries: readonly PublishEntry[],
  o: SendBatchOptions,
  hasReloaded = false,
): Promise<readonly Ack[]> {
  const { connection, window, merger, deliveryTimeoutMs: timeoutMs } = context
  const deadlineMs = connection.clock.nowMs() + timeoutMs
  const leftMs = (): number => Math.max(1, deadlineMs - connection.clock.nowMs())
  const since = { divergence: connection.divergence }
  await loadPartitions(context, entries, o.signal)
  const single = context.codec === 'none' ? undefined : await compressSingle(context, entries)
  let { groups, places: slots } = group(context, single?.entries ?? entries, o)
  let batches = batchesOf(groups, single?.batch)
  const bytes = sizeOf(batches)
  checkSize(connection, bytes)
  const run = () => {
    window.reserve(bytes)
    const { expect, commit, ack } = o
    const fields = {
      batches,
      acks: context.acks,
      ...(expect && { expect }),
      ...(commit && { commit }),
      ...(ack && { ack }),
    }
    const renew = (error: LogloomError): typeof fields => {
      context.metadata.updateFromError(String(error.details['topic']), error)
      // The expected offset may not hold for another partition, so the caller must decide.
      if (expect?.length) throw error
      ;({ groups, places: slots } = group(context, single?.entries ?? entries, o))
      batches = batchesOf(groups, single?.batch)
      checkSize(connection, sizeOf(batches))
      return { ...fields, batches }
    }
    const options = { signal: o.signal, timeoutMs: leftMs(), renew, since }
    return { response: merger.run(fields, options) }
  }
  const pending = await window.admit(run, o.signal, Math.min(window.blockMs, leftMs()))
  try {
    const response = await pending.response
    const offsets = rowsOf(response, 'offsets').map(row => uintOf(row, 'offset'))
    const lsn = uintOf(response, 'lsn') as Lsn
    const timestamp = uintOf(response, 'timestamp')
    const seal = sealedAndRetriedOf(response)
    return slots.map(({ at, index }) => {
      const { topic, partition } = groups[at] as Group
      const offset = ((offsets[at] ?? Number.NaN) + index) as Offset
      return { topic, partition, offset, lsn, timestamp, ...seal }
    })
  } catch (error) {
    // Nothing was written, so resend the same records in smaller batches.
    if (updateSizeLimit(context.metadata, groups, batches, error))
      return await publishAtomically({ ...context, deliveryTimeoutMs: leftMs() }, entries, o)
    if (!isMissingTopic(error)) throw error
    // The cache still had a deleted topic. Loading it again auto-creates it, as for a new producer.
    const { topic, autoCreate } = error.details
    context.metadata.updateFromError(String(topic), error)
    const isUnconditional = (o.expect ?? o.commit ?? o.ack) === undefined
    const isOwn = entries.some(entry => entry.topic === topic)
    if (hasReloaded || autoCreate !== true || !isUnconditional || !isOwn) throw error
    return await publishAtomically({ ...context, deliveryTimeoutMs: leftMs() }, entries, o, true)
  } finally {
    window.release(bytes)
  }
}

/**
 * Updates the metadata cache if a topic's batch size limit is lower than expected.
 * @returns whether smaller batches could succeed
 */
function updateSizeLimit(
  metadata: MetadataCache,
  groups: readonly Group[],
  batches: ReturnType<typeof batchesOf>,
  error: unknown,
): boolean {
  if (!isTooLarge(error)) return false
  const limit = Number(error.details['limit'])
  const large = groups.filter(
    ({ builder }, i) => builder.count > 1 && (batches[i]?.batch.byteLength ?? 0) > limit,
  )
  for (const { topic } of large) metadata.updateFromError(topic, error)
  return large.length > 0
}

/** For a single record: its compressed batch, and a key-only entry for partitioning. */
async function compressSingle(
  { codec, connection }: PublishContext,
  entries: readonly PublishEntry[],
) {
  const [entry] = entries
  if (entry === undefined || entries.length > 1) return undefined
  const batch = await compressBatch(
    encodeBatch([entry.record], { now: connection.clock.wallMs() }),
    codec,
  )
  return { batch, entries: [{ ...entry, record: { key: entry.record.key ?? null, value: null } }] }
}

function batchesOf(groups: readonly Group[], encoded?: Uint8Array) {
  return groups.map(({ topic, partition, builder, partitions }) => {
    const batch = encoded ?? builder.build()
    return { topic, partition, batch, ...(partitions !== undefined && { partitions }) }
  })
}

function sizeOf(batches: ReturnType<typeof batchesOf>): number {
  return batches.reduce((sum, { topic, batch }) => sum + batch.byteLength + topic.length + 64, 0)
}

async function loadPartitions(
  { metadata, waits, connection, deliveryTimeoutMs: timeoutMs }: PublishContext,
  entries: readonly PublishEntry[],
  signal: AbortSignal | undefined,
): Promise<void> {
  // Load every topic, even with an explicit partition, so that missing topics are auto-created first.
  const topics = [...new Set(entries.map(entry => entry.topic))]
  const loaded = Promise.all(topics.map(topic => metadata.loadOrCreate(topic, { timeoutMs })))
  // The lookup may be shared with callers that have a longer timeout, so apply this caller's own.
  const wait = new AbortController()
  waits.add(wait)
  const cancel = connection.clock.schedule(timeoutMs, () => {
    const message = `timed out while looking up the partitions of ${topics.join(', ')}`
    wait.abort(notSentError(message, connection.lastError, connection.link !== undefined))
  })
  try {
    await abortable(loaded, wait.signal, signal)
  } finally {
    waits.delete(wait)
    cancel()
  }
}

/** Groups the records into batches by partition, and returns each record's batch and index. */
function group(context: PublishContext, entries: readonly PublishEntry[], o: SendBatchOptions) {
  const now = context.connection.clock.wallMs()
  const brokerBytesMax = context.metadata.anyBatchBytesMax
  const groups: Group[] = []
  const found = new Map<string, number>()
  const keyless = new Map<string, number>()
  const slots = entries.map(({ topic, partition: given, record }) => {
    const partitions = context.metadata.partitions(topic) ?? 1
    const route = context.route(topic)
    let partition = given
    if (partition === undefined && (record.key ?? null) === null) {
      // One partition per request and topic, as the broker would choose.
      partition = keyless.get(topic) ?? route.choose(record, partitions)
      keyless.set(topic, partition)
    }
    partition ??= route.choose(record, partitions)
    const key = `${topic}-${partition}`
    let at = found.get(key)
    const bytesMax = context.metadata.batchBytesMax(topic)
    const open = at === undefined ? undefined : groups[at]?.builder
    if (at === undefined || (open?.bytes ?? 0) >= bytesMax || open?.tryAppend(record) !== true) {
      // Start a new batch for a partition's first record, at the topic's size limit, or when the record is older than
      // the previous ones.
      at = groups.length
      found.set(key, at)
      const builder = builderFor(record, now, bytesMax, brokerBytesMax)
      groups.push({ topic, partition, builder, partitions: undefined })
    }
    // A keyless record's partition may be gone if the topic was recreated. With `expect`, it could not be moved.
    const needsCount = (record.key ?? null) !== null || (partition > 0 && !o.expect?.length)
    if (given === undefined && needsCount) (groups[at] as Group).partitions = partitions
    return { at, index: (groups[at] as Group).builder.count - 1 }
  })
  for (const [topic, partition] of keyless) {
    context.route(topic).advanceSticky(partition, context.metadata.partitions(topic) ?? 1)
  }
  return { groups, places: slots }
}

/**
 * A new builder containing the record. The topic's limit may have changed, so only the broker rejects a record for
 * exceeding it.
 */
function builderFor(
  record: RecordInput,
  now: number,
  bytesMax: number,
  brokerBytesMax: number,
): BatchBuilder {
  const builder = new BatchBuilder({ bytesMax, now })
  try {
    builder.tryAppend(record)
    return builder
  } catch (error) {
    if (!isTooLarge(error) || bytesMax >= brokerBytesMax) throw error
    return builderFor(record, now, brokerBytesMax, brokerBytesMax)
  }
}

function checkSize(connection: Connection, bytes: number): void {
  const limit = connection.limits?.writeFrameBytesMax
  if (limit === undefined || bytes + frameOverheadBytes <= limit) return
  throw new LogloomError(
    'MESSAGE_TOO_LARGE',
    `an atomic batch of ${bytes} bytes exceeds the request size limit of ${limit} bytes (writeFrameBytesMax)`,
    { limit, actual: bytes },
  )
}
