// Reads partitions as one async stream of records, without a group. The caller tracks its position with resume tokens.
//
// Each record is returned once, in offset order per partition, across reconnects. Partitions added later are read too,
// and per-key order is preserved (epochs.ts). A tailing reader waits for topics that do not exist yet. Offsets are
// skipped only as typed gaps, which are reported or thrown. Memory stays within `maxBytes` plus one batch per
// partition. A reader is single-use: `break`, `return`, an abort or an error closes it.

import { abortable } from '../../wire/async/abortable.ts'
import { fullJitterMs } from '../../wire/async/backoff.ts'
import { invalidRequest, type LogloomError } from '../../wire/errors.ts'
import { onAbort } from '../../wire/index.ts'
import type { PartitionEpoch } from '../../wire/responses/topics.ts'
import { isStreamTopic } from '../../wire/streams.ts'
import { checkOptions } from '../base/check-options.ts'
import { sleep, timerMsMax } from '../base/clock.ts'
import { asLogloomError, closedError, isMissingTopic } from '../base/failures.ts'
import { yieldCheckFor } from '../base/handler-slice.ts'
import { Notifier } from '../base/notifier.ts'
import type { Offset, Position, TopicPartition } from '../base/positions.ts'
import type { Connection } from '../connection/connection.ts'
import { epochOf, epochsAt, limitIn } from '../connection/epochs.ts'
import type { MetadataCache } from '../connection/metadata-cache.ts'
import { epochsOf, partitionCount } from '../connection/validate-response.ts'
import type { Tracing } from '../tracing/tracing.ts'
import { type WindowBounds, windowShare } from './adaptive-window.ts'
import { type BatchOptions, batchOptions, resolveMaxRecords } from './batch-options.ts'
import type { Decoder } from './decoder.ts'
import { type Decoded, decodeBytesMax, decodeDelivery } from './delivery-decoder.ts'
import { reportMissingTopic, warnAfterMs } from './missing-topic.ts'
import { type Delivery, PartitionFeed } from './partition-feed.ts'
import { type ReadSettings, type Start, startOfPartition } from './read-options.ts'
import { ReadPositions } from './read-positions.ts'
import {
  DeliveredBatch,
  type PositionSnapshot,
  type ReadBatch,
  type ReadRecord,
} from './read-record.ts'
import { SubscriptionSet } from './subscription-set.ts'

/** A topic whose partitions are all being read. */
interface WholeTopic {
  readonly name: string
  epochs: readonly PartitionEpoch[]
  /** The current epoch; see {@link epochOf}. */
  epoch: number
  /** The latest partition count that the broker reported. */
  reportedCount: number
  /** The partition count for which `epochs` was loaded. */
  loadedCount: number
}

/**
 * A stream of records from {@link Client.read}. Iterate over it once, by record or with {@link batches}. It resumes
 * across reconnects without missing or repeating records. Leaving the loop closes it.
 */
export class Reader<V, K = string> implements AsyncIterable<ReadRecord<V, K>> {
  readonly #connection: Connection
  readonly #metadata: MetadataCache | undefined
  readonly #settings: ReadSettings
  readonly #decoders: ReadonlyMap<string, Decoder>
  readonly #signal: AbortSignal | undefined
  readonly #stop = new AbortController()
  readonly #onClosed: (reader: Reader<never, never>) => void
  readonly #set: SubscriptionSet
  readonly #tracing: Tracing | undefined
  readonly #whole = new Map<string, WholeTopic>()
  /** Topics that do not exist yet, with the broker's error. */
  readonly #missing = new Map<string, LogloomError>()
  /** Where new feeds start. After a divergence, that is where the old ones stopped. */
  #from: Start
  /** The divergence that has ended the feeds. */
  #divergence: LogloomError | undefined
  #failure: LogloomError | undefined
  /** Thrown in place of the next batch, once all earlier records have been delivered. */
  #deferredError: { readonly error: unknown } | undefined
  /** Why the reader was closed before it started, or before reaching the end that its caller is waiting for. */
  #closeReason: unknown
  /** The calls of `next` that are waiting for a batch, or for the next time slice. */
  #loads = 0
  #feeds: readonly PartitionFeed[] = []
  /** The index of each feed in `#feeds` and `#positions`. */
  #indexes: ReadonlyMap<PartitionFeed, number> = new Map()
  /** True until every feed knows its start offset. Before that, a resume token would be incomplete. */
  #unresolved = true
  #positions: ReadPositions | undefined
  /** Feeds that may have queued deliveries, longest-waiting first. Idle feeds are never visited. */
  readonly #ready = new Set<PartitionFeed>()
  readonly #failed = new Set<PartitionFeed>()
  #starting: Promise<void> | undefined
  readonly #changed = new Notifier()
  /** Ends the span that covers the application's processing. */
  #endSpan: (() => void) | undefined
  /** The records that may still be delivered. */
  #left: number
  #iterated = false
  #closed = false

