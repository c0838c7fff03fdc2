// Detects hung and failing I/O in one directory. A latency histogram cannot, since it sees only calls that return.

import { entryBytes } from '../entry-size.ts'
import type { Allocate, Clock, Disk, DiskFile, FileRange, RangeOptions } from '../ports/ports.ts'
import type { ReadRanges } from '../ports/read-ranges.ts'
import { SyncMeter } from './sync-meter.ts'

/** A call that is pending for this long counts as hung. */
export const hungIoMs = 5000
/** An error is reported for this long, and that of a read also until the same read succeeds. */
export const ioErrorReportMs = 10_000
const failuresMax = 64
/** The wait for the reads in flight. */
const drain = { msMax: 1000, pollMs: 10 }

const ioErrorCodes: ReadonlySet<unknown> = new Set([
  'EIO',
  'EROFS',
  'ENXIO',
  'ENODEV',
  'ESTALE',
  'ENOTCONN',
  'ETIMEDOUT',
  'EREMOTEIO',
  'EBADMSG',
])

/** Whether a file call failed because of the device or file system, as opposed to a missing file or a full disk. */
export function isIoError(error: unknown): error is NodeJS.ErrnoException {
  return error instanceof Error && ioErrorCodes.has((error as NodeJS.ErrnoException).code)
}

interface IoCall {
  readonly operation: string
  readonly file: string
  readonly at: number
  /** Only for a read. */
  readonly ranges: readonly FileRange[] | undefined
}

interface IoFailure extends IoCall {
  readonly code: string | undefined
}

export class IoMonitor {
  /** The disk whose calls are tracked. */
  readonly disk: Disk
  /** Failed calls since the start. */
  errors = 0
  readonly syncMeter = new SyncMeter()
  private readonly path: string
  private readonly clock: Clock
  /** Oldest first. */
  private readonly pending = new Set<IoCall>()
  /** By call, in the order of their first failure. */
  private readonly failures = new Map<string, IoFailure>()
  /** Set during {@link withoutReads}. It never rejects. */
  private readsPaused: Promise<unknown> | undefined

  /** `path` names the directory in messages. */
  constructor(disk: Disk, path: string, clock: Clock) {
    this.path = path
    this.clock = clock
    const space = disk.space?.bind(disk)
    this.disk = {
      open: async (file, options) =>
        this.trackFile(file, await this.track('open', file, disk.open(file, options))),
      list: dir => this.track('listing', dir, disk.list(dir)),
      mkdir: dir => this.track('creation', dir, disk.mkdir(dir)),
      exists: file => this.track('lookup', file, disk.exists(file)),
      rename: (from, to) => this.track('rename', from, disk.rename(from, to)),
      remove: file => this.track('deletion', file, disk.remove(file)),
      syncDir: dir => this.track('sync', dir, disk.syncDir(dir)),
      ...(space && { space: () => this.track('statfs', '.', space()) }),
    }
  }

  /** The age of the oldest pending call; 0 if there is none. */
  get pendingMs(): number {
    const [oldest] = this.pending
    return oldest === undefined ? 0 : this.clock.now() - oldest.at
  }

  /** The remedy and the hung or failed call, if there is one. */
  get problem(): string | undefined {
    const { pendingMs } = this
    const [failure] = this.failures.values()
    const [hung] = pendingMs >= hungIoMs ? this.pending : []
    const call = hung ?? failure
    if (call === undefined) return undefined
    const outcome = hung
      ? `has been pending for ${Math.floor(pendingMs / 1000)} s`
      : `failed with ${failure?.code}`
    return `check the disk of ${this.path}: the ${call.operation} of ${call.file} ${outcome}`
  }

  /** Settles like `work`. An I/O error gets the file's path, which Node omits for calls on a descriptor. */
  track<T>(
    operation: string,
    file: string,
    work: Promise<T>,
    ranges?: readonly FileRange[],
  ): Promise<T> {
    return this.endWith(this.begin(operation, file, ranges), work)
  }

  /**
   * Lets the reads in flight finish, and starts no others until `work` has settled. `work` MUST end in bounded time,
   * and calls MUST NOT overlap.
   */
  async withoutReads<T>(work: () => Promise<T>): Promise<T> {
    const working = this.drainReads().then(work)
    this.readsPaused = Promise.allSettled([working])
    try {
      return await working
    } finally {
      this.readsPaused = undefined
    }
  }

