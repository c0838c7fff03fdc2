// The file loglet: append-only segment files in one directory, one writer, many readers (architecture.md 4.4).
// contract.ts has the contract, format.ts the byte layout, and recovery.ts the rules for what is trusted after a crash.

import { SerialQueue } from '../../wire/async/serial-queue.ts'
import { partitionPoint } from '../../wire/binary-search.ts'
import {
  type Entry,
  type LogItem,
  type Loglet,
  LogletClosedError,
  LogletRefusedError,
  LogletUnavailableError,
  type Position,
  type RunReads,
  type Runs,
  type Slice,
  type SliceResult,
  type SliceTable,
  type TailState,
} from '../contract.ts'
import { entryBytes, entrySizeError } from '../entry-size.ts'
import type { Allocate, Disk } from '../ports/ports.ts'
import { endOfRange } from '../ranges.ts'
import { noRuns, routeRuns } from '../runs.ts'
import { joinResults, positionOfSlice, readSorted, runEnd } from '../slices.ts'
import { TailWatch } from '../tail-watch.ts'
import type { Appender, AppendTarget } from './appender.ts'
import { isIoError } from './io-monitor.ts'
import type { OpenFiles } from './open-files.ts'
import type { CorruptRange } from './recovery.ts'
import { gapItem, type SegmentFile } from './segment-file.ts'
import { SortableFiles } from './sorted/sortable-files.ts'
import { writeTrimPoint } from './trim-point.ts'

/** Most corrupt ranges that are remembered from reads. */
const corruptRangesMax = 1000

/** Handles a log directory whose disk is full or unmounted (log-dirs.ts). */
export interface DiskGuard {
  /** Called before an append. Returns an error to refuse it. */
  admit(bytes: number): Error | undefined
  /** Called when the disk has refused a write. Returns an error to report instead. */
  onNoSpace(): Error | undefined
  /** The size at which a file is complete on this disk, if that is less than `segment.bytes`. */
  fileBytesMax?(): number
  /** Called after files were deleted. Never rejects. */
  onFreed?(): Promise<void>
  /** Frees the space that was reserved for the seal and for repairs. */
  releaseReserve(): Promise<void>
  /** Called when a file is missing. Rejects if the whole disk is, since the file may come back. */
  checkMounted(): Promise<void>
  /** The files that the sorter may work on. Their owner adds them, and deletes them when it closes. */
  readonly sortable?: Set<SortableFiles>
}

export interface FileLogletParts {
  readonly guard: DiskGuard | undefined
  readonly disk: Disk
  readonly directory: string
  readonly id: string
  readonly segments: SegmentFile[]
  readonly trimPoint: number
  readonly corruptRanges: readonly CorruptRange[]
  readonly watch: TailWatch
  readonly appender: Appender
  readonly openFiles: OpenFiles
  /** See {@link TailState}. */
  readonly lostFrom: Position | undefined
}

/** Where a loglet's files are. A log server keeps more files of a replica there. */
export type FileLogletLocation = Pick<
  FileLogletParts,
  'disk' | 'directory' | 'id' | 'openFiles' | 'guard'
>

export class FileLoglet implements Loglet {
  readonly kind = 'file'
  readonly sortable: SortableFiles
  readonly runs: RunReads = {
    isByBlock: false,
    sortedEnd: at => Math.min(endOfRange(this.sortable.sorted, at), this.locate(at).to) as Position,
    readRuns: (...args) => this.readRuns(...args),
  }
  private readonly parts: FileLogletParts
  private trimmed: number
  private sealing: Promise<void> | undefined
  private closing: Promise<void> | undefined
  private readonly trimming = new SerialQueue()
  private readonly foundByReads = new Map<number, CorruptRange>()

  constructor(parts: FileLogletParts) {
    this.parts = parts
    this.trimmed = parts.trimPoint
    const { appender, directory, disk, id, segments, watch } = parts
    const fullBytes = appender.rollBytes
    this.sortable = new SortableFiles({
      disk,
      directory,
      id,
      cacheName: 'sorted.json',
      closedFiles: () =>
        segments.flatMap((segment, i) => {
          const to = segments[i + 1]?.first
          const isClosed = to !== undefined && !appender.unfinished.has(segment)
          return isClosed ? { segment, to, bytes: fullBytes } : []
        }),
      openFile: () =>
        watch.sealed
          ? undefined
          : { bytes: appender.readableEnd, fullBytes, roll: () => appender.rollEarly() },
      trimPoint: () => this.trimmed,
    })
    parts.guard?.sortable?.add(this.sortable)
  }

