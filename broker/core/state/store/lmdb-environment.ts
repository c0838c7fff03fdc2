// One LMDB environment, whose file is preallocated before each write. Writes must not overlap.

import { open as openFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { open, type RootDatabase, type RootDatabaseOptionsWithPath } from 'lmdb'
import { fileMode } from '../../../../loglets/ports/node-modes.ts'
import {
  FilePreallocator,
  measureCommit,
  pagesNeeded,
  pagesNeededToClear,
  type TreePages,
} from './file-preallocator.ts'
import { rowCopy } from './row-bytes.ts'
import type { StoreOp, StoreSize } from './store.ts'

/** Gets each pending write, to detect a hung disk. */
export type TrackIo = (work: Promise<unknown>) => Promise<unknown>

/** Operations on a single key. */
export type KeyedOp = Exclude<StoreOp, { readonly type: 'deleteRange' }>

type Database = RootDatabase<Uint8Array, Uint8Array>
type Stats = TreePages & { readonly lastPageNumber: number }

export const dataFileName = 'data.mdb'

/** lmdb 3.5 ends the process with SIGSEGV if it cannot read the header, so an I/O error must surface here. */
async function checkHeaderReadable(path: string): Promise<void> {
  try {
    const file = await openFile(join(path, dataFileName))
    try {
      await file.read({ position: 0 })
    } finally {
      await file.close()
    }
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code !== 'ENOENT') throw Object.assign(error as Error, { message: `${path}: ${message}` })
  }
}

/** Opens or creates the environment in the directory `path`. */
export async function openEnvironment(path: string, track: TrackIo): Promise<LmdbEnvironment> {
  await checkHeaderReadable(path)
  const options: RootDatabaseOptionsWithPath & {
    readonly safeRestore: boolean
    readonly permissionsMode: number
  } = {
    path,
    // The built-in binary encodings allocate an ArrayBuffer for each key and value, which takes most of a scan's time.
    encoder: {
      encode: (value: Uint8Array) => value,
      decode: (reused: Uint8Array) => rowCopy(reused.subarray(0, reused.length)),
    },
    keyEncoder: {
      writeKey: (key: Uint8Array, target: Uint8Array, start: number) => {
        target.set(key, start)
        return start + key.length
      },
      readKey: (reused: Uint8Array, start: number, end: number) =>
        rowCopy(reused.subarray(start, end)),
    },
    // The broker already groups writes into large transactions; LMDB's event-turn batching would only add latency.
    eventTurnBatching: false,
    noMemInit: true,
    // Discard commits that were not synced when the process exited, because a failed sync may have been the cause.
    safeRestore: true,
    permissionsMode: fileMode,
  }
  const db = open<Uint8Array, Uint8Array>(options)
  const file = join(path, dataFileName)
  return new LmdbEnvironment(db, new FilePreallocator(file, (await stat(file)).size), track)
}

export class LmdbEnvironment {
  readonly db: Database
  readonly preallocator: FilePreallocator
  private readonly track: TrackIo
  /** As of the last write. */
  private stats: Stats

  constructor(db: Database, preallocator: FilePreallocator, track: TrackIo) {
    this.db = db
    this.preallocator = preallocator
    this.track = track
    this.stats = db.getStats() as Stats
  }

  get size(): StoreSize {
    const { pageSize, treeLeafPageCount, treeBranchPageCount, overflowPages } = this.stats
    const fileBytes = this.preallocator.size
    const usedBytes = (treeLeafPageCount + treeBranchPageCount + overflowPages) * pageSize
    return { fileBytes, usedBytes, spareBytes: fileBytes - this.endBytes }
  }

  /** An upper bound on the space that one transaction needs for these operations. */
  bytesNeeded(ops: readonly KeyedOp[]): number {
    const { stats } = this
    return pagesNeeded(measureCommit(ops, stats.pageSize), stats) * stats.pageSize
  }

  async hasSpaceFor(bytes: number): Promise<boolean> {
    const missing = bytes - this.size.spareBytes
    return missing <= 0 || missing <= ((await this.track(this.preallocator.freeBytes())) as number)
  }

  /** @throws ENOSPC, EDQUOT */
  async preallocate(bytes: number): Promise<void> {
    await this.track(this.preallocator.extendTo(this.endBytes + bytes))
  }

  async releaseSpare(): Promise<void> {
    await this.track(this.preallocator.releaseBeyond(this.endBytes))
  }

  /** Puts rows in ascending order after the last key, which copies only the pages on the path to that key. */
  append(ops: readonly KeyedOp[]): Promise<void> {
    const { pageSize, treeDepth } = this.stats
    const path = { ...this.stats, treeLeafPageCount: 1, treeBranchPageCount: treeDepth }
    return this.transact(ops, pagesNeeded(measureCommit(ops, pageSize), path) * pageSize)
  }

  async transact(ops: readonly KeyedOp[], bytes = this.bytesNeeded(ops)): Promise<void> {
    await this.preallocate(bytes)
    await this.write(
      // Use `batch`, not `transaction`, whose callback makes the store's thread wait for the event loop. A process that
      // exits at that moment hangs, because it joins the thread first.
      this.db.batch(() => {
        for (const op of ops)
          if (op.type === 'put') void this.db.put(op.key, op.value)
          else void this.db.remove(op.key)
      }),
    )
  }

  async clear(): Promise<void> {
    await this.preallocate(pagesNeededToClear(this.stats) * this.stats.pageSize)
    await this.write(this.db.clearAsync())
  }

  async close(): Promise<void> {
    await this.db.close()
    await this.preallocator.close()
  }

  private get endBytes(): number {
    return (this.stats.lastPageNumber + 1) * this.stats.pageSize
  }

  private async write(work: Promise<unknown>): Promise<void> {
    try {
      await this.track(work.then(() => this.db.flushed))
    } catch (error) {
      // The error of a failed commit has its cause in a separate promise, whose unhandled rejection would end the
      // process.
      const { commitError } = error as { commitError?: Promise<never> }
      await commitError
      throw error
    }
    this.stats = this.db.getStats() as Stats
  }
}
