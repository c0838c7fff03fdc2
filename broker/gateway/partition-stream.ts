// A subscriber's position in one partition, and the reads that advance it. It knows nothing about credit or frames.

import { LogloomError } from '../../wire/errors.ts'
import { packField } from '../../wire/frames/frame.ts'
import { replayedTopicName } from '../../wire/topic-name.ts'
import { asUnavailable } from '../core/engine/unavailable.ts'
import { readDenial, requireRead } from '../core/security/record-key.ts'
import {
  endOf,
  lastStableOffset,
  type PartitionState,
  type TopicState,
} from '../core/state/topics/topics.ts'
import type { Caller } from '../service/caller.ts'
import type { ReadContext, ShareContext } from '../service/context.ts'
import { FilterCursor } from '../service/read/filter/filter-cursor.ts'
import type { ScanTarget } from '../service/read/filter/filter-scan.ts'
import type { RecordFilter } from '../service/read/filter/record-filter.ts'
import { type ReadFormat, recordBytesMax } from '../service/read/items.ts'
import type { ReplayReader } from '../service/read/replay/replay-reader.ts'
import type { PackedRead, ReadParams } from '../service/read/shared-reads.ts'
import { managerOf } from '../service/topic-hooks.ts'
import { forTopic } from '../service/write/record-limits.ts'
import { readFiltered } from './filtered-stream.ts'
import type { PushScheduler } from './push-scheduler.ts'

export interface StreamStart {
  readonly topic: TopicState
  readonly partition: number
  readonly next: number
  /** The end offset of a subscription with `until` or `asOf`. */
  readonly until: number | undefined
  /** The log position of a point-in-time subscription. */
  readonly asOf: number | undefined
  readonly format: ReadFormat
  /** Set if the subscription has a filter. */
  readonly target: ScanTarget | undefined
  /** Whether the client accepts a large batch without its records before `next` and from `until` on. */
  readonly isSliced: boolean
}

/** The client of a stream. */
export interface Subscriber extends Pick<Caller, 'access' | 'reportDenied'> {
  readonly pushes: PushScheduler
}

const slicedBytesMin = 16 << 10

export class PartitionStream {
  readonly topic: TopicState
  next: number
  isAtTail: boolean
  /** Average size of the last read's batches, gaps included; 0 before the first read. */
  batchBytes = 0
  private readonly context: ReadContext & ShareContext
  private readonly subscriber: Subscriber
  private readonly state: PartitionState
  private readonly until: number | undefined
  private readonly asOf: number | undefined
  private readonly format: ReadFormat
  private readonly filter: RecordFilter | undefined
  private readonly reader: ReplayReader | FilterCursor
  private readonly stopListening: (() => void) | undefined
  /** True while the next batch may extend beyond what the client wants. */
  private maySlice: boolean
  /** The partition count last sent to the client. */
  private partitions: number

  /** `onChange` is called when the partition gets records, or its topic changes. The stream MUST be closed. */
  constructor(
    context: ReadContext & ShareContext,
    subscriber: Subscriber,
    { topic, partition, next, until, asOf, format, target, isSliced }: StreamStart,
    onChange: () => void,
  ) {
    this.context = context
    this.subscriber = subscriber
    this.topic = topic
    this.next = next
    this.until = until
    this.asOf = asOf
    this.format = format
    this.partitions = topic.partitions.length
    this.state = context.topics.partition(topic, partition)
    this.isAtTail = next >= lastStableOffset(this.state)
    this.filter = target?.filter
    this.maySlice = isSliced && asOf === undefined && !format.records
    if (target === undefined) {
      this.stopListening = context.broker.onAppend(topic.id, partition, onChange)
      this.reader = subscriber.pushes.replay.open(this.state, next)
    } else this.reader = context.filtered.open(topic, { ...target, next, until }, onChange)
  }

  /** True if a read would advance. */
  get isReady(): boolean {
    return this.reader instanceof FilterCursor ? this.reader.isReady : this.next < this.end
  }

  /** The offset up to which the subscriber may read. */
  get end(): number {
    return this.until ?? lastStableOffset(this.state)
  }

  /** A read returns at least one batch. Decoded records fill a frame if they compress well. */
  get nextBytesMin(): number {
    const { partition, topicId } = this.state
    const bytes = this.context.broker.batchBytesAt(topicId, partition, this.next)
    return this.format.records ? Math.max(bytes, recordBytesMax) : bytes
  }

  /** True if the next batch needs no read from the log. This costs an index lookup. */
  get isCached(): boolean {
    return this.context.broker.uncachedAt(this.state, this.next) === undefined
  }

  /** The error that ends the stream if the client has lost its permission. */
  get denial(): LogloomError | undefined {
    return readDenial(this.subscriber.access, this.topic.name, this.filter)
  }

  /** The error that ends the subscription if it has reached the end of a closed topic. */
  get closure(): LogloomError | undefined {
    const { topic } = this
    const isOver = topic.status === 'closed' && this.next >= this.state.next
    return isOver ? managerOf(this.context, topic.name)?.endError(topic) : undefined
  }

