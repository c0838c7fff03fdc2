// A subscription to one partition, with a credit window of its own (protocol.md 6.4). All those of a connection share a
// delivery loop, so that the log is read once for them.

import type { LogloomError } from '../../wire/errors.ts'
import { type Frame, packFramePrefix } from '../../wire/frames/frame.ts'
import { SharedMessage } from '../../wire/transport/binary-frame.ts'
import type { ReadContext, ShareContext } from '../service/context.ts'
import type { PackedRead } from '../service/read/shared-reads.ts'
import { DeliveryLoop } from './delivery-loop.ts'
import {
  PartitionStream,
  type StreamSink,
  type StreamStart,
  type Subscriber,
} from './partition-stream.ts'
import type { PushSource } from './push-scheduler.ts'

/** The client that receives the pushes. */
export interface Receiver extends Subscriber {
  /** The loop of its single subscriptions, once it has had one. */
  loop: DeliveryLoop | undefined
  push(frame: Frame): void
  pushShared(message: SharedMessage, endsWithGap: boolean): void
}

export class Subscription implements PushSource, StreamSink {
  readonly id: number
  private readonly receiver: Receiver
  private readonly loop: DeliveryLoop
  private readonly stream: PartitionStream

  constructor(
    context: ReadContext & ShareContext,
    receiver: Receiver,
    id: number,
    start: StreamStart,
    credit: number,
  ) {
    this.receiver = receiver
    this.id = id
    this.loop = receiver.loop ??= new DeliveryLoop(context, receiver)
    this.stream = new PartitionStream(this.loop, start, this, id)
    this.stream.credit = credit
    this.loop.start(this.stream)
  }

  addCredit(bytes: number): void {
    const { loop } = this
    this.stream.credit = Math.min(this.stream.credit + bytes, loop.context.settings.creditBytesMax)
    loop.wake(this.stream)
  }

  end(): void {
    this.loop.remove(this.stream)
  }

  reauthorize(): void {
    this.loop.reauthorize([this.stream])
  }

  /** Subscribers that got the same read and have the same id, because they run the same code, share the message. */
  onRead(_: PartitionStream, read: PackedRead): void {
    const { id, receiver } = this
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

  onPartitions({ end, next }: PartitionStream, partitions: number): void {
    this.receiver.push({ op: 'deliver', sub: this.id, items: [], next, bytes: 0, end, partitions })
  }

  onError(_: PartitionStream, error: LogloomError): void {
    this.receiver.pushes.remove(this.id)
    this.receiver.push({ op: 'end', sub: this.id, error: error.toWire() })
  }
}
