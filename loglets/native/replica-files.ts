// Reads one replica, and knows which positions it holds intact.
//
//   segment files    |--entries--|  skipped  |--entries--x--entries--|         x: corrupt
//   backfill files               |--entries--|          |-|          |--entries--|
//
// A position never holds two different entries, so any file that has it may serve it. Each verified read updates the
// gaps of the file that it used. Positions that the gap index does not cover count as held only once they were read.

import { SerialQueue } from '../../wire/async/serial-queue.ts'
import {
  type LogItem,
  type Position,
  position,
  type Runs,
  type Slice,
  type SliceResult,
  type SliceTable,
} from '../contract.ts'
import type { FileLoglet, FileLogletLocation } from '../file/file-loglet.ts'
import { isIoError } from '../file/io-monitor.ts'
import { isNoSpace } from '../file/segment-create.ts'
import { gapItem } from '../file/segment-file.ts'
import { SortableFiles } from '../file/sorted/sortable-files.ts'
import { Knob } from '../knob.ts'
import type { Allocate } from '../ports/ports.ts'
import {
  covers,
  endOfRange,
  includes,
  intersect,
  type Ranges,
  span,
  subtract,
  union,
} from '../ranges.ts'
import { noRuns, routeRuns } from '../runs.ts'
import { positionOfSlice, readSorted } from '../slices.ts'
import { BackfillFile } from './backfill/backfill-file.ts'
import {
  type FileSizes,
  fileRanges,
  loadGapIndex,
  measureFiles,
  saveGapIndex,
} from './backfill/gap-index.ts'

/** A backfill file, or all segment files. */
type Source = Pick<
  BackfillFile,
  'name' | 'from' | 'to' | 'gaps' | 'read' | 'readSlices' | 'readRuns'
>

/** About the most that a restart has to read of an open replica. */
const unindexedBytesMax = new Knob('replica.unindexedBytes', 32 << 20)
/** Until a backfill file is measured. */
const backfillBytesGuess = 64 << 20

export class ReplicaFiles {
  readonly location: FileLogletLocation
  /** Files were deleted while it was open. Open handles hide that, so it must be opened again. */
  isStale = false
  /** Counts the changes of the gaps and of the files' measured sizes. */
  changes = 0
  private readonly loglet: FileLoglet
  private readonly log: Source
  private readonly indexing = new SerialQueue()
  private backfills: readonly BackfillFile[] = []
  private readonly sortableBackfills: SortableFiles
  /** The last value of `sorted`, and what it was computed from. */
  private lastSorted: { readonly inputs: readonly unknown[]; readonly ranges: Ranges } | undefined
  private unread: Ranges = []
  private corrupt: Ranges = []
  private sizes: FileSizes = {}
  /** False until the files have been compared with the gap index. */
  isMeasured = false
  /** The value of `changes` that the gap index reflects. */
  private indexedChanges = 0
  private unindexedBytes = 0
  private isClosed = false

  /** `tail` is the end of what is durable in the segment files. Call `load` first. */
  constructor(loglet: FileLoglet, tail: () => number) {
    this.loglet = loglet
    this.location = loglet.location
    this.log = {
      name: 'log',
      from: 0,
      get to() {
        return tail()
      },
      gaps: [],
      read: (from, to, maxBytes) => loglet.readNext(position(from), position(to), maxBytes),
      readSlices: slices => loglet.readSlices(slices),
      readRuns: slices => loglet.runs.readRuns(slices),
    }
    const { disk, directory, id } = this.location
    this.sortableBackfills = new SortableFiles({
      disk,
      directory,
      id,
      cacheName: 'sorted-backfills.json',
      closedFiles: () =>
        this.backfills
          .toSorted((a, b) => a.from - b.from)
          .map(({ file, name, to }) => ({
            segment: file,
            to,
            bytes: this.sizes[name] ?? backfillBytesGuess,
          })),
      trimPoint: () => loglet.trimPoint,
    })
  }

  async load(): Promise<void> {
    const { location, log } = this
    const names = await location.disk.list(location.directory)
    this.backfills = names.flatMap(name => BackfillFile.named(location, name) ?? [])
    if (this.backfills.length > 0) location.guard?.sortable?.add(this.sortableBackfills)
    const index = await loadGapIndex(location, log.to)
    this.sizes = index?.sizes ?? {}
    for (const source of this.sources) source.gaps = index?.gaps[source.name] ?? []
    const unindexed = this.backfills.filter(({ name }) => this.sizes[name] === undefined)
    this.unread = union([
      index?.unchecked ?? [],
      span(index?.tail ?? 0, log.to),
      ...unindexed.map(({ from, to }) => span(from, to)),
    ])
    this.isMeasured = index === undefined
  }

