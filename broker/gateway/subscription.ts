// A subscription pushes one partition's records within a credit window (protocol.md 6.4). It costs nothing while idle:
// it runs when its partition gets records, when credit arrives, or when the send buffer drains.

import { sliceClock } from '../../wire/async/time-slice.ts'
import { type Frame, packFramePrefix } from '../../wire/frames/frame.ts'
import { SharedMessage } from '../../wire/transport/binary-frame.ts'
import type { ReadContext, ShareContext } from '../service/context.ts'
import type { PackedRead } from '../service/read/shared-reads.ts'
import {
  PartitionStream,
  type StreamStart,
  type Subscriber,
  toStreamError,
} from './partition-stream.ts'
import { type PushSource } from './push-scheduler.ts'

/** The client that receives the pushes. */
export interface Receiver extends Subscriber {
  push(frame: Frame): void
  pushShared(message: SharedMessage, endsWithGap: boolean): void
}

export class Subscription implements PushSource {
  readonly id: number
  private readonly context: ReadContext & ShareContext
  private readonly receiver: Receiver
  private readonly stream: PartitionStream
  private credit: number
  private isReading = false
  private ended = false

  constructor(
    context: ReadContext & ShareContext,
    receiver: Receiver,
    id: number,
    start: StreamStart,
    credit: number,
  ) {
    this.context = context
    this.receiver = receiver
    this.id = id
    this.credit = credit
    this.stream = new PartitionStream(context, receiver, start, () =>
      this.receiver.pushes.pumpSoon(this),
    )
  }

  get isAtTail(): boolean {
    return this.stream.isAtTail
  }

  addCredit(bytes: number): void {
    this.credit = Math.min(this.credit + bytes, this.context.settings.creditBytesMax)
    this.receiver.pushes.pumpSoon(this)
  }

  end(): void {
    this.ended = true
    this.stream.close()
  }

  reauthorize(): void {
    const { denial } = this.stream
    if (denial !== undefined) this.fail(denial)
  }

  pump(): void {
    if (this.isReading || this.ended) return
    try {
      this.run()
    } catch (error) {
      this.fail(error)
    }
  }

  private run(): void {
    const { id: sub, receiver, stream } = this
    const { pushes } = receiver
    const partitions = stream.check()
    if (partitions !== undefined) {
      const { end, next } = stream
      receiver.push({ op: 'deliver', sub, items: [], next, bytes: 0, end, partitions })
    }
    let deadline: number | undefined
    for (let isFirst = true; !this.ended && this.credit > 0 && stream.isReady; ) {
      // This queues up after the subscriptions that are still waiting for the send buffer.
      if (!pushes.mayPush(stream)) return pushes.pumpLater(this)
      if (!isFirst) {
        deadline ??= sliceClock.now() + pushes.pumpMsMax
        if (sliceClock.now() >= deadline) return pushes.pumpSoon(this)
      }
      isFirst = false
      const { maxBytes } = this
      const read = stream.prepare(maxBytes) ?? stream.read(maxBytes)
      if (read instanceof Promise) return void this.pushWhenRead(read)
      if (read.items === 0) return
      this.push(read)
    }
    const { closure } = stream
    if (closure !== undefined) this.fail(closure)
  }

  private async pushWhenRead(reading: Promise<PackedRead | void>): Promise<void> {
    this.isReading = true
    try {
      const read = await reading
      if (this.ended || read?.items === 0) return
      if (read !== undefined) this.push(read)
      this.receiver.pushes.pumpSoon(this)
    } catch (error) {
      this.fail(error)
    } finally {
      this.isReading = false
    }
  }

  /** Subscribers that got the same read and have the same id, because they run the same code, share the message. */
  private push(read: PackedRead): void {
    const { id, receiver } = this
    this.stream.advance(read)
    this.credit -= read.bytes
    const throttleMs = receiver.pushes.charge(read.bytes)
    let message = throttleMs > 0 ? undefined : read.messages?.get(id)
    if (message === undefined) {
      const { bytes, compacted, end, next, packed } = read
      const frame: Frame = { op: 'deliver', sub: id, next, bytes, end }
      if (throttleMs > 0) frame.throttleMs = throttleMs
      if (compacted) frame.compacted = true
      message = new SharedMessage([packFramePrefix(frame, 'items'), ...packed])
      if (throttleMs === 0) read.messages?.set(id, message)
    }
    receiver.pushShared(message, read.endsWithGap)
  }

  /**
   * The size limit of the next push. The last pushes of a window split the credit evenly. The final one may overdraw
   * it, so the limit includes one extra batch; otherwise each window would end with a single-batch push.
   */
  private get maxBytes(): number {
    const { credit } = this
    const { pushBytes } = this.receiver.pushes
    if (credit >= 2 * pushBytes) return pushBytes
    const pushes = Math.ceil(credit / pushBytes)
    const overdraft = Math.max(0, this.stream.batchBytes - 1)
    return Math.min(pushBytes, Math.ceil((credit + overdraft) / pushes))
  }

  private fail(cause: unknown): void {
    if (this.ended) return
    const { context, id, receiver } = this
    this.end()
    receiver.pushes.remove(id)
    receiver.push({ op: 'end', sub: id, error: toStreamError(context, receiver, cause).toWire() })
  }
}
