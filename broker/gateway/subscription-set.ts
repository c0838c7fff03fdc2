// One subscription with one credit window for a set of partitions (protocol.md 6.4). The partitions that have records
// are served round-robin, and their reads are joined into few frames.
//
// Guarantees: a partition that fails or waits for slow storage does not delay the others. A read starts only while
// credit is left beyond what the reads in flight have reserved, so each partition overdraws the credit at most once
// before it is positive again. Idle partitions cost no time.

import { sliceClock } from '../../wire/async/time-slice.ts'
import { deliveryHeaderBytesMax, packDeliveryHeader } from '../../wire/batches/batch-items.ts'
import { LogloomError } from '../../wire/errors.ts'
import { arrayHeader, type Frame, packFramePrefix, packItems } from '../../wire/frames/frame.ts'
import { SharedMessage } from '../../wire/transport/binary-frame.ts'
import type { ReadContext, ShareContext } from '../service/context.ts'
import type { PackedRead } from '../service/read/shared-reads.ts'
import { PartitionStream, type StreamStart, toStreamError } from './partition-stream.ts'
import { type PushSource, pushBytesMin } from './push-scheduler.ts'
import type { Receiver } from './subscription.ts'

/** A frame is sent when it reaches this size, so that the client can work while the next one is read. */
const frameBytesSoftMax = 64 << 10
/** Bounds the frames of deliveries that cost no credit. */
const deliveriesPerFrameMax = 1024
const tailReadBytesMin = 4096
const windowDecay = 15 / 16

/** A partition of the set. */
export interface Member {
  /** The client's number for it. */
  readonly slot: number
  /** Undefined until its start offset is known. */
  stream: PartitionStream | undefined
  /** Its first delivery. Set while the member is open, but has not started. */
  startFields: Frame | undefined
  isReading: boolean
}

/** An entry of the next frame: records, or the fields of a start, a partition count or an error. */
type Delivery = { readonly slot: number; readonly read: PackedRead } | { readonly fields: Frame }

export class SubscriptionSet implements PushSource {
  readonly id: number
  /** The log position of a point-in-time subscription. */
  readonly asOf: number | undefined
  private readonly context: ReadContext & ShareContext
  private readonly receiver: Receiver
  private readonly members = new Map<number, Member>()
  /** The members that may have something to push, longest-waiting first. */
  private readonly ready = new Set<Member>()
  /** Members that catch up, and that wait because too many reads are in flight. */
  private readonly deferred = new Set<Member>()
  private deliveries: Delivery[] = []
  private deliveryBytes = 0
  private credit: number
  /** An estimate of the client's window: the recent peak of the credit. */
  private windowBytes: number
  private readsInFlight = 0
  /** The size limits of the reads in flight. */
  private reservedBytes = 0
  private ended = false

  constructor(
    context: ReadContext & ShareContext,
    receiver: Receiver,
    id: number,
    { asOf, credit }: { readonly asOf: number | undefined; readonly credit: number },
  ) {
    this.context = context
    this.receiver = receiver
    this.id = id
    this.asOf = asOf
    this.credit = credit
    this.windowBytes = credit
  }

  get isAtTail(): boolean {
    return this.ready.size > 0 || this.deferred.size === 0
  }

  /** False once the member has left or failed. */
  has(member: Member): boolean {
    return this.members.get(member.slot) === member
  }

  hasSlot(slot: number): boolean {
    return this.members.has(slot)
  }

  /**
   * Adds members, which wait for {@link open} or {@link fail}. Each counts as one subscription.
   * @returns the members up to the first one that exceeds a limit, which is reported as the error of the other slots
   */
  add(slots: readonly number[]): Member[] {
    const added: Member[] = []
    if (this.ended) return added
    try {
      for (const slot of slots) {
        // The first member takes the set's own unit.
        if (this.members.size > 0) this.receiver.pushes.acquire()
        const member: Member = { slot, stream: undefined, startFields: undefined, isReading: false }
        this.members.set(slot, member)
        added.push(member)
      }
    } catch (cause) {
      if (!(cause instanceof LogloomError)) throw cause
      const error = cause.toWire()
      for (const slot of slots.slice(added.length))
        this.deliveries.push({ fields: { slot, error } })
    }
    return added
  }