  async sync(): Promise<void> {
    if (this.closing !== undefined) throw this.closedError()
    await this.parts.appender.sync()
  }

  /** Corrupt ranges found during recovery or by later reads. */
  damage(): readonly CorruptRange[] {
    const known = this.parts.corruptRanges
    const isNew = ({ from, to }: CorruptRange): boolean =>
      !known.some(d => d.from <= from && to <= d.to)
    return [...known, ...[...this.foundByReads.values()].filter(isNew)]
  }

  append(entry: Entry): Promise<Position> {
    return this.put(entry)
  }

  /**
   * Appends at a position that must be the next one when the entry is written; see {@link AppendTarget}. For log
   * servers, which do not choose the order themselves.
   */
  appendAt(entry: Entry, target: AppendTarget): Promise<Position> {
    return this.put(entry, target)
  }

  /** Moves the tail up to `to` without content: the skipped positions read as `lost`. */
  async skipTo(to: Position): Promise<void> {
    if (this.closing !== undefined) throw this.closedError()
    await this.parts.appender.skip(to)
  }

  get location(): FileLogletLocation {
    return this.parts
  }

  /** The names of the segment files that it reads from. */
  get fileNames(): readonly string[] {
    return this.parts.segments.map(({ path }) => path.slice(path.lastIndexOf('/') + 1))
  }

  /** The part of a file's size that does not shrink: the newest file may end with preallocated zeros. */
  usedBytes(fileName: string, size: number): number {
    const { segments, appender } = this.parts
    const isNewest = segments.at(-1)?.path.endsWith(`/${fileName}`)
    return isNewest ? Math.min(size, appender.readableEnd) : size
  }

  get trimPoint(): number {
    return this.trimmed
  }

  private put(entry: Entry, target?: AppendTarget): Promise<Position> {
    if (this.closing !== undefined) return Promise.reject(this.closedError())
    const bytes = entryBytes(entry)
    const sizeError = entrySizeError(bytes)
    if (sizeError !== undefined) return Promise.reject(sizeError)
    const { appender, guard } = this.parts
    const append = (): Promise<Position> => appender.append(entry, bytes, target)
    if (guard === undefined) return append()
    if (target?.repair === true) return this.withReserve(append)
    const refusal = guard.admit(bytes)
    if (refusal !== undefined) return Promise.reject(refusal)
    return append().catch((error: unknown) => {
      throw (isFull(error) ? guard.onNoSpace() : undefined) ?? error
    })
  }

  /** Runs a write that is needed to end the segment. On a full disk, retries it with the reserved space. */
  private async withReserve<T>(write: () => Promise<T>): Promise<T> {
    const { guard } = this.parts
    try {
      return await write()
    } catch (error) {
      if (guard === undefined || !isFull(error)) throw error
      guard.onNoSpace()
      await guard.releaseReserve()
      return write()
    }
  }

  async checkTail(signal?: AbortSignal): Promise<TailState> {
    signal?.throwIfAborted()
    if (this.closing !== undefined) throw this.closedError()
    const { failed } = this.parts.appender
    if (failed !== undefined) throw failed
    const { lostFrom, watch } = this.parts
    return lostFrom === undefined ? watch.state : { ...watch.state, lostFrom }
  }

  async readNext(
    from: Position,
    to: Position,
    maxBytes: number,
    signal?: AbortSignal,
  ): Promise<readonly LogItem[]> {
    signal?.throwIfAborted()
    if (this.closing !== undefined) throw this.closedError()
    if (to > this.parts.watch.tail)
      throw new RangeError(`read up to ${to} is beyond the tail ${this.parts.watch.tail}`)
    if (from >= to) return []
    if (from < this.trimmed) return [gapItem('trimmed', from, Math.min(to, this.trimmed))]
    const { segment, to: last, end } = this.locate(from)
    const stop = Math.min(to, last)
    if (segment === undefined) return [this.lost(from, stop, 'no segment file')]
    try {
      const items = await this.parts.openFiles.read(async () => {
        const found = await segment.read(from, stop, maxBytes, end)
        await this.limitOpenFiles(segment)
        return found
      })
      for (const item of items)
        if (item.kind === 'gap')
          this.recordCorruption(item.from, item.to, `corrupt data in ${segment.path}`)
      return items
    } catch (error) {
      // A trim may have overtaken the read.
      if (from < this.trimmed) return [gapItem('trimmed', from, Math.min(to, this.trimmed))]
      return [await this.lostOrThrow(error, from, stop, segment)]
    }
  }

