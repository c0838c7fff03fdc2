// Writes this node's checkpoints, one at a time, and keeps the newest one intact (architecture.md 5.2).
//
// Incremental checkpoints share data files, so one bad file can invalidate both kept checkpoints. Each file is read
// back when it is written, each checkpoint checks the sizes of the files that it inherits, and a periodic scrub
// verifies their content. After a failed check, a full checkpoint is written from the state store.

import { SerialQueue } from '../../../../wire/async/serial-queue.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import {
  hasCheckpoint,
  loadCheckpoint,
  measureCheckpoints,
  removeObsoleteFiles,
} from '../../state/checkpoint.ts'
import { readContent } from '../../state/checkpoints/data-file.ts'
import { checkpointName, checkpointsIn, readFile } from '../../state/checkpoints/files.ts'
import {
  defaultCheckpointSizes,
  nextCheckpointBytes,
  type WrittenCheckpoint,
  writeIncremental,
} from '../../state/checkpoints/incremental.ts'
import { type Manifest, readManifest } from '../../state/checkpoints/manifest.ts'
import type { StateStore } from '../../state/store/store.ts'
import type { EngineOptions } from '../broker-options.ts'
import { isDiskFull, type Persister } from '../persister.ts'
import { CheckpointBudget, type CheckpointLimits, writableBytes } from './checkpoint-budget.ts'

export const firstScrubMs = 60_000
export const scrubIntervalMs = 3_600_000

export interface CheckpointerOptions
  extends Pick<
    EngineOptions,
    'defer' | 'disk' | 'store' | 'checkpointsDir' | 'checkpointSizes' | 'logger' | 'dataDir'
  > {
  readonly persister: Pick<Persister, 'whilePaused'> & Partial<Pick<Persister, 'persisted'>>
}

/** A checkpoint whose files are kept while it is in use. */
export interface PinnedCheckpoint {
  readonly manifest: Manifest
  /** The content of the manifest's file. */
  readonly encoded: Uint8Array
  /** Reads and verifies a data file. If that fails, the next checkpoint is a full one. */
  readonly readFile: (name: string) => Promise<Uint8Array>
}

export class Checkpointer {
  /** See {@link WrittenCheckpoint.bytes}. */
  lastChangedBytes = 0
  /** Whether the state store is this node's only copy of the state, until the next checkpoint. */
  isMissing = false
  /** Whether a trim has had to do without a new checkpoint since the last one. */
  isOutdated = false
  /** What {@link nextBytes} was right after the last checkpoint. */
  nextBytesMin = 0
  private readonly options: CheckpointerOptions
  private readonly budget: CheckpointBudget | undefined
  private readonly stopping = new AbortController()
  private readonly queue = new SerialQueue()
  private readonly pinned = new Set<Manifest>()
  /** A data file is corrupt, so the next checkpoint must not inherit any. */
  private needsFull = false
  /** The newest checkpoint's position, once it has been verified for another trim. */
  private reused = -1

  constructor(options: CheckpointerOptions) {
    this.options = options
    this.budget = options.dataDir && new CheckpointBudget(options.dataDir)
  }

  /** An estimate of what the next checkpoint, or the one in progress, still has to write. */
  get nextBytes(): number {
    const { store, checkpointSizes = defaultCheckpointSizes } = this.options
    return Math.max(
      0,
      nextCheckpointBytes(store, checkpointSizes) - (this.budget?.writtenBytes ?? 0),
    )
  }

  /** The position of the newest checkpoint, which is not verified; -1 if there is none. */
  async newest(): Promise<number> {
    return (await this.positions()).at(-1) ?? -1
  }

  /** The positions of the checkpoints, oldest first. */
  positions(): Promise<readonly number[]> {
    return checkpointsIn(this.options.disk, this.options.checkpointsDir)
  }

