// Writes incremental checkpoints. A checkpoint inherits the data files of the previous one and appends:
//
//   1  the changes up to now (tracked-store.ts)                            while commits continue
//   2  the sweep: the next rows in key order, three times the size of (1)  while commits continue
//   3  the changes since (1) began                                         with commits paused
//
// Steps 1 and 2 may read a row in any state, because step 3 overwrites the rows that changed meanwhile.
//
// The sweep replaces merging. It cycles through the key space, and a file is dropped once the files after it hold a
// whole cycle. A checkpoint thus writes four times what changed, and its files total 4/3 of the state: one cycle, and
// the changes during that cycle. A full checkpoint inherits nothing and sweeps one whole cycle.

import { Knob } from '../../../../loglets/knob.ts'
import type { Disk } from '../../../../loglets/ports/ports.ts'
import { metaKey } from '../store/keys.ts'
import type { StoreOp } from '../store/store.ts'
import { DataFileBuilder, isPresent } from './data-file.ts'
import { checkpointName, checkpointsIn, ifReadable, writeVerified } from './files.ts'
import {
  encodeManifest,
  type Manifest,
  type ManifestEntry,
  readManifest,
  type SweepPosition,
  sizeOf,
} from './manifest.ts'
import { firstKey, pageAt, pageBytesMax } from './scan.ts'
import type { Base, TrackedStore } from './tracked-store.ts'

/** Bytes swept per changed byte. A higher ratio trades writes for disk space. */
export const sweepRatio = 3
/** A cycle takes at most this many checkpoints, which bounds the number of files. */
const checkpointsPerCycleMax = 256
/** Bounds the time to decode a file of small rows. */
const opsPerFileMax = new Knob('checkpoint.opsPerFile', 1 << 15)

export interface CheckpointSizes {
  /** A data file is closed at this size. */
  readonly fileBytes: number
  /** The shortest sweep. A smaller state is always written in full, so its checkpoints do not depend on each other. */
  readonly sweepBytesMin: number
}

export const defaultCheckpointSizes: CheckpointSizes = {
  fileBytes: 4 << 20,
  sweepBytesMin: 1 << 20,
}

export interface IncrementalOptions {
  readonly disk: Disk
  readonly dir: string
  readonly store: TrackedStore
  readonly defer: (fn: () => void) => void
  readonly sizes: CheckpointSizes
  /** Runs `work` while no commit is in progress, with the position of the stored state. */
  readonly whilePaused: <T>(work: (applied: number) => Promise<T>) => Promise<T>
  /** Once it is aborted, the store is no longer read. */
  readonly signal: AbortSignal
  /** The sweep of an incremental checkpoint ends early once the checkpoint has written this much. */
  readonly softLimitBytes?: number
  /** Called before each data file is written. It may throw. */
  readonly beforeFile?: (bytes: number) => void
}

export interface WrittenCheckpoint {
  readonly applied: number
  /** Size of the changes, or of the whole state for a full checkpoint. */
  readonly bytes: number
}

const sweepStart: SweepPosition = { cycle: 0, key: hexOf(firstKey) }

/** Writes and verifies a checkpoint. Calls must not overlap. Removes no files, not even after a failure. */
export function writeIncremental(options: IncrementalOptions): Promise<WrittenCheckpoint> {
  const { disk, dir, store, sizes, whilePaused, softLimitBytes = Infinity } = options
  return store.whileCheckpointing(async mark => {
    await disk.mkdir(dir)
    const begin = await whilePaused(async () => mark())
    const { base } = store
    const previous = base && (await findComplete(disk, dir, base.id))
    const writer = new Writer(options, previous?.files ?? [])
    let bytes: number
    if (base === undefined || previous === undefined) bytes = await writer.sweep(Infinity)
    else {
      bytes = await writer.append(store.changes(base.mark, begin))
      const wanted = sweepBytes(previous, bytes, store.rowCount(), sizes)
      await writer.sweep(Math.min(wanted, softLimitBytes - bytes))
    }
    const { applied, rows, end } = await whilePaused(async applied => {
      const end = mark()
      bytes += await writer.append(store.changes(begin, end))
      // The store hides this row during a large commit, even if that does not change it.
      await writer.append([[store.redo(metaKey)]])
      return { applied, rows: store.rowCount(), end }
    })
    const manifest = await publish(disk, dir, { applied, rows, files: await writer.finish() })
    store.rebase(baseOf(manifest, sizes), end)
    return { applied, bytes }
  })
}

/** The checkpoint as a base. It is dropped when the sweep for its changes would be a whole cycle anyway. */
export function baseOf({ id, files }: Manifest, sizes: CheckpointSizes): Base {
  const bytes = sizeOf(files)
  return { id, changedBytesMax: bytes <= sizes.sweepBytesMin ? 0 : bytes / (1 + sweepRatio) }
}

