// Creates, opens and removes file loglets: `<root>/<id>/<first position>.log`. Missing storage never opens as empty
// (architecture.md 4.1 rule 7).

import {
  LogletExistsError,
  type LogletFailedError,
  LogletLostError,
  type LogletParams,
  type LogletProperties,
  type LogletProvider,
  LogletSpecError,
  type Position,
  position,
} from '../contract.ts'
import type { Clock, Disk } from '../ports/ports.ts'
import { TailWatch } from '../tail-watch.ts'
import { Appender, type AppendPoint, type SyncReport } from './appender.ts'
import { readBootId, removeBootId, writeBootId } from './boot-id.ts'
import {
  checkNewest,
  listSegments,
  removeIncompleteFile,
  removeTemporaryFiles,
} from './directory.ts'
import { type DiskGuard, FileLoglet } from './file-loglet.ts'
import { fileHeaderBytes, idBytesMax } from './format.ts'
import { OpenFiles } from './open-files.ts'
import { type CorruptRange, type RecoveryResult, recoverFile, withLostTail } from './recovery.ts'
import { repairNewestFile } from './repair.ts'
import { createSegmentFile, segmentName } from './segment-create.ts'
import { SegmentFile } from './segment-file.ts'
import { SparseIndex } from './sparse-index.ts'
import { syncIntervalOf, syncOption, unsyncedPositionsMax } from './sync-interval.ts'
import { readTrimPoint } from './trim-point.ts'

export interface FileLogletProviderOptions {
  readonly disk: Disk
  /** Directory of all file loglets, relative to the disk. */
  readonly root: string
  readonly clock: Clock
  /**
   * The machine's boot id. As long as it is unchanged, data that a loglet with `sync=…` wrote but did not sync is still
   * in the page cache. Without it, such a loglet treats every unclean shutdown as a power failure.
   */
  readonly boot?: string | undefined
  /** Called when the disk has failed; the process must stop. */
  readonly onFatal?: (error: LogletFailedError) => void
  readonly observe?: (report: SyncReport) => void
  /** The open file cache that all its loglets share. */
  readonly openFiles?: OpenFiles
  readonly guard?: DiskGuard
}

const segmentBytesOption = 'segment.bytes'
const segmentBytesDefault = 64 << 20
const segmentBytesMin = 4096
const segmentBytesLimit = 2 ** 31
const backlogBytesMax = 64 << 20
const removeBootIdTimeoutMs = 1000

/** The parsed options of a spec. */
interface FileSettings {
  readonly segmentBytes: number
  readonly syncIntervalMs: number | undefined
}

export class FileLogletProvider implements LogletProvider {
  readonly kind = 'file'
  readonly scope = 'node'
  readonly volatile = false
  private readonly options: FileLogletProviderOptions
  private readonly openFiles: OpenFiles

  constructor(options: FileLogletProviderOptions) {
    this.options = options
    this.openFiles = options.openFiles ?? new OpenFiles()
  }

  validate(params: LogletParams): void {
    parseFileSettings(params)
  }

  properties(params: LogletParams): LogletProperties {
    return { unsyncedMs: syncIntervalOf(params) }
  }

  async create(id: string, params: LogletParams): Promise<FileLoglet> {
    const settings = parseFileSettings(params)
    const { disk, root } = this.options
    const directory = this.directoryOf(id)
    if (id.length > idBytesMax)
      throw new LogletSpecError(`loglet id ${id} is longer than ${idBytesMax} characters`)
    if (await disk.exists(directory)) throw new LogletExistsError(`loglet ${id} exists`, 'refused')
    await disk.mkdir(directory)
    await createSegmentFile(disk, directory, id, 0)
    await this.recordBootId(directory, settings)
    await disk.syncDir(root)
    const segment = new SegmentFile(disk, `${directory}/${segmentName(0)}`, id, 0)
    const point = {
      segment,
      end: fileHeaderBytes,
      next: 0,
      lastCrc: segment.salt,
      hasWatermark: true,
      index: new SparseIndex(),
    }
    return this.assemble(id, settings, [segment], point, {
      sealed: false,
      trimPoint: 0,
      corruptRanges: [],
      lostFrom: undefined,
    })
  }

