// The producer lanes of one connection (protocol.md 5). A lane allows a few requests in flight and proposes their
// commands in arrival order, however long each takes to prepare. Otherwise, a small request could overtake a large one
// and be rejected as out of order.

import { LogloomError } from '../../../wire/errors.ts'
import { wireLimits } from '../../../wire/limits.ts'

/** A request's slot in its lane. */
export interface LaneSlot {
  /** Resolves when all earlier requests have been proposed or have failed; undefined if they already have. */
  waitForPredecessors(): Promise<void> | undefined
  /** Unblocks the next request. Call it as soon as this one is proposed. */
  markProposed(): void
  /** Call when the request has completed. */
  release(): void
}

/** For requests that need no ordering, or are already ordered. */
export const noLane: LaneSlot = {
  waitForPredecessors: () => undefined,
  markProposed: () => {},
  release: () => {},
}

/** A partition's state, or undefined for the producer's command lane. */
export type LaneTarget = object | undefined

interface Lane {
  readonly producerId: number
  readonly target: LaneTarget
  inFlight: number
  /** The newest in a list of the requests that are not proposed yet. */
  last: Slot | undefined
}

/** By producer id and target. */
type LaneIndex = Map<number, Map<LaneTarget, Lane>>

export class Lanes {
  private index: LaneIndex = new Map()

  /** @throws LIMIT_EXCEEDED */
  enter(producerId: number, target?: LaneTarget): LaneSlot {
    // A long-lived Map would keep finished requests alive until the next major GC (in-flight-map.ts).
    if (this.index.size === 0) this.index = new Map()
    const lanes = this.index.getOrInsertComputed(producerId, newLanes)
    let lane = lanes.get(target)
    const limit = wireLimits.producerInFlightMax
    // Batches without a producer ID are only kept in order.
    if (producerId !== 0 && lane !== undefined && lane.inFlight >= limit)
      throw new LogloomError(
        'LIMIT_EXCEEDED',
        `more than ${limit} requests in flight on one lane of a producer (producerInFlightMax)`,
        { limit, actual: lane.inFlight + 1 },
      )
    if (lane === undefined) {
      lane = { producerId, target, inFlight: 0, last: undefined }
      lanes.set(target, lane)
    }
    return new Slot(this.index, lane)
  }
}

const newLanes = (): Map<LaneTarget, Lane> => new Map()

class Slot implements LaneSlot {
  private readonly index: LaneIndex
  private readonly lane: Lane
  private previous: Slot | undefined
  private next: Slot | undefined
  private wake: (() => void) | undefined

  constructor(index: LaneIndex, lane: Lane) {
    this.index = index
    this.lane = lane
    this.previous = lane.last
    if (lane.last !== undefined) lane.last.next = this
    lane.last = this
    lane.inFlight++
  }

  waitForPredecessors(): Promise<void> | undefined {
    if (this.previous === undefined) return undefined
    return new Promise(resolve => {
      this.wake = resolve
    })
  }

  markProposed(): void {
    const { lane, previous, next } = this
    if (lane.last === this) lane.last = previous
    if (next !== undefined) next.previous = previous
    if (previous === undefined) next?.wake?.()
    else previous.next = next
    this.previous = undefined
    this.next = undefined
  }

  release(): void {
    this.markProposed()
    const { index, lane } = this
    if (--lane.inFlight > 0) return
    const lanes = index.get(lane.producerId)
    if (lanes?.size === 1) index.delete(lane.producerId)
    else lanes?.delete(lane.target)
  }
}
