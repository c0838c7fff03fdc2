// The closed files of one loglet or replica, as the sorter sees them: which are sorted, and how one is replaced.
//
//   write `sort.tmp`  →  sync it  →  verify it  →  rename it to the original's name  →  sync the directory
//
// The name always has one complete file with all entries, so a crash needs no recovery, and a copy of the directory
// misses nothing. A small JSON file remembers which files were examined. It is only a cache: the format of a file is
// found in the file, and one that the cache lacks is examined again.

import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import { readFile, replaceFile } from '../../metastore/atomic-file.ts'
import type { Disk, DiskFile } from '../../ports/ports.ts'
import { covers, isRanges, type Ranges, span, subtract, union } from '../../ranges.ts'
import type { SegmentFile } from '../segment-file.ts'
import type { SortOutcome } from './sort-file.ts'

export interface ClosedFile {
  readonly segment: SegmentFile
  /** The position after its last one. */
  readonly to: number
  /** An estimate that needs no I/O. */
  readonly bytes: number
}

/** The newest file of a loglet that is not sealed. */
export interface OpenFile {
  readonly bytes: number
  readonly fullBytes: number
  /** Closes it before it is full. Does nothing during a write. */
  readonly roll: () => Promise<void>
}

export interface SortableFilesOptions {
  readonly disk: Disk
  readonly directory: string
  readonly id: string
  readonly cacheName: string
  /** The files that no longer change, oldest first. */
  readonly closedFiles: () => readonly ClosedFile[]
  readonly openFile?: () => OpenFile | undefined
  readonly trimPoint: () => number
}

/** Writes the sorted copy. It MUST end soon after the signal is aborted. */
export type WriteCopy = (
  source: DiskFile,
  target: DiskFile,
  signal: AbortSignal,
) => Promise<SortOutcome>

/** Opening the loglet deletes it after a crash. */
const temporaryName = 'sort.tmp'

export class SortableFiles {
  readonly options: SortableFilesOptions
  /** The positions in sorted files. Empty until {@link load} is called. */
  sorted: Ranges = []
  /** The positions in files that stay as they are. */
  private skipped: Ranges = []
  private isLoaded = false
  private isClosed = false
  private readonly queue = new SerialQueue()
  private current: { readonly segment: SegmentFile; readonly abort: AbortController } | undefined

  constructor(options: SortableFilesOptions) {
    this.options = options
  }

  /** The files that have yet to be examined, oldest first. */
  get backlog(): readonly ClosedFile[] {
    const examined = union([this.sorted, this.skipped, span(0, this.options.trimPoint())])
    const files = this.isClosed ? [] : this.options.closedFiles()
    const pending = subtract(
      union(files.map(({ segment, to }) => span(segment.first, to))),
      examined,
    )
    if (pending.length === 0) return []
    const [[first]] = pending as [Ranges[number]]
    return files.filter(
      ({ segment, to }) => to > first && !covers(examined, span(segment.first, to)),
    )
  }

  /** Reads the cache, once. */
  load(): Promise<void> {
    const { disk, directory, cacheName } = this.options
    return this.queue.run(async () => {
      if (this.isLoaded || this.isClosed) return
      const { sorted, skipped } = decodeCache(await readFile(disk, `${directory}/${cacheName}`))
      this.sorted = sorted
      this.skipped = skipped
      this.isLoaded = true
    })
  }

  /** Replaces a file of the backlog with its sorted copy, or skips it. Undefined if it was cancelled. */
  sort(
    { segment, to }: ClosedFile,
    stop: AbortSignal,
    write: WriteCopy,
  ): Promise<SortOutcome | undefined> {
    return this.queue.run(async () => {
      const exists = this.options.closedFiles().some(file => file.segment === segment)
      if (this.isClosed || !exists) return undefined
      const abort = new AbortController()
      this.current = { segment, abort }
      const signal = AbortSignal.any([abort.signal, stop])
      try {
        const outcome = await this.replace(segment, write, signal)
        await this.record(span(segment.first, to), outcome)
        return outcome
      } catch (error) {
        if (error !== signal.reason) throw error
        return undefined
      } finally {
        this.current = undefined
      }
    })
  }

  /**
   * Call it after a file has left `closedFiles`, and before it is deleted or replaced. Once it resolves, the file has
   * no copy, and no rename can bring it back.
   */
  cancel(segment: SegmentFile): Promise<unknown> | undefined {
    if (this.current?.segment !== segment) return undefined
    this.current.abort.abort()
    return this.queue.settled()
  }

  /** Makes a new file with these positions part of the backlog, even if it replaces one that was examined. */
  forget(positions: Ranges): void {
    this.sorted = subtract(this.sorted, positions)
    this.skipped = subtract(this.skipped, positions)
  }

  async close(): Promise<void> {
    this.isClosed = true
    this.current?.abort.abort()
    await this.queue.settled()
  }

  private async replace(
    segment: SegmentFile,
    write: WriteCopy,
    signal: AbortSignal,
  ): Promise<SortOutcome> {
    const { disk, directory } = this.options
    const path = `${directory}/${temporaryName}`
    await disk.remove(path)
    try {
      const outcome = await withFile(disk.open(segment.path), source =>
        withFile(disk.open(path, { create: true }), target => write(source, target, signal)),
      )
      signal.throwIfAborted()
      if (outcome !== 'sorted') return outcome
      await segment.replace(() => disk.rename(path, segment.path))
      await disk.syncDir(directory)
      return outcome
    } finally {
      await disk.remove(path)
    }
  }

  private record(positions: Ranges, outcome: SortOutcome): Promise<void> {
    const { disk, directory, cacheName, trimPoint } = this.options
    const add = (ranges: Ranges): Ranges =>
      subtract(union([ranges, positions]), span(0, trimPoint()))
    if (outcome === 'sorted' || outcome === 'already-sorted') this.sorted = add(this.sorted)
    else this.skipped = add(this.skipped)
    const { sorted, skipped } = this
    const text = JSON.stringify({ sorted, skipped })
    return replaceFile(disk, directory, cacheName, [new TextEncoder().encode(text)])
  }
}

async function withFile<T>(
  opening: Promise<DiskFile>,
  work: (file: DiskFile) => Promise<T>,
): Promise<T> {
  const file = await opening
  try {
    return await work(file)
  } finally {
    await file.close()
  }
}

/** A missing or corrupt cache is empty. */
function decodeCache(bytes: Uint8Array | undefined): { sorted: Ranges; skipped: Ranges } {
  try {
    const { sorted, skipped } = JSON.parse(new TextDecoder().decode(bytes)) as Record<
      string,
      unknown
    >
    if (isRanges(sorted) && isRanges(skipped)) return { sorted, skipped }
  } catch (error) {
    if (!(error instanceof SyntaxError || error instanceof TypeError)) throw error
  }
  return { sorted: [], skipped: [] }
}
