// Keeps one consumer's read plans (read-plan.ts) fair in bytes, by deficit round robin (Shreedhar and Varghese, 1995).
// A plan prefers the batches that are cheap to read: cached ones, and then a sweep from the oldest in the log. On its
// own, that makes a partition wait for every backlog that was written before its records.
//
// So each partition with a backlog earns a share of the bytes that the consumer gets, and pays for the bytes that it
// gets itself. The next plan starts with what the partitions are owed, wherever it is in the log.
//
// Equal shares would move the partitions to different positions, and turn one sequential read into a read per batch.
// The shares are therefore smaller, and smallest for a partition that the sweep serves. Partitions that were written
// together get more than that from the sweep, even if their keys are skewed, so they are never owed anything.
//
// Sorted batches are read a partition at a time, so there the deficits only decide whose turn it is.

import type { PartitionState } from '../../state/topics/topics.ts'
import type { PlannedBatches } from './planned-batches.ts'
import type { ReadPlan, ReadShare, ReadShares } from './read-plan.ts'
import { byPartition } from './run-reads.ts'

/** A partition that has records at the consumer's position. */
interface Backlog {
  readonly state: PartitionState
}

/** What a partition got of a response. */
export interface Served extends Backlog {
  /** The stored size of its batches. */
  readonly bytes: number
  readonly batches: number
  readonly hasMore: boolean
}

interface Account {
  /** The bytes that the partition is owed; negative for a debt. */
  deficit: number
  /** The number of its latest reads in which the sweep had no part. */
  unsweptReads: number
}

/** The fraction of an equal share that a topic earns, and a partition in the sweep and outside it. */
const topicShare = 1 / 8
const sweptShare = 1 / 8
const unsweptShare = 3 / 4
/** A partition is outside the sweep after this many reads without it. One such read may be a random gap. */
const unsweptReadsMin = 2
/** A new backlog starts with its share of this fraction of a plan, so that a short one need not wait for the next. */
const advance = 1 / 4
/**
 * A partition that got more than its share carries a debt of up to this many batches, and this fraction of a plan.
 * Without it, random gaps between a partition's batches would cause reads out of log order.
 */
const debtBatchesMax = 4
const debtMax = 1 / 16
/** The shares of one plan cause about this many scattered reads of small batches at most. */
export const scatteredReadsMax = 512
/** A batch that starts before this byte is taken to be the first of its log entry. */
const firstBatchStartMax = 128

export class FairShares {
  /** Only for the partitions that have more records than they got. */
  private readonly accounts = new WeakMap<PartitionState, Account>()
  /** How many small batches of the last shares were neighbors in the log, on average. */
  private batchesPerRead = 1

  /** The shares for a plan of `maxBytes`. `all` are the consumer's backlogs, and `wanted` those in the plan. */
  allocate(all: readonly Backlog[], wanted: readonly Backlog[], maxBytes: number): ReadShares {
    const weights = new Weights(all)
    const owed: { index: number; bytes: number; weight: number }[] = []
    let totalWeight = 0
    wanted.forEach(({ state }, index) => {
      const account = this.accounts.get(state)
      const weight = weights.get(state, account)
      const bytes = account?.deficit ?? weight * advance * maxBytes
      if (bytes <= 0) return
      owed.push({ index, bytes, weight })
      totalWeight += weight
    })
    const smallBatchesMax = Math.floor(scatteredReadsMax * this.batchesPerRead)
    const stateOf = (index: number): PartitionState => (wanted[index] as Backlog).state
    // Partitions that are owed the same take their turns with their neighbors in a sorted file.
    owed.sort((a, b) => b.bytes - a.bytes || byPartition(stateOf(a.index), stateOf(b.index)))
    const reads = owed.map(
      ({ bytes, index, weight }): ReadShare => ({
        index,
        bytes,
        smallBatchesMax: Math.ceil((smallBatchesMax * weight) / totalWeight),
      }),
    )
    return { reads, smallBatchesMax }
  }

  /** Call this with each plan that got shares. */
  onPlan({ batches, firstSweptRow, reads, shareRows }: ReadPlan): void {
    for (const read of reads) {
      if (read.size === 0 || read.next >= read.state.next) continue
      const account = this.open(read.state)
      const isSwept = read.rowOf(read.size - 1) >= firstSweptRow
      account.unsweptReads = isSwept ? 0 : account.unsweptReads + 1
    }
    if (shareRows > 0 && batches.extents.length > 0) {
      this.batchesPerRead = measureBatchesPerRead(batches, shareRows)
    }
  }

  /** Whether a partition is owed at least this many bytes. */
  isOwed(state: PartitionState, bytes: number): boolean {
    return bytes <= (this.accounts.get(state)?.deficit ?? 0)
  }

  /** Accounts for a response of at most `maxBytes`. `served` has all backlogs, also those that got nothing. */
  charge(served: readonly Served[], maxBytes: number): void {
    const weights = new Weights(served)
    const total = served.reduce((sum, { bytes }) => sum + bytes, 0)
    for (const { batches, bytes, hasMore, state } of served) {
      if (!hasMore) {
        this.accounts.delete(state)
        continue
      }
      const account = this.open(state)
      const earned = Math.ceil(weights.get(state, account) * total)
      let deficit = account.deficit + earned - bytes
      if (batches > 0) {
        const debt = Math.floor(Math.min((debtBatchesMax * bytes) / batches, debtMax * maxBytes))
        // Only a partition that waits saves up. One that another limit holds back would later claim whole plans.
        deficit = Math.max(-debt, Math.min(deficit, 2 * earned))
      }
      account.deficit = Math.min(deficit, 2 * maxBytes)
    }
  }

  private open(state: PartitionState): Account {
    let account = this.accounts.get(state)
    if (account === undefined) {
      account = { deficit: 0, unsweptReads: 0 }
      this.accounts.set(state, account)
    }
    return account
  }
}

/** The fraction of the bytes that each backlog earns. The sum is at most 7/8. */
class Weights {
  private readonly partitions: number
  private readonly partitionsByTopic = new Map<number, number>()

  constructor(backlogs: readonly Backlog[]) {
    const counts = this.partitionsByTopic
    this.partitions = backlogs.length
    for (const { state } of backlogs)
      counts.set(state.topicId, (counts.get(state.topicId) ?? 0) + 1)
  }

  get({ topicId }: PartitionState, account: Account | undefined): number {
    const counts = this.partitionsByTopic
    const isSwept = (account?.unsweptReads ?? 0) < unsweptReadsMin
    const ofPartition = (isSwept ? sweptShare : unsweptShare) / this.partitions
    return Math.max(ofPartition, topicShare / counts.size / (counts.get(topicId) ?? 1))
  }
}

/** The small uncached batches among the first `rows`, for each run of them in the log. An estimate. */
function measureBatchesPerRead(batches: PlannedBatches, rows: number): number {
  let [count, runs, previousLsn] = [0, 0, Number.NEGATIVE_INFINITY]
  for (const { sortedEnd, from, isSmall, lsn, start, to } of batches.extents) {
    if (!isSmall) continue
    const before = count
    for (let n = from; n < to; n++) if ((batches.inExtentOrder[n] as number) < rows) count++
    if (count === before) continue
    if (sortedEnd !== undefined || lsn !== previousLsn + 1 || start >= firstBatchStartMax) runs++
    previousLsn = lsn
  }
  return runs === 0 ? 1 : count / runs
}
