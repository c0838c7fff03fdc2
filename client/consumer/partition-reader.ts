// Reads one assigned partition for a consumer. Records are decoded when the application is ready for them, so that
// they are short-lived, and without a promise wherever `decodeDelivery` needs none.
//
// Guarantees: an error is reported only after the records before it were taken, and nothing is reported after `close`.

import type { ClientClock } from '../base/clock.ts'
import type { TopicPartition } from '../base/positions.ts'
import type { Connection } from '../connection/connection.ts'
import type { Decoder } from '../reader/decoder.ts'
import {
  type DecodeContext,
  type Decoded,
  type DecodeSettings,
  decodeBytesMax,
  decodeDelivery,
} from '../reader/delivery-decoder.ts'
import { type FeedOptions, PartitionFeed } from '../reader/partition-feed.ts'
import { ReadPositions } from '../reader/read-positions.ts'
import type { ReadBatch } from '../reader/read-record.ts'
import { StoredBatches } from './stored-batches.ts'

export type AnyBatch = Omit<ReadBatch<unknown, unknown>, 'resumeToken'> &
  Pick<Decoded<unknown, unknown>, 'bytes'> & { readonly stored: StoredBatches | undefined }

/** How far the group and the application allow the partition to be read. */
export interface Gate extends TopicPartition {
  /** Records at or after this offset are not delivered. */
  readonly limit: number
  readonly paused: boolean
  /** Called with the topic's partition count, before any record written after a change. */
  onPartitionCount(partitions: number): void
}

export interface PartitionReaderOptions extends Pick<FeedOptions, 'from' | 'set' | 'window'> {
  readonly settings: DecodeSettings
  readonly decoder: Decoder
  /** Whether batches keep their stored bytes, for dead letters. */
  readonly keepsBytes: () => boolean
  /** Called once, with the start offset. */
  readonly onStart: (offset: number) => void
  /** Called when records have arrived or been decoded. They may be beyond the gate's limit. */
  readonly onReadable: () => void
  readonly onError: (error: unknown) => void
}

/** Beyond this, a partition that waits for `onInvalid` or a codec counts as blocked. */
const slowDecodeMs = 100

export class PartitionReader {
  /** The bytes of the delivery that is being decoded, if batches keep them. */
  stored: StoredBatches | undefined
  readonly #gate: Gate
  readonly #options: PartitionReaderOptions
  readonly #feed: PartitionFeed
  readonly #context: DecodeContext
  readonly #stop = new AbortController()
  #isStarted = false
  readonly #clock: ClientClock
  #isDecoding = false
  #decodingSinceMs = 0
  /** Whether the latest delivery was decoded with a promise. */
  #wasAsync = false
  #isClosed = false
  #decoded: AnyBatch | undefined
  #failure: Decoded<unknown, unknown>['failure']

  constructor(connection: Connection, gate: Gate, options: PartitionReaderOptions) {
    const { topic, partition } = gate
    const { decoder, from, set, settings, window } = options
    this.#clock = connection.clock
    this.#gate = gate
    this.#options = options
    const snapshot = { positions: new ReadPositions([gate], [0]), at: 0 }
    this.#context = {
      clock: this.#clock,
      signal: this.#stop.signal,
      settings,
      decoder,
      source: { topic, partition, snapshot },
    }
    this.#feed = new PartitionFeed(connection, {
      topic,
      partition,
      from,
      window,
      set,
      limit: () =>
        gate.paused || this.#failure !== undefined || this.#isDecodingSlowly ? 0 : gate.limit,
      skipTrimmed: settings.onTrimmed === 'skip',
      onPartitions: count => gate.onPartitionCount(count),
      onRetry: () => {},
      onChange: feed => this.#onChange(feed),
    })
  }

  /** True if {@link take} would make progress. */
  get isReadable(): boolean {
    if (this.#decoded !== undefined) return true
    if (!this.#isStarted || this.#isDecoding || this.#failure !== undefined) return false
    return (this.#feed.head ?? Number.POSITIVE_INFINITY) < this.#gate.limit
  }

  get topicId(): number | undefined {
    return this.#feed.topicId
  }

  get bufferedBytes(): number {
    return this.#feed.queuedBytes + (this.#decoded?.bytes ?? 0)
  }

  /** The next batch, if there is one now. It has no records if its offsets are a gap. */
  take(): AnyBatch | undefined {
    if (this.#decoded === undefined) this.#decode()
    const batch = this.#decoded
    this.#decoded = undefined
    // The next batch probably needs the thread pool too, which can overlap with the processing of this one.
    if (batch !== undefined && this.#wasAsync) this.#decode()
    this.#reportError(this.#feed)
    return this.#isClosed ? undefined : batch
  }

  close(): void {
    this.#isClosed = true
    if (this.#isDecoding) this.#stop.abort()
    this.#feed.close()
  }

  get #isDecodingSlowly(): boolean {
    return this.#isDecoding && this.#clock.nowMs() - this.#decodingSinceMs >= slowDecodeMs
  }

  #decode(): void {
    const delivery = this.isReadable ? this.#feed.take(this.#gate.limit, decodeBytesMax) : undefined
    if (delivery === undefined) return
    if (this.#options.keepsBytes()) this.stored = new StoredBatches(this.#gate, delivery.items)
    const decoded = decodeDelivery(this.#feed, delivery, this.#context)
    this.#wasAsync = decoded instanceof Promise
    if (!(decoded instanceof Promise)) {
      this.#store(decoded, delivery.end)
      return
    }
    this.#isDecoding = true
    this.#decodingSinceMs = this.#clock.nowMs()
    void decoded.then(result => {
      this.#isDecoding = false
      this.#store(result, delivery.end)
      this.#onChange(this.#feed)
    })
  }

  #store({ records, bytes, next, failure }: Decoded<unknown, unknown>, end: number): void {
    const { stored } = this
    this.stored = undefined
    const { topic, partition } = this.#gate
    this.#failure = failure
    if (failure === undefined || records.length > 0)
      this.#decoded = {
        topic,
        partition,
        records,
        bytes,
        next,
        end: end as AnyBatch['end'],
        stored,
      }
  }

  #onChange(feed: PartitionFeed): void {
    if (this.#isClosed) return
    if (!this.#isStarted && feed.cursor !== undefined && feed.firstEnd !== undefined) {
      this.#isStarted = true
      this.#options.onStart(feed.cursor)
    }
    if (this.#isStarted && (feed.queued > 0 || this.isReadable)) this.#options.onReadable()
    this.#reportError(feed)
  }

  #reportError({ error, queued }: PartitionFeed): void {
    if (this.#isClosed || this.#isDecoding || this.#decoded !== undefined) return
    if (this.#failure !== undefined) this.#options.onError(this.#failure.error)
    else if (error !== undefined && (queued === 0 || !this.#isStarted)) this.#options.onError(error)
  }
}
