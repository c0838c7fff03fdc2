// An LRU cache of the segment files that are open for reading, shared by all loglets. A log that was reconfigured a
// thousand times has thousands of files, while a process may be limited to a thousand file descriptors.

import { WeightedSemaphore } from '../../wire/async/weighted-semaphore.ts'
import { evictOldest } from '../../wire/lru.ts'
import { Knob } from '../knob.ts'
import type { SegmentFile } from './segment-file.ts'

/** Each open file also keeps its index in memory. */
const openFilesMax = new Knob('file.openFiles', 256)
/** Memory for the entry tables of the open files: about 2.8 million entries. */
const tableBytesDefault = 32 << 20
/** Each read may have to open a closed file. */
const concurrentReadsMax = 64

export class OpenFiles {
  private readonly max: number
  private readonly tableBytesMax: number
  /** Most recently used last, each with a function that closes it, or returns false while it is being written. */
  private readonly used = new Map<SegmentFile, () => Promise<boolean>>()
  private readonly reads = new WeightedSemaphore(concurrentReadsMax)

  /** `max` lowers the limit on open files. */
  constructor(max = Infinity, tableBytesMax = tableBytesDefault) {
    this.max = max
    this.tableBytesMax = tableBytesMax
  }

  /** Limits concurrent reads: a reader of a thousand loglets would otherwise have all their files open together. */
  read<T>(work: () => Promise<T>): Promise<T> {
    return this.reads.run(1, work)
  }

  /** Marks a read-only file as used. Closes the least recently used files if a limit is exceeded. */
  async touch(segment: SegmentFile, close: () => Promise<boolean>): Promise<void> {
    this.used.delete(segment)
    this.used.set(segment, close)
    let busy = 0
    while (this.isOverLimit(this.used.size - busy)) {
      const [oldest, closeOldest] = evictOldest(this.used)
      if (await closeOldest()) continue
      this.used.set(oldest, closeOldest)
      busy++
    }
  }

  /** Forgets a removed file. */
  forget(segment: SegmentFile): void {
    this.used.delete(segment)
  }

  private isOverLimit(files: number): boolean {
    if (this.tableBytes() > this.tableBytesMax) return files > 1
    return files > this.max || openFilesMax.isExceededBy(files)
  }

  private tableBytes(): number {
    let bytes = 0
    for (const segment of this.used.keys()) bytes += segment.tableBytes
    return bytes
  }
}
