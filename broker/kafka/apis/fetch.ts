// Fetch: reads the requested partitions in order, and long-polls until `minBytes` are available. Batches from Kafka
// producers are returned unchanged.

import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { isKafkaBatch, wrapperBytes } from '../../../wire/kafka/kafka-batch.ts'
import { fillerBatch, kafkaSpanMax } from '../../batches/convert.ts'
import { detachFromCache } from '../../engine/reader.ts'
import { appendOrTimeout } from '../../service/fetch.ts'
import { lastStableOffset, type PartitionState, type TopicState } from '../../state/topics.ts'
import { defineHandler, type RequestContext, reportError } from '../api-handler.ts'
import type { RequestOf, ResponseOf } from '../codec/api.ts'
import { kafkaCodeOf, kafkaError } from '../errors.ts'
import { fetch as api } from '../messages/records.ts'
import { TopicResolver } from '../topic-resolver.ts'

type Request = RequestOf<typeof api>
type PartitionData = ResponseOf<typeof api>['topics'][number]['partitions'][number]

/** Maximum throttle time sent when a request cannot wait on the broker. */
const clientBackoffMsMax = 1000
/** Number of uncached batches that can be read from disk or from other nodes even within a very short wait. */
const coldMin = 8
/** The default `fetch.max.wait.ms`. With at least this wait, the number of uncached batches is not limited. */
const defaultWaitMs = 500

/** A requested partition and its state. */
interface FetchPartition {
  readonly index: number
  readonly from: number
  readonly maxBytes: number
  readonly topic: TopicState
  readonly state: PartitionState
}

export const fetch = defineHandler({
  api,
  versions: [4, 18],
  category: 'fetch',
  async handle(ctx, request) {
    const { call, caller, context, large } = ctx
    const { fetchBytesMax, fetchWaitMsMax } = context.settings
    const maxBytes = Math.min(request.maxBytes, fetchBytesMax)
    const minBytes = Math.min(request.minBytes, maxBytes)
    const deadline = performance.now() + Math.min(request.maxWaitMs, fetchWaitMsMax)
    // Fetch sessions (KIP-227) are never created, so an epoch above 0, which would continue one, is an error.
    if (request.sessionEpoch > 0)
      return { errorCode: kafkaError.fetchSessionIdNotFound, topics: [] }
    for (;;) {
      const reservation = caller.output.reserve(call, Math.max(maxBytes, 1))
      if (reservation !== undefined) await large.withoutPermit(reservation)
      const pass = new FetchPass(ctx, request, maxBytes)
      const topics = []
      for (const topic of request.topics) {
        const partitions: PartitionData[] = []
        for (const partition of topic.partitions) {
          const wait = yieldIfNeeded()
          if (wait !== undefined) await wait
          partitions.push(pass.emptyResult(topic, partition) ?? (await pass.read(topic, partition)))
        }
        topics.push({ ...topic, partitions })
      }
      const now = performance.now()
      const isComplete =
        pass.bytes >= minBytes || pass.isUrgent || now >= deadline || caller.isClosing
      if (isComplete || !large.mayWait) {
        caller.output.release(call, pass.bytes)
        call.readBytes = pass.bytes
        pass.recordMetrics()
        // Without memory to park the request, use the throttle time to make the client wait instead.
        return {
          topics,
          throttleTimeMs: isComplete ? 0 : Math.ceil(Math.min(clientBackoffMsMax, deadline - now)),
        }
      }
      caller.output.release(call)
      const watched = pass.watched.map(({ index, topic }) => [topic.id, index] as const)
      await large.withoutPermit(appendOrTimeout(context, caller, watched, deadline - now))
      call.parkedMs += performance.now() - now
    }
  },
  errorResponse: ({ topics }, errorCode) => ({
    errorCode,
    topics: topics.map(({ partitions, ...topic }) => ({
      ...topic,
      partitions: partitions.map(({ index }) => errorData(index, errorCode)),
    })),
  }),
})

/** One pass over all requested partitions. */
class FetchPass {
  bytes = 0
  /** True if the response must be sent immediately. */
  isUrgent = false
  readonly watched: FetchPartition[] = []
  private readonly stats: (readonly [topic: string, bytes: number, records: number])[] = []
  private readonly ctx: RequestContext
  private readonly topics: TopicResolver
  private readonly maxBytes: number
  /** read_uncommitted: include the records of open and aborted transactions. */
  private readonly uncommitted: boolean
  private readonly coldMax: number | undefined

  constructor(ctx: RequestContext, { isolationLevel, maxWaitMs }: Request, maxBytes: number) {
    this.ctx = ctx
    this.topics = new TopicResolver(ctx.context, ctx.metadata)
    this.maxBytes = maxBytes
    this.uncommitted = isolationLevel === 0
    // kafka-go times out if the response takes longer than its max wait, and then resends the same request.
    const hasShortWait = maxWaitMs > 0 && maxWaitMs < defaultWaitMs
    this.coldMax = hasShortWait ? Math.max(coldMin, maxWaitMs) : undefined
  }

  /** Fast path for a partition without new records, the common case in large requests; otherwise undefined. */
  emptyResult(
    { name }: Request['topics'][number],
    { fetchOffset: from, index, maxBytes }: Request['topics'][number]['partitions'][number],
  ): PartitionData | undefined {
    const { caller, context } = this.ctx
    const topic = context.broker.topicByName(name)
    const state = topic?.partitions[index]
    if (topic === undefined || state === undefined) return undefined
    if (!this.isAtEnd(state, from) || caller.access?.may('topic', name, 'read') === false)
      return undefined
    this.watched.push({ index, from, maxBytes, topic, state })
    return partitionData(index, state, noRecords)
  }

