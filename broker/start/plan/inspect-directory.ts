// Reads what a data directory contains. It creates nothing and takes no lock, so a broker may be running on it.

import { existsSync } from 'node:fs'
import { IoMonitor } from '../../../loglets/file/io-monitor.ts'
import { logletsRoot } from '../../../loglets/file/log-dir.ts'
import { peekFileMetaStore } from '../../../loglets/metastore/file.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import { seenBackendMetaStore, storedBirth } from '../../cluster/metastore-kind.ts'
import type { Settings } from '../../core/config/settings.ts'
import { readOwner } from '../../core/host/data-directory.ts'
import { DirectoryOrigin } from '../../core/host/directory-origin.ts'
import { readRecords } from '../../core/host/log-dir-files.ts'
import { absolutePath, unwritable } from '../../core/host/make-directory.ts'
import { isCreatedHere, readFormerBucket } from '../log-provenance.ts'
import { hasState } from '../open-store.ts'
import { compareSecretFiles } from '../secret-files.ts'
import { type DirectoryFacts, decodeContent } from './facts.ts'

/** @throws DATA_DIR_NEWER, DATA_DIR_FOREIGN, DATA_DIR_UNWRITABLE, {MetaStoreCorruptError}, {ChainInvalidError} */
export async function inspectDirectory(settings: Settings): Promise<DirectoryFacts> {
  const path = absolutePath(settings.data)
  const files = readSmallFiles(path, settings)
  if (files.owner === undefined) {
    const unused = { notes: [], loglets: [], birth: undefined, seen: undefined }
    return { ...files, ...unused, content: { kind: 'empty' } }
  }
  // The monitor adds the path to errors.
  const { disk } = new IoMonitor(nodeDisk(path), path, nodeClock)
  const [{ value, notes }, birth, seen] = await Promise.all([
    peekFileMetaStore({ disk, dir: 'metastore' }),
    storedBirth(disk),
    seenBackendMetaStore(disk),
  ])
  const mayHaveOrphans = (value ?? birth) === undefined && (await disk.exists(logletsRoot))
  const loglets = mayHaveOrphans ? await disk.list(logletsRoot) : []
  return { ...files, content: decodeContent(value), notes, loglets, birth, seen }
}

function readSmallFiles(
  path: string,
  settings: Settings,
): Omit<DirectoryFacts, 'content' | 'notes' | 'loglets' | 'birth' | 'seen'> {
  try {
    const namesBucket = (settings.storage || settings.fromStorage) !== ''
    return {
      path,
      owner: readOwner(path),
      hasState: hasState({ path }),
      isCopy: new DirectoryOrigin(path).isCopy,
      formerBucket: readFormerBucket(path)?.location,
      isCreatedHere: isCreatedHere(path),
      lostLogDirs: readRecords(path).flatMap(({ id, lost }) => (lost ? id : [])),
      secrets: namesBucket ? compareSecretFiles(settings, path) : [],
    }
  } catch (error) {
    throw unwritable(path, `cannot ${existsSync(path) ? 'use' : 'create'} ${path}`, error)
  }
}