  /** Clears the errors that are due. Call it periodically. */
  async recheck(): Promise<void> {
    const due = [...this.failures].filter(([, { at }]) => this.clock.now() - at >= ioErrorReportMs)
    for (const [key, failure] of due) {
      const isResolved = await this.isResolved(failure)
      if (this.failures.get(key) !== failure) continue
      if (isResolved) this.failures.delete(key)
      else this.failures.set(key, { ...failure, at: this.clock.now() })
    }
  }

  private async drainReads(): Promise<void> {
    const isReading = (): boolean => [...this.pending].some(call => call.operation === 'read')
    for (let ms = 0; ms < drain.msMax && isReading(); ms += drain.pollMs)
      await this.clock.sleep(drain.pollMs)
  }

  private unlessPaused<T>(read: () => Promise<T>): Promise<T> {
    return this.readsPaused === undefined ? read() : this.readsPaused.then(read)
  }

  /** Thousands of ranges take seconds on a healthy disk, so each read is timed on its own if the file allows it. */
  private trackRanges(
    file: string,
    ranges: readonly FileRange[],
    readRanges: ReadRanges,
    allocate: Allocate | undefined,
  ): Promise<Uint8Array> {
    const whole = this.begin('read', file, ranges)
    const run: RangeOptions['run'] = read => {
      this.pending.delete(whole)
      return this.unlessPaused(() => {
        const call = this.begin('read', file, undefined)
        return read().finally(() => this.pending.delete(call))
      })
    }
    return this.endWith(whole, readRanges(ranges, { allocate, run }))
  }

  private begin(operation: string, file: string, ranges: IoCall['ranges']): IoCall {
    const call = { operation, file, at: this.clock.now(), ranges }
    this.pending.add(call)
    return call
  }

  private endWith<T>(call: IoCall, work: Promise<T>): Promise<T> {
    // The caller's handlers are added after these, so they run after them.
    work.then(
      () => this.pending.delete(call),
      (error: unknown) => {
        this.pending.delete(call)
        if (isIoError(error)) {
          this.errors++
          this.record({ ...call, at: this.clock.now(), code: error.code })
          if (!error.message.includes(this.path)) error.message += ` '${this.path}/${call.file}'`
        }
      },
    )
    return work
  }

  /** At the limit, the oldest errors stay, since they are the most likely to be permanent. */
  private record(failure: IoFailure): void {
    const { failures } = this
    const { operation, file, ranges = [] } = failure
    const key = [operation, file, ...ranges.map(({ at, length }) => `${at}+${length}`)].join()
    if (failures.has(key) || failures.size < failuresMax) failures.set(key, failure)
  }

  /** Repeats a failed read. */
  private async isResolved(failure: IoFailure): Promise<boolean> {
    const { disk } = this
    try {
      if (failure.ranges !== undefined && (await disk.exists(failure.file))) {
        const file = await disk.open(failure.file)
        try {
          for (const { at, length } of failure.ranges) await file.read(at, length)
        } finally {
          await file.close()
        }
      }
      return true
    } catch (error) {
      // `track` has recorded it.
      if (!isIoError(error)) throw error
      return false
    }
  }

  private measureSync<T>(bytes: number, work: Promise<T>): Promise<T> {
    const end = this.syncMeter.start(bytes, this.clock.now())
    const onSettled = (): void => end(this.clock.now())
    work.then(onSettled, onSettled)
    return work
  }

  private trackFile(name: string, file: DiskFile): DiskFile {
    const readRanges = file.readRanges?.bind(file)
    const writeDurably = file.writeDurably?.bind(file)
    let dirtyBytes = 0
    return {
      ...(writeDurably && {
        writeDurably: (buffers, at) =>
          this.track(
            'write',
            name,
            this.measureSync(entryBytes(buffers), writeDurably(buffers, at)),
          ),
      }),
      write: (buffers, at) => {
        dirtyBytes += entryBytes(buffers)
        return this.track('write', name, file.write(buffers, at))
      },
      read: (at, length, allocate) =>
        this.unlessPaused(() =>
          this.track('read', name, file.read(at, length, allocate), [{ at, length }]),
        ),
      ...(readRanges && {
        readRanges: (ranges, options) =>
          this.trackRanges(name, ranges, readRanges, options?.allocate),
      }),
      datasync: () => {
        const syncing = this.measureSync(dirtyBytes, file.datasync())
        dirtyBytes = 0
        return this.track('sync', name, syncing)
      },
      truncate: length => this.track('truncation', name, file.truncate(length)),
      size: () => this.track('stat', name, file.size()),
      close: () => this.track('close', name, file.close()),
    }
  }
}