  /** The end of the last file. */
  get end(): number {
    return this.backfills.reduce((end, { to }) => Math.max(end, to), this.log.to)
  }

  /** The untrimmed positions that are known to be intact. */
  get held(): Ranges {
    const stored = union(this.sources.map(({ from, to, gaps }) => subtract(span(from, to), gaps)))
    return subtract(this.untrimmed(stored), this.unchecked)
  }

  /** The positions of which it is not known yet whether they are here. */
  get unchecked(): Ranges {
    return this.untrimmed(this.isMeasured ? this.unread : span(0, this.end))
  }

  /** The positions that are read from sorted files. */
  get sorted(): Ranges {
    const [inLog, inBackfills] = [this.loglet.sortable.sorted, this.sortableBackfills.sorted]
    const inputs = [inLog, inBackfills, this.backfills]
    if (this.lastSorted?.inputs.every((input, i) => input === inputs[i]) !== true) {
      const backfilled = union(this.backfills.map(({ from, to }) => span(from, to)))
      this.lastSorted = { inputs, ranges: union([subtract(inLog, backfilled), inBackfills]) }
    }
    return this.lastSorted.ranges
  }

  /** True while an entry that a read found to be corrupt is neither repaired nor trimmed. */
  get isCorrupt(): boolean {
    return this.corrupt.length > 0 && !covers(this.held, this.untrimmed(this.corrupt))
  }

  /** Estimates the size of the untrimmed entries. */
  get bytes(): number {
    let bytes = this.unindexedBytes
    for (const [name, [from, to]] of fileRanges(Object.keys(this.sizes), this.log.to)) {
      const kept = to - Math.max(from, this.loglet.trimPoint)
      if (kept > 0) bytes += ((this.sizes[name] ?? 0) * kept) / (to - from)
    }
    return Math.ceil(bytes)
  }

  onAppend(bytes: number): void {
    this.unindexedBytes += bytes
  }

  /** Call it before the segment files skip `[from, to)`. */
  onSkip(from: number, to: number): void {
    this.setGaps(this.log, union([this.log.gaps, span(from, to)]))
  }

  /** Records that the disk fails to read a position. */
  onReadError(at: number): void {
    const failed = span(at, at + 1)
    const [source] = sourcesAt(this.sources, at)
    if (source !== undefined) this.setGaps(source, union([source.gaps, failed]))
    this.corrupt = union([this.corrupt, failed])
    this.unread = subtract(this.unread, failed)
  }

  /** Adds a file that was just written. It may have replaced a corrupt one with the same name. */
  async add(file: BackfillFile): Promise<void> {
    const replaced = this.backfills.find(({ name }) => name === file.name)
    this.backfills = [file, ...this.backfills.filter(other => other !== replaced)]
    this.changes++
    if (replaced !== undefined) await this.sortableBackfills.cancel(replaced.file)
    this.sortableBackfills.forget(span(file.from, file.to))
    if (!this.isClosed) this.location.guard?.sortable?.add(this.sortableBackfills)
    await replaced?.close()
  }

  /** At least one item of `[from, to)`. `lost` means "not on this server". */
  async read(from: number, to: number, maxBytes: number): Promise<readonly LogItem[]> {
    const { trimPoint } = this.loglet
    if (from < trimPoint) return [gapItem('trimmed', from, Math.min(to, trimPoint))]
    const { sources } = this
    let lostTo = sources.reduce((end, s) => (s.from > from ? Math.min(end, s.from) : end), to)
    // A read of unchecked positions must not pass over the start of a file that would then remain unread.
    const limit = lostTo
    for (const source of sourcesAt(sources, from)) {
      const items = await source.read(from, Math.min(limit, source.to), maxBytes)
      const gap = items.findIndex(isLost)
      if (gap !== 0) {
        const found = gap < 0 ? items : items.slice(0, gap)
        this.onIntact(source, from, itemEnd(found.at(-1) as LogItem))
        return found
      }
      const end = itemEnd(items[0] as LogItem)
      await this.onGap(source, from, end)
      lostTo = Math.min(lostTo, end)
    }
    this.onChecked(from, lostTo)
    return [gapItem('lost', from, lostTo)]
  }

