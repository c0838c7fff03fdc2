// A subscription pushes records within a credit window (protocol.md 6.4). It costs nothing while idle: it runs when its
// partition gets records, when credit arrives, or when the send buffer drains.

import { LogloomError } from '../../wire/errors.ts'
import { type Frame, packField } from '../../wire/frames/frame.ts'
import { asUnavailable } from '../engine/unavailable.ts'
import { withinQuota } from '../load/read-quota.ts'
import type { Caller } from '../service/caller.ts'
import type { GatewayContext } from '../service/context.ts'
import type { ReadFormat } from '../service/items.ts'
import { forTopic } from '../service/record-limits.ts'
import type { ReplayReader } from '../service/replay/replay-reader.ts'
import { lastStableOffset, type PartitionState, type TopicState } from '../state/topics/topics.ts'
import type { PushScheduler, PushSource } from './push-scheduler.ts'

/** Soft limit for one push. */
const pushBytesMax = 1024 * 1024
const pushBytesMin = 16 * 1024
/** Time limit per run. Small batches use much CPU time but little credit, so credit alone does not ensure fairness. */
const pumpMsMax = 2

interface SubscriptionStart {
  readonly next: number
  /** The end offset of a point-in-time (`asOf`) subscription. */
  readonly until: number | undefined
  /** The log position of a point-in-time subscription. */
  readonly asOf: number | undefined
  readonly credit: number
  readonly format: ReadFormat
}

/** The client that receives the pushes. */
export interface Receiver extends Pick<Caller, 'access' | 'reportDenied'> {
  push(frame: Frame): void
  /** Sends a frame whose last field is already encoded. */
  pushPacked(frame: Frame, lastKey: string, packed: readonly Uint8Array[]): void
}

export class Subscription implements PushSource {
  readonly id: number
  readonly topic: TopicState
  readonly partition: number
  isAtTail: boolean
  private readonly context: GatewayContext
  private readonly scheduler: PushScheduler
  private readonly receiver: Receiver
  private readonly format: ReadFormat
  private readonly stopListening: () => void
  private readonly until: number | undefined
  private readonly asOf: number | undefined
  private readonly reader: ReplayReader
  /** The partition count last sent to the client. */
  private partitions: number
  private next: number
  private credit: number
  /** Average size of the last push's batches, gaps included; 0 before the first push. */
  private batchBytes = 0
  private busy = false
  private ended = false

  constructor(
    context: GatewayContext,
    scheduler: PushScheduler,
    receiver: Receiver,
    target: { readonly id: number; readonly topic: TopicState; readonly partition: number },
    start: SubscriptionStart,
  ) {
    this.context = context
    this.scheduler = scheduler
    this.receiver = receiver
    this.id = target.id
    this.topic = target.topic
    this.partition = target.partition
    this.next = start.next
    this.until = start.until
    this.asOf = start.asOf
    this.partitions = target.topic.partitions.length
    this.credit = start.credit
    this.format = start.format
    const state = context.topics.partition(target.topic, target.partition)
    this.isAtTail = start.next >= lastStableOffset(state)
    this.reader = scheduler.replay.open(state, start.next)
    this.stopListening = context.broker.onAppend(target.topic.id, target.partition, () =>
      scheduler.pumpSoon(this),
    )
  }

  addCredit(bytes: number): void {
    this.credit = Math.min(this.credit + bytes, this.context.settings.creditBytesMax)
    this.scheduler.pumpSoon(this)
  }

  end(): void {
    this.ended = true
    this.reader.end()
    this.stopListening()
  }

  reauthorize(): void {
    const { access } = this.receiver
    const { name } = this.topic
    if (this.ended || access === undefined || access.may('topic', name, 'read')) return
    this.fail(access.denial('topic', name, 'read'))
  }

  pump(): void {
    if (this.busy || this.ended) return
    this.busy = true
    this.run().then(
      () => {
        this.busy = false
      },
      error => this.fail(error),
    )
  }