  /** Use {@link Client.read} instead. */
  constructor(
    connection: Connection,
    metadata: MetadataCache | undefined,
    settings: ReadSettings,
    decoders: ReadonlyMap<string, Decoder>,
    o: {
      signal: AbortSignal | undefined
      /** Set to create spans for delivered records. */
      tracing: Tracing | undefined
      onClosed: (reader: Reader<never, never>) => void
    },
  ) {
    this.#connection = connection
    this.#metadata = metadata
    this.#settings = settings
    this.#from = settings.start
    this.#left = settings.limit ?? Number.POSITIVE_INFINITY
    this.#decoders = decoders
    this.#signal = o.signal
    this.#set = new SubscriptionSet(connection, feeds => this.#window(feeds), settings)
    this.#tracing = o.tracing
    this.#onClosed = o.onClosed
  }

  /**
   * Starts reading without waiting for the first record to be requested. Resolves with the start positions once every
   * record written from then on is guaranteed to be seen. An error closes the reader.
   * @throws UNKNOWN_TOPIC, even if iteration would wait for the topic to be created; HISTORY_CHANGED if the log loses
   * what the client saw before the reader has started
   */
  async opened(): Promise<readonly Position[]> {
    try {
      await this.#started()
      for (const error of this.#missing.values()) throw error
      while (!this.#allStarted()) {
        this.#throwIfEnded()
        await this.#changed.wait()
      }
    } catch (error) {
      // A caller that iterates anyway gets the same error.
      if (!this.#closed) this.#closeReason = error
      await this.close()
      throw error
    }
    return this.#positions?.list() ?? []
  }

  /** Iterates over records. Leaving the loop closes the reader. */
  [Symbol.asyncIterator](): AsyncIterableIterator<ReadRecord<V, K>> {
    let records: readonly ReadRecord<V, K>[] = []
    let at = 0
    const refill = async (): Promise<ReadRecord<V, K> | undefined> => {
      while (at >= records.length || this.#closed) {
        const batch = await this.#deliver()
        if (!batch) return undefined
        records = batch.records
        at = 0
      }
      return records[at++]
    }
    return this.#iterate(refill, () =>
      at < records.length && !this.#closed ? records[at++] : undefined,
    )
  }

  /**
   * Iterates over batches of consecutive records from one partition. Several small stored batches may be combined into
   * one. Use either this or record iteration, not both.
   */
  batches(options: BatchOptions = {}): AsyncIterableIterator<ReadBatch<V, K>> {
    checkOptions(batchOptions, options)
    const maxRecords = resolveMaxRecords(options)
    let parts: Iterator<ReadBatch<V, K>, undefined> | undefined
    return this.#iterate(async () => {
      const part = this.#closed ? undefined : parts?.next().value
      if (part !== undefined) return part
      parts = (await this.#deliver())?.split(maxRecords)
      return parts?.next().value
    })
  }

