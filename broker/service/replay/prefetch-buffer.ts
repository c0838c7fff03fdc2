// The batches of one partition that have been read ahead, with their index entries, in offset order. A read uses it as
// its index cursor and as its cache. It is valid until the partition is trimmed, compacted or relocated.

import { upperBound } from '../../../loglets/upper-bound.ts'
import type { PlannedRead } from '../../engine/read/planned-read.ts'
import type { TopicRegistry } from '../../state/topics/topic-registry.ts'
import { endOf, type IndexEntry, type PartitionState } from '../../state/topics/topics.ts'

/** From this size on, a batch is worth a log read of its own. */
export const largeBatchBytes = 16 << 10
/** The memory of a buffered batch in addition to its bytes. */
const batchOverheadBytes = 128

export class PrefetchBuffer {
  /** Bytes of batches. */
  bytes = 0
  /** The offset after the last batch. */
  end = 0
  /** True if the last batch is cached or large. The following ones probably are too, and then need no scan. */
  endsScan = false
  private readonly state: PartitionState
  private readonly changes: number
  private readonly entries: IndexEntry[] = []
  /** For each entry, the memory that holds its bytes, unless it is cached or unreadable, and their offset in it. */
  private readonly blocks: (ArrayBufferLike | undefined)[] = []
  private readonly starts: number[] = []

  constructor(state: PartitionState) {
    this.state = state
    this.changes = state.changes
  }

  get isValid(): boolean {
    return this.state.changes === this.changes
  }

  get isEmpty(): boolean {
    return this.entries.length === 0
  }

  get memoryBytes(): number {
    return this.bytes + this.entries.length * batchOverheadBytes
  }

  /** Appends the next batches. They are copied, because a view would retain the whole log read that it is part of. */
  add(read: PlannedRead): void {
    const contents = Array.from({ length: read.size }, (_, i) => read.contentOf(i))
    let size = 0
    for (const content of contents) if (content instanceof Uint8Array) size += content.length
    const block = Buffer.allocUnsafeSlow(size)
    let start = 0
    for (const [i, content] of contents.entries()) {
      const entry = read.entries.entryOf(i)
      const isRead = content instanceof Uint8Array && content.length === entry.length
      this.entries.push(entry)
      this.blocks.push(isRead ? block.buffer : undefined)
      this.starts.push(start)
      this.bytes += entry.length
      this.end = endOf(entry)
      this.endsScan = content === 'cached' || entry.length >= largeBatchBytes
      if (!isRead) continue
      block.set(content, start)
      start += content.length
    }
  }

  /** Like {@link IndexCursor.from}. */
  *from(topics: TopicRegistry, state: PartitionState, offset: number): Generator<IndexEntry> {
    for (const entry of this.entries) if (endOf(entry) > offset) yield entry
    yield* topics.entriesFrom(state, Math.max(offset, this.end))
  }

  /** The bytes of an entry that {@link from} returned, if they are here. */
  readonly bytesOf = (entry: IndexEntry): Uint8Array | undefined => {
    const at = upperBound(this.entries, entry.base, baseOf) - 1
    const block = this.entries[at] === entry ? this.blocks[at] : undefined
    return block && new Uint8Array(block, this.starts[at], entry.length)
  }

  /** Drops the batches that end at or before `offset`. */
  dropBefore(offset: number): void {
    const count = upperBound(this.entries, offset, endOf)
    for (const { length } of this.entries.splice(0, count)) this.bytes -= length
    this.blocks.splice(0, count)
    this.starts.splice(0, count)
  }
}

const baseOf = ({ base }: IndexEntry): number => base
