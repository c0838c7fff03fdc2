// Writes this node's checkpoints, one at a time, and keeps the newest one intact (architecture.md 5.2).
//
// Incremental checkpoints share data files, so one bad file can invalidate both kept checkpoints. Each file is read
// back when it is written, each checkpoint checks the sizes of the files that it inherits, and a periodic scrub
// verifies their content. After a failed check, a full checkpoint is written from the state store.

import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { hasCheckpoint, removeObsoleteFiles, writeCheckpoint } from '../../state/checkpoint.ts'
import { readContent } from '../../state/checkpoints/data-file.ts'
import { checkpointName, checkpointsIn, readFile } from '../../state/checkpoints/files.ts'
import {
  defaultCheckpointSizes,
  type WrittenCheckpoint,
  writeIncremental,
} from '../../state/checkpoints/incremental.ts'
import { type Manifest, readManifest } from '../../state/checkpoints/manifest.ts'
import { compactStateLevel } from '../../state/feature-level.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import type { EngineOptions } from '../broker-options.ts'
import type { Persister } from '../persister.ts'

export const firstScrubMs = 60_000
export const scrubIntervalMs = 3_600_000

export interface CheckpointerOptions
  extends Pick<
    EngineOptions,
    'defer' | 'disk' | 'store' | 'checkpointsDir' | 'checkpointSizes' | 'logger'
  > {
  readonly machine: Pick<StateMachine, 'level'>
  readonly persister: Pick<Persister, 'whilePaused'>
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
  private readonly options: CheckpointerOptions
  private readonly stopping = new AbortController()
  private readonly queue = new SerialQueue()
  private readonly pinned = new Set<Manifest>()
  /** A data file is corrupt, so the next checkpoint must not inherit any. */
  private needsFull = false

  constructor(options: CheckpointerOptions) {
    this.options = options
  }

  /** The position of the newest checkpoint, which is not verified; -1 if there is none. */
  async newest(): Promise<number> {
    const { disk, checkpointsDir } = this.options
    return (await checkpointsIn(disk, checkpointsDir)).at(-1) ?? -1
  }

  /** Writes and verifies a checkpoint of the applied state. */
  write(): Promise<WrittenCheckpoint> {
    return this.exclusive(() => this.writeOne())
  }

  /** Writes a checkpoint for `use`, which does not block later ones. Needs `compactStateLevel`. */
  async writeAndUse<T>(use: (checkpoint: PinnedCheckpoint) => Promise<T>): Promise<T> {
    const { disk, checkpointsDir: dir } = this.options
    const { manifest, encoded } = await this.exclusive(async () => {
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
      await this.writeOne()
    })
  }

  /** Aborts the checkpoint in progress, and waits until the store and the files are no longer in use. */
  async close(): Promise<void> {
    this.stopping.abort(new LogloomError('SHUTTING_DOWN', 'the broker is shutting down'))
    await this.queue.settled()
  }

  private async isUsable(trimPoint: number): Promise<boolean> {
    const { disk, checkpointsDir } = this.options
    if (trimPoint === 0 && (await this.newest()) < 0) return true
    return hasCheckpoint(disk, checkpointsDir, trimPoint, this.stopping.signal)
  }

  private async writeOne(): Promise<WrittenCheckpoint> {
    const written = await this.writeFiles()
    this.lastChangedBytes = written.bytes
    return written
  }

  private writeFiles(): Promise<WrittenCheckpoint> {
    const { disk, checkpointsDir: dir, store, defer, machine, persister } = this.options
    if (this.needsFull) store.rebase(undefined)
    this.needsFull = false
    if (machine.level < compactStateLevel)
      return persister.whilePaused(async applied => ({
        applied,
        bytes: await writeCheckpoint(disk, dir, store, applied),
      }))
    return writeIncremental({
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
    const { disk, checkpointsDir } = this.options
    return this.queue.run(async () => {
      this.stopping.signal.throwIfAborted()
      try {
        return await work()
      } finally {
        const keep = [...this.pinned].flatMap(({ files }) => files.map(({ name }) => name))
        await removeObsoleteFiles(disk, checkpointsDir, keep)
      }
    })
  }
}
