// The data directory: `VERSION LOCK cluster.json metastore/ loglets/ state/ key-index/`. directory-lock.ts ensures that
// only one broker uses it at a time. `VERSION` holds the finalized feature level of the stored data, or 1 for levels up
// to 11, so that an older release rejects the directory before changing anything.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { LogloomError } from '../../../wire/errors.ts'
import {
  type ClusterFile,
  checkMembership,
  formatClusterFile,
  type Membership,
  newClusterFile,
  noCluster,
  parseClusterFile,
  readOnlyOwner,
} from './cluster-file.ts'
import { DirectoryOrigin } from './directory-origin.ts'
import { lockFullDirectory } from './emergency-space.ts'
import { makeDirectory, unwritable } from './make-directory.ts'
import { featureLevel, firstFeatureLevel } from './release-level.ts'
import { readOptional, writeDurably } from './small-files.ts'

export interface DataDirectory {
  /** Absolute. */
  readonly path: string
  readonly nodeId: string
  /** Unique id of this directory; a new directory of the same node has a different one. */
  readonly store: string
  /** Undefined for a standalone broker. */
  readonly clusterId: string | undefined
  /** The bucket that had the log when the directory was opened, if it is only a cache. */
  readonly storage?: string | undefined
  readonly origin: DirectoryOrigin
  /** The feature level in `VERSION`. */
  readonly level: () => number
  /** Raises the feature level in `VERSION`, durably. A lower level is ignored. @throws DATA_DIR_NEWER */
  readonly raiseLevel: (level: number) => void
  /** Durably assigns the directory to a cluster node. Idempotent. */
  joinCluster(membership: Membership): void
  /** Releases the lock, so that another broker can use the directory. Idempotent. */
  release(): void
}

export interface OpenOptions {
  /** The required owner of the directory. Without it, a directory of any owner is opened, for inspection. */
  readonly membership?: Membership
  /** The owner of a new directory, if `membership` is absent. */
  readonly initialOwner?: Membership
  /** Called once the directory is locked, and before anything else is written. It throws to abort. */
  readonly onLocked?: () => Promise<void>
  /** Called if another process takes over the directory. Nothing may be written after that. */
  readonly onLost?: (error: Error) => void
}

/** Opens or creates, and locks. @throws DATA_DIR_UNWRITABLE, DATA_DIR_LOCKED, DATA_DIR_NEWER, DATA_DIR_FOREIGN */
export async function openDataDirectory(
  directory: string,
  { membership, initialOwner = membership, onLocked, onLost = () => {} }: OpenOptions = {},
): Promise<DataDirectory> {
  const path = makeDirectory(directory)
  let release: () => void
  try {
    release = await lockFullDirectory(path, () =>
      onLost(
        new LogloomError('DATA_DIR_LOCKED', `${path} was taken over by another process`, { path }),
      ),
    )
  } catch (error) {
    throw unwritable(path, `cannot write to ${path}`, error)
  }
  try {
    await onLocked?.()
    let level = readLevel(path)
    const raiseLevel = (to: number): void => {
      if (to <= level) return
      checkLevel(path, String(to))
      writeDurably(path, 'VERSION', `${to}\n`)
      level = to
    }
    const found = loadClusterFile(path, membership, initialOwner)
    const joinCluster = ({ clusterId, nodeId = found.nodeId, storage }: Membership): void =>
      writeDurably(
        path,
        'cluster.json',
        formatClusterFile({ clusterId, nodeId, store: found.store, storage }),
      )
    const origin = new DirectoryOrigin(path)
    return { path, ...found, origin, level: () => level, raiseLevel, joinCluster, release }
  } catch (error) {
    release()
    throw unwritable(path, `cannot use ${path}`, error)
  }
}

function readLevel(path: string): number {
  const file = join(path, 'VERSION')
  const text = readOptional(file)
  if (text === undefined) {
    writeDurably(path, 'VERSION', `${firstFeatureLevel}\n`)
    return firstFeatureLevel
  }
  return checkLevel(path, text.trim())
}

/** @throws DATA_DIR_NEWER */
function checkLevel(path: string, text: string): number {
  const version = Number(text)
  if (!Number.isInteger(version) || version < firstFeatureLevel || version > featureLevel)
    throw new LogloomError(
      'DATA_DIR_NEWER',
      `${path} has feature level ${text}, but this version supports up to ${featureLevel}`,
      { limit: featureLevel, actual: text },
    )
  return version
}

/** Writes nothing, and returns undefined for an unused directory. @throws DATA_DIR_NEWER, DATA_DIR_FOREIGN */
export function readOwner(path: string): ClusterFile | undefined {
  const level = readOptional(join(path, 'VERSION'))
  if (level !== undefined) checkLevel(path, level.trim())
  return readClusterFile(path, true)
}

function loadClusterFile(
  path: string,
  membership: Membership | undefined,
  initialOwner: Membership | undefined,
): ClusterFile {
  const found = readClusterFile(path, initialOwner !== undefined)
  if (found !== undefined) {
    if (membership !== undefined) checkMembership(path, found, membership)
    return found
  }
  const created = newClusterFile(initialOwner ?? noCluster)
  writeDurably(path, 'cluster.json', formatClusterFile(created))
  return created
}

function readClusterFile(path: string, mayReuse: boolean): ClusterFile | undefined {
  const text = readOptional(join(path, 'cluster.json'))
  const found = text === undefined ? undefined : parseClusterFile(path, text)
  const content = ['metastore', 'loglets', 'state'].filter(name => existsSync(join(path, name)))
  if (found === undefined && content.length > 0) {
    throw new LogloomError(
      'DATA_DIR_FOREIGN',
      `${path} has ${content.join(', ')} but no cluster.json, so its owner is unknown`,
      { path },
      { hint: 'restore cluster.json from a backup' },
    )
  }
  // A start that never reached its bucket leaves an empty cache, which the next broker may use in any mode.
  const isCache = found?.storage !== undefined || found?.clusterId === readOnlyOwner.clusterId
  return mayReuse && isCache && content.length === 0 ? undefined : found
}