  async read(
    { name, topicId }: Request['topics'][number],
    { fetchOffset: from, index, maxBytes }: Request['topics'][number]['partitions'][number],
  ): Promise<PartitionData> {
    const { topics } = this
    const { caller } = this.ctx
    try {
      const byId = name === '' ? await topics.findById(topicId) : undefined
      caller.access?.require('topic', byId?.name ?? name, 'read')
      const topic = byId ?? (await topics.find(name))
      const state = await topics.findPartition(topic, index)
      // The client may have just learned this offset from a broker that is ahead of this one.
      if (from > state.next) await topics.fresh()
      const fetchPartition = { index, from, maxBytes, topic, state }
      this.watched.push(fetchPartition)
      const remaining = this.maxBytes - this.bytes
      const isDone = this.isAtEnd(state, from) || (remaining <= 0 && this.bytes > 0)
      const records = isDone
        ? noRecords
        : await this.readBatches(fetchPartition, Math.min(remaining, maxBytes))
      return partitionData(index, state, records)
    } catch (error) {
      this.isUrgent = true
      reportError(this.ctx, 'fetch', error)
      return errorData(index, kafkaCodeOf(error))
    }
  }

  /** Updates the topic metrics. Call it only for the pass that is sent. */
  recordMetrics(): void {
    for (const [topic, bytes, records] of this.stats) {
      const stats = this.ctx.context.stats.topic(topic)
      stats.fetchBytes += bytes
      stats.fetchRecords += records
    }
  }

  private isAtEnd(state: PartitionState, from: number): boolean {
    return from <= state.next && from >= (this.uncommitted ? state.next : lastStableOffset(state))
  }

  /** Reads up to `maxBytes` of batches. Only the first batch of the whole response may exceed a limit (KIP-74). */
  private async readBatches(
    fetchPartition: FetchPartition,
    maxBytes: number,
  ): Promise<readonly Uint8Array[]> {
    const { caller, context } = this.ctx
    const { from, index, state, topic } = fetchPartition
    const { coldMax, uncommitted } = this
    const options = { coldMax, uncommitted, isStrict: this.bytes > 0 }
    // The reader counts stored bytes, which differ from wire bytes, so `add` enforces the exact limit.
    const storedBytesMax = Math.max(0, maxBytes) + wrapperBytes
    const { end, items, next } = await detachFromCache(
      caller.readerOf(state).read(from, storedBytesMax, options),
    )
    const chunks: Uint8Array[] = []
    let bytes = 0
    let records = 0
    const add = (batch: readonly Uint8Array[]): boolean => {
      const length = batch.reduce((sum, chunk) => sum + chunk.length, 0)
      if (this.bytes + bytes > 0 && bytes + length > maxBytes) return false
      chunks.push(...batch)
      bytes += length
      return true
    }
    let isTruncated = false
    for (const item of items) {
      if (item.kind === 'batch') {
        const batch = isKafkaBatch(item.batch)
          ? item.batch.subarray(wrapperBytes)
          : await context.converter.asKafka(topic.id, index, item)
        isTruncated = !add(withBaseOffset(batch, item.offset))
        if (isTruncated) break
        records += item.count
      } else if (item === items.at(-1))
        isTruncated = !add(fillGap(Math.max(from, item.offset), item.next, topic.createdAt))
    }
    // If a limit ended the read, waiting for `minBytes` would add nothing.
    if (isTruncated || next < end) this.isUrgent = true
    this.bytes += bytes
    this.stats.push([topic.name, bytes, records])
    return chunks
  }
}

const leaderEpochEnd = 16

/** Sets the base offset without copying the batch. The leader epoch is 0, since the log is never truncated. */
function withBaseOffset(batch: Uint8Array, offset: number): readonly Uint8Array[] {
  const head = Buffer.allocUnsafe(leaderEpochEnd)
  head.writeInt32BE(Math.floor(offset / 2 ** 32), 0)
  head.writeUInt32BE(offset % 2 ** 32, 4)
  head.set(batch.subarray(8, 12), 8)
  head.writeInt32BE(0, 12)
  return [head, batch.subarray(leaderEpochEnd)]
}

/** Filler batches for a trailing gap, so that the consumer's position advances past it. */
function fillGap(from: number, to: number, timestamp: number): readonly Uint8Array[] {
  const chunks: Uint8Array[] = []
  for (let at = from; at < to; at += kafkaSpanMax)
    chunks.push(...withBaseOffset(fillerBatch(Math.min(kafkaSpanMax, to - at), timestamp), at))
  return chunks
}

const noRecords: readonly Uint8Array[] = []

function partitionData(
  index: number,
  state: PartitionState,
  records: readonly Uint8Array[],
): PartitionData {
  const { next, start } = state
  return {
    index,
    errorCode: 0,
    highWatermark: next,
    lastStableOffset: lastStableOffset(state),
    logStartOffset: start,
    records,
  }
}

function errorData(index: number, errorCode: number): PartitionData {
  return { index, errorCode, highWatermark: -1, lastStableOffset: -1, records: noRecords }
}
