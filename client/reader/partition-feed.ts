// One partition's subscription, kept alive across reconnects.
//
//   next offset       received         the broker's next push
//       │ taken … queued … │◄── credit ──►│
//
// Deliveries are queued in offset order without omissions or duplicates. Queued and in-flight bytes stay within the
// credit window, because credit is returned only as batches are taken (protocol.md 6.4). A server that sends more is
// disconnected. AdaptiveWindow sizes the window, and the reader does the decoding.

import { fullJitterMs } from '../../wire/async/backoff.ts'
import { type Frame, LogloomError, supportedCodecs, type WireError } from '../../wire/index.ts'
import { asLogloomError, isTransient } from '../base/failures.ts'
import type { TopicPartition } from '../base/positions.ts'
import type { Connection } from '../connection/connection.ts'
import { CreditWindow, checkGaps, costOf } from '../connection/credit-window.ts'
import type { Link } from '../connection/link.ts'
import { AdaptiveWindow, type WindowBounds } from './adaptive-window.ts'
import { notConverted } from './kafka-decoder.ts'

/** The undecoded items of one push or part of one (protocol.md 6.2). */
export interface Delivery {
  readonly items: readonly Frame[]
  readonly next: number
  readonly end: number
  /** Compaction has passed the position of a read with `asOf` (protocol.md 6.5). */
  readonly compacted?: boolean
}

/** A push whose first items may already have been taken. The counts cover the remaining items. */
interface QueuedDelivery extends Delivery {
  /** Index of the first remaining item. */
  from: number
  bytes: number
  batches: number
  gaps: number
}

export interface FeedOptions extends TopicPartition {
  /** The start position (protocol.md 6.1). */
  readonly from: unknown
  /** Bounds on the bytes queued and in flight. */
  readonly window: WindowBounds
  readonly skipTrimmed: boolean
  /** Reads the partition as of this log position. */
  readonly asOf?: number | undefined
  /** Called with the topic's new partition count before any record written after the change. */
  readonly onPartitions?: (count: number) => void
  /** Called on a transient error that the feed will retry. */
  readonly onRetry: (error: LogloomError) => void
  /** Called after each delivery, when the start is resolved, and on failure. */
  readonly onChange: (feed: PartitionFeed) => void
}

/** The most that one `take` coalesces after a pause of `pauseMsMin`. It is also capped at a quarter of the window. */
const coalescedBytesMax = 256 << 10
const pauseMsMin = 20
const smallPushBytes = 8 << 10

export class PartitionFeed {
  readonly topic: string
  readonly partition: number
  /** The next offset to deliver, or undefined until the broker has resolved the start position. */
  cursor: number | undefined
  /** The partition's end offset when the feed started. */
  firstEnd: number | undefined
  /** Set if the feed has failed permanently. */
  error: LogloomError | undefined
  readonly #connection: Connection
  readonly #options: FeedOptions
  readonly #queue: QueuedDelivery[] = []
  readonly #stopListening: () => void
  #from: unknown
  /** Detects a topic that was deleted and recreated, which has the same name but different offsets. */
  #topicId: unknown
  #link: Link | undefined
  #sub: number | undefined
  /** Incremented when a subscription is replaced, so that its late pushes and responses are ignored. */
  #generation = 0
  /** True once the broker has been asked to convert Kafka batches. */
  #isConverted = false
  readonly #adaptive: AdaptiveWindow
  #queuedBytes = 0
  #queuedBatches = 0
  #queuedGaps = 0
  /** The credit that the broker has left. */
  #credit = new CreditWindow(0)
  #owedBytes = 0
  #takenMs = Number.POSITIVE_INFINITY
  #attempt = 0
  #closed = false
  #cancelRetry: (() => void) | undefined