  /** Slices are not verified, so they come from a file with a known gap there only if no other has the position. */
  readSlices(slices: readonly Slice[]): Promise<readonly SliceResult[]> {
    return readSorted(slices, positionOfSlice, async sorted => {
      const results: SliceResult[] = []
      for (const { source, run } of this.splitBySource(sorted)) {
        const found = await source?.readSlices(run)
        for (let i = 0; i < run.length; i++) results.push(found?.[i] ?? { gap: 'lost' })
        const lost = run[found?.findIndex(isLostSlice) ?? -1]
        // A verified read records the whole gap.
        if (lost !== undefined && source !== undefined && !includes(source.gaps, lost.position))
          await this.read(lost.position, source.to, 1)
      }
      return results
    })
  }

  /** See the contract's `sortedEnd`. */
  sortedEnd(at: Position): number {
    return this.backfills.length === 0
      ? this.loglet.runs.sortedEnd(at)
      : endOfRange(this.sorted, at)
  }

  /** See the contract's `readRuns`. */
  async readRuns(slices: SliceTable, allocate?: Allocate): Promise<Runs> {
    if (this.backfills.length === 0) return this.loglet.runs.readRuns(slices, undefined, allocate)
    const { sources } = this
    const { trimPoint } = this.loglet
    const bounds = [trimPoint, ...sources.flatMap(({ from, to }) => [from, to])]
    try {
      return await routeRuns(slices, at => {
        const [source] = at < trimPoint ? [] : sourcesAt(sources, at)
        return {
          from: bounds.reduce((from, bound) => (bound <= at ? Math.max(from, bound) : from), 0),
          to: bounds.reduce((to, bound) => (bound > at ? Math.min(to, bound) : to), Infinity),
          read: source && (part => source.readRuns(part)),
        }
      })
    } catch (error) {
      // The caller's `readSlices` reports it.
      if (isIoError(error)) return noRuns(slices)
      throw error
    }
  }

  /** Deletes the backfill files below the trim point. */
  async deleteTrimmed(): Promise<void> {
    const { disk, directory } = this.location
    const { trimPoint } = this.loglet
    const trimmed = this.backfills.filter(({ to }) => to <= trimPoint)
    this.backfills = this.backfills.filter(({ to }) => to > trimPoint)
    for (const file of trimmed) {
      await this.sortableBackfills.cancel(file.file)
      await file.close()
      await disk.remove(`${directory}/${file.name}`)
    }
  }

  /** Finds files that are missing or have shrunk. Without `all`, it measures only those that are new or growing. */
  measure(all: boolean): Promise<void> {
    return this.indexing.run(async () => {
      if (this.isClosed) return
      const before = this.sizes
      const open = new Set([...this.loglet.fileNames, ...this.backfills.map(({ name }) => name)])
      const sizes = await measureFiles(this.loglet, all || !this.isMeasured ? {} : before)
      const names = new Set([...open, ...Object.keys(before), ...Object.keys(sizes)])
      for (const [name, [from, to]] of fileRanges([...names], this.log.to)) {
        const affected = this.untrimmed(span(from, to))
        if ((sizes[name] ?? -1) >= (before[name] ?? 0) || affected.length === 0) continue
        this.unread = union([this.unread, affected])
        this.isStale ||= open.has(name) && sizes[name] === undefined
      }
      this.isStale ||= Object.keys(sizes).length === 0
      const isUnchanged = !this.isStale && JSON.stringify(sizes) === JSON.stringify(before)
      if (isUnchanged && !this.isIndexOutdated) this.indexedChanges++
      this.changes++
      this.unindexedBytes = 0
      this.sizes = sizes
      this.isMeasured = true
    })
  }

