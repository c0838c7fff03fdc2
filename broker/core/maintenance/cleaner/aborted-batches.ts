// Removes the batches of aborted transactions, a few at a time. Only read-uncommitted Kafka clients still see them, and
// all other readers have to fetch them just to skip them. The abort record is removed after its last batch.
//
// Only headers are read. A batch with a corrupt header is never served, so its producer does not matter. On remote
// storage, corruption may be transient, so whole batches are read and verified there.

import type { Lsn } from '../../../../loglets/contract.ts'
import { TimeSlicer } from '../../../../wire/async/time-slice.ts'
import { storedHeaderBytes as headerBytes } from '../../batches/stored-batch.ts'
import { isAborted } from '../../engine/read/aborted.ts'
import { isMissing, readBatches } from '../../engine/read/batch-reads.ts'
import { readWithRefresh } from '../../engine/read/read-with-refresh.ts'
import { isRemoteAt } from '../../engine/remote-gaps.ts'
import type { Move } from '../../state/commands.ts'
import { pausedMs } from '../../state/topics/retained-batches.ts'
import type { IndexEntry, PartitionState } from '../../state/topics/topics.ts'
import type { AbortedRange } from '../../state/transactions/history.ts'
import { flushMoves, MoveGroup, type MoverOptions } from './mover.ts'

/** Minimum time for which aborted batches stay visible to read-uncommitted clients, in log time. */
export const abortedRetentionMs = 60_000
/** Headers per read. */
const headersMax = 256

export class AbortedBatches {
  private readonly options: MoverOptions

  constructor(options: MoverOptions) {
    this.options = options
  }

  /** Checks every partition with aborted batches once. */
  async run(signal: AbortSignal): Promise<void> {
    const { isLeader, machine } = this.options
    const slicer = new TimeSlicer(this.options.clock)
    for (const partition of machine.transactions.history.withAborted())
      while (
        isLeader() &&
        !this.isSnapshotRunning &&
        (await this.removeOldest(partition, slicer, signal))
      );
  }

  /** Whether a snapshot is in progress, in which case apply would reject the removals. */
  private get isSnapshotRunning(): boolean {
    return this.options.machine.restores.holds.isActive(this.options.now())
  }

  /** @returns whether there may be more */
  private async removeOldest(
    partition: PartitionState,
    slicer: TimeSlicer,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { machine, now, propose } = this.options
    const { history } = machine.transactions
    const oldest = history.oldestAborted(partition)
    if (oldest === undefined) return false
    const { from, to } = oldest
    const last = machine.topics.floor(partition, to - 1)
    const appendedAt = last ? machine.topics.appendTime(last) : -Infinity
    const keptMs = abortedRetentionMs + pausedMs(this.options.downtime?.(), appendedAt)
    if (appendedAt + keptMs > now()) return false
    const aborted = history.abortedIn(partition, from, to)
    const group = new MoveGroup<Move>()
    const flush = (): Promise<boolean> => flushMoves(this.options, group)
    for (let at = Math.max(from, partition.start); at < to; ) {
      if (slicer.isOver) await slicer.next(signal)
      const entries = this.entries(partition, at, to)
      const end = entries.at(-1)
      if (end === undefined) break
      at = end.base + end.span
      const moves = await this.findAborted(partition, entries, aborted, signal)
      // Retry next time.
      if (moves === undefined) return false
      for (const move of moves) if (group.add(move, 0) && !(await flush())) return false
    }
    if (!(await flush())) return false
    const { topicId, partition: number } = partition
    return (await propose({ type: 'abortedRemoved', topicId, partition: number, to })).ok
  }

  private entries(partition: PartitionState, from: number, to: number): readonly IndexEntry[] {
    const entries: IndexEntry[] = []
    for (const entry of this.options.machine.topics.entriesFrom(partition, from)) {
      if (entry.base >= to || entries.length >= headersMax) break
      entries.push(entry)
    }
    return entries
  }

  /** Returns undefined if a batch was relocated or cannot be read from remote storage. */
  private async findAborted(
    { partition, topicId }: PartitionState,
    entries: readonly IndexEntry[],
    aborted: readonly AbortedRange[],
    signal: AbortSignal,
  ): Promise<readonly Move[] | undefined> {
    const { log, throttle } = this.options
    const stored = entries.filter(({ length }) => length >= headerBytes)
    await throttle.acquire(stored.length * headerBytes, signal)
    const slices = stored.map(e => ({ lsn: e.lsn as Lsn, start: e.start, length: headerBytes }))
    const headers = await readWithRefresh(log, () => log.readSlices(slices))
    const moves: Move[] = []
    for (const [i, entry] of stored.entries()) {
      const { base, lsn, start, length } = entry
      let header = headers[i]
      if (isRemoteAt(log.chain, lsn)) {
        await throttle.acquire(length, signal)
        const [batch] = await readBatches(log, [entry])
        if (batch === undefined || isMissing(batch)) return undefined
        header = batch
      }
      if (!(header instanceof Uint8Array)) {
        if (header?.gap === 'trimmed') return undefined
        continue
      }
      if (isAborted(header, base, aborted))
        moves.push({ topicId, partition, base, lsn, start, batch: new Uint8Array() })
    }
    return moves
  }
}