  async readSlices(
    slices: readonly Slice[],
    signal?: AbortSignal,
  ): Promise<readonly SliceResult[]> {
    signal?.throwIfAborted()
    if (this.closing !== undefined) throw this.closedError()
    return readSorted(slices, positionOfSlice, sorted => this.readSortedSlices(sorted))
  }

  waitTail(beyond: Position, signal?: AbortSignal): Promise<TailState> {
    return this.parts.watch.wait(beyond, signal)
  }

  prefixTrim(before: Position): Promise<Position> {
    if (this.closing !== undefined) return Promise.reject(this.closedError())
    return this.trimming.run(() => this.trimTo(Math.min(before, this.parts.watch.tail)))
  }

  seal(): Promise<void> {
    if (this.closing !== undefined) return Promise.reject(this.closedError())
    if (this.parts.watch.sealed) return Promise.resolve()
    this.sealing ??= this.withReserve(() => this.parts.appender.seal())
      .then(() => this.releaseIfSealed())
      .finally(() => {
        this.sealing = undefined
      })
    return this.sealing
  }

  /** Allows the newest file to be closed once the loglet is sealed, since it accepts no more appends. */
  async releaseIfSealed(): Promise<void> {
    const newest = this.parts.segments.at(-1)
    if (newest !== undefined && this.parts.watch.sealed) await this.limitOpenFiles(newest)
  }

  close(): Promise<void> {
    this.closing ??= this.shutDown()
    return this.closing
  }

  private async shutDown(): Promise<void> {
    this.parts.guard?.sortable?.delete(this.sortable)
    await Promise.all([this.sortable.close(), this.trimming.settled()])
    await this.parts.appender.close()
    this.parts.watch.end(this.closedError())
    for (const segment of this.parts.segments) {
      this.parts.openFiles.forget(segment)
      await segment.close().catch(() => {})
    }
  }

  private closedError(): LogletClosedError {
    return new LogletClosedError(`loglet ${this.parts.id} is closed`, 'refused')
  }

  /** Index of the last segment file that begins at or before the position. */
  private segmentIndexOf(position: number): number {
    const { segments } = this.parts
    return Math.max(0, partitionPoint(segments, segment => segment.first <= position) - 1)
  }

  /**
   * Finds the segment file for a position, its range and, for the newest file, where its records end. Computed in one
   * step: with a roll in between, one file could be paired with the end of another.
   */
  private locate(position: number): FileLocation {
    const { segments, appender } = this.parts
    const at = this.segmentIndexOf(position)
    const segment = segments[at]
    if (segment === undefined || position < segment.first)
      return { segment: undefined, to: segment?.first ?? Number.POSITIVE_INFINITY, end: 0 }
    const to = segments[at + 1]?.first
    return {
      segment,
      to: to ?? Number.POSITIVE_INFINITY,
      end: to === undefined ? appender.readableEnd : undefined,
    }
  }

  private async readSortedSlices(slices: readonly Slice[]): Promise<readonly SliceResult[]> {
    const { tail } = this.parts.watch
    const last = slices.at(-1)?.position ?? -1
    if (last >= tail) throw new RangeError(`slice of position ${last} is beyond the tail ${tail}`)
    const runs: (readonly SliceResult[])[] = []
    for (let i = 0; i < slices.length; ) {
      const { position } = slices[i] as Slice
      const location = position < this.trimmed ? undefined : this.locate(position)
      const end = runEnd(slices, i, location?.to ?? this.trimmed, positionOfSlice)
      const run = slices.slice(i, end)
      runs.push(
        location === undefined
          ? run.map(() => ({ gap: 'trimmed' }))
          : await this.slicesAt(location, run),
      )
      i = end
    }
    return joinResults(runs)
  }

  private async slicesAt(
    { segment, end }: FileLocation,
    slices: readonly Slice[],
  ): Promise<readonly SliceResult[]> {
    if (segment === undefined) return slices.map(() => ({ gap: 'lost', detail: 'no segment file' }))
    const lost = (slice: Slice): SliceResult => this.lostSlice(slice, segment)
    try {
      return await this.parts.openFiles.read(async () => {
        const found = await segment.readSlices(slices, end, lost)
        await this.limitOpenFiles(segment)
        return found
      })
    } catch (error) {
      if (error instanceof RangeError) throw error
      const { position } = slices[0] as Slice
      // A trim may have overtaken the read.
      if (position < this.trimmed) return this.readSortedSlices(slices)
      await this.lostOrThrow(error, position, position + 1, segment)
      return slices.map(lost)
    }
  }

