// One log directory: a place for file loglets, usually on its own disk, like an entry of Kafka's `log.dirs`.
//
//   free space   0 ········ low ········ 2 × low ········ total
//                |-- full --|- unchanged -|---- online ----|
//
// The gap between the two thresholds keeps a nearly full disk from causing a reconfiguration on every check. A reserve
// file holds the space that sealing and deleting need if another program fills the disk. See watermarks.ts.

import { backoffMs } from '../../wire/async/backoff.ts'
import {
  fillerSampleBytes,
  incompressibleBytes,
  isAllZeros,
} from '../../wire/bytes/incompressible.ts'
import type { Clock, Disk, DiskSpace } from '../ports/ports.ts'
import { AppendSyncs } from './append-syncs.ts'
import { DiskPacer } from './disk-pacer.ts'
import { IoMonitor } from './io-monitor.ts'
import { isNoSpace } from './segment-create.ts'
import type { SortableFiles } from './sorted/sortable-files.ts'
import { availableBytes, lowBytes, reserveBytes, watermarkBytes } from './watermarks.ts'

/** Only an `online` directory gets new loglets. A `cordoned` one is being drained, or is not listed in `logDirs`. */
export type LogDirState = 'online' | 'full' | 'cordoned' | 'offline'

export interface LogDirOptions {
  /** What the chain records, so that the disk can be mounted at another path (KIP-858). */
  readonly id: string
  /** For messages and reports only. */
  readonly path: string
  readonly disk: Disk
  readonly clock: Clock
  /** Why the directory could not be opened, and the remedy. It is never accessed then. */
  readonly problem?: string | undefined
}

/** The id of the data directory, which holds the loglets that have no placement. */
export const dataDirId = 'data'
/** Where a log directory keeps its loglets. */
export const logletsRoot = 'loglets'

export const reserveName = 'RESERVE'
/** When to try a disk again that refused a write although it reports free space, as it does at a quota. */
const retryBackoff = { baseMs: 60_000, maxMs: 6 * 3_600_000 }

export class LogDir {
  readonly id: string
  readonly path: string
  readonly disk: Disk
  readonly io: IoMonitor
  readonly appendSyncs: AppendSyncs
  readonly pacer: DiskPacer
  /** The files of its open loglets and replicas. */
  readonly sortable = new Set<SortableFiles>()
  isCordoned = false
  /** A cluster node raises it while the disk is on probation, slow or hung. New loglets go to those with the lowest. */
  penalty = 0
  /** As of the last `refresh`, less what was appended since. Undefined if the disk does not report it. */
  space: DiskSpace | undefined
  /** The free space that the state needs for its next commit and checkpoint. The log does not count it as its own. */
  reservedBytes: () => number = () => 0
  /** Size of its loglets' files, as the host last measured it, plus what was synced since. */
  usedBytes: number | undefined
  /** Bytes that this process has appended and synced. */
  writtenBytes = 0
  /** About how many bytes the sorter has yet to examine. */
  sortBacklogBytes = 0
  /** Why it is offline, and the remedy. */
  problem: string | undefined
  /** False if it was already offline when it was added. */
  readonly isOpen: boolean
  private readonly clock: Clock
  private isFull = false
  private refusals = 0
  /** After a refused write: the free space, or else the time, at which to use the disk again. */
  private retry: { readonly free: number; readonly at: number } | undefined
  /** Undefined while a previous process may have left one. */
  private hasReserve: boolean | undefined
  private freeBytesMax = 0

  constructor({ id, path, disk, clock, problem }: LogDirOptions) {
    this.id = id
    this.path = path
    this.io = new IoMonitor(disk, path, clock)
    this.disk = this.io.disk
    this.appendSyncs = new AppendSyncs(clock)
    this.pacer = new DiskPacer(clock)
    this.clock = clock
    this.problem = problem
    this.isOpen = problem === undefined
  }

  get state(): LogDirState {
    if (this.problem !== undefined) return 'offline'
    if (this.isCordoned) return 'cordoned'
    return this.isFull ? 'full' : 'online'
  }

  /** Whether appends should go elsewhere now. A cordoned directory accepts them until its loglets are sealed. */
  get isUnwritable(): boolean {
    return this.isFull || this.problem !== undefined
  }