  /** Stops reading and ends any iteration in progress. Idempotent. */
  close(): Promise<void> {
    if (!this.#closed) {
      this.#closed = true
      this.#stop.abort()
      this.#signal?.removeEventListener('abort', this.#onAbort)
      for (const feed of this.#feeds) feed.close()
      this.#changed.notify()
      this.#endProcessSpan()
      this.#onClosed(this as unknown as Reader<never, never>)
    }
    return Promise.resolve()
  }

  /**
   * Used when the client closes. Like {@link close}, but an iteration that has an end throws `reason`, because its
   * result is incomplete.
   */
  closeEarly(reason: LogloomError): Promise<void> {
    const { limit, topics, untilEnd } = this.#settings
    const isBounded = untilEnd || limit !== undefined
    if ((this.#loads > 0 && isBounded) || topics.some(isStreamTopic)) this.#closeReason ??= reason
    return this.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  readonly #onAbort = (): void => void this.close()

  /** Yields what `buffered` has, and otherwise what `load` resolves with, until that is undefined. */
  #iterate<T>(
    load: () => Promise<T | undefined>,
    buffered?: () => T | undefined,
  ): AsyncIterableIterator<T> {
    if (this.#iterated)
      throw invalidRequest('a reader can only be iterated once; call read() again')
    this.#iterated = true
    let loading: Promise<unknown> = Promise.resolve()
    const yieldIfNeeded = yieldCheckFor(this.#connection.clock)
    const onLoaded = (): void => void this.#loads--
    const resultOf = (value: T | undefined): IteratorResult<T> =>
      value === undefined ? { done: true, value } : { done: false, value }
    const iterator: AsyncIterableIterator<T> = {
      next: () => {
        const nextSlice = yieldIfNeeded()
        const value = nextSlice || this.#loads > 0 ? undefined : buffered?.()
        if (value !== undefined) return Promise.resolve({ done: false, value })
        // Run one load at a time, even if `next` is called again before it has settled.
        if (nextSlice) {
          loading = loading.then(() => nextSlice)
          this.#feeds[0]?.onYield()
        }
        this.#loads++
        const next = loading.then(load).then(resultOf)
        loading = next.then(onLoaded, onLoaded)
        return next
      },
      return: () => this.close().then(() => resultOf(undefined)),
      [Symbol.asyncIterator]: () => iterator,
    }
    return iterator
  }

  #started(): Promise<void> {
    this.#starting ??= this.#start()
    return this.#starting
  }

  async #start(): Promise<void> {
    this.#throwIfEnded()
    onAbort(this.#signal, this.#onAbort)
    const { topics, partition } = this.#settings
    const present = topics.filter(topic => !this.#missing.has(topic))
    const partitions = await Promise.all(present.map(topic => this.#partitionsOf(topic, partition)))
    if (this.#closed) return
    const feeds = partitions.flat()
    this.#setFeeds(
      feeds.map(({ topic, partition }) =>
        this.#feed(topic, partition, startOfPartition(this.#from, topic, partition), feeds.length),
      ),
    )
  }

  /** Starts over, because topics and partitions may differ. The broker finds each cursor's place in its history. */
  #restart(): Promise<void> {
    const positions = new Map(this.#from.positions)
    for (const feed of this.#feeds) {
      const { topic, partition, cursor } = feed
      const offset = cursor ?? startOfPartition(this.#from, topic, partition)
      // A feed that has not started is still in the history of its resume token.
      const { timeline } =
        cursor === undefined ? this.#from : (this.#divergence as LogloomError).details
      const strict = cursor === undefined || this.#settings.onLost === 'error'
      const isResumed = timeline && typeof offset === 'number'
      positions.set(`${topic}-${partition}`, isResumed ? { offset, timeline, strict } : offset)
      feed.close()
    }
    this.#from = { positions }
    this.#feeds = []
    this.#failed.clear()
    this.#whole.clear()
    this.#unresolved = true
    this.#divergence = this.#starting = undefined
    return this.#started()
  }

  #setFeeds(feeds: readonly PartitionFeed[]): void {
    this.#feeds = feeds
    this.#indexes = new Map(feeds.map((feed, i) => [feed, i]))
  }

  /** `feeds` is their number, this one included. */
  #feed(topic: string, partition: number, from: unknown, feeds: number): PartitionFeed {
    const { asOf, filter, onTrimmed, onGap, onRetry, until, untilEnd } = this.#settings
    return new PartitionFeed(this.#connection, {
      topic,
      partition,
      from,
      until,
      untilEnd,
      isSliced: true,
      topicId: this.#from.topicIds?.get(topic),
      timeline: this.#from.timeline,
      window: this.#window(feeds),
      set: feeds > 1 || filter ? this.#set : undefined,
      limit: () => this.#limit({ topic, partition }),
      asOf,
      skipTrimmed: onTrimmed === 'skip',
      onChange: feed => {
        if (feed.queued > 0 || feed.isSuspended) this.#ready.add(feed)
        if (feed.error !== undefined) this.#failed.add(feed)
        if (feed.error === this.#connection.divergence) this.#divergence ??= feed.error
        this.#changed.notify()
      },
      onRewind: (offset, next) => {
        try {
          onGap({ topic, partition, type: 'lost', offset, next })
        } catch (error) {
          this.#fail(error)
        }
      },
      onRetry: error => onRetry({ topic, partition, error }),
      onPartitions: count => this.#onPartitionCount(topic, count),
    })
  }

  #window(feeds: number): WindowBounds {
    const { maxBytes, fastMaxBytes, limit } = this.#settings
    // Such a reader only resolves its start positions.
    if (limit === 0) return { bytesMin: 0, bytesMax: 0 }
    return windowShare(maxBytes, fastMaxBytes, feeds)
  }

  async #partitionsOf(name: string, partition: number | undefined) {
    const mayWait = this.#mayWaitFor(name)
    const { asOf, untilEnd } = this.#settings
    // The metadata request also makes the broker catch up, so that the end covers all acknowledged records.
    const needsEnd = untilEnd && asOf === undefined
    // The subscription to a stream does that itself, and a stream is not waited for.
    const isKnown = isStreamTopic(name) || (!mayWait && !needsEnd)
    if (partition !== undefined && isKnown) return [{ topic: name, partition }]
    let epochs: readonly PartitionEpoch[]
    try {
      epochs = await this.#epochsOf(name, asOf === undefined)
    } catch (error) {
      if (!mayWait || !isMissingTopic(error)) throw error
      this.#missing.set(name, error)
      this.#waitFor(name, error).catch((cause: unknown) => this.#fail(cause))
      return []
    }
    if (partition !== undefined) return [{ topic: name, partition }]
    const reportedCount = epochs.at(-1)?.partitions ?? 0
    this.#whole.set(name, { name, epochs, epoch: 0, reportedCount, loadedCount: reportedCount })
    // If the topic does not exist, subscribing to its first partition reports that.
    return Array.from({ length: Math.max(1, reportedCount) }, (_, partition) => ({
      topic: name,
      partition,
    }))
  }

  /** A caller that specifies an offset expects the topic to exist. */
  #mayWaitFor(topic: string): boolean {
    const { untilEnd, start } = this.#settings
    if (untilEnd || this.#from !== start) return !untilEnd
    if (!start.positions) return typeof start.from !== 'number'
    return ![...start.positions.keys()].some(key => key.startsWith(`${topic}-`))
  }

  /** Waits until the topic exists, then reads it from the beginning, since all its records are new. */
  async #waitFor(name: string, error: LogloomError): Promise<void> {
    const { clock, backoff } = this.#connection
    const endStatus = reportMissingTopic(
      this.#connection,
      name,
      error,
      this.#stop.signal,
      warnAfterMs,
    )
    let epochs: readonly PartitionEpoch[] | undefined
    for (let attempt = 0; epochs === undefined; attempt++) {
      await sleep(clock, fullJitterMs(attempt, backoff, clock), this.#stop.signal)
      if (this.#closed) return
      epochs = await this.#epochsOf(name, false).catch((cause: unknown) => {
        if (isMissingTopic(cause)) return undefined
        throw cause
      })
    }
    endStatus()
    // The other topics may still be loading, and their feeds would replace this one's.
    await this.#starting
    if (this.#closed) return
    this.#missing.delete(name)
    const { partition } = this.#settings
    const hasStarted = this.#allStarted()
    if (partition === undefined) {
      const reportedCount = epochs.at(-1)?.partitions ?? 1
      this.#whole.set(name, { name, epochs, epoch: 0, reportedCount, loadedCount: reportedCount })
      this.#add(name, 0, reportedCount, hasStarted)
      this.#advanceEpoch(name)
    } else this.#add(name, partition, partition + 1, hasStarted)
    this.#changed.notify()
  }

  #fail(error: unknown): void {
    this.#failure ??= asLogloomError(error)
    this.#changed.notify()
  }

  async #epochsOf(topic: string, allowStale: boolean): Promise<readonly PartitionEpoch[]> {
    const { asOf } = this.#settings
    // Waiting for a broker has no deadline.
    const o = { signal: this.#stop.signal, timeoutMs: timerMsMax }
    // This bypasses the cache, because a reader must notice a deleted topic.
    const response = await this.#connection.call(
      'describeTopic',
      { topic, allowStale, brief: true },
      o,
    )
    const partitions = partitionCount(response)
    this.#metadata?.observePartitions(topic, partitions)
    const epochs = epochsOf(response) ?? [{ partitions, lsn: 0, ends: [] }]
    return asOf === undefined ? epochs : epochsAt(epochs, asOf)
  }

  /** Holds back the topic's records until the old partitions' epoch end offsets are known. */
  #onPartitionCount(name: string, count: number): void {
    const topic = this.#whole.get(name)
    if (!topic || this.#settings.asOf !== undefined || count <= topic.reportedCount) return
    topic.reportedCount = count
    this.#loadEpochs(topic).catch((error: unknown) => this.#fail(error))
  }

  async #loadEpochs(topic: WholeTopic): Promise<void> {
    const { reportedCount, name } = topic
    const epochs = await this.#epochsOf(name, false)
    if (this.#closed || this.#whole.get(name) !== topic || reportedCount <= topic.loadedCount)
      return
    topic.epochs = epochs
    topic.loadedCount = Math.max(reportedCount, epochs.at(-1)?.partitions ?? 0)
    topic.reportedCount = Math.max(topic.reportedCount, topic.loadedCount)
    const known = this.#feeds.filter(feed => feed.topic === name).length
    const hasStarted = this.#allStarted()
    const isFixed = hasStarted && this.#settings.untilEnd
    if (!isFixed) this.#add(name, known, epochs.at(-1)?.partitions ?? known, hasStarted)
    this.#advanceEpoch(name)
    this.#changed.notify()
  }

  /** Starts reading partitions `[from, to)` from the beginning. They were added after this reader started. */
  #add(topic: string, from: number, to: number, hasStarted: boolean): void {
    if (to <= from) return
    const feeds = this.#feeds.length + to - from
    const window = this.#window(feeds)
    for (const feed of this.#feeds) feed.resize(window)
    const starts = Array.from(
      { length: to - from },
      (_, i) => this.#from.positions?.get(`${topic}-${from + i}`) ?? 0,
    )
    // Resume tokens require a topic's partitions to be adjacent.
    const at = this.#feeds.findLastIndex(feed => feed.topic === topic) + 1
    const added = starts.map((next, i) => this.#feed(topic, from + i, next, feeds))
    this.#setFeeds([...this.#feeds.slice(0, at), ...added, ...this.#feeds.slice(at)])
    // Only the broker knows where a position from before a divergence is.
    if (!hasStarted || !starts.every(next => typeof next === 'number')) {
      this.#unresolved = true
      return
    }
    const nexts = this.#positions?.list().map(({ next }) => next) ?? []
    nexts.splice(at, 0, ...starts)
    this.#positions = new ReadPositions(this.#feeds, nexts)
  }

  /** Advances to the epoch that the cursors have reached. */
  #advanceEpoch(name: string): void {
    const topic = this.#whole.get(name)
    if (!topic || topic.epoch === topic.epochs.length - 1 || !this.#allStarted()) return
    const positions = this.#positions?.list() ?? []
    const cursors = this.#feeds.flatMap((feed, i) => {
      if (feed.topic !== name) return []
      const isOver = this.#settings.untilEnd && isDone(feed)
      const cursor = isOver ? Number.POSITIVE_INFINITY : (positions[i]?.next ?? 0)
      return [{ partition: feed.partition, cursor }]
    })
    topic.epoch = epochOf(topic.epochs, cursors)
  }

  /** The offset up to which a feed can currently be read. */
  #limit({ topic, partition }: TopicPartition): number {
    const whole = this.#whole.get(topic)
    if (!whole) return Number.POSITIVE_INFINITY
    return whole.reportedCount > whole.loadedCount
      ? 0
      : limitIn(whole.epochs, whole.epoch, partition)
  }