  private async readRuns(
    slices: SliceTable,
    signal?: AbortSignal,
    allocate?: Allocate,
  ): Promise<Runs> {
    signal?.throwIfAborted()
    if (this.closing !== undefined) throw this.closedError()
    return routeRuns(slices, at => {
      if (at < this.trimmed) return { from: 0, to: this.trimmed }
      const { segment, to, end } = this.locate(at)
      const from = Math.max(segment?.first ?? 0, this.trimmed)
      if (segment === undefined || end !== undefined) return { from, to }
      return { from, to, read: part => this.runsAt(segment, part, allocate) }
    })
  }

  private async runsAt(
    segment: SegmentFile,
    slices: SliceTable,
    allocate?: Allocate,
  ): Promise<Runs> {
    try {
      return await this.parts.openFiles.read(async () => {
        const found = await segment.readRuns(slices, allocate)
        await this.limitOpenFiles(segment)
        return found
      })
    } catch (error) {
      if (this.closing !== undefined) throw this.closedError()
      // The caller's `readSlices` reports these, and a trim that has overtaken the read.
      if (isIoError(error) || isMissing(error) || segment.first < this.trimmed)
        return noRuns(slices)
      throw error
    }
  }

  private lostSlice({ position }: Slice, segment: SegmentFile): SliceResult {
    const detail = `position ${position} cannot be read from ${segment.path}`
    this.recordCorruption(position, position + 1, detail)
    return { gap: 'lost', detail }
  }

  private async lostOrThrow(
    error: unknown,
    from: number,
    to: number,
    segment: SegmentFile,
  ): Promise<LogItem> {
    if (this.closing !== undefined) throw this.closedError()
    // Unlike a failed sync, a failed read changes nothing, and may succeed later.
    if (isIoError(error)) {
      throw new LogletUnavailableError(`cannot read ${segment.path}: ${error.code}`, error)
    }
    if (!isMissing(error)) throw error
    await this.parts.guard?.checkMounted()
    return this.lost(from, to, `${segment.path} is missing`)
  }

  private lost(from: number, to: number, detail: string): LogItem {
    this.recordCorruption(from, to, detail)
    return gapItem('lost', from, to)
  }

  private recordCorruption(from: number, to: number, detail: string): void {
    if (this.foundByReads.size < corruptRangesMax) this.foundByReads.set(from, { from, to, detail })
  }

  /** Allows a file to be closed. The newest stays open until the loglet is sealed, because the writer uses it. */
  async limitOpenFiles(segment: SegmentFile): Promise<void> {
    const { segments, watch, appender, openFiles } = this.parts
    if (segment === segments.at(-1) && !watch.sealed) return
    await openFiles.touch(segment, async () => {
      if (segment === segments.at(-1) && !appender.releaseFile()) return false
      return segment.release()
    })
  }

  /** The trim point is durable before anything is deleted, so a crash never makes trimmed positions appear lost. */
  private async trimTo(before: number): Promise<Position> {
    const { disk, directory, segments } = this.parts
    if (before > this.trimmed) {
      await writeTrimPoint(disk, directory, before)
      this.trimmed = before
    }
    let removed = 0
    while ((segments[1]?.first ?? Number.POSITIVE_INFINITY) <= this.trimmed) {
      const segment = segments.shift() as SegmentFile
      this.parts.openFiles.forget(segment)
      await Promise.all([this.sortable.cancel(segment), segment.close()])
      await disk.remove(segment.path)
      removed++
    }
    if (removed > 0) {
      await disk.syncDir(directory)
      await this.parts.guard?.onFreed?.()
    }
    return this.trimmed as Position
  }
}

interface FileLocation {
  readonly segment: SegmentFile | undefined
  /** First position that is not in this file. */
  readonly to: number
  /** Undefined for a closed file, which records its own end. */
  readonly end: number | undefined
}

function isMissing(error: unknown): boolean {
  return (error as { code?: unknown } | null)?.code === 'ENOENT'
}

function isFull(error: unknown): boolean {
  return error instanceof LogletRefusedError && error.reason === 'no-space'
}
