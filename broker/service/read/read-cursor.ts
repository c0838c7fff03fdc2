// Reads one consumer's partitions from the log together, a plan at a time (read-plan.ts). Subscriptions, event streams
// and `fetchMany` each have a cursor. It reads nothing ahead: its caller asks for what the client is ready to receive.
//
// Guarantees: a partition waits only for its own batches. Between plans, the cursor holds only its index positions,
// which count toward the read-ahead budget and expire.

import { runSliced } from '../../../wire/async/time-slice.ts'
import type { FairShares } from '../../core/engine/read/fair-shares.ts'
import type { PlannedRead } from '../../core/engine/read/planned-read.ts'
import type { PlannedReads } from '../../core/engine/read/planned-reads.ts'
import type { PlanOptions, WantedRead } from '../../core/engine/read/read-plan.ts'
import type { ReadAheadBudget, ReadAheadReservation } from '../../core/load/read-ahead-budget.ts'
import { cursorBytes, type IndexCursor } from '../../core/state/index/index-cursor.ts'
import type { PartitionState } from '../../core/state/topics/topics.ts'

export interface CursorOptions extends Pick<PlanOptions, 'maxBytes' | 'turnBytes'> {
  /** Without it, the oldest batches in the log come first. */
  readonly shares?: FairShares | undefined
}

export interface CursorPlan {
  /** In the order of the wanted reads. */
  readonly reads: readonly PlannedRead[]
  /** The stored size of their batches. */
  readonly bytes: number
  /** Starts loading. It yields the indexes of the reads as they are loaded, and MUST be iterated to its end. */
  load(): AsyncIterable<readonly number[]>
  /** Call this once it is loaded, and nothing refers to its small batches. */
  release(): void
}

export class ReadCursor {
  private readonly source: PlannedReads
  private readonly budget: ReadAheadBudget
  private readonly onExpired: (() => void) | undefined
  private readonly positions = new Map<PartitionState, IndexCursor>()
  private reservation: ReadAheadReservation | undefined

  /** `onExpired` is called when the cursor has dropped its positions. It can still be used. */
  constructor(source: PlannedReads, budget: ReadAheadBudget, onExpired?: () => void) {
    this.source = source
    this.budget = budget
    this.onExpired = onExpired
  }

  /** Plans may overlap in time. */
  async plan(
    wanted: readonly WantedRead[],
    { shares, ...limits }: CursorOptions,
  ): Promise<CursorPlan> {
    const { budget, positions: cursors, source } = this
    const owed = shares?.allocate(wanted, wanted, limits.maxBytes)
    const lease = budget.buffers.lease()
    const options = {
      ...limits,
      uncommitted: false,
      isCachedOnly: false,
      cursors,
      lease,
      shares: owed,
    }
    const plan = await runSliced(source.plan(wanted, options), 'background')
    const { reads } = plan
    shares?.onPlan(plan)
    shares?.charge(
      reads.map(({ bytes, next, size, state }, i) => {
        const hasMore = next < (wanted[i]?.until ?? state.next)
        return { state, bytes, batches: size, hasMore }
      }),
      limits.maxBytes,
    )
    this.reserve(Math.max(cursors.size, wanted.length))
    const bytes = reads.reduce((sum, read) => sum + read.bytes, 0)
    return { reads, bytes, load: () => asLoaded(reads, source.load(plan)), release: lease.release }
  }

  /** Drops the index positions. */
  expire(): void {
    this.reservation?.release()
    this.reservation = undefined
    this.positions.clear()
    this.onExpired?.()
  }

  /** It is a method of its own, because a closure in {@link plan} would retain the plan until it expires. */
  private reserve(positions: number): void {
    this.reservation?.release()
    this.reservation = this.budget.reserve(positions * cursorBytes, () => this.expire())
    if (this.reservation === undefined) this.expire()
  }
}

async function* asLoaded(
  reads: readonly PlannedRead[],
  chunks: readonly Promise<void>[],
): AsyncGenerator<readonly number[]> {
  const loading = new Set(chunks)
  for (const chunk of chunks) void chunk.then(() => loading.delete(chunk))
  for (let waiting = [...reads.keys()]; waiting.length > 0; ) {
    const groups = Object.groupBy(waiting, i => (reads[i]?.isLoading ? 'waiting' : 'loaded'))
    waiting = groups.waiting ?? []
    if (groups.loaded === undefined) await Promise.race(loading)
    else yield groups.loaded
  }
}
