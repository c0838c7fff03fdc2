// The I/O of one sort. It divides each call into short steps for the disk's pacer, and syncs each write, so that an
// append waits for little. While the disk or the process is busy, no step starts, and after `pauseMsMax` the sort is
// abandoned.

import { sleepUnless } from '../../../wire/async/abortable.ts'
import type { Clock, DiskFile, FileRange } from '../../ports/ports.ts'
import { readRanges } from '../../ports/read-ranges.ts'
import type { LogDir } from '../log-dir.ts'

export interface SortIoOptions {
  readonly clock: Clock
  readonly dir: LogDir
  readonly hasCapacity: () => boolean
  readonly onWritten: (bytes: number) => void
}

/** A paused sort holds memory and disk space. */
export class SortPausedError extends Error {
  override readonly name = 'SortPausedError'
}

const pollMs = 100
const pauseMsMax = 10_000
/** The disk counts as getting appends for this long after one. */
const appendsMs = 100
/** The size of a call adapts to the disk, so that it takes about this long. */
const stepMs = 20
const stepBytesMin = 32 << 10
const stepBytesMax = 1 << 20

export class SortIo {
  private readonly options: SortIoOptions
  private readonly signal: AbortSignal
  private readonly stepBytes = { read: stepBytesMin, write: stepBytesMin }
  private appendedBytes: number
  private appendedAt = Number.NEGATIVE_INFINITY

  constructor(options: SortIoOptions, signal: AbortSignal) {
    this.options = options
    this.signal = signal
    this.appendedBytes = options.dir.writtenBytes
  }

  /** Its calls reject with the signal's reason, or with {@link SortPausedError}. */
  wrap(file: DiskFile): DiskFile {
    return {
      read: (at, length) => this.read(file, [{ at, length }]),
      readRanges: ranges => this.read(file, ranges),
      write: (buffers, at) => this.write(file, buffers, at),
      datasync: () => file.datasync(),
      truncate: length => file.truncate(length),
      size: () => file.size(),
      close: () => file.close(),
    }
  }

  private async read(file: DiskFile, ranges: readonly FileRange[]): Promise<Uint8Array> {
    const [only] = ranges
    // Only the verification reads several ranges, which were just written and are in the page cache.
    if (only === undefined || ranges.length > 1) return this.step(() => readRanges(file, ranges))
    const parts: Uint8Array[] = []
    for (let done = 0; done < only.length; ) {
      const length = Math.min(this.stepBytes.read, only.length - done)
      const part = await this.step(() => file.read(only.at + done, length), 'read')
      parts.push(part)
      done = part.length < length ? only.length : done + length
    }
    return parts.length === 1 ? (parts[0] as Uint8Array) : Buffer.concat(parts)
  }

  private async write(file: DiskFile, buffers: readonly Uint8Array[], at: number): Promise<void> {
    const { dir, onWritten } = this.options
    let next = at
    for (let rest of buffers) {
      while (rest.length > 0) {
        // A small remainder is not worth a sync of its own.
        const isLast = rest.length < 1.5 * this.stepBytes.write
        const part = isLast ? rest : rest.subarray(0, this.stepBytes.write)
        await this.step(() => file.write([part], next).then(() => file.datasync()), 'write')
        dir.consume(part.length)
        onWritten(part.length)
        next += part.length
        rest = rest.subarray(part.length)
      }
    }
  }

  private async step<T>(call: () => Promise<T>, kind?: 'read' | 'write'): Promise<T> {
    const { clock, dir } = this.options
    await this.waitForCapacity()
    const timed = async (): Promise<T> => {
      const start = clock.now()
      const result = await call()
      if (kind !== undefined) this.resize(kind, clock.now() - start)
      return result
    }
    return dir.pacer.run(timed, () => this.hasAppends(), this.signal)
  }

  private resize(kind: 'read' | 'write', ms: number): void {
    const targetMs = stepMs + this.options.dir.appendSyncs.fastestMs
    const factor = Math.min(2, Math.max(0.5, targetMs / ms))
    const bytes = Math.min(stepBytesMax, Math.round(this.stepBytes[kind] * factor))
    this.stepBytes[kind] = Math.max(stepBytesMin, bytes)
  }

  private hasAppends(): boolean {
    const { clock, dir } = this.options
    if (dir.writtenBytes > this.appendedBytes) this.appendedAt = clock.now()
    this.appendedBytes = dir.writtenBytes
    return clock.now() - this.appendedAt < appendsMs
  }

  private async waitForCapacity(): Promise<void> {
    const { signal } = this
    const { clock, dir, hasCapacity } = this.options
    for (const since = clock.now(); !signal.aborted && !hasCapacity(); ) {
      if (clock.now() - since >= pauseMsMax || dir.state !== 'online') throw new SortPausedError()
      await sleepUnless(clock, pollMs, signal)
    }
    signal.throwIfAborted()
  }
}
