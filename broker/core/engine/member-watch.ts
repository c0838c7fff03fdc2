// Assignment listeners for consumer group members, registered by each member's connection. Only affected listeners are
// called, spread over several event loop iterations if there are many. A listener reads the current state when it runs,
// so intermediate changes are coalesced.

/** @returns the number of partitions that it checked */
type Listener = () => number

/** Work budget per event loop iteration, in partitions. Each member adds a fixed cost. */
const partitionsPerSlice = 1000
const memberCost = 25

export class MemberWatch {
  private readonly defer: (fn: () => void) => void
  private readonly groups = new Map<string, Map<string, Set<Listener>>>()
  private readonly pending = new Set<Listener>()
  private isDeferred = false

  constructor(defer: (fn: () => void) => void) {
    this.defer = defer
  }

  /** Returns a function that removes the listener. */
  on(group: string, memberId: string, listener: Listener): () => void {
    const members = this.groups.get(group) ?? new Map<string, Set<Listener>>()
    const listeners = members.get(memberId) ?? new Set<Listener>()
    this.groups.set(group, members)
    members.set(memberId, listeners)
    listeners.add(listener)
    return () => {
      this.pending.delete(listener)
      if (!listeners.delete(listener) || listeners.size > 0) return
      members.delete(memberId)
      if (members.size === 0) this.groups.delete(group)
    }
  }

  /** Calls or schedules the listeners of the given members, and clears the map. */
  wake(touched: Map<string, Set<string>>): void {
    if (touched.size === 0) return
    for (const [group, ids] of touched) {
      const members = this.groups.get(group)
      if (members === undefined) continue
      for (const id of ids) for (const listener of members.get(id) ?? []) this.pending.add(listener)
    }
    touched.clear()
    if (!this.isDeferred) this.run()
  }

  private run(): void {
    let budget = partitionsPerSlice
    for (const listener of this.pending) {
      this.pending.delete(listener)
      budget -= memberCost + listener()
      if (budget <= 0) break
    }
    if (this.pending.size === 0) return
    this.isDeferred = true
    this.defer(() => {
      this.isDeferred = false
      this.run()
    })
  }
}