  /** Fills another store with a checkpoint, which is not removed meanwhile. @returns false if it is gone or corrupt */
  load(position: number, store: StateStore, signal: AbortSignal): Promise<boolean> {
    const { disk, checkpointsDir } = this.options
    return this.queue.run(() => loadCheckpoint(disk, checkpointsDir, position, store, signal))
  }

  /** Writes and verifies a checkpoint of the applied state. */
  write(): Promise<WrittenCheckpoint> {
    return this.exclusive(() => this.writeOne())
  }

  /**
   * Writes a checkpoint for a trim at `position`. On a full disk, an earlier one at or after that position will do,
   * and as a last resort the state store, if the caller accepts that.
   * @returns the position of the state that covers the trim
   */
  cover(position: number, acceptsStore: boolean): Promise<number> {
    const { dataDir, logger, persister } = this.options
    return this.exclusive(async () => {
      // On a full disk, the cleaner trims in many small steps, whose checkpoints would use up the headroom.
      if (dataDir?.capacity === 0 && (await this.reuse(position))) return this.reused
      try {
        return (await this.writeOne()).applied
      } catch (error) {
        if (dataDir === undefined || !isDiskFull(error)) throw error
        if (await this.reuse(position)) return this.reused
        if (!acceptsStore) throw error
        const readPosition = async (applied: number): Promise<number> => applied
        const { persisted = -1 } = persister
        const stored = persisted >= position ? persisted : await persister.whilePaused(readPosition)
        if (!this.isMissing) {
          logger?.warn(
            { code: 'STORAGE_FULL', error: (error as Error).message },
            'no space for a checkpoint: trimming the log first, so state/store must not be deleted',
          )
        }
        this.isMissing = true
        this.isOutdated = true
        return stored
      }
    })
  }

  /** Writes a full checkpoint instead of the existing ones. `removesFirst` gives it their space. */
  replace(removesFirst: boolean): Promise<void> {
    return this.exclusive(async () => {
      this.isMissing ||= removesFirst
      this.reused = -1
      if (removesFirst) await this.removeFiles(0)
      this.needsFull = true
      await this.writeOne()
      await this.removeFiles(1)
    })
  }

  /** Removes the files of a checkpoint that a crash has interrupted. */
  removeUnfinished(): Promise<void> {
    return this.queue.run(() => this.removeFiles())
  }

  /** Removes the previous checkpoint if that frees `bytesMin`. @returns the size of the newest one */
  removePrevious(bytesMin: number): Promise<number> {
    const { disk, checkpointsDir } = this.options
    return this.queue.run(async () => {
      const { newestBytes, olderBytes } = await measureCheckpoints(disk, checkpointsDir)
      if (olderBytes >= bytesMin) await this.keepOnlyNewest()
      return newestBytes
    })
  }

  /** Writes a checkpoint for `use`, which does not block later ones. */
  async writeAndUse<T>(
    use: (checkpoint: PinnedCheckpoint) => Promise<T>,
    isFull = false,
  ): Promise<T> {
    const { disk, checkpointsDir: dir } = this.options
    const { manifest, encoded } = await this.exclusive(async () => {
      this.needsFull ||= isFull
      const path = `${dir}/${checkpointName((await this.writeOne()).applied)}`
      const encoded = await readFile(disk, path, (file, size) => file.read(0, size))
      const manifest = await readManifest(disk, path)
      if (manifest === undefined) throw new Error(`${path} is corrupt`)
      this.pinned.add(manifest)
      return { manifest, encoded }
    })
    const readDataFile = async (name: string): Promise<Uint8Array> => {
      const file = manifest.files.find(each => each.name === name)
      const content = file && (await readContent(disk, dir, file))
      if (content !== undefined) return content
      this.needsFull = true
      throw new Error(`${dir}/${name} is missing or corrupt`)
    }
    try {
      return await use({ manifest, encoded, readFile: readDataFile })
    } finally {
      this.pinned.delete(manifest)
    }
  }