  /** The free space below which producers are rejected; 0 if the disk does not report its size. */
  get watermark(): number {
    return watermarkBytes(this.space?.total ?? 0)
  }

  /** The bytes that it can take above its watermark. */
  get capacity(): number {
    return this.space === undefined
      ? Infinity
      : Math.max(0, availableBytes(this.space, this.reservedBytes()))
  }

  /** The free space that appends leave for a trim and a start. It is less on a disk that was full at the start. */
  get freeBytesMin(): number {
    return Math.min(reserveBytes(this.watermark), this.freeBytesMax) / 4
  }

  /** Accounts for an append, since a fast writer can fill a disk between two checks. */
  consume(bytes: number): void {
    if (this.space === undefined) return
    this.space = { free: Math.max(0, this.space.free - bytes), total: this.space.total }
    if (this.space.free - this.reservedBytes() < this.lowBytes) this.isFull = true
  }

  onSynced(bytes: number): void {
    this.writtenBytes += bytes
    if (this.usedBytes !== undefined) this.usedBytes += bytes
  }

  /** Records that the disk refused a write. */
  onNoSpace(): void {
    this.isFull = true
    this.retry ??= {
      free: Number.POSITIVE_INFINITY,
      at: this.clock.now() + backoffMs(retryBackoff, this.refusals++),
    }
  }

  /** Checks that the disk is still mounted, and measures its free space. Never rejects. */
  async refresh(): Promise<void> {
    if (!this.isOpen) return
    try {
      if (this.id !== dataDirId && !(await this.disk.exists(logletsRoot)))
        throw new Error(`it has no ${logletsRoot}/ any more`)
      await this.measure()
      if (this.space !== undefined && this.space.free < reserveBytes(this.watermark)) {
        await this.releaseReserve()
      }
      this.problem = undefined
      this.updateFull()
    } catch (error) {
      this.space = undefined
      // The data directory's failures are reported by what writes to it.
      if (this.id !== dataDirId)
        this.problem = `check the disk of the log directory ${this.path}: ${(error as Error).message}`
    }
  }

  /** Writes the reserve file, unless it is complete and incompressible. */
  async fillReserve(): Promise<void> {
    if (this.hasReserve) return
    const bytes = reserveBytes(this.watermark)
    this.hasReserve = undefined
    try {
      const file = await this.disk.open(reserveName, {
        create: !(await this.disk.exists(reserveName)),
      })
      try {
        const sampleAt = Math.max(0, bytes - fillerSampleBytes)
        const isShort = (await file.size()) < bytes
        if (isShort || isAllZeros(await file.read(sampleAt, bytes - sampleAt))) {
          await file.write([incompressibleBytes(bytes)], 0)
          await file.datasync()
          await this.measure()
        }
      } finally {
        await file.close()
      }
      this.hasReserve = true
    } catch (error) {
      if (!isNoSpace(error)) throw error
      this.onNoSpace()
    }
  }

  /** Keeps an eighth for the next start, in case another program takes the rest. */
  async releaseReserve(): Promise<void> {
    if (this.hasReserve === false) return
    if (await this.disk.exists(reserveName)) {
      const file = await this.disk.open(reserveName)
      try {
        await file.truncate(Math.floor((await file.size()) / 8))
      } finally {
        await file.close()
      }
    }
    this.hasReserve = false
    await this.measure()
  }

  private async measure(): Promise<void> {
    const space = await this.disk.space?.()
    // Some file systems report a size of 0.
    this.space = space?.total === 0 ? undefined : space
    this.freeBytesMax = Math.max(this.freeBytesMax, space?.free ?? 0)
  }

  private get lowBytes(): number {
    return lowBytes(this.watermark)
  }

  private updateFull(): void {
    const { space, lowBytes: low, retry } = this
    if (retry !== undefined) {
      const free = space?.free ?? 0
      const hasGained = space !== undefined && free >= retry.free
      this.retry = { free: Math.min(retry.free, free + 2 * low), at: retry.at }
      if (!hasGained && this.clock.now() < retry.at) return
      this.retry = undefined
    }
    const unreserved = (space?.free ?? Infinity) - this.reservedBytes()
    if (unreserved >= 2 * low) this.isFull = false
    else if (unreserved < low) this.isFull = true
  }
}
