// Puts batches of a past state into the present index. One that the log still has stays where it is. The others are
// read from the mirror, and written to the tail first. Aborted batches are left out.

import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { readStoredHeader } from '../../core/batches/stored-batch.ts'
import { isAborted } from '../../core/engine/read/aborted.ts'
import { isMissing, readBatches } from '../../core/engine/read/batch-reads.ts'
import { hasPosition } from '../../core/engine/undo/past-log.ts'
import { inCommands } from '../../core/maintenance/cleaner/mover.ts'
import type { PastSource } from '../../core/past-builder.ts'
import type { RestoreChecks } from '../../core/restore-checks.ts'
import { notWhole } from '../../core/snapshot/past-snapshot.ts'
import { encodeBlocks } from '../../core/state/index/index-block.ts'
import { endOf, type IndexEntry } from '../../core/state/topics/topics.ts'
import type { AbortedRange } from '../../core/state/transactions/history.ts'
import type { IndexedRange } from '../../core/state/undo/commands.ts'
import type { RestoreAttempt } from './restore-attempt.ts'

/** A partition of the past. */
export interface PastPartition {
  readonly topic: string
  readonly partition: number
  readonly aborted: readonly AbortedRange[]
}

/** The entries of the offsets `[from, to)`. */
export interface EntryRange {
  readonly from: number
  readonly to: number
  readonly entries: readonly IndexEntry[]
}

/** Applying a command with this many takes about a millisecond. */
export const entriesPerCommand = 400
const rangesPerCommand = 200
const readsInFlightMax = 4

export class BatchIndexer {
  /** The sums over all checked batches. */
  readonly needs = { indexedBytes: 0, copiedBytes: 0, batches: 0 }
  /** The lowest position of a checked batch that stays where it is. */
  lowest = Infinity
  private readonly attempt: RestoreAttempt
  private readonly source: PastSource
  private readonly checks: RestoreChecks
  private readonly isSuspect: (position: number) => boolean
  private pending: IndexedRange[] = []
  private pendingEntries = 0

  constructor(attempt: RestoreAttempt, source: PastSource) {
    this.attempt = attempt
    this.source = source
    this.checks = attempt.context.broker.undo.checks
    this.isSuspect = this.checks.findSuspects()
  }

  /** Reads only the batches in entries that are known to be damaged. @throws HISTORY_UNAVAILABLE */
  async check(of: PastPartition, entries: readonly IndexEntry[], isCopied = false): Promise<void> {
    const { log, isMirror } = this.source
    const batches = entries.filter(({ length }) => length > 0)
    for (const { base, length, lsn } of batches) {
      if (!hasPosition(log, lsn)) throw notWhole(of.topic, of.partition, base, 'no longer has')
      if (isCopied || !this.staysInPlace(lsn)) this.needs.copiedBytes += length
      else {
        this.needs.indexedBytes += length
        this.lowest = Math.min(this.lowest, lsn)
      }
    }
    this.needs.batches += entries.length
    const suspects = isMirror ? [] : batches.filter(({ lsn }) => this.isSuspect(lsn))
    await this.forEachRead(of, suspects, async () => {})
    await this.attempt.pace()
    this.attempt.signal.throwIfAborted()
  }

  /** The range takes effect after those that were added before it, at the latest in {@link flush}. */
  async add(topicId: number, of: PastPartition, { from, to, entries }: EntryRange): Promise<void> {
    const committed = await this.withoutAborted(of, entries)
    const located = await this.copyToLog(topicId, of, committed)
    this.pending.push([topicId, of.partition, from, to, [...encodeBlocks(located)]])
    this.pendingEntries += located.length
    if (this.pendingEntries >= entriesPerCommand || this.pending.length >= rangesPerCommand)
      await this.flush()
  }

  /** Like {@link add}, for offsets that have no batches. */
  skip(topicId: number, partition: number, from: number, to: number): Promise<void> {
    return this.add(topicId, { topic: '', partition, aborted: [] }, { from, to, entries: [] })
  }

  async flush(): Promise<void> {
    const { attempt, pending: ranges } = this
    if (ranges.length === 0) return
    this.pending = []
    this.pendingEntries = 0
    await attempt.propose({ type: 'indexBatches', id: attempt.operation.id, ranges })
    await attempt.pace()
  }

  /** @throws HISTORY_UNAVAILABLE */
  async read(of: PastPartition, entries: readonly IndexEntry[]): Promise<readonly Uint8Array[]> {
    const found = await readBatches(this.source.log, entries, { willBeStored: true })
    return found.map((batch, i) => {
      if (!isMissing(batch)) return batch
      const problem = batch.trimmed ? 'no longer has' : 'cannot read'
      throw notWhole(of.topic, of.partition, entries[i]?.base ?? 0, problem)
    })
  }

  private staysInPlace(position: number): boolean {
    return !this.isSuspect(position) && this.checks.isPinned(position, this.attempt.operation.floor)
  }

  /** Only a batch's header names its producer. */
  private async withoutAborted(
    of: PastPartition,
    entries: readonly IndexEntry[],
  ): Promise<readonly IndexEntry[]> {
    const [first, last] = [entries[0], entries.at(-1)]
    if (first === undefined || last === undefined) return entries
    const ranges = of.aborted.filter(each => each.first < endOf(last) && each.end > first.base)
    if (ranges.length === 0) return entries
    const candidates = entries.filter(
      ({ base, length }) =>
        length > 0 && ranges.some(each => each.first <= base && base < each.end),
    )
    const aborted = new Set<IndexEntry>()
    await this.forEachRead(of, candidates, async (group, batches) => {
      for (const [i, entry] of group.entries())
        if (isAborted(batches[i] as Uint8Array, entry.base, ranges)) aborted.add(entry)
    })
    return entries.filter(entry => !aborted.has(entry))
  }

  /** A relocation of a batch that is not in the index has no effect, besides that its bytes are in the log. */
  private async copyToLog(
    topicId: number,
    of: PastPartition,
    entries: readonly IndexEntry[],
  ): Promise<readonly IndexEntry[]> {
    const absent = entries.filter(({ length, lsn }) => length > 0 && !this.staysInPlace(lsn))
    if (absent.length === 0) return entries
    const { attempt } = this
    const { partition } = of
    const copies = new Map<IndexEntry, IndexEntry>()
    await this.forEachRead(of, absent, async (group, batches) => {
      const moves = group.map(({ base, lsn, start }, i) => {
        const batch = batches[i] as Uint8Array
        return { topicId, partition, base, lsn, start, batch, header: readStoredHeader(batch) }
      })
      // The cleaner's commands are accepted however full the log is.
      await attempt.retry(async () => {
        if (attempt.context.broker.isFull) throw new LogloomError('STORAGE_FULL', 'the log is full')
      })
      const { result } = await attempt.propose({ type: 'relocate', moves })
      const { lsn, batchStarts } = result as { lsn: number; batchStarts: readonly number[] }
      for (const [i, entry] of group.entries())
        copies.set(entry, { ...entry, lsn, start: batchStarts[i] as number })
    })
    return entries.map(entry => copies.get(entry) ?? entry)
  }

  private forEachRead(
    of: PastPartition,
    entries: readonly IndexEntry[],
    use: (entries: readonly IndexEntry[], batches: readonly Uint8Array[]) => Promise<void>,
  ): Promise<void> {
    const groups = [...inCommands(entries, ({ length }) => length)]
    return forEachConcurrentDrained(groups, readsInFlightMax, async group =>
      use(group, await this.read(of, group)),
    )
  }
}
