// Appends that are durable on their stripe and wait for earlier positions on the other stripes, sorted by position.
//
// They arrive nearly in order, so insertion searches from the end.

import { position } from '../contract.ts'
import type { PendingAppend } from '../pending-append.ts'

export type Caller = Pick<PendingAppend, 'resolve' | 'reject'>

interface Pending extends Caller {
  readonly at: number
  /** The time until which the earlier positions are probably still in flight. */
  readonly dueMs: number
}

export class PendingAcks {
  private readonly queue: Pending[] = []

  get size(): number {
    return this.queue.length
  }

  /** The highest pending position; -1 if there is none. */
  get highest(): number {
    return this.queue.at(-1)?.at ?? -1
  }

  /** The highest position whose `dueMs` has passed; 0 if there is none. */
  highestDue(now: number): number {
    return this.queue.findLast(({ dueMs }) => dueMs <= now)?.at ?? 0
  }

  add(at: number, { resolve, reject }: Caller, dueMs: number): void {
    const { queue } = this
    let i = queue.length
    while (i > 0 && (queue[i - 1] as Pending).at > at) i--
    queue.splice(i, 0, { at, dueMs, resolve, reject })
  }

  /** Acks, in order, everything below `tail`. */
  ackBelow(tail: number): void {
    const { queue } = this
    let count = 0
    while (count < queue.length && (queue[count] as Pending).at < tail) count++
    if (count === 0) return
    for (const pending of queue.splice(0, count)) pending.resolve(position(pending.at))
  }

  rejectAll(error: Error): void {
    for (const pending of this.queue.splice(0)) pending.reject(error)
  }
}
