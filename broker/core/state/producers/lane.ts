// A lane: the ordered requests of one producer id and epoch, to one partition or on the producer's command lane. It
// keeps the next sequence number and the last five decisions (architecture.md 5.3).
//
// Nearly all decisions accept one batch for the lane's partition. Those are kept as plain numbers, so that recording
// one allocates nothing.

import type { Decision } from '../commands.ts'

/** Decisions kept per lane, which is also the limit on its in-flight requests (protocol.md 5). */
export const decisionsPerLane = 5

/** The decision for one batch that was appended to the lane's partition. */
export interface Appended {
  readonly lsn: number
  readonly timestamp: number
  readonly offset: number
}

/** Positions of a decision's numbers within its slot. */
const field = { sequence: 0, count: 1, lsn: 2, timestamp: 3, offset: 4 } as const
const slotLength = 5
const emptySlots: readonly number[] = Array.from(
  { length: decisionsPerLane * slotLength },
  () => Number.NaN,
)

/** Compares 31-bit sequence numbers, which wrap (RFC 1982). */
export function isSequenceAfter(sequence: number, other: number): boolean {
  return (sequence - other) << 1 > 0
}

export class Lane {
  epoch: number
  next = 0
  readonly producerId: number
  /** -1 on a command lane. */
  readonly topicId: number
  readonly partition: number
  /** The number of the commit that stores the latest change; see partition-lanes.ts. */
  commit = 0
  /** Number of decisions kept. */
  size = 0
  /** The slot of the oldest decision. */
  private first = 0
  /** A ring of `decisionsPerLane` slots. */
  private readonly slots = emptySlots.slice()
  /** By slot, the decisions that are not {@link Appended}. */
  private others: (Decision | undefined)[] | undefined

  constructor(producerId: number, epoch: number, topicId = -1, partition = -1) {
    this.producerId = producerId
    this.epoch = epoch
    this.topicId = topicId
    this.partition = partition
  }

  /** The LSN of the last decision if it has appended a batch, and otherwise -1. */
  get lastLsn(): number {
    const isAppended = this.size > 0 && this.others?.[this.slotOf(this.size - 1)] === undefined
    return isAppended ? this.read(this.size - 1, field.lsn) : -1
  }

  /** Starts a new epoch, at sequence 0 and without decisions. */
  reset(epoch: number): void {
    this.epoch = epoch
    this.next = 0
    this.size = 0
    this.others = undefined
  }

  /** Adds a decision, replacing the oldest if the lane is full. It does not advance `next`. */
  record(sequence: number, count: number, decision: Decision): void {
    const offset = this.appendedOffset(decision)
    if (decision.ok && offset !== undefined) {
      this.recordAppended(sequence, count, decision.lsn, decision.timestamp, offset)
      return
    }
    this.others ??= []
    this.others[this.push(sequence, count)] = decision
  }

  /** Like {@link record}, for the fields of {@link Appended}. */
  recordAppended(
    sequence: number,
    count: number,
    lsn: number,
    timestamp: number,
    offset: number,
  ): void {
    const slot = this.push(sequence, count)
    if (this.others !== undefined) this.others[slot] = undefined
    this.slots[slot * slotLength + field.lsn] = lsn
    this.slots[slot * slotLength + field.timestamp] = timestamp
    this.slots[slot * slotLength + field.offset] = offset
  }

  /** The decision for an earlier request, if it is still kept. */
  find(sequence: number, count: number): Decision | undefined {
    for (let i = 0; i < this.size; i++)
      if (this.sequenceAt(i) === sequence && this.countAt(i) === count) return this.decisionAt(i)
    return undefined
  }

  /** Decisions are indexed from the oldest, 0, to `size - 1`. */
  sequenceAt(index: number): number {
    return this.read(index, field.sequence)
  }

  countAt(index: number): number {
    return this.read(index, field.count)
  }

  /** Undefined for any other kind of decision. */
  appendedAt(index: number): Appended | undefined {
    if (this.others?.[this.slotOf(index)] !== undefined) return undefined
    return {
      lsn: this.read(index, field.lsn),
      timestamp: this.read(index, field.timestamp),
      offset: this.read(index, field.offset),
    }
  }

  decisionAt(index: number): Decision {
    const appended = this.appendedAt(index)
    if (appended === undefined) return this.others?.[this.slotOf(index)] as Decision
    const { lsn, timestamp, offset } = appended
    const { topicId, partition } = this
    return { ok: true, lsn, timestamp, offsets: [{ topicId, partition, offset }] }
  }

  /** The batch's offset, if {@link Appended} holds all that the decision says. */
  private appendedOffset(decision: Decision): number | undefined {
    if (!decision.ok || decision.result !== undefined) return undefined
    const only = decision.offsets?.length === 1 ? decision.offsets[0] : undefined
    const isHere = only?.topicId === this.topicId && only.partition === this.partition
    return isHere ? only.offset : undefined
  }

  /** @returns the slot of the new decision */
  private push(sequence: number, count: number): number {
    const slot = this.slotOf(this.size)
    if (this.size < decisionsPerLane) this.size++
    else this.first = this.slotOf(1)
    this.slots[slot * slotLength + field.sequence] = sequence
    this.slots[slot * slotLength + field.count] = count
    return slot
  }

  private slotOf(index: number): number {
    return (this.first + index) % decisionsPerLane
  }

  private read(index: number, at: number): number {
    return this.slots[this.slotOf(index) * slotLength + at] as number
  }
}
