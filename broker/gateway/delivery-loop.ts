// Delivers the records of many partitions to one client, for all kinds of subscriptions and for server-sent events. The
// partitions that have records are served round-robin. Those at the tail or in the tail cache are read one by one, and
// share their reads with other subscribers. Those with small batches in storage are read together, by backlog.ts.
//
// Guarantees: a partition that fails or waits for slow storage does not delay the others. A read starts only while
// credit is left beyond what the reads in flight have reserved, so each partition overdraws the credit at most once
// before it is positive again. Idle partitions cost no time.

import { sliceClock } from '../../wire/async/time-slice.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { UncachedBatch } from '../core/engine/read/planned-read.ts'
import { asUnavailable } from '../core/engine/unavailable.ts'
import type { ReadContext, ShareContext } from '../service/context.ts'
import type { PackedRead } from '../service/read/shared-reads.ts'
import { Backlog, type BacklogOwner } from './backlog.ts'
import { Credit } from './credit.ts'
import { LinkedQueue } from './linked-queue.ts'
import type { PartitionStream, Subscriber } from './partition-stream.ts'
import { type Pump, pumpMsMax, pushBytesMin } from './push-scheduler.ts'

const tailReadBytesMin = 4096
/** From this size on, a batch is worth a log read of its own. */
const largeBatchBytes = 16 << 10
const atTail = { isAtTail: true }

export class DeliveryLoop implements Pump, BacklogOwner {
  readonly context: ReadContext & ShareContext
  readonly subscriber: Subscriber
  readonly credit: Credit
  /** Sends what the sinks have collected. */
  readonly flush: () => void
  /** The streams that may have something to push, longest-waiting first. */
  private readonly ready = new LinkedQueue<PartitionStream>()
  /** Streams that catch up by reads of their own, and that wait because too many reads are in flight. */
  private readonly deferred = new LinkedQueue<PartitionStream>()
  private backlog: Backlog | undefined
  private streams = 0
  private readsInFlight = 0

  constructor(
    context: ReadContext & ShareContext,
    subscriber: Subscriber,
    credit = Infinity,
    flush = (): void => {},
  ) {
    this.context = context
    this.subscriber = subscriber
    this.credit = new Credit(credit)
    this.flush = flush
  }

  get isAtTail(): boolean {
    return this.ready.size > 0 || this.deferred.size + (this.backlog?.size ?? 0) === 0
  }

  /** Starts pushing the records of a new stream. */
  start(stream: PartitionStream): void {
    stream.phase = 'idle'
    this.streams++
    this.wake(stream)
  }

  /** Closes a stream. Idempotent. */
  remove(stream: PartitionStream): void {
    if (stream.phase === 'closed') return
    if (stream.phase !== 'new') this.streams--
    stream.close()
    if (this.streams === 0) this.backlog?.expire()
  }

  wake(stream: PartitionStream): void {
    if (stream.phase !== 'idle') return
    if (stream.queue === undefined) this.ready.push(stream)
    this.pumpSoon()
  }

  pumpSoon(): void {
    this.subscriber.pushes.pumpSoon(this)
  }

  /** Closes a stream, and reports why. Denials and internal errors are logged too. */
  fail(stream: PartitionStream, cause: unknown, isReported = false): void {
    if (stream.phase === 'closed') return
    const known = cause instanceof LogloomError ? cause : asUnavailable(cause)
    if (known === undefined) this.context.onInternalError(cause, 'subscribe')
    if (known?.code === 'AUTHORIZATION_FAILED' && !isReported)
      this.subscriber.reportDenied('subscribe', known)
    this.remove(stream)
    const message = 'the subscription failed due to an internal broker error'
    stream.sink.onError(stream, known ?? new LogloomError('INTERNAL', message))
  }

  /** Ends the streams that have lost their permission. One that has not started is checked before its first read. */
  reauthorize(streams: Iterable<PartitionStream | undefined>): void {
    const denied = new Set<string>()
    for (const stream of streams) {
      const denial = stream?.phase === 'new' ? undefined : stream?.denial
      if (stream === undefined || denial === undefined) continue
      this.fail(stream, denial, denied.has(stream.topic.name))
      denied.add(stream.topic.name)
    }
    this.flush()
  }

  pump(): void {
    const { pushes } = this.subscriber
    const deadline = sliceClock.now() + pumpMsMax
    // A plan never takes all of the credit, but the other streams could.
    this.backlog?.startPlans()
    const isInTime = this.serve(this.deferred, deadline) && this.serve(this.ready, deadline)
    const isBlocked = isInTime && this.backlog?.startPlans() === 'blocked'
    this.flush()
    if (this.credit.availableBytes <= 0) return
    if (!isInTime) pushes.pumpSoon(this)
    else if (isBlocked || this.ready.size + this.deferred.size > 0) pushes.pumpLater(this)
  }