  /** Verifies the newest checkpoint. Writes a full one if it is damaged, or if none reaches `trimPoint`. */
  async scrub(trimPoint: number): Promise<void> {
    const { logger } = this.options
    // The first check does not delay trims, but can fail because a trim has removed a file.
    const isSuspect = !(await this.isUsable(trimPoint))
    await this.exclusive(async () => {
      if (!isSuspect || (await this.isUsable(trimPoint))) return
      const damaged = await this.newest()
      if (damaged >= trimPoint)
        logger?.warn({ applied: damaged }, 'a checkpoint is corrupt or incomplete; replacing it')
      this.needsFull = true
      await this.writeOne().catch((error: unknown) => {
        // The previous checkpoint may share the damaged file, or end before the trim point.
        this.isMissing ||= trimPoint > 0 && isDiskFull(error)
        throw error
      })
    })
  }

  /** Aborts the checkpoint in progress, and waits until the store and the files are no longer in use. */
  async close(): Promise<void> {
    this.stopping.abort(new LogloomError('SHUTTING_DOWN', 'the broker is shutting down'))
    await this.queue.settled()
  }

  /** Whether the newest checkpoint is intact, and at or after `position`. */
  private async reuse(position: number): Promise<boolean> {
    if (this.reused < position && (await this.isUsable(position))) this.reused = await this.newest()
    this.isOutdated ||= this.reused >= position
    return this.reused >= position
  }

  private async isUsable(trimPoint: number): Promise<boolean> {
    const { disk, checkpointsDir } = this.options
    if (trimPoint === 0 && (await this.newest()) < 0) return true
    return hasCheckpoint(disk, checkpointsDir, trimPoint, this.stopping.signal)
  }

  private async writeOne(): Promise<WrittenCheckpoint> {
    const { dataDir, store } = this.options
    if (this.needsFull) {
      store.rebase(undefined)
      this.reused = -1
    }
    await dataDir?.refresh()
    const lacksSpace = dataDir !== undefined && this.nextBytes > writableBytes(dataDir)
    if (lacksSpace && !this.needsFull) await this.keepOnlyNewest()
    this.needsFull = false
    const write = (limits?: CheckpointLimits): Promise<WrittenCheckpoint> => this.writeFiles(limits)
    const written = await (this.budget?.run(this.nextBytes, store.changedBytes ?? 0, write) ??
      write())
    this.isMissing = false
    this.isOutdated = false
    this.reused = -1
    this.nextBytesMin = this.nextBytes
    this.lastChangedBytes = written.bytes
    return written
  }

  private writeFiles(limits?: CheckpointLimits): Promise<WrittenCheckpoint> {
    const { disk, checkpointsDir: dir, store, defer, persister } = this.options
    return writeIncremental({
      ...limits,
      disk,
      dir,
      store,
      defer,
      sizes: this.options.checkpointSizes ?? defaultCheckpointSizes,
      whilePaused: work => persister.whilePaused(work),
      signal: this.stopping.signal,
    })
  }

  /** Runs `work` after all earlier work. Then removes obsolete files, including those of a failure or a crash. */
  private exclusive<T>(work: () => Promise<T>): Promise<T> {
    return this.queue.run(async () => {
      this.stopping.signal.throwIfAborted()
      try {
        return await work()
      } finally {
        await this.removeFiles()
      }
    })
  }

  /** Does nothing if the newest checkpoint is corrupt, because the previous one is then the only intact one. */
  private async keepOnlyNewest(): Promise<void> {
    const { disk, checkpointsDir } = this.options
    const hasPrevious = (await checkpointsIn(disk, checkpointsDir)).length > 1
    if (hasPrevious && (await this.isUsable(0))) await this.removeFiles(1)
  }

  /** Keeps the newest `count` checkpoints, and the pinned ones' data files. */
  private async removeFiles(count?: number): Promise<void> {
    const { disk, checkpointsDir, dataDir } = this.options
    const keep = [...this.pinned].flatMap(({ files }) => files.map(({ name }) => name))
    await removeObsoleteFiles(disk, checkpointsDir, keep, count)
    await dataDir?.refresh()
  }
}
