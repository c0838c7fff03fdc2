// A start is planned without the lock of its data directory, so that a rejected one leaves no trace. The plan is run
// only if the directory still has the same facts once it is locked.

import { isDeepStrictEqual } from 'node:util'
import { LogloomError } from '../../wire/errors.ts'
import {
  type DataDirectory,
  type OpenOptions,
  openDataDirectory,
} from '../core/host/data-directory.ts'
import { findLockConflict } from '../core/host/directory-lock.ts'
import type { DirectoryFacts } from './plan/facts.ts'
import { inspectDirectory } from './plan/inspect-directory.ts'
import type { PlannedStart } from './plan/plan-start.ts'

/** Another process has used the directory since it was inspected, so the start must be planned again. */
export class DirectoryChangedError extends LogloomError {
  constructor(path: string) {
    super('DATA_DIR_LOCKED', `another process has changed ${path} during this start`, { path })
  }
}

/** @throws DATA_DIR_LOCKED */
export async function requireUnlocked({ path }: DirectoryFacts): Promise<void> {
  const conflict = await findLockConflict(path)
  if (conflict !== undefined) throw conflict
}

/** @throws {DirectoryChangedError}, DATA_DIR_* */
export function openPlannedDirectory(
  { settings, directory }: PlannedStart,
  owner: OpenOptions,
  onLost: (error: Error) => void,
): Promise<DataDirectory> {
  const onLocked = async (): Promise<void> => {
    const found = await inspectDirectory(settings)
    if (!isDeepStrictEqual(found, directory)) throw new DirectoryChangedError(found.path)
  }
  return openDataDirectory(settings.data, { ...owner, onLocked, onLost })
}