  /** Call this before a stream is read. @returns whether it is ready */
  check(stream: PartitionStream): boolean {
    try {
      stream.check()
    } catch (error) {
      this.fail(stream, error)
    }
    return this.hasMore(stream)
  }

  deliver(stream: PartitionStream, read: PackedRead): void {
    if (stream.phase === 'closed' || read.items === 0) return
    stream.advance(read)
    this.credit.bytes -= read.bytes
    stream.sink.onRead(stream, read)
  }

  /** Takes back a stream that was busy. `uncached` is its next batch, if that is known. */
  release(stream: PartitionStream, uncached?: UncachedBatch): void {
    if (stream.phase === 'closed') return
    if (isSmall(uncached)) return this.backlog?.add(stream, uncached)
    stream.phase = 'idle'
    // Changes in the meantime did not wake it.
    this.ready.push(stream)
  }

  private hasMore(stream: PartitionStream): boolean {
    const { closure } = stream
    if (closure !== undefined) this.fail(stream, closure)
    return stream.phase !== 'closed' && stream.isReady
  }

  /** Serves streams while credit and output allow. @returns false if the time is up */
  private serve(queue: LinkedQueue<PartitionStream>, deadline: number): boolean {
    const { pushes } = this.subscriber
    while (queue.first !== undefined && this.credit.availableBytes > 0) {
      const stream = queue.first
      const isReady = this.check(stream)
      const uncached = isReady ? stream.uncached : undefined
      const isDirect = isReady && !isSmall(uncached)
      const maxBytes = isDirect && pushes.mayPush(stream) ? this.maxBytesFor(stream, uncached) : 0
      if (isDirect && maxBytes <= 0 && (queue === this.deferred || !pushes.mayPush(atTail))) break
      stream.queue?.delete(stream)
      if (isSmall(uncached)) (this.backlog ??= new Backlog(this)).add(stream, uncached)
      else if (maxBytes > 0) this.read(stream, maxBytes)
      else if (isDirect) this.deferred.push(stream)
      if (queue.size > 0 && sliceClock.now() >= deadline) return false
    }
    return true
  }

  /** The size limit of a stream's next read. It has to wait unless that is positive. */
  private maxBytesFor(stream: PartitionStream, uncached: UncachedBatch | undefined): number {
    const { availableBytes, storageBytes, windowBytes } = this.credit
    const half = Math.ceil(windowBytes / 2)
    const catchingUp =
      this.ready.size + this.deferred.size + this.readsInFlight + (this.backlog?.size ?? 0)
    const share = stream.isAtTail
      ? Math.max(tailReadBytesMin, windowBytes / this.streams)
      : Math.min(half, Math.max(pushBytesMin, half / catchingUp))
    const bytes = stream.withinCredit(Math.min(Math.floor(share), this.subscriber.pushes.pushBytes))
    const mayWaitForStorage =
      uncached !== undefined || stream.isIsolated || (stream.filter && !stream.isAtTail)
    const bytesMax = mayWaitForStorage ? storageBytes : Infinity
    // Each read may return a whole batch, so many small ones would fill the connection's limit.
    if (this.readsInFlight > 0 && bytesMax < pushBytesMin) return 0
    return Math.min(bytes, availableBytes, bytesMax)
  }

  private read(stream: PartitionStream, maxBytes: number): void {
    try {
      const read = stream.read(maxBytes)
      if (read instanceof Promise) return void this.deliverWhenRead(stream, read, maxBytes)
      this.deliver(stream, read)
      if (read.items > 0 && this.hasMore(stream)) this.ready.push(stream)
    } catch (error) {
      this.fail(stream, error)
    }
  }

  private async deliverWhenRead(
    stream: PartitionStream,
    reading: Promise<PackedRead>,
    reservedBytes: number,
  ): Promise<void> {
    stream.phase = 'busy'
    this.readsInFlight++
    this.credit.reservedBytes += reservedBytes
    try {
      const read = await reading
      this.deliver(stream, read)
      if (stream.phase === 'busy') stream.phase = 'idle'
      // Changes in the meantime did not wake it.
      if (stream.phase === 'idle' && read.items > 0 && this.check(stream)) this.wake(stream)
    } catch (error) {
      this.fail(stream, error)
    } finally {
      this.readsInFlight--
      this.credit.reservedBytes -= reservedBytes
      this.flush()
      if (this.ready.size + this.deferred.size + (this.backlog?.size ?? 0) > 0) this.pumpSoon()
    }
  }
}

function isSmall(batch: UncachedBatch | undefined): batch is UncachedBatch {
  return batch !== undefined && batch.length < largeBatchBytes
}