  /** Writes the gap index if the gaps have changed, or if enough was appended. */
  async updateIndex(isSealed: boolean): Promise<void> {
    const isDue = isSealed
      ? this.unindexedBytes > 0
      : unindexedBytesMax.isExceededBy(this.unindexedBytes)
    if (this.isMeasured && !this.isIndexOutdated && !isDue) return
    await this.measure(false)
    await this.indexing.run(async () => {
      if (this.isClosed || this.isStale || !this.isIndexOutdated) return
      const listed = this.sources.filter(source => source === this.log || source.gaps.length > 0)
      const gaps = Object.fromEntries(listed.map(({ name, gaps }) => [name, gaps]))
      const index = { tail: this.log.to, unchecked: this.unchecked, gaps, sizes: this.sizes }
      const { changes } = this
      await this.loglet.sync()
      try {
        await saveGapIndex(this.location, index)
        this.indexedChanges = changes
      } catch (error) {
        // The next call retries. Until then, a restart has more to read.
        if (!isNoSpace(error)) throw error
      }
    })
  }

  async close(): Promise<void> {
    this.isClosed = true
    this.location.guard?.sortable?.delete(this.sortableBackfills)
    await Promise.all([this.sortableBackfills.close(), this.indexing.settled()])
    for (const file of this.backfills) await file.close()
  }

  private get isIndexOutdated(): boolean {
    return this.indexedChanges !== this.changes
  }

  private get sources(): readonly Source[] {
    return [...this.backfills, this.log]
  }

  private untrimmed(ranges: Ranges): Ranges {
    return subtract(ranges, span(0, this.loglet.trimPoint))
  }

  /** Decides for all slices at once, so that entries stored during a disk read do not change the result. */
  private splitBySource(
    sorted: readonly Slice[],
  ): readonly { readonly source: Source | undefined; readonly run: readonly Slice[] }[] {
    const first = sorted[0]?.position ?? 0
    const last = sorted.at(-1)?.position ?? 0
    const near = this.backfills.filter(({ from, to }) => from <= last && to > first)
    if (near.length === 0 && last < this.log.to) return [{ source: this.log, run: sorted }]
    const sources = [...near, this.log]
    const runs: { source: Source | undefined; run: Slice[] }[] = []
    let source: Source | undefined
    sorted.forEach((slice, i) => {
      const at = slice.position
      if (at !== sorted[i - 1]?.position)
        source = at < this.loglet.trimPoint ? this.log : sourcesAt(sources, at)[0]
      const open = runs.at(-1)
      if (open !== undefined && open.source === source) open.run.push(slice)
      else runs.push({ source, run: [slice] })
    })
    return runs
  }

  private onIntact(source: Source, from: number, to: number): void {
    const read = span(from, to)
    if (intersect(read, source.gaps).length > 0) this.setGaps(source, subtract(source.gaps, read))
    // The segment files were not read, and probably lack what had to be backfilled.
    const skipped =
      source === this.log ? [] : intersect(span(from, Math.min(to, this.log.to)), this.unread)
    if (skipped.length > 0) this.setGaps(this.log, union([this.log.gaps, skipped]))
    this.onChecked(from, to)
  }

  private async onGap(source: Source, from: number, to: number): Promise<void> {
    const gap = span(from, to)
    if (covers(source.gaps, gap)) return
    // An unchecked position may just have been skipped. An unverified read finds the entry only if it is corrupt.
    const probe = [{ position: position(from), start: 0, length: 1 }]
    if (!includes(this.unread, from) || (await source.readSlices(probe))[0] instanceof Uint8Array)
      this.corrupt = this.untrimmed(union([this.corrupt, gap]))
    this.setGaps(source, union([source.gaps, gap]))
  }

  private onChecked(from: number, to: number): void {
    // Only a prefix counts, so that scattered reads do not fragment the set.
    if (!this.untrimmed(this.unread).some(([start]) => from <= start && start < to)) return
    this.unread = this.untrimmed(subtract(this.unread, span(from, to)))
    this.changes++
  }

  private setGaps(source: Source, gaps: Ranges): void {
    source.gaps = this.untrimmed(gaps)
    this.changes++
  }
}

/** The position after the item. */
export function itemEnd(item: LogItem): number {
  return item.kind === 'entry' ? item.position + 1 : item.to
}

/** The sources whose range includes the position; last those with a known gap there. */
function sourcesAt(sources: readonly Source[], at: number): readonly Source[] {
  const hasGap = ({ gaps }: Source): number => Number(includes(gaps, at))
  return sources
    .filter(({ from, to }) => from <= at && at < to)
    .sort((a, b) => hasGap(a) - hasGap(b))
}

const isLost = (item: LogItem): boolean => item.kind === 'gap' && item.gap === 'lost'
const isLostSlice = (result: SliceResult): boolean =>
  !(result instanceof Uint8Array) && result.gap === 'lost'
