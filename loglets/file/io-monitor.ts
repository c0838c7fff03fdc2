// Detects hung and failing I/O in one directory. A latency histogram cannot, since it sees only calls that return.

import type { Clock, Disk, DiskFile, FileRange } from '../ports/ports.ts'

/** A call that is pending for this long counts as hung. */
export const hungIoMs = 5000
/** An error is reported for this long, and that of a read also until the same read succeeds. */
export const ioErrorReportMs = 10_000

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

export class IoMonitor {
  /** The disk whose calls are tracked. */
  readonly disk: Disk
  /** Failed calls since the start. */
  errors = 0
  private readonly path: string
  private readonly clock: Clock
  /** Oldest first. */
  private readonly pending = new Set<IoCall>()
  private failure: (IoCall & { readonly code: string | undefined }) | undefined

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
    const { failure, pendingMs } = this
    const [hung] = pendingMs >= hungIoMs ? this.pending : []
    const call = hung ?? failure
    if (call === undefined) return undefined
    const outcome = hung
      ? `has been pending for ${Math.floor(pendingMs / 1000)} s`
      : `failed with ${failure?.code}`
    return `check the disk of ${this.path}: the ${call.operation} of ${call.file} ${outcome}`
  }

  /** Settles like `work`. An I/O error gets the file's path, which Node omits for calls on a descriptor. */
  async track<T>(
    operation: string,
    file: string,
    work: Promise<T>,
    ranges?: readonly FileRange[],
  ): Promise<T> {
    const call = { operation, file, at: this.clock.now(), ranges }
    this.pending.add(call)
    try {
      return await work
    } catch (error) {
      if (isIoError(error)) {
        this.errors++
        this.failure = { ...call, at: this.clock.now(), code: error.code }
        if (!error.message.includes(this.path)) error.message += ` '${this.path}/${file}'`
      }
      throw error
    } finally {
      this.pending.delete(call)
    }
  }

  /** Clears the last error when it is due. Call it periodically. */
  async recheck(): Promise<void> {
    const { failure, disk } = this
    if (failure === undefined || this.clock.now() - failure.at < ioErrorReportMs) return
    try {
      if (failure.ranges !== undefined && (await disk.exists(failure.file))) {
        const file = await disk.open(failure.file)
        try {
          for (const { at, length } of failure.ranges) await file.read(at, length)
        } finally {
          await file.close()
        }
      }
      if (this.failure === failure) this.failure = undefined
    } catch (error) {
      // `track` has recorded it.
      if (!isIoError(error)) throw error
    }
  }

  private trackFile(name: string, file: DiskFile): DiskFile {
    const readRanges = file.readRanges?.bind(file)
    return {
      write: (buffers, at) => this.track('write', name, file.write(buffers, at)),
      read: (at, length) => this.track('read', name, file.read(at, length), [{ at, length }]),
      ...(readRanges && {
        readRanges: ranges => this.track('read', name, readRanges(ranges), ranges),
      }),
      datasync: () => this.track('sync', name, file.datasync()),
      truncate: length => this.track('truncation', name, file.truncate(length)),
      size: () => this.track('stat', name, file.size()),
      close: () => this.track('close', name, file.close()),
    }
  }
}
