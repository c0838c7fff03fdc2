// The key index of one partition, as readers see it (docs/internals/design/key-index.md).
//
// Guarantees: a lookup returns each offset in its range whose record has the key, and the first offset of each
// batch whose keys are unknown, with a length of 0. It may return others, so the reader checks each record. Without a
// result, the reader scans.

import type { RecordLocation } from '../../../core/engine/read/record-reads.ts'
import { isSameHistory } from './history-stamp.ts'
import { keylessHash, type Lookup, partitionForHash, type Run, unreadableHash } from './run.ts'
import type { IndexContext, RunList } from './run-list.ts'
import { StoredRun } from './stored-run.ts'

/** A reader waits for the index to catch up with this much. Beyond it, a scan may well be done sooner. */
const catchUpBytesMax = 64 << 20

export class PartitionIndex {
  readonly list: RunList
  isLoaded = false
  private readonly context: IndexContext
  private readonly listFiles: () => Promise<readonly string[]>
  private loading: Promise<void> | undefined

  constructor(context: IndexContext, list: RunList, listFiles: () => Promise<readonly string[]>) {
    this.context = context
    this.list = list
    this.listFiles = listFiles
  }

  /** The offsets below it are indexed. */
  get end(): number {
    return this.list.isOutdated ? 0 : this.list.next
  }

  /** Opens the runs of an earlier start, and deletes those that it cannot use. */
  load(): Promise<void> {
    this.loading ??= this.openRuns().catch((error: unknown) => {
      this.loading = undefined
      throw error
    })
    return this.loading
  }

  /** Indexes the offsets below `to`, unless that would take long. */
  async catchUp(to: number): Promise<void> {
    const { list } = this
    const { broker, memory } = this.context
    const { topicId, partition, bytes, records } = list.state
    try {
      await this.load()
      if (list.next >= to || list.isOutdated) return
      if (broker.lagRecords(topicId, partition, list.next) * bytes > catchUpBytesMax * records)
        return
      const end = Math.min(to, list.state.next)
      while (list.next < end && memory.postings < memory.postingsMax) await list.extend()
    } catch {
      // The background task repeats this step, and reports its failure in `health`.
    }
  }

  /** In the direction of the lookup, whose range MUST end at or below {@link end}. Undefined if a run is unreadable. */
  async find(lookup: Lookup): Promise<readonly RecordLocation[] | undefined> {
    // A repeated lookup may find the runs reset.
    if (lookup.to > this.end) return undefined
    const { runs } = this.list
    const found: RecordLocation[] = []
    for (const run of lookup.isBackward ? runs.toReversed() : runs) {
      const { from, to, unreadable } = run.summary
      if (to <= lookup.from || from >= lookup.to) continue
      if (unreadable === 0 && !this.mayHave(run, lookup.hash)) continue
      if (run instanceof StoredRun && run.error !== undefined) return this.retryWithout(run, lookup)
      try {
        found.push(...(await this.findIn(run, { ...lookup, limit: lookup.limit - found.length })))
      } catch (error) {
        if (!(run instanceof StoredRun) || run.error === undefined) throw error
        return this.retryWithout(run, lookup)
      }
      if (found.length >= lookup.limit) break
    }
    return found
  }

  /** A merge may have deleted the run's file during the lookup. */
  private async retryWithout(run: Run, lookup: Lookup): ReturnType<PartitionIndex['find']> {
    return this.list.runs.includes(run) ? undefined : this.find(lookup)
  }

  private mayHave({ summary: { partitions } }: Run, hash: number): boolean {
    if (partitions === 0 || hash === keylessHash) return true
    return partitionForHash(hash, partitions) === this.list.state.partition
  }

  private async findIn(run: Run, lookup: Lookup): Promise<readonly RecordLocation[]> {
    if (run.summary.unreadable === 0) return run.find(lookup)
    // The range may start within an unreadable batch, whose posting is at its base.
    const [first] = this.context.broker.entriesFrom(this.list.state, lookup.from)
    const from = Math.min(first?.base ?? lookup.from, lookup.from)
    const unreadable = await run.find({ ...lookup, hash: unreadableHash, from })
    const order = lookup.isBackward ? -1 : 1
    return unreadable
      .map(each => ({ ...each, offset: Math.max(each.offset, lookup.from), start: 0, length: 0 }))
      .concat(await run.find(lookup))
      .sort((a, b) => order * (a.offset - b.offset))
      .slice(0, lookup.limit)
  }

  private async openRuns(): Promise<void> {
    const { context, list } = this
    const { state } = list
    const paths = await this.listFiles()
    const valid: StoredRun[] = []
    for (const path of paths) {
      const run = await StoredRun.open(context, path)
      if (run !== undefined && isSameHistory(context.broker, state, run.summary)) valid.push(run)
    }
    // A crash during a merge leaves its inputs beside its result.
    valid.sort(({ summary: a }, { summary: b }) => a.from - b.from || b.to - a.to)
    const runs: StoredRun[] = []
    for (const run of valid) {
      const { from, to } = run.summary
      const next = runs.at(-1)?.summary.to
      if (next === undefined ? from <= state.start && to > state.start : from === next)
        runs.push(run)
    }
    const unused = paths.filter(path => !runs.some(run => run.path === path))
    for (const path of unused) await context.files.remove(path)
    list.runs = runs
    list.next = runs.at(-1)?.summary.to ?? 0
    this.isLoaded = true
  }
}
