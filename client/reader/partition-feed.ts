// One partition's subscription, kept alive across reconnects. It is part of a set if the broker supports that.
//
//   next offset       received         the broker's next push
//       │ taken … queued … │◄── credit ──►│
//
// Deliveries are queued in offset order without omissions or duplicates. Queued and in-flight bytes stay within the
// credit window, because credit is returned only as batches are taken (protocol.md 6.4). A server that sends more is
// disconnected. The reader does the decoding.

import { fullJitterMs } from '../../wire/async/backoff.ts'
import { type Frame, LogloomError, supportedCodecs, type WireError } from '../../wire/index.ts'
import { asLogloomError, isTransient } from '../base/failures.ts'
import type { TopicPartition } from '../base/positions.ts'
import type { Connection } from '../connection/connection.ts'
import { checkGaps, checkMessageSize, costOf, type PushCost } from '../connection/credit-window.ts'
import type { Link } from '../connection/link.ts'
import { type DenialHandler, isDenial } from '../connection/token-refresh.ts'
import type { WindowBounds } from './adaptive-window.ts'
import { notConverted } from './batch-decoder.ts'
import { ReceiveWindow } from './receive-window.ts'
import type { SetMember, SubscriptionSet } from './subscription-set.ts'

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
  isDetached: boolean
}

/** A start position from before a divergence (protocol.md 1.8). */
export interface ResumedFrom {
  readonly offset: number
  readonly timeline: unknown
  readonly strict: boolean
}

export interface FeedOptions extends TopicPartition {
  /** The start position (protocol.md 6.1). */
  readonly from: unknown
  /** The offset at which the reader stops. */
  readonly until?: number | undefined
  /** Whether the reader stops at `firstEnd`, so that a later subscription need not go beyond it. */
  readonly untilEnd?: boolean
  /** Lets the broker omit the records of a batch that are before `from` or beyond `until`. */
  readonly isSliced?: boolean
  /** The ID of the topic that `from` refers to, if it is known. */
  readonly topicId?: number | undefined
  /** The timeline that `from` refers to, if it is from a resume token. */
  readonly timeline?: string | undefined
  /** Bounds on the bytes queued and in flight, unless it uses the window of its set. */
  readonly window: WindowBounds
  readonly set?: SubscriptionSet | undefined
  /** The offset up to which it can be read now. Only a set needs it. */
  readonly limit?: () => number
  readonly skipTrimmed: boolean
  /** Reads the partition as of this log position. */
  readonly asOf?: number | undefined
  /** Called with the topic's new partition count before any record written after the change. */
  readonly onPartitions?: (count: number) => void
  /** Called if the records `[offset, next)` before a {@link ResumedFrom} are gone, and it starts at `offset`. */
  readonly onRewind?: (offset: number, next: number) => void
  /** Called on a transient error that the feed will retry. */
  readonly onRetry: (error: LogloomError) => void
  /** Called after each delivery, when the start is resolved, and on failure. */
  readonly onChange: (feed: PartitionFeed) => void
}

/** The most that one `take` coalesces after a pause of `pauseMsMin`. It is also capped at a quarter of the window. */
const coalescedBytesMax = 256 << 10
const pauseMsMin = 20
/** After this many, a separate window is what limits the partition, so it returns to the set's larger one. */
const fastTakesMin = 8
const smallPushBytes = 8 << 10

export class PartitionFeed implements SetMember {
  readonly topic: string
  readonly partition: number
  readonly label: string
  isSuspended = false
  isSeparate = false
  isBehind = false
  queuedSinceMs = 0
  /** The next offset to deliver, or undefined until the broker has resolved the start position. */
  cursor: number | undefined
  /** The partition's end offset when the feed started, or `until` if that is lower. */
  firstEnd: number | undefined
  /** Detects a topic that was deleted and recreated, which has the same name but different offsets. */
  topicId: number | undefined
  /** Set if the feed has failed permanently. */
  error: LogloomError | undefined
  readonly #connection: Connection
  readonly #options: FeedOptions
  readonly #queue: QueuedDelivery[] = []
  readonly #stopListening: () => void
  #from: unknown
  #link: Link | undefined
  /** Its own subscription, or its slot in the set. */
  #sub: number | undefined
  #slot: number | undefined
  /** Incremented when a subscription is replaced, so that its late pushes and responses are ignored. */
  #generation = 0
  /** True once the broker has been asked to convert Kafka batches. */
  #isConverted = false
  /** False once the broker has had no capacity for a separate subscription. */
  #maySeparate = true
  readonly #window: ReceiveWindow
  #queuedBatches = 0
  #queuedGaps = 0
  #takenMs: number | undefined
  /** How often in a row the queue was emptied without a pause. */
  #fastTakes = 0
  #attempt = 0
  /** Undefined without a token function, and while it subscribes again after a denial. */
  #onDenial: DenialHandler | undefined
  #closed = false
  #cancelRetry: (() => void) | undefined

