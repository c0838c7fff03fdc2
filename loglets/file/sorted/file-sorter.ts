// Sorts the closed files in the log directories of one process, one at a time and oldest first, with the capacity that
// the process and the disk can spare (docs/internals/design/sorted-files.md). Each replica is sorted on its own.

import { backoffMs } from '../../../wire/async/backoff.ts'
import { Knob } from '../../knob.ts'
import type { SplitEntry } from '../../pieces.ts'
import type { Clock, DiskFile } from '../../ports/ports.ts'
import { sleepUntilTick } from '../../ports/ticks.ts'
import type { LogDir } from '../log-dir.ts'
import type { LogDirs } from '../log-dirs.ts'
import { isNoSpace } from '../segment-create.ts'
import { findReasonToSkip, type SortOutcome, type SortRequest } from './sort-file.ts'
import { SortIo, SortPausedError } from './sort-io.ts'
import type { ClosedFile, OpenFile, SortableFiles } from './sortable-files.ts'

export interface FileSorterOptions {
  readonly dirs: LogDirs
  readonly clock: Clock
  readonly split: SplitEntry
  /** Runs `sortFile` with that `split`, usually in another thread. */
  readonly sortFile: (
    source: DiskFile,
    target: DiskFile,
    request: SortRequest,
    signal: AbortSignal,
  ) => Promise<SortOutcome>
  /** See {@link SortRequest}. */
  readonly windowBytes: number
  /** While it is false, the sorter only finds out which files are sorted already. */
  readonly isEnabled: () => boolean
  /** Whether the process lacks spare CPU or memory. */
  readonly isBusy: () => boolean
  /** Called while there is nothing to sort, or no capacity. */
  readonly onIdle?: () => void
  /** The file stays as it is, and is tried again later. */
  readonly onError: (path: string, error: Error) => void
}

/** What the sorter has seen of one set of files. */
interface Watch {
  /** The trim point at two earlier times, the older one first. */
  trims: readonly [TrimSample, TrimSample]
  /** The size of the open file when it last grew noticeably. */
  open: { readonly bytes: number; readonly since: number }
  /** The failed attempts by file path, and when to make the next. */
  readonly failures: Map<string, { readonly count: number; readonly retryAt: number }>
}

interface TrimSample {
  readonly position: number
  readonly at: number
}

interface Candidate {
  readonly dir: LogDir
  readonly files: SortableFiles
  readonly file: ClosedFile
}

const pollMs = new Knob('sort.pollMs', 1000)
const retryBackoff = { baseMs: 10_000, maxMs: 3_600_000 }
/** A file is not sorted if trims, at their recent rate, will delete it within this time. */
const expiryMs = 300_000
/** An open file with this share of its full size is closed, once it has hardly grown for `idleMs`. */
const idleShareMin = 1 / 16
const idleGrowthMax = 1 / 256
const idleMs = new Knob('sort.idleMs', 10_000)
/** A call that is pending for this long shows a busy disk before the sync of an append can report it. */
const pendingMsMax = 200

export class FileSorter {
  /** The files that were examined, by outcome. */
  readonly outcomes: Record<SortOutcome | 'failed', number> = {
    sorted: 0,
    'already-sorted': 0,
    'no-gain': 0,
    corrupt: 0,
    failed: 0,
  }
  writtenBytes = 0
  private readonly options: FileSorterOptions
  private readonly watches = new WeakMap<SortableFiles, Watch>()

  constructor(options: FileSorterOptions) {
    this.options = options
  }

  /** Runs until the signal is aborted. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, isEnabled, onIdle } = this.options
    while (!signal.aborted) {
      await this.observe()
      const next = isEnabled() ? this.findNext() : undefined
      if (next !== undefined) await this.sort(next, signal)
      else {
        onIdle?.()
        await sleepUntilTick(clock, pollMs.value, signal)
      }
    }
    onIdle?.()
  }

  private async observe(): Promise<void> {
    const { clock, dirs, isEnabled } = this.options
    for (const dir of dirs.all) {
      if (dir.problem !== undefined || dir.io.problem !== undefined) continue
      for (const files of dir.sortable) {
        const [watch, now] = [this.watchOf(files), clock.now()]
        const [, newer] = watch.trims
        if (now - newer.at >= expiryMs)
          watch.trims = [newer, { position: files.options.trimPoint(), at: now }]
        const open = closableFile(files)
        const bytes = open?.bytes ?? 0
        if (Math.abs(bytes - watch.open.bytes) > bytes * idleGrowthMax)
          watch.open = { bytes, since: now }
        await this.attempt(files, files.options.directory, async () => {
          await files.load()
          const isIdle = now - watch.open.since >= idleMs.value
          if (isIdle && isEnabled() && this.hasCapacity(dir, bytes)) await open?.roll()
        })
      }
      dir.sortBacklogBytes = isEnabled() ? this.backlogBytesIn(dir) : 0
    }
  }

  /** It includes an open file that would be closed if it were idle. */
  private backlogBytesIn(dir: LogDir): number {
    let bytes = 0
    for (const files of dir.sortable) {
      for (const file of this.backlogOf(files)) bytes += file.bytes
      bytes += closableFile(files)?.bytes ?? 0
    }
    return bytes
  }

