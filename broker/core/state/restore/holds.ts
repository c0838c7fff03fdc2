// Snapshot holds. While a hold is active, retention and compaction are suspended on all brokers
// (docs/internals/adr/0007-snapshots.md).
//
// Holds are replicated state and use log time, so all brokers agree on whether one was interrupted. A snapshot is
// complete if its hold is still active when it ends.

/** Maximum concurrent snapshots. */
export const snapshotHoldsMax = 8

/** The ids of the holds for snapshots of the past, which also delay trims. */
export const pastHoldPrefix = 'past-'

interface Hold {
  readonly begunAt: number
  until: number
}

export class Holds {
  private readonly holds = new Map<string, Hold>()

  /** Rows for the store. */
  rows(): readonly (readonly [string, number, number])[] {
    return [...this.holds].map(([id, { begunAt, until }]) => [id, begunAt, until])
  }

  load(rows: readonly (readonly [string, number, number])[]): void {
    for (const [id, begunAt, until] of rows) this.holds.set(id, { begunAt, until })
  }

  /** Whether any hold is active at log time `time`. Has no side effects; the next change removes expired holds. */
  isActive(time: number, prefix = ''): boolean {
    for (const [id, { until }] of this.holds) if (until > time && id.startsWith(prefix)) return true
    return false
  }

  /** @returns the hold's expiry time, or undefined if there are too many holds */
  begin(id: string, ms: number, time: number): number | undefined {
    this.expire(time)
    const known = this.holds.get(id)
    if (known === undefined && this.holds.size >= snapshotHoldsMax) return undefined
    const until = time + ms
    this.holds.set(id, { begunAt: known?.begunAt ?? time, until })
    return until
  }

  /** @returns the hold's new expiry time, or undefined if it has expired */
  renew(id: string, ms: number, maxMs: number, time: number): number | undefined {
    this.expire(time)
    const hold = this.holds.get(id)
    if (hold === undefined) return undefined
    hold.until = Math.max(hold.until, Math.min(time + ms, hold.begunAt + maxMs))
    return hold.until
  }

  /** @returns whether the hold was still active */
  end(id: string, time: number): boolean {
    this.expire(time)
    return this.holds.delete(id)
  }

  /** Follows a correction of log time. */
  shift(ms: number): void {
    this.load(this.rows().map(([id, begunAt, until]) => [id, begunAt + ms, until + ms]))
  }

  private expire(time: number): void {
    for (const [id, { until }] of this.holds) if (until <= time) this.holds.delete(id)
  }
}