  constructor(connection: Connection, options: FeedOptions) {
    this.#connection = connection
    this.#options = options
    this.topic = options.topic
    this.partition = options.partition
    this.#from = options.from
    this.topicId = options.topicId
    this.label = `${this.topic}[${this.partition}]`
    this.#window = new ReceiveWindow(options.window, connection.clock)
    options.set?.add(this)
    this.#stopListening = connection.onLink(link => {
      // After a divergence, its owner replaces it.
      if (link && !link.divergence) this.#subscribe(link)
      else this.#fail(link?.divergence ?? (connection.closedBy as LogloomError))
    })
    if (connection.closedBy) this.#fail(connection.closedBy)
    else if (connection.link) this.#subscribe(connection.link)
  }

  get queued(): number {
    return this.#queue.length
  }

  /** Bytes of deliveries that have not been taken yet. */
  get queuedBytes(): number {
    return this.#window.queuedBytes
  }

  /** Offset of the first queued item. A suspended feed always has one, so that {@link take} resumes it. */
  get head(): number | undefined {
    const first = this.#queue[0]
    if (first !== undefined) return first.items[first.from]?.['offset'] as number
    return this.isSuspended && !this.error ? (this.#from as number) : undefined
  }

  /** The queue would have run empty if the reader had not yielded to the event loop, so its window may grow. */
  onYield(): void {
    const window = this.#options.set?.window ?? this.#window
    window.size.emptied()
  }

  /** Changes the bounds on the bytes queued and in flight. */
  resize(window: WindowBounds): void {
    this.#window.size.resize(window)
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
    const hasPaused = nowMs - (this.#takenMs ?? nowMs) >= pauseMsMin
    this.#takenMs = nowMs
    const delivery = this.#coalesce(limit, bytesMax, hasPaused)
    if (this.#queue.length === 0) {
      this.#window.size.emptied()
      this.#fastTakes = nowMs - this.queuedSinceMs < pauseMsMin ? this.#fastTakes + 1 : 0
      const keepsUp = !this.isBehind || this.#fastTakes >= fastTakesMin
      if (this.isSuspended) this.#resubscribe()
      else if (this.isSeparate && keepsUp) this.#setSeparate(false)
    }
    this.#returnCredit()
    return delivery
  }

  #coalesce(limit: number, bytesMax: number, hasPaused: boolean): Delivery | undefined {
    const { queuedBytes } = this
    const pushes = this.#queue.length
    const first = this.#takeFromOldest(limit, bytesMax)
    if (first === undefined || this.#queue.length !== pushes - 1 || pushes === 1) return first
    const items = [...first.items]
    let last = first
    const window =
      (this.#slot === undefined ? undefined : this.#options.set?.window) ?? this.#window
    for (let push = this.#queue[0]; push !== undefined; push = this.#queue[0]) {
      const max = hasPaused && push.bytes <= smallPushBytes ? coalescedBytesMax : bytesMax
      const bytes = queuedBytes - this.queuedBytes + push.bytes
      const fits = bytes <= Math.min(max, window.size.bytes / 4) && push.next <= limit
      const part = fits && push.compacted === first.compacted && this.#takeFromOldest(limit, max)
      if (!part) break
      for (const item of part.items) items.push(item)
      last = part
    }
    return { items, next: last.next, end: last.end, compacted: last.compacted === true }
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
    this.#count(-paid, -batches, -gaps)
    if (isRest) this.#queue.shift()
    return { items: isRest && from === 0 ? items : items.slice(from, to), next, end, compacted }
  }

  #count(bytes: number, batches: number, gaps: number): void {
    this.#window.queuedBytes += bytes
    this.#queuedBatches += batches
    this.#queuedGaps += gaps
    const { set } = this.#options
    if (set === undefined || this.isSeparate) return
    set.window.queuedBytes += bytes
    if (this.isSuspended) set.window.suspendedBytes += bytes
  }

  close(): void {
    if (this.#closed) return
    this.#closed = true
    this.#stopListening()
    this.#unsubscribe()
    this.#truncate(-1)
    this.#options.set?.delete(this)
  }

  /** Drops the queue and subscribes again at `offset`, this time with Kafka batches converted by the broker. */
  convertFrom(offset: number): void {
    if (this.#isConverted) this.#fail(notConverted(this.topic, this.partition))
    this.#isConverted = true
    this.#unsubscribe()
    this.#truncate(-1)
    this.#from = offset
    this.#resubscribe()
  }

  get isBlocked(): boolean {
    const limit = this.#options.limit?.() ?? Number.POSITIVE_INFINITY
    return this.cursor !== undefined && Number(this.head ?? this.#from) >= limit
  }

  detach(): void {
    for (let i = this.#queue.length - 1; this.#queue[i]?.isDetached === false; i--) {
      const push = this.#queue[i] as QueuedDelivery
      push.isDetached = true
      for (const item of push.items)
        if (item['batch']) item['batch'] = new Uint8Array(item['batch'] as Uint8Array)
    }
  }

  suspend(keepBytes: number): void {
    if (this.#link === undefined) return
    this.#unsubscribe()
    this.#truncate(keepBytes)
    this.detach()
    this.#setSuspended(true)
    this.#options.onChange(this)
  }

  separate(window: WindowBounds): void {
    if (this.#slot === undefined || !this.#maySeparate) return
    this.resize(window)
    this.#truncate(Math.max(window.bytesMax, this.#queue[0]?.bytes ?? 0))
    this.detach()
    this.#setSeparate(true)
  }

  #setSeparate(isSeparate: boolean): void {
    const { window } = this.#options.set as SubscriptionSet
    this.#unsubscribe()
    this.isSeparate = isSeparate
    this.#fastTakes = 0
    window.queuedBytes += isSeparate ? -this.queuedBytes : this.queuedBytes
    // The set first gives up the slot, which counts toward the broker's `subscriptionsMax`.
    queueMicrotask(() => this.#resubscribe())
  }

  #setSuspended(isSuspended: boolean): void {
    const { set } = this.#options
    if (set === undefined || isSuspended === this.isSuspended) return
    this.isSuspended = isSuspended
    set.window.suspendedBytes += isSuspended ? this.queuedBytes : -this.queuedBytes
  }

  /** Drops the newest pushes until at most `bytesMax` are queued. The next subscription starts with them. */
  #truncate(bytesMax: number): void {
    while (this.#queue.length > 0 && this.queuedBytes > bytesMax) {
      const { items, from, bytes, batches, gaps } = this.#queue.pop() as QueuedDelivery
      this.#count(-bytes, -batches, -gaps)
      this.isBehind = true
      // The first batch may start before the offset that was requested.
      this.#from = Math.max(
        items[from]?.['offset'] as number,
        this.#queue.at(-1)?.next ?? this.cursor ?? 0,
      )
    }
  }

  #unsubscribe(): void {
    this.#generation++
    this.#cancelRetry?.()
    if (this.#link === this.#connection.link && this.#sub !== undefined) {
      this.#link?.unsubscribe(this.#sub)
    }
    if (this.#slot !== undefined) this.#options.set?.leave(this.#slot)
    this.#sub = undefined
    this.#slot = undefined
  }

  #returnCredit(): void {
    if (this.#sub !== undefined) this.#window.returnCredit(this.#link as Link, this.#sub)
    else this.#options.set?.onTaken()
  }

  #resubscribe(): void {
    this.#setSuspended(false)
    if (this.#connection.link) this.#subscribe(this.#connection.link)
  }

  #subscribe(link: Link): void {
    if (this.#closed || this.error) return
    this.#unsubscribe()
    this.#setSuspended(false)
    this.#link = link
    this.#onDenial = link.tokenRefresh?.denialHandler()
    const { topic, partition, asOf, set, timeline, untilEnd } = this.#options
    const until = (untilEnd ? this.firstEnd : undefined) ?? this.#options.until
    const fields: Frame = { topic, partition, from: this.#from }
    if (timeline && this.cursor === undefined) fields['timeline'] = timeline
    if (this.#isConverted) fields['stored'] = false
    if (until !== undefined) fields['until'] = until
    if (this.#options.isSliced) fields['sliced'] = true
    if (set !== undefined && !this.isSeparate) {
      this.#slot = set.join(link, this, fields)
      return
    }
    fields['credit'] = this.#window.begin(link)
    fields['codecs'] = [...supportedCodecs]
    if (asOf !== undefined) fields['asOf'] = asOf
    if (this.topicId !== undefined) fields['topicId'] = this.topicId
    const generation = this.#generation
    const isCurrent = (): boolean => this.#generation === generation && !this.error
    const sink = (frame: Frame, messageBytes: number): void => {
      if (isCurrent()) this.#onPush(link, frame, messageBytes)
    }
    link.subscribe(fields, sink, { timeoutMs: this.#connection.requestTimeoutMs }).then(
      sub => {
        if (!isCurrent()) {
          link.unsubscribe(sub)
          return
        }
        this.#sub = sub
        // If everything has already been taken, nothing else would return the credit.
        this.#returnCredit()
      },
      (error: unknown) => {
        if (isCurrent()) this.onError(link, asLogloomError(error))
      },
    )
  }

  /** From here on the feed resumes by offset, whatever the start position was. */
  #begin(offset: number, end: number): void {
    this.#attempt = 0
    this.#onDenial = this.#link?.tokenRefresh?.denialHandler()
    const { offset: next = 0 } = this.#from as Partial<ResumedFrom>
    if (next > offset) this.#options.onRewind?.(offset, next)
    if (typeof this.#from !== 'number') this.#from = offset
    this.cursor ??= offset
    this.firstEnd ??= Math.min(end, this.#options.until ?? end)
    this.#options.onChange(this)
  }

  /** @throws BAD_FRAME if it exceeds the credit granted */
  #onPush(link: Link, frame: Frame, messageBytes: number): void {
    if (frame['op'] === 'end') {
      this.onError(link, LogloomError.fromWire(frame['error'] as WireError))
      return
    }
    if (frame['op'] !== 'deliver') return
    const cost = costOf(frame)
    checkMessageSize([cost], messageBytes)
    this.#window.credit.spend(cost, this.label)
    this.receive(frame, cost)
  }

  receive(frame: Frame, { bytes, batches, gaps }: PushCost): void {
    if (frame['topicId'] !== undefined && this.#isRecreated(frame['topicId'])) return
    if (frame['partitions'] !== undefined) this.#options.onPartitions?.(Number(frame['partitions']))
    const end = frame['end'] as number
    if (frame['offset'] !== undefined) this.#begin(frame['offset'] as number, end)
    if (batches + gaps === 0) return
    checkGaps(this.#queuedGaps + gaps, this.#queuedBatches + batches, this.label)
    const items = frame['items'] as readonly Frame[]
    const next = frame['next'] as number
    // A push that many connections share has no `seen`.
    const { channel } = this.#link as Link
    const lsn = items.at(-1)?.['lsn'] as number
    if (lsn >= channel.seen) channel.seen = lsn + 1
    const compacted = frame['compacted'] === true
    this.isBehind = next < end
    if (this.#queue.length === 0) this.queuedSinceMs = this.#connection.clock.nowMs()
    this.#queue.push({
      items,
      from: 0,
      next,
      end,
      compacted,
      bytes,
      batches,
      gaps,
      isDetached: false,
    })
    this.#count(bytes, batches, gaps)
    this.#from = next
    this.#options.onChange(this)
  }

  #isRecreated(topicId: unknown): boolean {
    this.topicId ??= topicId as number
    if (topicId === this.topicId) return false
    const message = `topic ${this.topic} was deleted and recreated`
    this.#fail(
      new LogloomError(
        'UNKNOWN_TOPIC',
        message,
        { topic: this.topic },
        { hint: "its offsets have started over: read it with from: 'beginning'" },
      ),
    )
    return true
  }

  onError(link: Link, error: LogloomError): void {
    this.#sub = undefined
    this.#slot = undefined
    if (this.isSeparate && error.code === 'LIMIT_EXCEEDED') {
      this.#maySeparate = false
      this.#setSeparate(false)
      return
    }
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
        checkGaps(this.#queuedGaps + 1, this.#queuedBatches, this.label)
      } catch (flood) {
        this.#fail(asLogloomError(flood))
        return
      }
      this.#queue.push({
        items: [gap],
        from: 0,
        next,
        end: next,
        bytes: 0,
        batches: 0,
        gaps: 1,
        isDetached: false,
      })
      this.#queuedGaps++
      this.#from = start
      this.#options.onChange(this)
      this.#subscribe(link)
      return
    }
    if (this.#onDenial !== undefined && isDenial(error)) {
      void this.#retryWithNewToken(link, error, this.#onDenial)
      return
    }
    if (!isTransient(error)) {
      this.#fail(error)
      return
    }
    if (!this.#connection.moving) this.#reportRetry(error)
    // After a disconnect, the new link resumes the feed. Any other error needs a backoff.
    const { clock, backoff } = this.#connection
    this.#cancelRetry?.()
    this.#cancelRetry = clock.schedule(fullJitterMs(this.#attempt++, backoff, clock), () => {
      if (this.#link === link && this.#connection.link === link) this.#subscribe(link)
    })
  }

  async #retryWithNewToken(
    link: Link,
    denial: LogloomError,
    onDenial: DenialHandler,
  ): Promise<void> {
    const generation = this.#generation
    const hasNewToken = await onDenial()
    // After a disconnect, the new link resumes the feed.
    if (this.#closed || this.#generation !== generation || this.#connection.link !== link) return
    if (!hasNewToken) {
      this.#fail(denial)
      return
    }
    this.#subscribe(link)
    this.#onDenial = undefined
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
    this.#unsubscribe()
    this.#options.onChange(this)
  }
}
