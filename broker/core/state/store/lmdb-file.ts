// The state store's file, and its online compaction. LMDB never shrinks a file, so the rows are copied to a new one:
//
//   1  copy the rows in key order, in steps between the store's transactions
//   2  meanwhile, repeat those transactions on the part that is already copied
//   3  rename the copy over the file, and sync the directory before the next transaction
//
// Both files are synced and have the same rows at step 3, so a crash may leave either. A start deletes the copy.

import { mkdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { nodeDisk } from '../../../../loglets/ports/node-disk.ts'
import { directoryMode } from '../../../../loglets/ports/node-modes.ts'
import { SerialQueue } from '../../../../wire/async/serial-queue.ts'
import { keyAfter } from '../../../../wire/bytes/key-range.ts'
import { canShrinkMappedFile } from './file-preallocator.ts'
import { allKeys } from './keys.ts'
import {
  dataFileName,
  type KeyedOp,
  type LmdbEnvironment,
  openEnvironment,
  type TrackIo,
} from './lmdb-environment.ts'
import type { StoreFile, StoreSize } from './store.ts'

interface Copy {
  readonly environment: LmdbEnvironment
  /** It has the rows below this key. */
  next: Uint8Array
  /** Why it has missed a transaction. */
  error?: Error
}

const copyDir = 'copy'
const lockFileName = 'lock.mdb'
/** A step takes a few milliseconds of event loop time. */
const step = { rows: 2000, bytes: 1 << 20 } as const

export class LmdbFile implements StoreFile {
  readonly canCompact = canShrinkMappedFile
  /** A compaction replaces and closes it, so a reader must not keep its `db` across an `await`. */
  environment: LmdbEnvironment
  private readonly path: string
  private readonly track: TrackIo
  private readonly writes = new SerialQueue()
  private copy: Copy | undefined
  /** Set if the rename may not be durable, so that a power failure could undo later commits. */
  private failure: Error | undefined

  private constructor(path: string, track: TrackIo, environment: LmdbEnvironment) {
    this.path = path
    this.track = track
    this.environment = environment
  }

  /** `path` is the store's directory. */
  static async open(path: string, track: TrackIo): Promise<LmdbFile> {
    if (await nodeDisk(path).exists(copyDir)) {
      // The previous process may have ended between the rename and the sync.
      await nodeDisk(path).syncDir('.')
      await rm(join(path, copyDir), { recursive: true })
    }
    return new LmdbFile(path, track, await openEnvironment(path, track))
  }

  size(): StoreSize {
    return this.environment.size
  }

  /** Runs `write` while nothing else writes to the file or replaces it. */
  exclusive<T>(write: (environment: LmdbEnvironment) => Promise<T>): Promise<T> {
    return this.writes.run(async () => {
      if (this.failure !== undefined) throw this.failure
      return write(this.environment)
    })
  }

  transact(ops: readonly KeyedOp[]): Promise<void> {
    return this.exclusive(async environment => {
      await environment.transact(ops)
      const { copy } = this
      if (copy === undefined || copy.error !== undefined) return
      const copied = ops.filter(({ key }) => Buffer.compare(key, copy.next) < 0)
      if (copied.length === 0) return
      await copy.environment.transact(copied).catch((error: Error) => {
        copy.error = error
      })
    })
  }

  async compact(beforeStep: () => Promise<void>): Promise<void> {
    const path = join(this.path, copyDir)
    const original = this.environment
    await beforeStep()
    await mkdir(path, directoryMode)
    try {
      const copy = { environment: await openEnvironment(path, this.track), next: allKeys.low }
      this.copy = copy
      while (await this.exclusive(() => this.copyStep(copy))) await beforeStep()
    } finally {
      const unused = this.environment === original ? this.copy?.environment : original
      this.copy = undefined
      await this.writes.settled()
      await unused?.close()
      // After a failed rename or sync, the directory makes the next start sync again.
      if (this.failure === undefined) await rm(path, { recursive: true, force: true })
    }
  }

  /** Copies the next rows, or installs the complete copy. @returns whether another step follows */
  private async copyStep(copy: Copy): Promise<boolean> {
    if (copy.error !== undefined) throw copy.error
    const ops: KeyedOp[] = []
    let bytes = 0
    for (const { key, value } of this.environment.db.getRange({ start: copy.next })) {
      bytes += key.length + value.length
      if (ops.push({ type: 'put', key, value }) === step.rows || bytes >= step.bytes) break
    }
    const isLast = ops.length < step.rows && bytes < step.bytes
    const last = ops.at(-1)
    if (last !== undefined) {
      await copy.environment.append(ops)
      copy.next = keyAfter(last.key)
    }
    if (isLast) await this.track(this.install(copy.environment))
    return !isLast
  }

  private async install(environment: LmdbEnvironment): Promise<void> {
    const move = (name: string): Promise<void> =>
      rename(join(this.path, copyDir, name), join(this.path, name))
    await environment.releaseSpare()
    await move(dataFileName)
    environment.preallocator.path = join(this.path, dataFileName)
    this.environment = environment
    this.copy = undefined
    try {
      await move(lockFileName)
      await nodeDisk(this.path).syncDir('.')
    } catch (cause) {
      const message = `cannot replace the file in ${this.path}: ${(cause as Error).message}`
      this.failure = new Error(message, { cause })
      throw this.failure
    }
  }
}
