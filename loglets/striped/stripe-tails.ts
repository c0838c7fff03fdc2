// What one handle knows about the ends of the stripes, which other handles may be appending to. Pure bookkeeping.
//
//   one stripe   0           ackable         committed          assigned            next
//                |--acks may pass--|--own appends may be here--|--others' appends--|--own, in flight--|

import type { Loglet } from '../contract.ts'
import type { StripeMap } from './stripe-map.ts'

export type StripeHint = Pick<Loglet, 'assignedTail' | 'isSequencer'>

const contentionWeight = 1 / 8
/**
 * The share of the other stripes that must be busy for large entries to move to the own stripe, and to stay there.
 * Other writers then fill the holes in time, and each other stripe would cost one more transfer.
 */
const bulkContention = { enter: 0.7, stay: 0.4 }

export class StripeTails {
  /** The last large entry went to the own stripe, because the other writers keep theirs busy. */
  isBulk = false
  private readonly map: StripeMap
  /** Committed tail of each stripe, including appends of other writers. */
  private readonly committed: number[]
  /** Like `committed`, but never past this handle's appends in flight, so that acks are in position order. */
  private readonly ackable: number[]
  /** Positions below are taken, though perhaps not committed yet. */
  private readonly assigned: number[]
  /** Where the next append to each stripe will land, as far as this handle knows. */
  private readonly next: number[]
  private readonly inFlight: number[]
  /** Those in flight that end their stripe unit. */
  private readonly unitsInFlight: number[]
  private inFlightTotal = 0
  /** The units that other writers took while this handle appended, since it sent its last entry. */
  private concurrent = 0
  /** The moving average of `concurrent`. */
  private contention = 0
  /** Until the first ack, a large entry is taken as a sign that the other writers are busy too, as after a switch. */
  private expectsWriters: boolean
  private lastChosen = 0

  constructor(map: StripeMap, tails: readonly number[], expectsWriters: boolean) {
    this.map = map
    this.expectsWriters = expectsWriters
    this.committed = [...tails]
    this.ackable = [...tails]
    this.assigned = [...tails]
    this.next = [...tails]
    this.inFlight = tails.map(() => 0)
    this.unitsInFlight = tails.map(() => 0)
  }

  get isIdle(): boolean {
    return this.inFlightTotal === 0
  }

  /** First position of the striped loglet that is not known to be committed. */
  get tail(): number {
    return this.map.openTail(this.committed)
  }

  /** Appends below this position of the striped loglet can be acked. */
  get ackableTail(): number {
    return this.map.openTail(this.ackable)
  }

  /** First position of the striped loglet that is not known to be taken. */
  get firstFree(): number {
    return this.map.openTail(this.next)
  }

  /** The first position after all that other writers are known to have taken. They fill the holes before it. */
  get frontier(): number {
    const ends = this.assigned.map((tail, i) => tail && this.map.globalOf(i, tail - 1) + 1)
    return Math.max(this.firstFree, ...ends)
  }

  committedOn(stripe: number): number {
    return this.committed[stripe] as number
  }

  /**
   * The stripe for an entry that takes a whole unit. The one with the first free position leaves no holes, but
   * concurrent writers would all pick it. So while about one writer per stripe is busy, each uses the stripe that it
   * sequences itself. Busy writers without one go round-robin.
   */
  chooseForUnit(hints: readonly StripeHint[]): number {
    const { map } = this
    const others = map.stripes - 1
    const own = this.ownStripe(hints)
    if (this.isIdle)
      for (const [i, assigned] of this.assigned.entries())
        this.concurrent += map.unitsBelow(assigned) - map.unitsBelow(this.committedOn(i))
    const concurrent = Math.min(this.concurrent, 2 * map.stripes)
    this.concurrent = 0
    this.contention += (concurrent - this.contention) * contentionWeight
    if (this.expectsWriters && own !== undefined) this.contention = others
    const share = this.isBulk ? bulkContention.stay : bulkContention.enter
    this.isBulk = own !== undefined && this.contention >= share * others
    const isCurrent = hints.every(({ assignedTail }) => assignedTail !== undefined)
    if (this.isBulk) this.lastChosen = own as number
    else if (!isCurrent && !this.isIdle && this.contention > 1)
      this.lastChosen = (this.lastChosen + 1) % map.stripes
    else this.lastChosen = map.stripeOf(this.firstFree)
    return this.lastChosen
  }

