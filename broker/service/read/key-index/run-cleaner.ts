// Removes the postings of deleted records. Lookups are correct without it: it returns disk space, renews the extents
// that compaction has moved, and erases the hashes of deleted keys.

import { runSliced } from '../../../../wire/async/time-slice.ts'
import type { Run } from './run.ts'
import type { IndexContext, RunList } from './run-list.ts'

/** The share of postings without a record at which runs are rewritten. */
const deadRatioMax = 1 / 8

export class RunCleaner {
  private readonly broker: IndexContext['broker']
  private readonly list: RunList
  private readonly eraseIntervalMs: number
  /** An earlier process may have left work, so the first cleaning is due at once. */
  private cleanedAt = Number.NEGATIVE_INFINITY
  /** The partition's `changes` and the end of its compacted range, at the last cleaning. */
  private changes = -1
  private compactedTo = -1

  /** `eraseIntervalMs` is `logEraseIntervalMs`. */
  constructor({ broker }: IndexContext, list: RunList, eraseIntervalMs: number) {
    this.broker = broker
    this.list = list
    this.eraseIntervalMs = eraseIntervalMs < 0 ? Number.POSITIVE_INFINITY : eraseIntervalMs
  }

  get isDue(): boolean {
    const { next, runs, state } = this.list
    if (state.changes === this.changes) return false
    const indexed = runs.reduce((sum, { summary }) => sum + summary.records, 0)
    // An upper bound, which is exact unless the offsets that are not indexed have holes.
    const dead = Math.min(indexed, indexed + state.next - next - state.records)
    if (dead <= 0) return false
    const { to } = state.compaction
    return (
      dead > deadRatioMax * indexed ||
      (to > state.start && to !== this.compactedTo) ||
      this.broker.clock.now() - this.cleanedAt > this.eraseIntervalMs
    )
  }

  /** Needs no disk space. */
  dropExpired(): Promise<void> {
    const { runs, state } = this.list
    return this.list.replace(
      runs.filter(({ summary }) => summary.to <= state.start),
      [],
    )
  }

  async clean(): Promise<void> {
    const { list } = this
    const { changes, compaction, start } = list.state
    const startedAt = this.broker.clock.now()
    // A step in flight may still add records that are gone by now.
    await list.extend(list.next)
    list.seal()
    await list.store()
    // This needs no read of the log, which may be in tiered storage.
    const [oldest] = list.stored
    if (oldest !== undefined && oldest.summary.base < start && (await this.hasDeadPostings(oldest)))
      await list.rewrite([oldest])
    for (const run of list.stored) if (await this.hasDeadPostings(run)) await list.rebuild(run)
    this.changes = changes
    this.compactedTo = compaction.to
    this.cleanedAt = startedAt
  }

  private hasDeadPostings({ summary: { from, to, records } }: Run): Promise<boolean> {
    const entries = this.broker.entriesFrom(this.list.state, from)
    function* compare(): Generator<void, boolean> {
      let live = 0
      for (const { base, count } of entries) {
        if (base >= to) break
        live += count
        yield
      }
      return live < records
    }
    return runSliced(compare())
  }
}