  open(id: string, params: LogletParams): Promise<FileLoglet> {
    return this.openStored(id, params, false)
  }

  /**
   * Opens a replica as it is, even if {@link lacksTail} reports that its end may be lost. The caller knows the other
   * replicas and decides what to do.
   */
  openCopy(id: string, params: LogletParams): Promise<FileLoglet> {
    return this.openStored(id, params, true)
  }

  /** Whether acked entries may be missing at the end. Read-only; call it before opening, which repairs the loglet. */
  async lacksTail(id: string, params: LogletParams): Promise<boolean> {
    const settings = parseFileSettings(params)
    if (settings.syncIntervalMs === undefined) return false
    const directory = this.directoryOf(id)
    const segments = await listSegments(this.options.disk, directory, id)
    try {
      const last = segments.at(-1)
      if (last === undefined) return false
      const found = await recoverFile(await last.file(), last.first, last.salt)
      return await this.mayLackTail(directory, settings, found)
    } finally {
      for (const segment of segments) await segment.close().catch(() => {})
    }
  }

  private async openStored(
    id: string,
    params: LogletParams,
    isReplica: boolean,
  ): Promise<FileLoglet> {
    const settings = parseFileSettings(params)
    const { disk } = this.options
    const directory = this.directoryOf(id)
    await removeTemporaryFiles(disk, directory)
    const segments = await listSegments(disk, directory, id)
    try {
      return await this.recover(id, settings, segments, isReplica)
    } catch (error) {
      for (const segment of segments) await segment.close().catch(() => {})
      throw error
    }
  }

  async remove(id: string): Promise<void> {
    const { disk, root } = this.options
    if (!(await disk.exists(this.directoryOf(id)))) return
    await disk.remove(this.directoryOf(id))
    await disk.syncDir(root)
  }

  /** Deletes the files of a loglet except the one named `kept`. */
  async clear(id: string, kept: string): Promise<void> {
    const { disk } = this.options
    const directory = this.directoryOf(id)
    for (const name of await disk.list(directory))
      if (name !== kept) await disk.remove(`${directory}/${name}`)
    await disk.syncDir(directory)
  }

  /** Replaces whatever exists of a replica with an empty one, except for the file named `kept`. */
  async recreate(id: string, params: LogletParams, kept: string): Promise<FileLoglet> {
    const { disk, root } = this.options
    await disk.mkdir(this.directoryOf(id))
    await this.clear(id, kept)
    await createSegmentFile(disk, this.directoryOf(id), id, 0)
    await disk.syncDir(root)
    return this.openCopy(id, params)
  }

  private directoryOf(id: string): string {
    return `${this.options.root}/${id}`
  }

  private async recordBootId(directory: string, { syncIntervalMs }: FileSettings): Promise<void> {
    const { disk, boot } = this.options
    if (syncIntervalMs !== undefined && boot !== undefined) await writeBootId(disk, directory, boot)
  }

  /** True if entries follow the last watermark record, and the machine has rebooted since they were written. */
  private async mayLackTail(
    directory: string,
    { syncIntervalMs }: FileSettings,
    { hasEntriesAfterWatermark, sealed }: RecoveryResult,
  ): Promise<boolean> {
    if (syncIntervalMs === undefined || sealed || !hasEntriesAfterWatermark) return false
    const { disk, boot } = this.options
    return boot === undefined || (await readBootId(disk, directory)) !== boot
  }