  /** Units of `stripe` below `at` that are not committed, and that own appends in flight will not fill. */
  holes(stripe: number, at: number): number {
    return this.unitsBetween(stripe, this.committedOn(stripe), at)
  }

  /** Like `holes`, without the units that other writers are known to have taken. */
  unassignedHoles(stripe: number, at: number): number {
    return this.unitsBetween(stripe, this.assigned[stripe] as number, at)
  }

  /** Must be followed by `onSettled`. */
  onSent(stripe: number, endsUnit: boolean): void {
    const next = this.next[stripe] as number
    this.next[stripe] = endsUnit ? this.map.unitEnd(next) : next + 1
    if (!endsUnit) this.concurrent = 0
    this.countInFlight(stripe, endsUnit, 1)
  }

  onAppended(stripe: number, local: number): void {
    this.expectsWriters = false
    this.ackable[stripe] = Math.max(this.ackable[stripe] as number, local + 1)
    this.observeAssigned(stripe, local + 1)
  }

  onSettled(stripe: number, endsUnit: boolean): void {
    this.countInFlight(stripe, endsUnit, -1)
    if (this.inFlight[stripe] === 0) this.ackable[stripe] = this.committedOn(stripe)
    this.setNext(stripe, Math.max(this.afterInFlight(stripe), this.assigned[stripe] as number))
  }

  observeHints(hints: readonly StripeHint[]): void {
    hints.forEach(({ assignedTail = 0 }, stripe) => this.observeAssigned(stripe, assignedTail))
  }

  observeAssigned(stripe: number, tail: number): void {
    this.assigned[stripe] = Math.max(this.assigned[stripe] as number, tail)
    if (tail > (this.next[stripe] as number)) this.setNext(stripe, tail)
  }

  observeCommitted(stripe: number, tail: number): void {
    if (tail <= this.committedOn(stripe)) return
    this.committed[stripe] = tail
    this.observeAssigned(stripe, tail)
    if (this.inFlight[stripe] === 0) this.ackable[stripe] = tail
  }

  /** Of the stripes that this process sequences, the one whose next position is lowest. */
  private ownStripe(hints: readonly StripeHint[]): number | undefined {
    const { next } = this
    let own: number | undefined
    for (const [i, { isSequencer }] of hints.entries())
      if (isSequencer && (own === undefined || (next[i] as number) < (next[own] as number))) own = i
    return own
  }

  private unitsBetween(stripe: number, filled: number, at: number): number {
    const { map } = this
    const from = Math.max(filled, this.afterInFlight(stripe))
    const to = map.localBelow(stripe, at)
    return from < to ? map.unitsBelow(to - 1) + 1 - map.unitsBelow(from) : 0
  }

  /** The least tail of the stripe once the own appends in flight have landed. They are stored in call order. */
  private afterInFlight(stripe: number): number {
    const { map } = this
    const ackable = this.ackable[stripe] as number
    const units = map.unitsBelow(ackable) + (this.unitsInFlight[stripe] as number)
    return Math.max(ackable + (this.inFlight[stripe] as number), units * map.unit)
  }

  private countInFlight(stripe: number, endsUnit: boolean, change: 1 | -1): void {
    this.inFlightTotal += change
    ;(this.inFlight[stripe] as number) += change
    if (endsUnit) (this.unitsInFlight[stripe] as number) += change
  }

  private setNext(stripe: number, next: number): void {
    const { map } = this
    const taken = map.unitsBelow(next) - map.unitsBelow(this.next[stripe] as number)
    if (!this.isIdle) this.concurrent += Math.max(0, taken)
    this.next[stripe] = next
  }
}
