// What one handle knows about the ends of the stripes, which other handles may be appending to. Pure bookkeeping.
//
//   one stripe   0           ackable         committed          assigned            next
//                |--acks may pass--|--own appends may be here--|--others' appends--|--own, in flight--|

import type { Loglet } from '../contract.ts'
import { firstOpenStripe, globalOf, localBelow, openTail, stripeOf } from './stripe-map.ts'

export type StripeHint = Pick<Loglet, 'assignedTail' | 'isSequencer'>

const contentionWeight = 1 / 8
/** Concurrent appends per other stripe above which a writer uses its own stripe: others then fill its holes in time. */
const ownStripeContention = 0.7
/** Large entries stay on the own stripe down to this, because each other stripe costs one more transfer. */
const bulkContention = 0.4

export class StripeTails {
  /** The last entry was large, and the other writers keep their stripes busy. */
  isBulk = false
  /** Committed tail of each stripe, including appends of other writers. */
  private readonly committed: number[]
  /** Like `committed`, but never past this handle's appends in flight, so that acks are in position order. */
  private readonly ackable: number[]
  /** Positions below are taken, though perhaps not committed yet. */
  private readonly assigned: number[]
  /** Where the next append to each stripe will land, as far as this handle knows. */
  private readonly next: number[]
  private readonly inFlight: number[]
  private inFlightTotal = 0
  /** Other writers' appends that overlapped this handle's, since its last one began. */
  private concurrent = 0
  /** The moving average of `concurrent`. */
  private contention = 0
  /** Until the first ack, a large entry is taken as a sign that the other writers are busy too, as after a switch. */
  private expectsWriters: boolean
  private lastChosen = 0

  constructor(tails: readonly number[], expectsWriters: boolean) {
    this.expectsWriters = expectsWriters
    this.committed = [...tails]
    this.ackable = [...tails]
    this.assigned = [...tails]
    this.next = [...tails]
    this.inFlight = tails.map(() => 0)
  }

  get isIdle(): boolean {
    return this.inFlightTotal === 0
  }

  /** First position of the striped loglet that is not known to be committed. */
  get tail(): number {
    return openTail(this.committed)
  }

  /** Appends below this position of the striped loglet can be acked. */
  get ackableTail(): number {
    return openTail(this.ackable)
  }

  committedOn(stripe: number): number {
    return this.committed[stripe] as number
  }

  nextOn(stripe: number): number {
    return this.next[stripe] as number
  }

  /**
   * The stripe for a new append. The one whose next position is lowest leaves no holes, but concurrent writers would
   * all pick it. So while about one writer per stripe is busy, each uses the stripe that it sequences itself, unless
   * that is already an entry ahead of the slowest. Other busy writers go round-robin if a stripe has no `assignedTail`.
   *
   * Large entries take long to arrive, so the other stripes always seem to be behind. They stay on the own stripe.
   */
  choose(hints: readonly StripeHint[], isLarge: boolean): number {
    const { next } = this
    const count = next.length
    let own: number | undefined
    /** The lowest position among the stripes whose assigned tail is current. */
    let lowest = Number.POSITIVE_INFINITY
    let isCurrent = true
    this.observeHints(hints)
    hints.forEach(({ assignedTail, isSequencer }, stripe) => {
      if (assignedTail === undefined) isCurrent = false
      else lowest = Math.min(lowest, this.nextGlobal(stripe))
      if (isSequencer === true && (own === undefined || this.nextOn(stripe) < this.nextOn(own)))
        own = stripe
      if (this.isIdle)
        this.concurrent += (this.assigned[stripe] as number) - this.committedOn(stripe)
    })
    this.contention += (Math.min(this.concurrent, 2 * count) - this.contention) * contentionWeight
    if (this.expectsWriters && isLarge && own !== undefined) this.contention = count - 1
    this.concurrent = 0
    const threshold = this.isBulk ? bulkContention : ownStripeContention
    const isContended = own !== undefined && this.contention >= threshold * (count - 1)
    this.isBulk = isContended && (isLarge || (this.isBulk && !this.isIdle))
    if (own !== undefined && isContended)
      this.lastChosen =
        this.isBulk || this.nextGlobal(own) < lowest + count ? own : stripeOf(lowest, count)
    else if (!isCurrent && !this.isIdle && this.contention > 1)
      this.lastChosen = (this.lastChosen + 1) % count
    else this.lastChosen = firstOpenStripe(next)
    return this.lastChosen
  }

  /** Positions of `stripe` below `at` that are not committed, and that own appends in flight will not fill. */
  holes(stripe: number, at: number): number {
    const afterInFlight = (this.ackable[stripe] as number) + (this.inFlight[stripe] as number)
    const expectedTail = Math.max(afterInFlight, this.committedOn(stripe))
    return localBelow(stripe, at, this.next.length) - expectedTail
  }

  /** Like `holes`, without the positions that other writers are known to have taken. */
  unassignedHoles(stripe: number, at: number): number {
    const unassigned = localBelow(stripe, at, this.next.length) - (this.assigned[stripe] as number)
    return Math.min(this.holes(stripe, at), unassigned)
  }

  /** Must be followed by `onAppended` or `onFailed`, and then by `onSettled`. */
  onSent(stripe: number): void {
    ;(this.next[stripe] as number)++
    ;(this.inFlight[stripe] as number)++
    this.inFlightTotal++
  }

  onAppended(stripe: number, local: number): void {
    this.expectsWriters = false
    // Appends to one stripe are stored in call order, so those still in flight follow immediately.
    const afterInFlight = local + (this.inFlight[stripe] as number)
    this.setNext(stripe, Math.max(afterInFlight, this.assigned[stripe] as number))
    this.ackable[stripe] = Math.max(this.ackable[stripe] as number, local + 1)
  }

  onFailed(stripe: number, hadNoEffect: boolean): void {
    if (this.inFlight[stripe] === 1) this.next[stripe] = this.assigned[stripe] as number
    else if (hadNoEffect) (this.next[stripe] as number)--
  }

  onSettled(stripe: number): void {
    this.inFlightTotal--
    if (--(this.inFlight[stripe] as number) === 0) this.ackable[stripe] = this.committedOn(stripe)
  }

  observeHints(hints: readonly StripeHint[]): void {
    hints.forEach(({ assignedTail = 0 }, stripe) => this.observeAssigned(stripe, assignedTail))
  }

  observeAssigned(stripe: number, tail: number): void {
    this.assigned[stripe] = Math.max(this.assigned[stripe] as number, tail)
    if (tail > this.nextOn(stripe)) this.setNext(stripe, tail)
  }

  observeCommitted(stripe: number, tail: number): void {
    if (tail <= this.committedOn(stripe)) return
    this.committed[stripe] = tail
    this.observeAssigned(stripe, tail)
    if (this.inFlight[stripe] === 0) this.ackable[stripe] = tail
  }

  private nextGlobal(stripe: number): number {
    return globalOf(stripe, this.nextOn(stripe), this.next.length)
  }

  private setNext(stripe: number, next: number): void {
    if (!this.isIdle) this.concurrent += Math.max(0, next - this.nextOn(stripe))
    this.next[stripe] = next
  }
}
