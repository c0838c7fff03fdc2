// The streams of a delivery loop whose next batches are small and uncached. The credit is their read-ahead: a plan is
// made only for credit that the client has granted, and each partition's records are sent as soon as they are loaded.
//
//   sorted     a a a a │ b b b b │ c c c c │ …     the partitions take turns, and a plan names only the next few
//   unsorted   a b c a c b a b c │ a b c …         one plan at a time sweeps the log for all of them
//
// Guarantees: each segment of the log has its own queues, and a plan takes only a part of the capacity that is left, so
// slow storage delays no partition in other storage. A stream that waits holds no records.

import type { Allocate } from '../../loglets/ports/ports.ts'
import { yieldIfNeeded } from '../../wire/async/time-slice.ts'
import { FairShares } from '../core/engine/read/fair-shares.ts'
import type { PlannedRead, UncachedBatch } from '../core/engine/read/planned-read.ts'
import { type CursorOptions, ReadCursor } from '../service/read/read-cursor.ts'
import type { PackedRead } from '../service/read/shared-reads.ts'
import { type Credit, storageShare } from './credit.ts'
import { LinkedQueue } from './linked-queue.ts'
import type { PartitionStream, StreamOwner } from './partition-stream.ts'
import { pushBytesMin } from './push-scheduler.ts'

/** See delivery-loop.ts. */
export interface BacklogOwner extends StreamOwner {
  readonly credit: Credit
  check(stream: PartitionStream): boolean
  deliver(stream: PartitionStream, read: PackedRead): void
  release(stream: PartitionStream, uncached?: UncachedBatch): void
  fail(stream: PartitionStream, cause: unknown): void
  flush(): void
  pumpSoon(): void
}

/** The streams whose next batches are in one segment, and are all sorted or all unsorted. */
interface Queue {
  readonly isSorted: boolean
  /** Longest-waiting first. */
  readonly streams: LinkedQueue<PartitionStream>
  /** Its plan in flight, unless that is overdue. */
  plan: Promise<void> | undefined
}

/** The size limit of a plan, in pushes. */
const planPushesMax = 2
/** A sorted partition's turn, in stored bytes. A plan has at least two turns, if they are not too small. */
const turnBytesMax = 768 << 10
/** After this long, the other streams of a queue stop waiting for a plan. */
const overdueMs = 200
/** A loaded plan is dropped if the client reads nothing for this long. */
const holdMsMax = 1000
/** The stored bytes of one delivery, which is built in one step. */
const deliveryBytesMax = 256 << 10

export class Backlog {
  private readonly owner: BacklogOwner
  private readonly cursor: ReadCursor
  private readonly shares = new FairShares()
  /** The one that was served last is at the end. */
  private readonly queues = new Map<number, Queue>()

  constructor(owner: BacklogOwner) {
    this.owner = owner
    this.cursor = new ReadCursor(owner.context.broker.plannedReads, owner.context.readAhead)
  }

  /** The number of queues that have streams or a plan. */
  get size(): number {
    return this.queues.size
  }

  add(stream: PartitionStream, { isSorted, lsn }: UncachedBatch): void {
    const key = 2 * this.owner.context.broker.plannedReads.segmentAt(lsn) + Number(isSorted)
    const queue = this.queues.getOrInsertComputed(key, () => ({
      isSorted,
      streams: new LinkedQueue(),
      plan: undefined,
    }))
    stream.phase = 'busy'
    queue.streams.push(stream)
  }

  /** Frees the index positions, which otherwise expire. */
  expire(): void {
    this.cursor.expire()
  }

  /** @returns `blocked` if the connection's output, quota or memory keeps a plan from starting */
  startPlans(): 'blocked' | undefined {
    const { credit, subscriber } = this.owner
    const { pushes } = subscriber
    // The loop reorders them.
    const queues = [...this.queues]
    for (const [key, queue] of queues) {
      while (queue.streams.first !== undefined) {
        // However little credit is left, the client need not return any before it is used.
        if (queue.plan !== undefined || credit.availableBytes <= 0) break
        if (credit.storageBytes <= 0) return undefined
        if (!pushes.mayPush(queue.streams.first)) return 'blocked'
        const share = Math.min(credit.storageBytes, Math.ceil(storageShare * pushes.catchUpBytes))
        const bytes = Math.min(share, planPushesMax * pushes.pushBytes, credit.availableBytes)
        this.startPlan(queue, Math.max(1, bytes))
        this.queues.delete(key)
        this.queues.set(key, queue)
      }
      if (queue.streams.size === 0 && queue.plan === undefined) this.queues.delete(key)
    }
    return undefined
  }