  private findNext(): Candidate | undefined {
    for (const dir of this.options.dirs.all) {
      for (const files of dir.sortable) {
        const file = this.backlogOf(files).find(({ segment }) => this.isDue(files, segment.path))
        if (file !== undefined && this.hasCapacity(dir, file.bytes)) return { dir, files, file }
      }
    }
    return undefined
  }

  private sort({ dir, files, file }: Candidate, stop: AbortSignal): Promise<void> {
    const { clock, sortFile, split, windowBytes } = this.options
    const { segment, to } = file
    const request = { id: files.options.id, from: segment.first, to, windowBytes }
    const hasCapacity = (): boolean => this.hasCapacity(dir, 0)
    const onWritten = (bytes: number): void => {
      this.writtenBytes += bytes
    }
    return this.attempt(files, segment.path, async () => {
      const outcome = await files.sort(file, stop, async (source, target, signal) => {
        const io = new SortIo({ clock, dir, hasCapacity, onWritten }, signal)
        const reason = await findReasonToSkip(io.wrap(source), request, split)
        return reason ?? sortFile(io.wrap(source), io.wrap(target), request, signal)
      })
      if (outcome !== undefined) this.outcomes[outcome]++
    })
  }

  /** Runs `work` on the file at `path`, unless that has failed recently. */
  private async attempt(
    files: SortableFiles,
    path: string,
    work: () => Promise<void>,
  ): Promise<void> {
    const { clock, onError } = this.options
    const { failures } = this.watchOf(files)
    if (!this.isDue(files, path)) return
    try {
      await work()
      failures.delete(path)
    } catch (error) {
      if (error instanceof SortPausedError) return
      const count = failures.get(path)?.count ?? 0
      failures.set(path, {
        count: count + 1,
        retryAt: clock.now() + backoffMs(retryBackoff, count),
      })
      this.outcomes.failed++
      // Health reports a full disk.
      if (!isNoSpace(error)) onError(path, error as Error)
    }
  }

  private isDue(files: SortableFiles, path: string): boolean {
    return (
      (this.watchOf(files).failures.get(path)?.retryAt ?? -Infinity) <= this.options.clock.now()
    )
  }

  /** Whether the directory has time and space for a copy of so many bytes. */
  private hasCapacity(dir: LogDir, bytes: number): boolean {
    const isDiskBusy = dir.appendSyncs.isQueuing || dir.io.pendingMs > pendingMsMax
    const isHealthy = dir.state === 'online' && dir.penalty === 0 && dir.io.problem === undefined
    return isHealthy && dir.capacity > 2 * bytes && !isDiskBusy && !this.options.isBusy()
  }

  private backlogOf(files: SortableFiles): readonly ClosedFile[] {
    const [older] = this.watchOf(files).trims
    const trimPoint = files.options.trimPoint()
    const elapsedMs = Math.max(expiryMs, this.options.clock.now() - older.at)
    const expiring = trimPoint + ((trimPoint - older.position) * expiryMs) / elapsedMs
    return files.backlog.filter(({ to }) => to > expiring)
  }

  private watchOf(files: SortableFiles): Watch {
    let watch = this.watches.get(files)
    if (watch === undefined) {
      const trim = { position: files.options.trimPoint(), at: this.options.clock.now() }
      watch = { trims: [trim, trim], open: { bytes: 0, since: trim.at }, failures: new Map() }
      this.watches.set(files, watch)
    }
    return watch
  }
}

function closableFile({ options }: SortableFiles): OpenFile | undefined {
  const open = options.openFile?.()
  return open !== undefined && open.bytes >= open.fullBytes * idleShareMin ? open : undefined
}