  constructor(connection: Connection, options: FeedOptions) {
    this.#connection = connection
    this.#options = options
    this.topic = options.topic
    this.partition = options.partition
    this.#from = options.from
    this.#adaptive = new AdaptiveWindow(options.window)
    this.#stopListening = connection.onLink(link => {
      if (link) this.#subscribe(link)
      else this.#fail(connection.closedBy as LogloomError)
    })
    if (connection.closedBy) this.#fail(connection.closedBy)
    else if (connection.link) this.#subscribe(connection.link)
  }

  get queued(): number {
    return this.#queue.length
  }

  /** Bytes of deliveries that have not been taken yet. */
  get queuedBytes(): number {
    return this.#queuedBytes
  }

  /** Offset of the first queued item. */
  get head(): number | undefined {
    const first = this.#queue[0]
    const item = first?.items[first.from]
    return item && Number(item['offset'])
  }

  /** Changes the bounds on the bytes queued and in flight. */
  resize(window: WindowBounds): void {
    // If the window shrinks, the difference is deducted from future credit.
    this.#owedBytes += this.#adaptive.resize(window)
  }

  /**
   * Takes the oldest items before `limit`, up to `bytesMax` but at least one, and returns their credit to the broker.
   * Pushes are coalesced. If the application has paused, for example to await a commit, small pushes are coalesced
   * beyond `bytesMax`; otherwise it could never catch up on a slow link.
   */
  take(
    limit = Number.POSITIVE_INFINITY,
    bytesMax = Number.POSITIVE_INFINITY,
  ): Delivery | undefined {
    const nowMs = this.#connection.clock.nowMs()
    const hasPaused = nowMs - this.#takenMs >= pauseMsMin
    this.#takenMs = nowMs
    const [queuedBytes, pushes] = [this.#queuedBytes, this.#queue.length]
    const first = this.#takeFromOldest(limit, bytesMax)
    if (first === undefined || this.#queue.length !== pushes - 1 || pushes === 1) return first
    const parts = [first]
    for (let push = this.#queue[0]; push !== undefined; push = this.#queue[0]) {
      const max = hasPaused && push.bytes <= smallPushBytes ? coalescedBytesMax : bytesMax
      const bytes = queuedBytes - this.#queuedBytes + push.bytes
      const fits = bytes <= Math.min(max, this.#adaptive.bytes / 4) && push.next <= limit
      const part = fits && push.compacted === first.compacted && this.#takeFromOldest(limit, max)
      if (!part) break
      parts.push(part)
    }
    return { ...(parts.at(-1) as Delivery), items: parts.flatMap(({ items }) => items) }
  }

  #takeFromOldest(limit: number, bytesMax: number): Delivery | undefined {
    const push = this.#queue[0]
    if (!push) return undefined
    const { items, from, end, compacted = false } = push
    let to = from
    let bytes = 0
    let batches = 0
    for (; to < items.length; to++) {
      const item = items[to] as Frame
      const size = (item['batch'] as Uint8Array | undefined)?.length ?? 0
      if (Number(item['offset']) >= limit || (to > from && bytes + size > bytesMax)) break
      if (item['gap'] === undefined) batches++
      bytes += size
    }
    if (to === from) return undefined
    const isRest = to === items.length
    const next = isRest ? push.next : Number(items[to]?.['offset'])
    // A push costs what it declares, which may be more than it contains.
    const paid = isRest ? push.bytes : Math.min(bytes, push.bytes)
    const gaps = to - from - batches
    push.from = to
    push.bytes -= paid
    push.batches -= batches
    push.gaps -= gaps
    this.#queuedBytes -= paid
    this.#queuedBatches -= batches
    this.#queuedGaps -= gaps
    this.#owedBytes += paid
    if (isRest) this.#queue.shift()
    if (this.#queue.length === 0) this.#adaptive.emptied()
    this.#returnCredit()
    return { items: items.slice(from, to), next, end, compacted }
  }

  close(): void {
    if (this.#closed) return
    this.#closed = true
    this.#stopListening()
    this.#unsubscribe()
  }

  /** Drops the queue and subscribes again at `offset`, this time with Kafka batches converted by the broker. */
  convertFrom(offset: number): void {
    if (this.#isConverted) this.#fail(notConverted(this.topic, this.partition))
    this.#isConverted = true
    this.#unsubscribe()
    this.#from = offset
    if (this.#connection.link) this.#subscribe(this.#connection.link)
  }

  #unsubscribe(): void {
    this.#generation++
    this.#cancelRetry?.()
    if (this.#link === this.#connection.link && this.#sub !== undefined) {
      this.#link?.unsubscribe(this.#sub)
    }
    this.#sub = undefined
    this.#queue.length = 0
    this.#queuedBytes = 0
    this.#queuedBatches = 0
    this.#queuedGaps = 0
  }

  #returnCredit(): void {
    // Return credit half a window at a time. A frame per delivery would double the traffic, and the other half keeps
    // data flowing.
    if (this.#sub === undefined || this.#owedBytes * 2 < this.#adaptive.bytes) return
    if (this.#link !== this.#connection.link && !this.#link?.draining) return
    this.#owedBytes += this.#adaptive.adapt(this.#connection.clock.nowMs())
    if (this.#owedBytes <= 0) return
    this.#credit.add(this.#owedBytes)
    this.#link?.credit(this.#sub, this.#owedBytes)
    this.#owedBytes = 0
  }

  #subscribe(link: Link): void {
    if (this.#closed || this.error) return
    this.#cancelRetry?.()
    this.#link = link
    this.#sub = undefined
    const { topic, partition, asOf } = this.#options
    // The broker caps credit at its limit, so with a larger window the threshold for returning credit would never be
    // reached.
    const windowBytes = this.#adaptive.begin(
      link.limits.creditBytesMax,
      this.#connection.clock.nowMs(),
    )
    const credit = Math.max(0, windowBytes - this.#queuedBytes)
    // If more is queued than the window allows, consume the excess before returning credit.
    this.#owedBytes = Math.min(0, windowBytes - this.#queuedBytes)
    this.#credit = new CreditWindow(credit)
    const codecs = [...supportedCodecs]
    const past = asOf === undefined ? {} : { asOf }
    const format = this.#isConverted ? { stored: false } : {}
    const fields = { topic, partition, from: this.#from, credit, codecs, ...past, ...format }
    const generation = ++this.#generation
    const isCurrent = (): boolean => this.#generation === generation && !this.error
    const sink = (frame: Frame, messageBytes: number): void => {
      if (isCurrent()) this.#onPush(link, frame, messageBytes)
    }
    link.subscribe(fields, sink, { timeoutMs: this.#connection.requestTimeoutMs }).then(
      ({ sub, offset, end }) => {
        if (!isCurrent()) {
          link.unsubscribe(sub)
          return
        }
        this.#sub = sub
        this.#attempt = 0
        // If everything has already been taken, nothing else would return the credit.
        this.#returnCredit()
        this.#begin(offset, end)
      },
      (error: unknown) => {
        if (isCurrent()) this.#onError(link, asLogloomError(error))
      },
    )
  }

  /** From here on the feed resumes by offset, whatever the start position was. */
  #begin(offset: number, end: number): void {
    // A delivery that arrived before this response has already advanced the position.
    if (typeof this.#from !== 'number') this.#from = offset
    this.cursor ??= offset
    this.firstEnd ??= end
    this.#options.onChange(this)
  }

  /** @throws BAD_FRAME if it exceeds the credit granted */
  #onPush(link: Link, frame: Frame, messageBytes: number): void {
    if (frame['op'] === 'end') {
      this.#sub = undefined
      this.#onError(link, LogloomError.fromWire(frame['error'] as WireError))
      return
    }
    if (frame['topicId'] !== undefined && this.#isRecreated(frame['topicId'])) return
    if (frame['partitions'] !== undefined) this.#options.onPartitions?.(Number(frame['partitions']))
    const items = frame['items'] as readonly Frame[]
    if (items.length === 0) return
    const next = Number(frame['next'])
    const cost = costOf(frame, messageBytes)
    const label = `${this.topic}[${this.partition}]`
    this.#credit.spend(cost, label)
    checkGaps(this.#queuedGaps + cost.gaps, this.#queuedBatches + cost.batches, label)
    const compacted = frame['compacted'] === true
    this.#queue.push({ items, from: 0, next, end: Number(frame['end']), compacted, ...cost })
    this.#queuedBytes += cost.bytes
    this.#queuedBatches += cost.batches
    this.#queuedGaps += cost.gaps
    this.#from = next
    this.#options.onChange(this)
  }

  #isRecreated(topicId: unknown): boolean {
    this.#topicId ??= topicId
    if (topicId === this.#topicId) return false
    const message = `topic ${this.topic} was deleted and recreated`
    this.#fail(
      new LogloomError(
        'UNKNOWN_TOPIC',
        message,
        { topic: this.topic },
        { hint: 'start a new read' },
      ),
    )
    return true
  }

  #onError(link: Link, error: LogloomError): void {
    const start = error.details['start']
    const isAfterPosition =
      typeof this.#from !== 'number' || (typeof start === 'number' && start > this.#from)
    const isKnown = Number.isSafeInteger(start) && isAfterPosition
    if (error.code === 'OFFSET_TRIMMED' && isKnown && this.#options.skipTrimmed) {
      // Queue the gap after the existing deliveries, so that the reader sees it in order.
      if (typeof this.#from === 'number') this.cursor ??= this.#from
      const next = start as number
      const gap = { gap: 'trimmed', offset: this.#from, next }
      try {
        checkGaps(this.#queuedGaps + 1, this.#queuedBatches, `${this.topic}[${this.partition}]`)
      } catch (flood) {
        this.#fail(asLogloomError(flood))
        return
      }
      this.#queue.push({ items: [gap], from: 0, next, end: next, bytes: 0, batches: 0, gaps: 1 })
      this.#queuedGaps++
      this.#from = start
      this.#options.onChange(this)
      this.#subscribe(link)
      return
    }
    if (!isTransient(error)) {
      this.#fail(error)
      return
    }
    this.#reportRetry(error)
    // After a disconnect, the new link resumes the feed. Any other error needs a backoff.
    const { clock, backoff } = this.#connection
    this.#cancelRetry?.()
    this.#cancelRetry = clock.schedule(fullJitterMs(this.#attempt++, backoff, clock), () => {
      if (this.#link === link && this.#connection.link === link) this.#subscribe(link)
    })
  }

  #reportRetry(error: LogloomError): void {
    try {
      this.#options.onRetry(error)
    } catch {
      // An exception in the callback must not stop the feed.
    }
  }

  #fail(error: LogloomError): void {
    if (this.#closed || this.error) return
    this.error = error
    this.#stopListening()
    this.#cancelRetry?.()
    this.#options.onChange(this)
  }
}