/** The least that a checkpoint writes, however little has changed, if the previous one has `totalBytes`. */
export function uploadBytesMin(totalBytes: number, { sweepBytesMin }: CheckpointSizes): number {
  return Math.min(totalBytes, Math.max(totalBytes / checkpointsPerCycleMax, sweepBytesMin))
}

/** An estimate of what the next checkpoint writes. It rises steadily to the whole state as changes accumulate. */
export function nextCheckpointBytes(store: TrackedStore, sizes: CheckpointSizes): number {
  const { changedBytes = Infinity, file } = store
  const stateBytes = file?.size().usedBytes ?? 0
  return Math.min(stateBytes, (2 + sweepRatio) * changedBytes + uploadBytesMin(stateBytes, sizes))
}

/** The manifest with this id, unless one of its files is missing or truncated. */
async function findComplete(disk: Disk, dir: string, id: string): Promise<Manifest | undefined> {
  for (const applied of (await checkpointsIn(disk, dir)).toReversed()) {
    const manifest = await ifReadable(readManifest(disk, `${dir}/${checkpointName(applied)}`))
    if (manifest?.id !== id) continue
    for (const file of manifest.files) if (!(await isPresent(disk, dir, file))) return undefined
    return manifest
  }
  return undefined
}

function sweepBytes(
  previous: Manifest,
  changedBytes: number,
  rows: number,
  { sweepBytesMin }: CheckpointSizes,
): number {
  const total = sizeOf(previous.files)
  // A deleted range is a small change that can leave many obsolete rows in the files.
  const removedBytes = rows < previous.rows ? total * (1 - rows / previous.rows) : 0
  const proportional = sweepRatio * (changedBytes + removedBytes)
  return Math.max(proportional, total / checkpointsPerCycleMax, sweepBytesMin)
}

async function publish(disk: Disk, dir: string, body: Omit<Manifest, 'id'>): Promise<Manifest> {
  const { id, bytes } = encodeManifest(body)
  // The data files must be durable before the manifest is.
  await disk.syncDir(dir)
  const verify = async (path: string): Promise<boolean> =>
    (await readManifest(disk, path))?.id === id
  await writeVerified(disk, `${dir}/${checkpointName(body.applied)}`, [bytes], verify)
  await disk.syncDir(dir)
  return { ...body, id }
}

/** Appends operations to a list of data files, and yields to the event loop after each page. */
class Writer {
  private readonly options: IncrementalOptions
  private readonly files: ManifestEntry[]
  private file = new DataFileBuilder()
  private position: SweepPosition

  constructor(options: IncrementalOptions, inherited: readonly ManifestEntry[]) {
    this.options = options
    this.files = [...inherited]
    const { cycle, key } = inherited.at(-1) ?? sweepStart
    this.position = { cycle, key }
  }

  /** @returns the bytes appended */
  async append(pages: Iterable<readonly StoreOp[]>): Promise<number> {
    const { defer, sizes, signal } = this.options
    let bytes = 0
    signal.throwIfAborted()
    for (const page of pages) {
      if (page.length > 0) bytes += this.file.add(page)
      if (this.file.bytes >= sizes.fileBytes || opsPerFileMax.isReachedBy(this.file.ops)) {
        await this.flush()
      } else await new Promise<void>(defer)
      signal.throwIfAborted()
    }
    return bytes
  }

  /** Copies the next rows until it has reached `bytesMax` or covered the key space. @returns the bytes appended */
  async sweep(bytesMax: number): Promise<number> {
    const { store, sizes, signal } = this.options
    const start = this.position
    let bytes = 0
    signal.throwIfAborted()
    while (bytes < bytesMax && !isWholeCycle(start, this.position)) {
      const { cycle, key } = this.position
      const limit = Math.min(bytesMax - bytes, pageBytesMax, sizes.fileBytes)
      const { rows, next } = pageAt(store, Buffer.from(key, 'hex'), limit)
      this.position = {
        cycle: next === undefined ? cycle + 1 : cycle,
        key: hexOf(next ?? firstKey),
      }
      bytes += await this.append([rows.map(([key, value]) => ({ type: 'put', key, value }))])
    }
    return bytes
  }

  /** Writes the last file. @returns the files that the checkpoint needs */
  async finish(): Promise<readonly ManifestEntry[]> {
    if (this.file.ops > 0) await this.flush()
    return this.files.filter(file => !isWholeCycle(file, this.position))
  }

  private async flush(): Promise<void> {
    const { disk, dir, beforeFile } = this.options
    beforeFile?.(this.file.bytes)
    this.files.push({ ...(await this.file.write(disk, dir)), ...this.position })
    this.file = new DataFileBuilder()
  }
}

/** Whether the sweep passes all keys between two positions. */
function isWholeCycle(from: SweepPosition, to: SweepPosition): boolean {
  const cycles = to.cycle - from.cycle
  return cycles > 1 || (cycles === 1 && to.key >= from.key)
}

function hexOf(key: Uint8Array): string {
  return Buffer.from(key).toString('hex')
}
