// Tracks how many records the in-flight acquisitions of each share group may take. Otherwise, a single new record would
// make every waiting member append a log entry.

import type { BrokerCore } from '../../core/api.ts'
import { GroupWatch } from '../../core/engine/group-watch.ts'

export class ShareDemand {
  private readonly byGroup = new Map<string, number>()
  private readonly ended = new GroupWatch()

  /** The number of records that in-flight acquisitions may take. */
  pending(group: string): number {
    return this.byGroup.get(group) ?? 0
  }

  /** Registers an acquisition of up to `records`. @returns a function that ends it */
  begin(group: string, records: number): () => void {
    this.byGroup.set(group, this.pending(group) + records)
    return () => {
      const remaining = this.pending(group) - records
      if (remaining === 0) this.byGroup.delete(group)
      else this.byGroup.set(group, remaining)
      this.ended.wake(new Set([group]))
    }
  }

  /** Calls `listener` whenever an acquisition ends. @returns a function that unsubscribes */
  onEnd(group: string, listener: () => void): () => void {
    return this.ended.on(group, listener)
  }
}

const demands = new WeakMap<BrokerCore, ShareDemand>()

export function demandOf(broker: BrokerCore): ShareDemand {
  return demands.getOrInsertComputed(broker, () => new ShareDemand())
}
