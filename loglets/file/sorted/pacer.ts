// Limits the I/O of one sort to what a disk and the process can spare. All its calls go through here.
//
//   while the disk or the process is busy   no call starts, and after `pauseMsMax` the sort is given up
//   while the disk gets appends             the calls take a quarter of the time
//   always                                  a call is short, and a write is synced, so an append waits for little

import { sleepUnless } from '../../../wire/async/abortable.ts'
import type { Clock, DiskFile, FileRange } from '../../ports/ports.ts'
import { readRanges } from '../../ports/read-ranges.ts'
import type { LogDir } from '../log-dir.ts'

export interface PacerOptions {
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
const idleRatio = 3
/** The size of a call adapts to the disk, so that it takes about this long. */
const stepMs = 20
const stepBytesMin = 32 << 10
const stepBytesMax = 1 << 20

export class Pacer {
  private readonly options: PacerOptions
  private readonly signal: AbortSignal
  private readonly stepBytes = { read: stepBytesMin, write: stepBytesMin }
  private appendedBytes: number
  /** The idle time that the calls so far require. It is taken in portions, since timers are coarse. */
  private owedMs = 0

  constructor(options: PacerOptions, signal: AbortSignal) {
    this.options = options
    this.signal = signal
    this.appendedBytes = options.dir.writtenBytes
  }

  /** Its calls reject with the signal's reason, or with {@link SortPausedError}. */
  pace(file: DiskFile): DiskFile {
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
    const start = clock.now()
    const result = await call()
    const ms = clock.now() - start
    if (kind !== undefined) {
      const factor = Math.min(2, Math.max(0.5, (stepMs + dir.appendSyncs.fastestMs) / ms))
      const bytes = Math.min(stepBytesMax, Math.round(this.stepBytes[kind] * factor))
      this.stepBytes[kind] = Math.max(stepBytesMin, bytes)
    }
    this.owedMs += idleRatio * ms
    return result
  }

  private async waitForCapacity(): Promise<void> {
    const { signal } = this
    const { clock, dir, hasCapacity } = this.options
    if (this.owedMs >= stepMs) {
      const hasAppends = dir.writtenBytes > this.appendedBytes
      this.appendedBytes = dir.writtenBytes
      if (hasAppends) await sleepUnless(clock, Math.min(this.owedMs, pauseMsMax), signal)
      this.owedMs = 0
    }
    for (const since = clock.now(); !signal.aborted && !hasCapacity(); ) {
      if (clock.now() - since >= pauseMsMax || dir.state !== 'online') throw new SortPausedError()
      await sleepUnless(clock, pollMs, signal)
    }
    signal.throwIfAborted()
  }
}