  private async run(): Promise<void> {
    const { broker, reads, stats } = this.context
    this.receiver.access?.require('topic', this.topic.name, 'read')
    const topicState = broker.topicById(this.topic.id)
    if (topicState === undefined)
      throw new LogloomError('UNKNOWN_TOPIC', `topic ${this.topic.name} was deleted`, {
        topic: this.topic.name,
      })
    const state = this.context.topics.partition(topicState, this.partition)
    this.notifyPartitionCount(topicState, lastStableOffset(state))
    const deadline = this.context.broker.clock.now() + pumpMsMax
    while (!this.ended && this.credit > 0 && this.scheduler.mayPush(this)) {
      // Notify the client before the first record written after the change.
      this.notifyPartitionCount(topicState, lastStableOffset(state))
      const end = this.until ?? lastStableOffset(state)
      const start = Math.min(state.start, end)
      if (this.next < start) {
        // The log was trimmed under a slow reader, which gets a `trimmed` gap instead of an error.
        const gap = packField([{ gap: 'trimmed', offset: this.next, next: start }])
        this.push([gap], start, 0, end)
        continue
      }
      if (this.next >= end) return
      const { maxBytes } = this
      const scanning = this.isAtTail ? undefined : this.reader.prepare(end, maxBytes)
      if (scanning !== undefined) {
        await scanning
        // The readers of a scan wake together, so they queue up again.
        this.scheduler.pumpSoon(this)
        return
      }
      const reading = reads.read({
        topicId: this.topic.id,
        partition: this.partition,
        from: this.next,
        maxBytes,
        until: this.until,
        asOf: this.asOf,
        format: forTopic(this.context, topicState, this.format),
        reader: this.reader,
      })
      const read =
        reading instanceof Promise
          ? await this.scheduler.trackRead(this.expectedBytes(state, maxBytes), reading)
          : reading
      if (this.ended || read.items === 0) return
      stats.fetched(this.topic.name, read.records, read.bytes)
      this.batchBytes = Math.max(1, Math.ceil(read.bytes / read.items))
      this.isAtTail = read.next >= end
      this.push(read.packed, read.next, read.bytes, read.end, read.compacted)
      // If the send buffer is full, fall through and queue up after the subscriptions that are still waiting.
      if (this.context.broker.clock.now() < deadline || !this.scheduler.mayPush(this)) continue
      this.scheduler.pumpSoon(this)
      return
    }
    const end = this.until ?? lastStableOffset(state)
    const hasMore = !this.ended && this.credit > 0 && this.next < end
    if (hasMore) this.scheduler.pumpLater(this)
  }

  private push(
    items: readonly Uint8Array[],
    next: number,
    bytes: number,
    end: number,
    compacted = false,
  ): void {
    this.next = next
    this.reader.advance(next)
    this.credit -= bytes
    const throttleMs = this.scheduler.charge(bytes)
    const throttle = throttleMs > 0 ? { throttleMs } : {}
    const frame = {
      op: 'deliver',
      sub: this.id,
      next,
      bytes,
      end,
      ...throttle,
      ...(compacted ? { compacted } : {}),
    }
    this.receiver.pushPacked(frame, 'items', items)
  }

  /**
   * The size limit of the next push. The last pushes of a window split the credit evenly. The final one may overdraw
   * it, so the limit includes one extra batch; otherwise each window would end with a single-batch push.
   */
  private get maxBytes(): number {
    const { batchBytes, credit, pushBytes } = this
    if (credit >= 2 * pushBytes) return pushBytes
    const pushes = Math.ceil(credit / pushBytes)
    const overdraft = Math.max(0, batchBytes - 1)
    return Math.min(pushBytes, Math.ceil((credit + overdraft) / pushes))
  }

  /** Estimates the size of a read, which returns at least one batch however large it is. */
  private expectedBytes({ bytes }: PartitionState, maxBytes: number): number {
    const batch = this.batchBytes === 0 ? this.context.settings.batchBytesMax : 2 * this.batchBytes
    const first = this.context.broker.batchBytesAt(this.topic.id, this.partition, this.next)
    return Math.min(bytes, Math.max(maxBytes, batch, first))
  }

  /**
   * The push size, which shrinks as total buffered output grows. It changes in powers of two, so that subscriptions can
   * keep sharing reads.
   */
  private get pushBytes(): number {
    const { outputShare } = this.context.load.budget
    const bytes = Math.max(pushBytesMin, pushBytesMax * 2 ** Math.round(Math.log2(outputShare)))
    return withinQuota(this.scheduler.quota, bytes)
  }

  /** Notifies the client of added partitions, before any record written afterwards. Uses no credit. */
  private notifyPartitionCount({ partitions: { length } }: TopicState, end: number): void {
    if (this.until !== undefined || this.ended || length === this.partitions) return
    this.partitions = length
    const { id: sub, next } = this
    this.receiver.push({ op: 'deliver', sub, items: [], next, bytes: 0, end, partitions: length })
  }

  private fail(error: unknown): void {
    this.busy = false
    if (this.ended) return
    this.end()
    this.scheduler.remove(this.id)
    const known = error instanceof LogloomError ? error : asUnavailable(error)
    if (known === undefined) this.context.onInternalError(error, 'subscribe')
    if (known?.code === 'AUTHORIZATION_FAILED') this.receiver.reportDenied('subscribe', known)
    const wire =
      known ??
      new LogloomError('INTERNAL', 'the subscription failed due to an internal broker error')
    this.receiver.push({ op: 'end', sub: this.id, error: wire.toWire() })
  }
}