  private async recover(
    id: string,
    settings: FileSettings,
    segments: SegmentFile[],
    isReplica: boolean,
  ): Promise<FileLoglet> {
    const { disk } = this.options
    const directory = this.directoryOf(id)
    await removeIncompleteFile(disk, directory, id, segments)
    const last = segments.at(-1)
    if (last === undefined)
      throw new LogletLostError(`loglet ${id} has no files in ${directory}`, 'unknown')
    // If a process died between creating a file and syncing the directory, a power failure could still remove the
    // directory entry.
    await disk.syncDir(directory)
    const trimPoint = await readTrimPoint(disk, directory)
    await checkNewest(id, last)
    const recovered = await recoverFile(await last.file(), last.first, last.salt)
    const lacksTail = !isReplica && (await this.mayLackTail(directory, settings, recovered))
    const found = lacksTail ? withLostTail(recovered, unsyncedPositionsMax) : recovered
    const point = await repairNewestFile(disk, directory, id, segments, found)
    const first = segments[0]?.first ?? 0
    const corruptRanges = [...found.corruptRanges]
    if (first > trimPoint)
      corruptRanges.push({ from: trimPoint, to: first, detail: 'its segment files are missing' })
    const { sealed } = found
    const lostFrom = found.lostFrom === undefined ? undefined : position(found.lostFrom)
    if (!sealed) await this.recordBootId(directory, settings)
    const state = { sealed, trimPoint, corruptRanges, lostFrom }
    const loglet = this.assemble(id, settings, segments, point, state)
    // A crash may have left files below the trim point, and on a full disk no further trim may follow.
    if (first < trimPoint) await loglet.prefixTrim(position(trimPoint))
    await loglet.releaseIfSealed()
    return loglet
  }

  private assemble(
    id: string,
    { segmentBytes, syncIntervalMs }: FileSettings,
    segments: SegmentFile[],
    point: AppendPoint,
    state: {
      readonly sealed: boolean
      readonly trimPoint: number
      readonly corruptRanges: readonly CorruptRange[]
      readonly lostFrom: Position | undefined
    },
  ): FileLoglet {
    const { disk, clock, observe } = this.options
    const watch = new TailWatch(Math.max(point.next, state.trimPoint), state.sealed)
    const directory = this.directoryOf(id)
    const appender = new Appender(
      {
        disk,
        clock,
        directory,
        id,
        segmentBytes,
        fileBytesMax: this.options.guard?.fileBytesMax?.() ?? Infinity,
        backlogBytesMax,
        syncIntervalMs,
        onDurable: (next, sealed) => watch.merge(next, sealed),
        onRoll: segment => segments.push(segment),
        onFinished: segment => loglet.limitOpenFiles(segment),
        onFatal: error => {
          watch.end(error)
          void this.handleFailure(directory, syncIntervalMs, error)
        },
        onSync: observe,
        onIdle: () => void loglet.releaseIfSealed(),
      },
      point,
      state.sealed,
    )
    const loglet = new FileLoglet({
      disk,
      directory,
      id,
      segments,
      watch,
      appender,
      trimPoint: state.trimPoint,
      corruptRanges: state.corruptRanges,
      lostFrom: state.lostFrom,
      openFiles: this.openFiles,
      guard: this.options.guard,
    })
    return loglet
  }

  private async handleFailure(
    directory: string,
    syncIntervalMs: number | undefined,
    error: LogletFailedError,
  ): Promise<void> {
    const { disk, clock, onFatal } = this.options
    // Acked entries may be neither on disk nor in the page cache, so the next start must treat them as lost.
    if (syncIntervalMs !== undefined)
      await Promise.race([
        removeBootId(disk, directory).catch(() => {}),
        clock.sleep(removeBootIdTimeoutMs).catch(() => {}),
      ])
    onFatal?.(error)
  }
}

export function parseFileSettings(params: LogletParams): FileSettings {
  for (const key of Object.keys(params.options))
    if (key !== segmentBytesOption && key !== syncOption)
      throw new LogletSpecError(
        `file has no option ${key}: use ${segmentBytesOption} or ${syncOption}`,
      )
  return { segmentBytes: parseSegmentBytes(params), syncIntervalMs: syncIntervalOf(params) }
}

function parseSegmentBytes({ options }: LogletParams): number {
  const text = options[segmentBytesOption]
  if (text === undefined) return segmentBytesDefault
  const value = Number(text)
  if (!Number.isSafeInteger(value) || value < segmentBytesMin || value > segmentBytesLimit)
    throw new LogletSpecError(
      `segment.bytes=${text}: use an integer from ${segmentBytesMin} to ${segmentBytesLimit}`,
    )
  return value
}