  /**
   * Call this before each read. The client must learn of added partitions before any record written afterwards.
   * @returns the topic's partition count if it has changed since the last call
   * @throws AUTHORIZATION_FAILED, UNKNOWN_TOPIC
   */
  check(): number | undefined {
    const { id, name } = this.topic
    requireRead(this.subscriber.access, name, this.filter)
    const count = this.context.broker.deliveredTopic(id)?.partitions.length
    if (count === undefined) {
      const error = managerOf(this.context, name)?.notFoundError(name)
      throw error ?? new LogloomError('UNKNOWN_TOPIC', `topic ${name} was deleted`, { topic: name })
    }
    if (this.until !== undefined || count === this.partitions) return undefined
    this.partitions = count
    return count
  }

  /** @returns a promise, which never rejects, if a read should wait for a scan of the log; call this again then */
  prepare(maxBytes: number): Promise<void> | undefined {
    if (this.reader instanceof FilterCursor) return undefined
    const isDirect = this.isAtTail || this.next < this.state.start
    return isDirect ? undefined : this.reader.prepare(this.end, maxBytes)
  }

  /**
   * Reads about `maxBytes` at {@link next}. The stream MUST be ready, and one read may be in flight at a time.
   * @throws the errors of {@link SharedReads.read}
   */
  read(maxBytes: number): PackedRead | Promise<PackedRead> {
    const { context, end, next, reader, state, topic } = this
    const { pushes } = this.subscriber
    const format = forTopic(context, topic, this.format)
    if (reader instanceof FilterCursor)
      return pushes.trackRead(
        this.expectedBytes(maxBytes),
        readFiltered(reader, pushes, maxBytes, format),
      )
    const start = Math.min(state.start, end)
    if (next < start) return trimmedGap(next, start, end)
    const reading = context.reads.read({
      topicId: topic.id,
      partition: state.partition,
      from: next,
      maxBytes,
      until: this.until,
      asOf: this.asOf,
      format,
      reader: this.slicingReader() ?? reader,
    })
    return reading instanceof Promise
      ? pushes.trackRead(this.expectedBytes(maxBytes), reading)
      : reading
  }

  /** Call this when a read is pushed. */
  advance({ bytes, end, items, next, records }: PackedRead): void {
    const { reader } = this
    this.context.stats.fetched(
      replayedTopicName(this.topic.name),
      records,
      records === 0 ? 0 : bytes,
    )
    managerOf(this.context, this.topic.name)?.onRead(this.topic)
    if (bytes > 0) this.batchBytes = Math.ceil(bytes / items)
    this.next = next
    reader.advance(next)
    this.isAtTail = reader instanceof FilterCursor ? reader.isLive : next >= end
  }

  close(): void {
    this.reader.end()
    this.stopListening?.()
  }

  /** Reads only the wanted part of the next batch, if that is large. A slow link would take seconds for the rest. */
  private slicingReader(): ReadParams['reader'] {
    if (!this.maySlice) return undefined
    this.maySlice = this.until !== undefined
    const { context, end, next, state } = this
    const { partition, topicId } = state
    const [entry] = context.broker.entriesFrom(state, next)
    if (entry === undefined || entry.length < slicedBytesMin) return undefined
    if (entry.base >= next && endOf(entry) <= end) return undefined
    const source = context.slicer.sourceFor([[topicId, partition, next, end - next, 0]])
    return {
      read: async from => {
        const read = await source.read(topicId, partition, from, 1, this.until)
        // The whole batch may have been decoded. The push is charged when it is sent.
        this.subscriber.pushes.charge(entry.length - read.bytes)
        return read
      },
    }
  }

  /** Estimates the size of a read, which returns at least one batch however large it is. */
  private expectedBytes(maxBytes: number): number {
    const { broker, settings } = this.context
    const { bytes, partition, topicId } = this.state
    const batch = this.batchBytes === 0 ? settings.batchBytesMax : 2 * this.batchBytes
    const first = broker.batchBytesAt(topicId, partition, this.next)
    return Math.min(bytes, Math.max(maxBytes, batch, first))
  }
}

/** The log was trimmed under a slow reader, which gets a `trimmed` gap instead of an error. */
function trimmedGap(offset: number, next: number, end: number): PackedRead {
  const packed = [packField([{ gap: 'trimmed', offset, next }])]
  return {
    packed,
    items: 1,
    next,
    end,
    bytes: 0,
    records: 0,
    compacted: false,
    endsWithGap: true,
    messages: undefined,
  }
}

/** The error for the client of a failed stream. Reports denials and internal errors. */
export function toStreamError(
  context: ReadContext & ShareContext,
  subscriber: Subscriber,
  error: unknown,
): LogloomError {
  const known = error instanceof LogloomError ? error : asUnavailable(error)
  if (known === undefined) context.onInternalError(error, 'subscribe')
  if (known?.code === 'AUTHORIZATION_FAILED') subscriber.reportDenied('subscribe', known)
  return (
    known ?? new LogloomError('INTERNAL', 'the subscription failed due to an internal broker error')
  )
}