  private startPlan(queue: Queue, maxBytes: number): void {
    const { owner } = this
    const turnBytes = Math.max(pushBytesMin, Math.min(turnBytesMax, Math.ceil(maxBytes / 2)))
    const streams: PartitionStream[] = []
    let namedBytes = 0
    while (queue.streams.first !== undefined && (!queue.isSorted || namedBytes < maxBytes)) {
      const stream = queue.streams.first
      queue.streams.delete(stream)
      if (owner.check(stream)) {
        streams.push(stream)
        namedBytes += Math.min(turnBytes, stream.credit, backlogBytesOf(stream))
      } else owner.release(stream)
    }
    if (streams.length === 0) return
    const shares = queue.isSorted ? undefined : this.shares
    const reservedBytes = Math.max(maxBytes, (streams[0] as PartitionStream).nextBytesMin)
    const reading = this.readPlan(streams, { maxBytes, turnBytes, shares })
    const plan = owner.subscriber.pushes.trackRead(reservedBytes, reading)
    const stopWaiting = (): void => {
      cancel()
      if (queue.plan === plan) queue.plan = undefined
      owner.pumpSoon()
    }
    const cancel = owner.context.timers.after(overdueMs, stopWaiting)
    queue.plan = plan
    void plan.then(stopWaiting)
  }

  /** Never rejects. */
  private async readPlan(
    streams: readonly PartitionStream[],
    options: CursorOptions,
  ): Promise<void> {
    const { owner } = this
    const { credit } = owner
    const unreleased = new Set(streams)
    let reservedBytes = 0
    const reserve = (bytes: number): void => {
      credit.reservedBytes += bytes - reservedBytes
      reservedBytes = bytes
    }
    reserve(options.maxBytes)
    try {
      const wanted = streams.map(stream => {
        const { end: until, next: from, state } = stream
        return { state, from, until, maxBytes: stream.withinCredit(options.maxBytes) }
      })
      const plan = await this.cursor.plan(wanted, options)
      let leftBytes = plan.bytes
      reserve(Math.min(reservedBytes, leftBytes))
      let isReading = true
      const output = owner.context.readAhead.buffers.lease()
      for await (const loaded of plan.load()) {
        for (const i of loaded) {
          const [stream, read] = [streams[i] as PartitionStream, plan.reads[i] as PlannedRead]
          if (isReading && stream.next < read.next)
            isReading = await this.deliver(stream, read, output.allocate)
          leftBytes -= read.bytes
          reserve(Math.min(reservedBytes, leftBytes))
          unreleased.delete(stream)
          owner.release(stream, stream.next === read.next ? read.following : undefined)
        }
        owner.flush()
        owner.pumpSoon()
      }
      plan.release()
      owner.subscriber.pushes.afterSent(output.release)
    } catch (error) {
      for (const stream of unreleased) owner.fail(stream, error)
    } finally {
      reserve(0)
    }
  }

  /** Delivers a loaded read as far as there is credit. @returns false if the client has stopped reading */
  private async deliver(
    stream: PartitionStream,
    read: PlannedRead,
    allocate: Allocate,
  ): Promise<boolean> {
    const { owner } = this
    const { pushes } = owner.subscriber
    try {
      while (stream.next < read.next) {
        const drained = pushes.drained(holdMsMax)
        if (drained !== undefined && !(await drained)) return false
        const wait = yieldIfNeeded('background')
        if (wait !== undefined) await wait
        if (stream.phase === 'closed' || !owner.check(stream) || owner.credit.bytes <= 0) break
        const maxBytes = stream.withinCredit(Math.min(deliveryBytesMax, owner.credit.bytes))
        const packed = stream.readFrom(read, maxBytes, allocate)
        stream.isIsolated = packed === undefined
        if (packed === undefined) break
        owner.deliver(stream, packed instanceof Promise ? await packed : packed)
      }
    } catch (error) {
      owner.fail(stream, error)
    }
    return true
  }
}

/** An estimate of the stored bytes that a stream has left. */
function backlogBytesOf({ end, next, state }: PartitionStream): number {
  return (state.bytes * (end - next)) / Math.max(1, state.next - state.start)
}
