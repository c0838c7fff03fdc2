// Opens the state store in a data directory. LMDB is loaded only then.

import { existsSync } from 'node:fs'
import { constants, copyFile, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { LogDir } from '../../loglets/file/log-dir.ts'
import { nodeDisk } from '../../loglets/ports/node-disk.ts'
import { LogloomError } from '../../wire/errors.ts'
import { checkpointsDir } from '../cluster/cluster-node.ts'
import { localStatePosition } from '../core/engine/checkpoints/load-state.ts'
import type { DataDirectory } from '../core/host/data-directory.ts'
import { diskSpace } from '../core/host/disk-space.ts'
import { makeDirectory } from '../core/host/make-directory.ts'
import { History } from '../core/state/history/history.ts'
import type { StateStore } from '../core/state/store/store.ts'

/** Path of the state store in the data directory. It is created the first time the broker reaches the log. */
const storeDir = 'state/store'
const scratchDir = 'state/past'
const startBytesMin = 256 << 10

/** Whether a broker on this directory has ever reached its log. */
export function hasState({ path }: Pick<DataDirectory, 'path'>): boolean {
  return existsSync(`${path}/${storeDir}`)
}

export interface StoredState {
  readonly position: number
  /** Whether a broker has run on the copy of a data directory that has the given id. */
  readonly hasRunOnCopy: boolean
}

/** Creates no state store: see {@link hasState}. */
export async function inspectState(directory: LogDir, copyId?: string): Promise<StoredState> {
  const store = hasState(directory) ? await openStore(directory) : undefined
  try {
    return {
      position: await localStatePosition(store, { disk: directory.disk, checkpointsDir }),
      hasRunOnCopy:
        store !== undefined && copyId !== undefined && new History(store).hasCopy(copyId),
    }
  } finally {
    await store?.close()
  }
}

/** The position of {@link inspectState}. It opens a temporary copy, because opening a store writes to it. */
export async function peekStatePosition(path: string): Promise<number> {
  const [file, checkpoints] = [
    `${path}/${storeDir}/data.mdb`,
    { disk: nodeDisk(path), checkpointsDir },
  ]
  if (!existsSync(file)) return localStatePosition(undefined, checkpoints)
  const { openLmdbStore } = await import('../core/state/store/lmdb-store.ts')
  const copy = await mkdtemp(join(tmpdir(), 'logloom-state-'))
  let store: StateStore | undefined
  try {
    await copyFile(file, join(copy, 'data.mdb'), constants.COPYFILE_FICLONE)
    store = await openLmdbStore(copy)
    return await localStatePosition(store, checkpoints)
  } finally {
    await store?.close()
    await rm(copy, { recursive: true })
  }
}

export async function openStore({ path, io }: LogDir): Promise<StateStore> {
  const { openLmdbStore } = await import('../core/state/store/lmdb-store.ts')
  return openLmdbStore(makeStateDirectory(path, storeDir), work =>
    io.track('commit', storeDir, work),
  )
}

/** Opens an empty store that is deleted when it is closed. @throws STORAGE_FULL */
export async function openScratchStore(directory: LogDir, like: StateStore): Promise<StateStore> {
  const { path, space, watermark } = directory
  const [needed, free] = [like.file?.size().usedBytes ?? 0, (space?.free ?? Infinity) - watermark]
  if (needed > free) {
    const message =
      `a copy of the state needs ${needed} bytes, ` +
      `and ${path} has ${Math.max(0, free)} above its watermark`
    throw new LogloomError(
      'STORAGE_FULL',
      message,
      {},
      { hint: 'free up space in the data directory' },
    )
  }
  const { openLmdbStore } = await import('../core/state/store/lmdb-store.ts')
  await removeScratchStore(directory)
  const store = await openLmdbStore(makeStateDirectory(path, scratchDir))
  const close = store.close.bind(store)
  return Object.assign(store, { close: () => close().then(() => removeScratchStore(directory)) })
}

/** A crash may have left one. */
export function removeScratchStore({ path }: Pick<LogDir, 'path'>): Promise<void> {
  return rm(`${path}/${scratchDir}`, { recursive: true, force: true })
}

/** On a disk that an earlier release has filled, the store's preallocated space is all that a start can use. */
export async function shrinkStoreIfFull({ path }: DataDirectory): Promise<void> {
  const { free = Infinity } = diskSpace(path) ?? {}
  if (free >= startBytesMin || !existsSync(`${path}/${storeDir}/data.mdb`)) return
  const { shrinkLmdbStore } = await import('../core/state/store/lmdb-store.ts')
  await shrinkLmdbStore(`${path}/${storeDir}`)
}

/** Creates `state` on its own, because {@link makeDirectory} does not restrict access to parents. */
function makeStateDirectory(data: string, dir: string): string {
  makeDirectory(`${data}/state`)
  return makeDirectory(`${data}/${dir}`)
}