  /** Creates a member's stream, unless it was removed in the meantime. Nothing is pushed until {@link start}. */
  open(member: Member, start: StreamStart, fields: Frame): void {
    if (!this.has(member)) return
    member.stream = new PartitionStream(this.context, this.receiver, start, () => this.wake(member))
    member.startFields = { slot: member.slot, ...fields }
  }

  /** Starts pushing the records of those members that are open, and the errors of those that have failed. */
  start(members: readonly Member[]): void {
    for (const member of members) {
      const fields = member.startFields
      if (fields === undefined || !this.has(member)) continue
      member.startFields = undefined
      this.deliveries.push({ fields })
      this.ready.add(member)
    }
    this.receiver.pushes.pumpSoon(this)
  }

  /** Removes a member and reports why. */
  fail(member: Member, error: LogloomError): void {
    if (!this.has(member)) return
    this.remove(member.slot)
    this.deliveries.push({ fields: { slot: member.slot, error: error.toWire() } })
  }

  /** An unknown slot is not an error: it may just have failed. */
  remove(slot: number): void {
    const member = this.members.get(slot)
    if (member === undefined) return
    this.members.delete(slot)
    this.ready.delete(member)
    this.deferred.delete(member)
    member.stream?.close()
    if (this.members.size > 0) this.receiver.pushes.release()
  }

  addCredit(bytes: number): void {
    this.credit = Math.min(this.credit + bytes, this.context.settings.creditBytesMax)
    this.windowBytes = Math.max(this.credit, this.windowBytes * windowDecay)
    this.receiver.pushes.pumpSoon(this)
  }

  end(): void {
    this.ended = true
    for (const slot of this.members.keys()) this.remove(slot)
    this.deliveries = []
  }

  reauthorize(): void {
    const errors = new Map<string, LogloomError>()
    for (const member of this.members.values()) {
      const { stream } = member
      // A member that has not started is checked before its first read.
      if (stream === undefined || member.startFields !== undefined) continue
      const { name } = stream.topic
      let error = errors.get(name)
      if (error === undefined) {
        const { denial } = stream
        if (denial === undefined) continue
        error = toStreamError(this.context, this.receiver, denial)
        errors.set(name, error)
      }
      this.fail(member, error)
    }
    if (errors.size > 0) this.flush()
  }

  pump(): void {
    const { pushes } = this.receiver
    const deadline = sliceClock.now() + pushes.pumpMsMax
    const isInTime = this.serve(this.deferred, deadline) && this.serve(this.ready, deadline)
    this.flush()
    if (this.availableBytes <= 0 || this.ready.size + this.deferred.size === 0) return
    if (isInTime) pushes.pumpLater(this)
    else pushes.pumpSoon(this)
  }

  private get availableBytes(): number {
    return this.credit - this.reservedBytes
  }

  private wake(member: Member): void {
    if (member.startFields !== undefined) return
    if (!member.isReading && !this.deferred.has(member)) this.ready.add(member)
    this.receiver.pushes.pumpSoon(this)
  }

  /** Serves members while credit and output allow. @returns false if the time is up */
  private serve(queue: Set<Member>, deadline: number): boolean {
    const { pushes } = this.receiver
    for (const member of queue) {
      if (this.availableBytes <= 0) break
      const stream = member.stream as PartitionStream
      const maxBytes = pushes.mayPush(stream) ? this.maxBytesFor(stream) : 0
      if (maxBytes <= 0 && (queue === this.deferred || !pushes.mayPush(atTail))) break
      queue.delete(member)
      if (maxBytes > 0) this.read(member, stream, maxBytes)
      else this.deferred.add(member)
      if (sliceClock.now() >= deadline) return false
    }
    return true
  }

  /**
   * The size limit of a member's next read, or 0 if it has to wait. Members that catch up from storage share half of
   * the window, so that the others continue while storage is slow, even if the client returns credit by halves.
   */
  private maxBytesFor(stream: PartitionStream): number {
    const { availableBytes, deferred, members, readsInFlight, ready, reservedBytes } = this
    const half = Math.ceil(this.windowBytes / 2)
    const share = stream.isAtTail
      ? Math.max(tailReadBytesMin, this.windowBytes / members.size)
      : Math.min(half, Math.max(pushBytesMin, half / (ready.size + deferred.size + readsInFlight)))
    const bytes = Math.min(Math.floor(share), this.receiver.pushes.pushBytes)
    const mustWait = reservedBytes + bytes > half && !stream.isAtTail && !stream.isCached
    return mustWait ? 0 : Math.min(bytes, availableBytes)
  }

