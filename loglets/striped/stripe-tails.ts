// What one handle knows about the ends of the stripes, which other handles may be appending to. Pure bookkeeping.
//
//   one stripe   0           ackable         committed          assigned            next
//                |--acks may pass--|--own appends may be here--|--others' appends--|--own, in flight--|

import { firstOpenStripe, localBelow, openTail } from './stripe-map.ts'

export class StripeTails {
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
  /** By how many appends the other writers have recently outpaced this handle; at most two per stripe. */
  private contention = 0
  private lastChosen = 0

  constructor(tails: readonly number[]) {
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
   * The stripe for a new append: the one whose next position is lowest, which leaves no holes. Among many busy writers
   * that knowledge is stale, and they would all pick the stripe that is slowest to commit, so each goes round-robin.
   */
  choose(): number {
    const count = this.next.length
    const isContended = !this.isIdle && this.contention > count
    this.contention = Math.max(0, this.contention - 1)
    this.lastChosen = isContended ? (this.lastChosen + 1) % count : firstOpenStripe(this.next)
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

  private setNext(stripe: number, next: number): void {
    const foreign = Math.max(0, next - this.nextOn(stripe))
    this.contention = Math.min(2 * this.next.length, this.contention + foreign)
    this.next[stripe] = next
  }
}
