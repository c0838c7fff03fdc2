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

interface Lane {
  inFlight: number
  /** Requests that are not proposed yet, oldest first. */
  readonly preparing: Slot[]
}

export class Lanes {
  private lanes = new Map<string, Lane>()

  /** @throws LIMIT_EXCEEDED */
  enter(name: string): LaneSlot {
    // A long-lived Map would keep finished requests alive until the next major GC (in-flight-map.ts).
    if (this.lanes.size === 0) this.lanes = new Map()
    let lane = this.lanes.get(name)
    const limit = wireLimits.producerInFlightMax
    if (lane !== undefined && lane.inFlight >= limit)
      throw new LogloomError(
        'LIMIT_EXCEEDED',
        `more than ${limit} requests in flight on one lane of a producer (producerInFlightMax)`,
        { limit, actual: lane.inFlight + 1 },
      )
    if (lane === undefined) {
      lane = { inFlight: 0, preparing: [] }
      this.lanes.set(name, lane)
    }
    lane.inFlight++
    const slot = new Slot(this.lanes, name, lane)
    lane.preparing.push(slot)
    return slot
  }
}

class Slot implements LaneSlot {
  private readonly lanes: Map<string, Lane>
  private readonly name: string
  private readonly lane: Lane
  private wake: (() => void) | undefined

  constructor(lanes: Map<string, Lane>, name: string, lane: Lane) {
    this.lanes = lanes
    this.name = name
    this.lane = lane
  }

  waitForPredecessors(): Promise<void> | undefined {
    if (this.lane.preparing[0] === this) return undefined
    return new Promise(resolve => {
      this.wake = resolve
    })
  }

  markProposed(): void {
    const { preparing } = this.lane
    const at = preparing.indexOf(this)
    if (at < 0) return
    preparing.splice(at, 1)
    if (at === 0) preparing[0]?.wake?.()
  }

  release(): void {
    this.markProposed()
    if (--this.lane.inFlight === 0) this.lanes.delete(this.name)
  }
}
