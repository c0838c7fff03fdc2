// A checkpoint is the whole state at one applied position, in files outside the state store (architecture.md 5.2).
// Below the trim point, the state cannot be rebuilt from the log. A trim therefore needs a verified checkpoint at or
// after the trim point, and the previous checkpoint is kept too.
//
// This file verifies, restores and removes checkpoints of both formats: manifests of shared data files
// (checkpoints/incremental.ts), and single files (old-formats/full-checkpoint.ts).

import { keptCheckpoints } from '../../../loglets/checkpoint-record.ts'
import type { Disk } from '../../../loglets/ports/ports.ts'
import { type DataFile, isIntact, readDataFile } from './checkpoints/data-file.ts'
import {
  checkpointName,
  checkpointsIn,
  ifReadable,
  isCheckpointName,
  isDataFileName,
  namesIn,
  readFile,
  writeVerified,
} from './checkpoints/files.ts'
import { readManifest, sizeOf } from './checkpoints/manifest.ts'
import { rowsPerPage } from './checkpoints/scan.ts'
import { readFullFile } from './old-formats/full-checkpoint.ts'
import { metaKey } from './store/keys.ts'
import { encodedSizeOf } from './store/op-codec.ts'
import type { StateStore, StoreOp } from './store/store.ts'

/** A restore commits its rows when they reach this size. */
const restoreCommitBytes = 4 << 20

/** Whether the file and the data files that it names are a complete checkpoint at that position. Reads all of them. */
export async function isCheckpoint(
  disk: Disk,
  path: string,
  applied: number,
  signal?: AbortSignal,
): Promise<boolean> {
  const manifest = await ifReadable(readManifest(disk, path))
  if (manifest === undefined)
    return (await ifReadable(readFullFile(disk, path, () => signal?.throwIfAborted()))) === applied
  const dir = path.slice(0, path.lastIndexOf('/'))
  for (const file of manifest.files) {
    signal?.throwIfAborted()
    if (!(await isIntact(disk, dir, file))) return false
  }
  return manifest.applied === applied
}

/** Whether the newest checkpoint is at or after `position`, and complete. Reads all of it. */
export async function hasCheckpoint(
  disk: Disk,
  dir: string,
  position: number,
  signal?: AbortSignal,
): Promise<boolean> {
  const applied = (await checkpointsIn(disk, dir)).at(-1) ?? -1
  return (
    applied >= position && isCheckpoint(disk, `${dir}/${checkpointName(applied)}`, applied, signal)
  )
}

/**
 * Adds a checkpoint from another node or a storage backend. `chunks` is its single file or its manifest, which gets its
 * final name last. `fetchFiles` must store the data files that this node lacks; they come oldest first.
 * @throws if anything fails its verification
 */
export async function receiveCheckpoint(
  disk: Disk,
  dir: string,
  applied: number,
  chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  fetchFiles: (missing: readonly DataFile[]) => Promise<void>,
): Promise<void> {
  await disk.mkdir(dir)
  await writeVerified(disk, `${dir}/${checkpointName(applied)}`, chunks, async temporary => {
    const manifest = await readManifest(disk, temporary)
    if (manifest === undefined) return isCheckpoint(disk, temporary, applied)
    // Earlier attempts may have left files that are no longer needed.
    const names = manifest.files.map(({ name }) => name)
    await removeObsoleteFiles(disk, dir, [...names, temporary.slice(dir.length + 1)])
    const missing: DataFile[] = []
    for (const file of new Map(manifest.files.map(each => [each.name, each])).values())
      if (!(await isIntact(disk, dir, file))) missing.push(file)
    await fetchFiles(missing)
    await disk.syncDir(dir)
    return manifest.applied === applied
  })
  await disk.syncDir(dir)
}

/**
 * Replaces the store's contents with the newest valid checkpoint. The `metaKey` row is written last, so a store without
 * it is empty or partially restored, and must be filled again.
 * @returns the checkpoint's applied position; undefined if there is none, in which case the store is unchanged
 */
export async function restoreCheckpoint(
  disk: Disk,
  dir: string,
  store: StateStore,
): Promise<number | undefined> {
  for (const applied of (await checkpointsIn(disk, dir)).toReversed()) {
    if (await loadCheckpoint(disk, dir, applied, store)) return applied
  }
  return undefined
}

/** Like {@link restoreCheckpoint}, for the one at `applied`. @returns false if that is missing or corrupt */
export async function loadCheckpoint(
  disk: Disk,
  dir: string,
  applied: number,
  store: StateStore,
  signal?: AbortSignal,
): Promise<boolean> {
  const path = `${dir}/${checkpointName(applied)}`
  if (!(await isCheckpoint(disk, path, applied, signal))) return false
  const manifest = await readManifest(disk, path)
  await store.clear()
  const loader = new StoreLoader(store, signal)
  if (manifest !== undefined)
    for (const file of manifest.files) await loader.addAll(await readDataFile(disk, dir, file))
  else {
    const read = await readFullFile(disk, path, ([key, value]) =>
      loader.add({ type: 'put', key, value }),
    )
    if (read !== applied) throw new Error(`${path} is corrupt`)
  }
  await loader.finish()
  return true
}