  private read(member: Member, stream: PartitionStream, maxBytes: number): void {
    try {
      const partitions = stream.check()
      if (partitions !== undefined)
        this.deliveries.push({ fields: { slot: member.slot, partitions } })
      if (!stream.isReady) return
      const scanning = stream.prepare(maxBytes)
      const read = scanning ?? stream.read(maxBytes)
      if (read instanceof Promise) void this.addWhenRead(member, read, scanning ? 0 : maxBytes)
      else this.addRead(member, read)
    } catch (error) {
      this.fail(member, toStreamError(this.context, this.receiver, error))
    }
  }

  private async addWhenRead(
    member: Member,
    reading: Promise<PackedRead | void>,
    reservedBytes: number,
  ): Promise<void> {
    member.isReading = true
    this.readsInFlight++
    this.reservedBytes += reservedBytes
    try {
      const read = await reading
      if (!this.has(member)) return
      if (read !== undefined) this.addRead(member, read)
      // Changes during the read did not wake it.
      if (read?.items !== 0) this.ready.add(member)
    } catch (error) {
      if (this.has(member)) this.fail(member, toStreamError(this.context, this.receiver, error))
    } finally {
      member.isReading = false
      this.readsInFlight--
      this.reservedBytes -= reservedBytes
      this.flush()
      this.receiver.pushes.pumpSoon(this)
    }
  }

  private addRead(member: Member, read: PackedRead): void {
    if (read.items === 0) return
    const stream = member.stream as PartitionStream
    stream.advance(read)
    this.credit -= read.bytes
    this.deliveries.push({ slot: member.slot, read })
    this.deliveryBytes += read.bytes
    if (stream.isReady) this.ready.add(member)
    // Only sent frames count toward a quota, whose push size can be far below a frame.
    if (this.deliveryBytes >= Math.min(frameBytesSoftMax, this.receiver.pushes.pushBytes))
      this.flush()
  }

  /** Sends the pending deliveries. */
  flush(): void {
    const { deliveries } = this
    if (deliveries.length === 0) return
    const throttleMs = this.receiver.pushes.charge(this.deliveryBytes)
    this.deliveries = []
    this.deliveryBytes = 0
    while (deliveries.length > deliveriesPerFrameMax)
      this.send(deliveries.splice(0, deliveriesPerFrameMax), 0)
    this.send(deliveries, throttleMs)
  }

  private send(deliveries: readonly Delivery[], throttleMs: number): void {
    const { id, receiver } = this
    const first = deliveries[0] as Delivery
    // Subscribers that run the same code have the same ids and slots.
    const isShared = 'read' in first && deliveries.length === 1 && throttleMs === 0
    const shared = isShared ? first.read.messages : undefined
    const key = isShared ? `${id}/${first.slot}` : ''
    const message = shared?.get(key) ?? packDeliveries(id, deliveries, throttleMs)
    shared?.set(key, message)
    const endsWithGap = deliveries.some(each => 'read' in each && each.read.endsWithGap)
    receiver.pushShared(message, endsWithGap)
  }
}

const atTail = { isAtTail: true }

function packDeliveries(
  sub: number,
  deliveries: readonly Delivery[],
  throttleMs: number,
): SharedMessage {
  const frame: Frame = { op: 'deliverMany', sub }
  if (throttleMs > 0) frame.throttleMs = throttleMs
  const chunks = [packFramePrefix(frame, 'deliveries'), arrayHeader(deliveries.length)]
  // Consecutive deliveries without records are encoded in one call, which costs far less than a call for each.
  const pending: Frame[] = []
  for (const delivery of deliveries)
    if ('fields' in delivery) pending.push(delivery.fields)
    else {
      if (pending.length > 0) chunks.push(packItems(pending.splice(0)))
      const { read, slot } = delivery
      chunks.push(
        packDeliveryHeader(Buffer.allocUnsafe(deliveryHeaderBytesMax), slot, read),
        ...read.packed,
      )
    }
  if (pending.length > 0) chunks.push(packItems(pending))
  return new SharedMessage(chunks)
}
