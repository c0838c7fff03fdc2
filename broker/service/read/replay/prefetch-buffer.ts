// The batches of one partition that have been read ahead, with their index entries, in offset order. A read uses it as
// its index cursor and as its cache. It is valid until the partition is trimmed, compacted or relocated.

import type { PlannedRead } from '../../../core/engine/read/planned-read.ts'
import { IndexEntries } from '../../../core/state/index/index-entries.ts'
import type { TopicRegistry } from '../../../core/state/topics/topic-registry.ts'
import type { IndexEntry, PartitionState } from '../../../core/state/topics/topics.ts'

/** From this size on, a batch is worth a log read of its own. */
export const largeBatchBytes = 16 << 10
/** The memory of a buffered batch in addition to its bytes. */
const batchOverheadBytes = 128

/** The batches `[from, to)` of one scan. They have no objects, because minor GCs would copy each of them twice. */
interface Run {
  readonly entries: IndexEntries
  from: number
  readonly to: number
  readonly block: ArrayBufferLike
  /** Where each batch is in the block; -1 if it is cached or unreadable. */
  readonly starts: readonly number[]
}

export class PrefetchBuffer {
  /** Bytes of batches. */
  bytes = 0
  /** The offset after the last batch. */
  end = 0
  /** True if the last batch is cached, sorted or large. The following ones probably are too, and then need no scan. */
  endsScan = false
  /** True if the last batch is not sorted. */
  endsRun = false
  private readonly state: PartitionState
  private readonly changes: number
  private readonly runs: Run[] = []
  private count = 0
  /** The row after the last one that was looked up, which saves the next search. */
  private nextRow = 0

  constructor(state: PartitionState) {
    this.state = state
    this.changes = state.changes
  }

  get isValid(): boolean {
    return this.state.changes === this.changes
  }

  get isEmpty(): boolean {
    return this.count === 0
  }

  get memoryBytes(): number {
    return this.bytes + this.count * batchOverheadBytes
  }

  /** Appends the next batches. They are copied, because a view would retain the whole log read that it is part of. */
  add(read: PlannedRead): void {
    const { size } = read
    if (size === 0) return
    const entries = new IndexEntries()
    const block = Buffer.allocUnsafeSlow(read.loadedBytes)
    const starts: number[] = []
    let used = 0
    for (let i = 0; i < size; i++) {
      const content = read.contentOf(i)
      const length = read.lengthOf(i)
      entries.push(read.entryOf(i))
      const isRead = content instanceof Uint8Array && content.length === length
      starts.push(isRead ? used : -1)
      this.bytes += length
      if (!isRead) continue
      block.set(content, used)
      used += length
    }
    this.runs.push({ entries, from: 0, to: size, block: block.buffer, starts })
    this.count += size
    this.end = entries.endOf(size - 1)
    const last = read.sourceOf(size - 1)
    const isSorted = typeof last === 'object' && last.sortedEnd !== undefined && !last.isByBlock
    this.endsRun = !isSorted
    this.endsScan = last === 'cached' || isSorted || entries.lengthOf(size - 1) >= largeBatchBytes
  }

  /** Like {@link IndexCursor.from}. */
  *from(topics: TopicRegistry, state: PartitionState, offset: number): Generator<IndexEntry> {
    for (const { entries, from, to } of this.runs)
      for (let i = from; i < to; i++) if (entries.endOf(i) > offset) yield entries.entryOf(i)
    yield* topics.entriesFrom(state, Math.max(offset, this.end))
  }

  /** The bytes of an entry that {@link from} returned, if they are here. */
  readonly bytesOf = ({ base, length }: IndexEntry): Uint8Array | undefined => {
    for (const { block, entries, starts, to } of this.runs) {
      if (base >= entries.endOf(to - 1)) continue
      const isNext = this.nextRow < to && entries.baseOf(this.nextRow) === base
      const i = isNext ? this.nextRow : entries.floor(base)
      this.nextRow = i + 1
      const start = entries.baseOf(i) === base ? (starts[i] as number) : -1
      return start < 0 ? undefined : new Uint8Array(block, start, length)
    }
    return undefined
  }

  /** Drops the batches that end at or before `offset`. */
  dropBefore(offset: number): void {
    for (let run = this.runs[0]; run !== undefined; run = this.runs[0]) {
      for (; run.from < run.to; run.from++) {
        if (run.entries.endOf(run.from) > offset) return
        this.bytes -= run.entries.lengthOf(run.from)
        this.count--
      }
      this.runs.shift()
    }
  }
}
