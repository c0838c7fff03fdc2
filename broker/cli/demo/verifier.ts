// Checks that the log has each acked record exactly once, and each key's records in the order they were sent.
//
// Records are identified by a number that increases with each send. An acked record that the consumer lacks is lost
// only on evidence, since the consumer may lag, and retention does not wait for it:
//
//   offset   ── skipped ──┬── read, or skipped ──┬──────────┬──────
//               expired   │        lost          │  unread  │ lost
//                       start               consumer       end
//
// Memory is bounded by the number of keys plus the records that have not been consumed yet.

import type { StoredOrder } from './read-back.ts'

export interface OffsetRange {
  readonly startOffset: number
  readonly endOffset: number
}

/** The consumer's progress in a partition. */
interface Progress {
  next: number
  readonly skipped: OffsetRange[]
}

export class Verifier {
  acked = 0
  duplicated = 0
  reordered = 0
  /** Repeated deliveries of one offset, which a consumer gets after it has lost its group membership. */
  redelivered = 0
  /** Acked records that retention deleted before the consumer reached them. */
  expired = 0
  readonly lost = new Set<number>()
  private nextId = 0
  /** Sent but not yet consumed, with the ack if there is one. A record whose send failed may or may not arrive. */
  private readonly pending = new Map<number, StoredOrder | undefined>()
  private readonly lastIds = new Map<string, number>()
  private readonly progress = new Map<number, Progress>()

  /** The acked records that have not been consumed yet. */
  outstanding(): readonly StoredOrder[] {
    return [...this.pending.values()].filter(order => order !== undefined)
  }

  /** Whether the consumer has yet to reach the record. */
  isAhead({ partition, offset }: StoredOrder): boolean {
    return offset >= (this.progress.get(partition)?.next ?? 0)
  }

  /** Registers a record that is about to be sent. @returns its id */
  onSend(): number {
    this.pending.set(this.nextId, undefined)
    return this.nextId++
  }

  onAck(order: StoredOrder): void {
    this.acked++
    // The consumer can receive a record before its producer receives the ack.
    if (this.pending.has(order.id)) this.pending.set(order.id, order)
  }

  onConsume(key: string, { id, partition, offset }: StoredOrder): void {
    const progress = this.progress.getOrInsertComputed(partition, () => ({ next: 0, skipped: [] }))
    const { next, skipped } = progress
    if (offset > next) skipped.push({ startOffset: next, endOffset: offset })
    progress.next = Math.max(next, offset + 1)
    if (!this.pending.delete(id)) {
      if (offset < next) this.redelivered++
      else this.duplicated++
    } else if (id < (this.lastIds.get(key) ?? 0)) this.reordered++
    else this.lastIds.set(key, id)
  }

  /**
   * Counts those of `orders` that are lost or expired. `describe` gets the partitions' current ranges, if it can.
   * @returns the number of those that are still unread
   */
  async judge(
    orders: readonly StoredOrder[],
    describe: () => Promise<readonly OffsetRange[]>,
  ): Promise<number> {
    const isPending = ({ id }: StoredOrder): boolean => this.pending.has(id)
    if (!orders.some(isPending)) return 0
    // The ranges may not reflect a deletion that makes the consumer skip while they are requested.
    const passed = new Set(orders.filter(order => !this.isAhead(order)))
    const ranges = await describe()
    let unread = 0
    for (const order of orders.filter(isPending)) {
      const fate = this.classify(order, passed.has(order), ranges[order.partition])
      if (fate === 'lost' || this.lost.has(order.id)) this.lost.add(order.id)
      else if (fate === 'unread') unread++
      else {
        this.expired++
        this.pending.delete(order.id)
      }
    }
    return unread
  }

  private classify(
    { partition, offset }: StoredOrder,
    isPassed: boolean,
    range: OffsetRange | undefined,
  ): 'lost' | 'expired' | 'unread' {
    if (!isPassed) return range !== undefined && offset >= range.endOffset ? 'lost' : 'unread'
    const isSkipped = this.progress
      .get(partition)
      ?.skipped.some(({ startOffset, endOffset }) => startOffset <= offset && offset < endOffset)
    // The consumer has read another record at this offset.
    if (!isSkipped) return 'lost'
    if (range === undefined) return 'unread'
    return offset < range.startOffset ? 'expired' : 'lost'
  }
}