  /** True once every feed knows its start offset. */
  #allStarted(): boolean {
    if (!this.#unresolved || this.#feeds.length === 0) return true
    // Responses arrive in the order of the feeds, so a search from the end stops at once.
    if (this.#feeds.findLast(feed => !isStarted(feed)) !== undefined) return false
    const cursors = this.#feeds.map(feed => feed.cursor as number)
    this.#positions = new ReadPositions(this.#feeds, cursors)
    this.#unresolved = false
    for (const name of this.#whole.keys()) this.#advanceEpoch(name)
    return true
  }

  /** The next batch, with spans for receiving and processing it. */
  async #deliver(): Promise<DeliveredBatch<V, K> | undefined> {
    const tracing = this.#tracing
    if (tracing === undefined) return this.#nextBatch()
    this.#endProcessSpan()
    const received = tracing.startReceive()
    const batch = await this.#nextBatch()
    if (batch === undefined) return undefined
    received(batch)
    // The reader may have been closed while the batch was in flight.
    if (!this.#closed) this.#endSpan = tracing.startProcess(batch)
    return batch
  }

  #endProcessSpan(): void {
    this.#endSpan?.()
    this.#endSpan = undefined
  }

  /** The next batch with at least one record, or undefined at the end. */
  async #nextBatch(): Promise<DeliveredBatch<V, K> | undefined> {
    if (this.#closeReason !== undefined) throw this.#closeReason
    try {
      await this.#started()
      while (true) {
        this.#throwIfAborted()
        if (this.#closeReason !== undefined) throw this.#closeReason
        if (this.#closed) return undefined
        if (this.#left > 0 && this.#deferredError !== undefined) throw this.#deferredError.error
        if (this.#divergence) {
          await this.#restart()
          continue
        }
        const feed = this.#left > 0 && this.#allStarted() ? this.#readyFeed() : undefined
        if (feed) {
          // Gaps beyond the last record that `limit` allows belong to the next read.
          const end = Math.max(feed.head ?? 0, feed.cursor ?? 0) + this.#left
          const delivery = feed.take(Math.min(this.#limit(feed), end), decodeBytesMax)
          if (delivery === undefined) continue
          const decoding = this.#decode(feed, delivery)
          const batch = decoding instanceof Promise ? await decoding : decoding
          const isOver = this.#settings.untilEnd && isDone(feed)
          if (isOver) feed.close()
          if (isOver || batch.next >= this.#limit(feed)) this.#advanceEpoch(feed.topic)
          if (batch.records.length > 0 && !this.#closed) return this.#withinLimit(batch)
        } else if (this.#atEnd()) {
          if (this.#left > 0 && this.#isStreamOver)
            for (const decoder of this.#decoders.values()) decoder.end?.()
          await this.close()
          return undefined
        } else {
          this.#throwIfFailed()
          this.#set.suspendBlocked()
          await this.#changed.wait()
        }
      }
    } catch (error) {
      const wasClosed = this.#closed
      await this.close()
      this.#throwIfAborted()
      if (this.#closeReason !== undefined) throw this.#closeReason
      if (wasClosed) return undefined
      throw error
    }
  }

  #withinLimit(batch: DeliveredBatch<V, K>): DeliveredBatch<V, K> {
    const left = this.#left
    this.#left -= batch.records.length
    if (this.#left > 0) return batch
    for (const feed of this.#feeds) feed.close()
    return batch.split(left).next().value as DeliveredBatch<V, K>
  }

  /** Picks the next readable feed, round-robin. */
  #readyFeed(): PartitionFeed | undefined {
    for (const feed of this.#ready) {
      const { head } = feed
      if (head === undefined) this.#ready.delete(feed)
      else if (feed.cursor !== undefined && head < this.#limit(feed)) {
        this.#ready.delete(feed)
        this.#ready.add(feed)
        return feed
      }
    }
    return undefined
  }

  get #isStreamOver(): boolean {
    const [feed] = this.#feeds
    return feed?.error?.code === 'STREAM_CLOSED' && feed.queued === 0
  }

  #atEnd(): boolean {
    if (this.#left <= 0 || this.#isStreamOver) return true
    return this.#settings.untilEnd && this.#allStarted() && this.#feeds.every(isDone)
  }

  #throwIfAborted(): void {
    if (this.#signal?.aborted) throw this.#signal.reason
  }

  #throwIfFailed(): void {
    if (this.#failure) throw this.#failure
    // Once the connection is closed, queued records would wait forever for other partitions.
    const isOver = this.#connection.closedBy !== undefined
    for (const feed of this.#failed)
      if (
        (isOver || feed.queued === 0 || !isStarted(feed)) &&
        !(this.#settings.untilEnd && isDone(feed))
      )
        throw feed.error
  }

  #throwIfEnded(): void {
    this.#throwIfAborted()
    if (this.#closed) throw closedError('reader')
    this.#throwIfFailed()
  }

  #decode(
    feed: PartitionFeed,
    delivery: Delivery,
  ): DeliveredBatch<V, K> | Promise<DeliveredBatch<V, K>> {
    const { topic, partition } = feed
    const settings = this.#settings
    const snapshot = this.#snapshot(feed)
    const decoder = this.#decoders.get(topic) as Decoder
    const { clock } = this.#connection
    const { signal } = this.#stop
    const context = { clock, signal, settings, decoder, source: { topic, partition, snapshot } }
    const toBatch = ({ records, next, failure }: Decoded<V, K>): DeliveredBatch<V, K> => {
      if (failure !== undefined && records.length === 0) throw failure.error
      // Deliver the records before the failure first.
      this.#deferredError = failure
      // Partitions may have been added while decoding.
      const { positions, at } = this.#snapshot(feed)
      this.#positions = positions.with(at, next)
      return new DeliveredBatch(topic, partition, records, next, delivery.end as Offset, snapshot)
    }
    const limit = settings.untilEnd ? feed.firstEnd : undefined
    const decoded = decodeDelivery<V, K>(feed, delivery, context, limit)
    return decoded instanceof Promise ? abortable(decoded, signal).then(toBatch) : toBatch(decoded)
  }

  /** All feeds MUST have started. */
  #snapshot(feed: PartitionFeed): PositionSnapshot {
    return {
      positions: this.#positions as ReadPositions,
      at: this.#indexes.get(feed) as number,
      timeline: this.#connection.timeline,
    }
  }
}

function isStarted(feed: PartitionFeed): boolean {
  return feed.cursor !== undefined && feed.firstEnd !== undefined
}

function isDone(feed: PartitionFeed): boolean {
  return feed.cursor !== undefined && feed.cursor >= (feed.firstEnd ?? Number.POSITIVE_INFINITY)
}
