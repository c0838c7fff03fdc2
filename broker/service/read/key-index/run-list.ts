// Adjacent runs of one partition, and the steps that build them from the log.
//
//   |---------- stored ----------|-- stored --|-- in memory --|---- not indexed ----|
//                                                            next               state.next
//
// `extend` may be called at any time. The other steps must not overlap with each other.

import { Knob } from '../../../../loglets/knob.ts'
import { abortable } from '../../../../wire/async/abortable.ts'
import { yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import type { WeightedSemaphore } from '../../../../wire/async/weighted-semaphore.ts'
import type { EngineApi, StateView } from '../../../core/api.ts'
import { readPage } from '../../../core/engine/read/read-range.ts'
import type { GapItem } from '../../../core/engine/read/read-result.ts'
import { endOf, type PartitionState, type TopicState } from '../../../core/state/topics/topics.ts'
import { createPostings, unreadablePosting } from './batch-postings.ts'
import { type HistoryView, stampHistory } from './history-stamp.ts'
import { MemoryRun } from './memory-run.ts'
import { chooseMerge, RunMerge } from './merge-runs.ts'
import { postingWords, type Run, runOffsetsMax } from './run.ts'
import { type RunStorage, StoredRun } from './stored-run.ts'

/** What the indexes of a broker share. */
export interface IndexContext extends RunStorage {
  readonly broker: HistoryView &
    Pick<StateView, 'read' | 'entriesFrom' | 'lagRecords'> &
    Pick<EngineApi, 'clock' | 'random'>
  /** Bounds the log reads in flight. */
  readonly reads: WeightedSemaphore
  /** The postings in memory. */
  readonly memory: { postings: number; readonly postingsMax: number }
  readonly signal: AbortSignal
}

/** A run is stored at either size. The first bounds the time of its sort, and the second the work after a crash. */
const runPostings = new Knob('keyIndex.runPostings', 32_768)
const runBatchBytes = 32 << 20
const readBytes = 512 << 10

export class RunList {
  /** In offset order. The list is replaced, never changed, so a lookup can keep it. */
  runs: readonly Run[] = []
  next: number
  readonly topic: TopicState
  readonly state: PartitionState
  private readonly context: IndexContext
  private extending: Promise<void> | undefined
  private prependedAt: number

  constructor(context: IndexContext, topic: TopicState, state: PartitionState, from = 0) {
    this.context = context
    this.topic = topic
    this.state = state
    this.next = from
    this.prependedAt = state.prependedAt
  }

  /** Whether a restore has put records before the indexed ones. Only {@link reset} makes the runs usable again. */
  get isOutdated(): boolean {
    return this.prependedAt !== this.state.prependedAt
  }

  async reset(): Promise<void> {
    while (this.extending !== undefined) await this.extending
    this.prependedAt = this.state.prependedAt
    this.next = 0
    await this.replace(this.runs, [])
  }

  get stored(): readonly StoredRun[] {
    return this.runs.filter(run => run instanceof StoredRun)
  }

  /** The run that takes new postings. */
  get open(): MemoryRun | undefined {
    const last = this.runs.at(-1)
    return last instanceof MemoryRun && !last.isSealed ? last : undefined
  }

  /** Indexes the next batches below `to`, or joins the step in flight. @throws the errors of {@link StateView.read} */
  extend(to = this.state.next): Promise<void> {
    this.extending ??= this.context.reads
      .run(1, () => this.readNext(to))
      .finally(() => {
        this.extending = undefined
      })
    return this.extending
  }

  seal(): void {
    const { open } = this
    if (open !== undefined) open.isSealed = true
  }

  /** Stores the sealed runs. */
  async store(): Promise<void> {
    for (const run of this.runs)
      if (run instanceof MemoryRun && run.isSealed) await this.rewrite([run])
  }

  async merge(): Promise<void> {
    for (let runs = chooseMerge(this.stored); runs !== undefined; runs = chooseMerge(this.stored))
      await this.rewrite(runs)
  }

  /** Replaces adjacent runs with one stored run, without the batches that retention has removed. */
  async rewrite(runs: readonly Run[]): Promise<void> {
    const { context, state } = this
    const { broker, signal } = context
    const [oldest] = broker.entriesFrom(state, state.start)
    const merge = new RunMerge(runs, Math.min(oldest?.base ?? state.start, state.start))
    const { summary } = merge
    const path = `${state.topicId}/${state.partition}-${broker.random.hex(8)}.run`
    const describe = () => ({
      ...summary,
      ...stampHistory(broker, state, summary.to),
      // After a crash, the run must not count as one from after the restore.
      ...(this.isOutdated && { position: state.prependedAt }),
    })
    await this.replace(runs, [await StoredRun.write(context, path, merge.chunks(signal), describe)])
  }

  /** Indexes the offsets of a stored run again. Lookups use the old run meanwhile. */
  async rebuild(run: StoredRun): Promise<void> {
    const { from, to } = run.summary
    const rebuilt = new RunList(this.context, this.topic, this.state, from)
    rebuilt.prependedAt = this.prependedAt
    try {
      while (rebuilt.next < to) {
        await rebuilt.extend(to)
        if (rebuilt.next >= to) rebuilt.seal()
        await rebuilt.store()
      }
    } catch (error) {
      await rebuilt.replace(rebuilt.runs, [])
      throw error
    }
    await this.replace([run], rebuilt.runs)
  }

  /** Deletes adjacent runs, and puts others in their place. */
  async replace(old: readonly Run[], added: readonly Run[]): Promise<void> {
    const { files, memory } = this.context
    this.runs = this.runs.toSpliced(this.runs.indexOf(old[0] as Run), old.length, ...added)
    for (const run of old) if (run instanceof MemoryRun) memory.postings -= run.summary.postings
    for (const run of old) if (run instanceof StoredRun) await files.remove(run.path)
  }

  /** Open and aborted transactions are indexed too, so that they never hold the index back. */
  private async readNext(to: number): Promise<void> {
    const { broker, signal } = this.context
    const { topicId, partition, start } = this.state
    signal.throwIfAborted()
    if (this.next >= to) return
    if (start >= to) return this.skipTo(to)
    const from = Math.max(this.next, start)
    const range = { topicId, partition, from, to, bytesMax: readBytes, uncommitted: true }
    const { items } = await abortable(readPage(broker, range), signal)
    for (const item of items) {
      const wait = yieldIfNeeded()
      if (wait !== undefined) await wait
      if (item.kind === 'gap') this.addGap(item)
      else {
        const { batch, count, offset, span } = item
        this.add(offset, offset + span, await createPostings(batch, count), batch.length)
      }
    }
  }

  private addGap({ gap, offset, next }: GapItem): void {
    for (const entry of gap === 'lost' ? this.context.broker.entriesFrom(this.state, offset) : []) {
      if (entry.base >= next) break
      this.add(entry.base, endOf(entry), unreadablePosting(entry.count), entry.length)
    }
    if (this.next < next) this.skipTo(next)
  }

  private skipTo(next: number): void {
    this.add(next, next, [], 0)
  }

  /** Adds a batch with the offsets `[base, end)`. */
  private add(base: number, end: number, postings: readonly number[], batchBytes: number): void {
    let run = this.open
    if (run === undefined || end - run.summary.base > runOffsetsMax) {
      this.seal()
      const start = { from: this.next, base, partitions: this.topic.partitions.length }
      run = new MemoryRun(start, this.state.partition, this.context.broker.clock.now())
      this.runs = [...this.runs, run]
    }
    run.add(base, postings)
    run.batchBytes += batchBytes
    run.summary.to = end
    this.next = end
    this.context.memory.postings += postings.length / postingWords
    if (runPostings.isReachedBy(run.summary.postings) || run.batchBytes >= runBatchBytes)
      this.seal()
  }
}