/**
 * Removes all but the newest `count` checkpoints, the data files that those do not need, and temporary files, except
 * for the names in `keep`. No file may be written meanwhile.
 */
export async function removeObsoleteFiles(
  disk: Disk,
  dir: string,
  keep: readonly string[] = [],
  count: number = keptCheckpoints,
): Promise<void> {
  const needed = new Set(keep)
  const names = await namesIn(disk, dir)
  for (const name of names.filter(isCheckpointName).reverse().slice(0, count)) {
    needed.add(name)
    // A read error may be temporary, so a manifest that cannot be read keeps all data files.
    const files = await ifReadable(dataFilesOf(disk, `${dir}/${name}`))
    for (const file of files ?? names.filter(isDataFileName)) needed.add(file)
  }
  const obsolete = names.filter(name => isOwnFile(name) && !needed.has(name))
  // A previous process may have renamed the newest checkpoint without syncing it.
  if (obsolete.length > 0) await disk.syncDir(dir)
  // Manifests go first, because one without its data files would still count as a checkpoint.
  obsolete.sort((a, b) => Number(isCheckpointName(b)) - Number(isCheckpointName(a)))
  for (const name of obsolete) await disk.remove(`${dir}/${name}`)
  // Their space may be used next, so a power failure must not bring them back.
  if (obsolete.length > 0) await disk.syncDir(dir)
}

/** The size of the newest checkpoint's files, and of those that only older ones need. No file may change meanwhile. */
export async function measureCheckpoints(
  disk: Disk,
  dir: string,
): Promise<{ readonly newestBytes: number; readonly olderBytes: number }> {
  const sizes = { newestBytes: 0, olderBytes: 0 }
  const seen = new Set<string>()
  for (const [i, applied] of (await checkpointsIn(disk, dir)).toReversed().entries()) {
    const path = `${dir}/${checkpointName(applied)}`
    const files =
      (await readManifest(disk, path))?.files.filter(({ name }) => !seen.has(name)) ?? []
    for (const { name } of files) seen.add(name)
    const bytes = sizeOf(files) + (await readFile(disk, path, async (_, size) => size))
    sizes[i === 0 ? 'newestBytes' : 'olderBytes'] += bytes
  }
  return sizes
}

async function dataFilesOf(disk: Disk, path: string): Promise<readonly string[]> {
  return (await readManifest(disk, path))?.files.map(({ name }) => name) ?? []
}

function isOwnFile(name: string): boolean {
  const final = name.replace(/\.tmp$/, '')
  return isCheckpointName(final) || isDataFileName(final)
}

/** Commits operations in pages, keeping their order, and holds back the `metaKey` row. */
export class StoreLoader {
  private readonly store: StateStore
  private readonly signal: AbortSignal | undefined
  private page: StoreOp[] = []
  private pageBytes = 0
  private meta: StoreOp[] = []

  constructor(store: StateStore, signal?: AbortSignal) {
    this.store = store
    this.signal = signal
  }

  async addAll(ops: readonly StoreOp[]): Promise<void> {
    this.signal?.throwIfAborted()
    for (const op of ops) await this.add(op)
  }

  /** The result must be awaited before the next call. */
  add(op: StoreOp): Promise<void> | undefined {
    if (op.type !== 'deleteRange' && Buffer.compare(op.key, metaKey) === 0) {
      this.meta = [copyOf(op)]
      return undefined
    }
    const { page } = this
    // A commit deletes its ranges first.
    const wouldReorder = op.type === 'deleteRange' && page.at(-1)?.type !== 'deleteRange'
    const isFull = page.length >= rowsPerPage || this.pageBytes >= restoreCommitBytes
    if (page.length === 0 || !(isFull || wouldReorder)) {
      page.push(copyOf(op))
      this.pageBytes += encodedSizeOf(op)
      return undefined
    }
    this.page = [copyOf(op)]
    this.pageBytes = encodedSizeOf(op)
    return this.store.commit(page)
  }

  finish(): Promise<void> {
    return this.store.commit([...this.page, ...this.meta])
  }
}

/** A store may keep the arrays of a put, which must not keep a whole file in memory. */
function copyOf(op: StoreOp): StoreOp {
  if (op.type !== 'put') return op
  return { type: 'put', key: new Uint8Array(op.key), value: new Uint8Array(op.value) }
}
