// Creates a directory and its parents durably. Node's recursive mkdir loops forever, ignoring signals, if the system
// returns ENOENT inside an existing directory, as /proc does.

import { existsSync, mkdirSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { isIoError } from '../../../loglets/file/io-monitor.ts'
import { isNoSpace } from '../../../loglets/file/segment-create.ts'
import { syncDirectoryBlocking } from '../../../loglets/ports/node-sync.ts'
import { LogloomError } from '../../../wire/errors.ts'

/** The group may read the records, for backups; other users may not. The umask may restrict this further. */
const newMode = 0o750

/**
 * Returns the absolute path of the directory. An existing one keeps its mode, and new parents get the usual mode.
 * @throws DATA_DIR_UNWRITABLE
 */
export function makeDirectory(directory: string): string {
  const path = absolutePath(directory)
  try {
    const missing: string[] = []
    for (let at = path; !existsSync(at) && at !== dirname(at); at = dirname(at)) missing.push(at)
    for (const each of missing.reverse()) makeOne(each, each === path ? newMode : undefined)
    return path
  } catch (error) {
    throw unwritable(path, `cannot create ${path}`, error)
  }
}

/** Wraps a file system error as DATA_DIR_UNWRITABLE. Protocol errors pass through. */
export function unwritable(path: string, problem: string, cause: unknown, hint?: string): Error {
  if (cause instanceof LogloomError) return cause
  const message = `${problem}: ${(cause as Error).message}`
  const remedy = isNoSpace(cause)
    ? `free up disk space for ${path}, then start again`
    : isIoError(cause) && cause.code !== 'EROFS'
      ? `check the disk of ${path}`
      : hint
  return new LogloomError(
    'DATA_DIR_UNWRITABLE',
    message,
    { path },
    { cause, ...(remedy && { hint: remedy }) },
  )
}

/** @throws DATA_DIR_UNWRITABLE */
export function absolutePath(directory: string): string {
  try {
    return resolve(directory)
  } catch (error) {
    const hint = 'change to an existing directory, or pass an absolute path to --data'
    const problem = `${directory} is relative to a deleted working directory`
    throw unwritable(directory, problem, error, hint)
  }
}

function makeOne(path: string, mode: number | undefined): void {
  try {
    mkdirSync(path, { mode })
  } catch (error) {
    // Another process may have created it first.
    if ((error as { code?: string }).code !== 'EEXIST') throw error
  }
  // Sync the parent: the contents are durable only once the directory entry is.
  syncDirectoryIfReadable(dirname(path))
}

/** Makes the directory's entries durable. An unreadable directory is left to the file system. */
export function syncDirectoryIfReadable(path: string): void {
  try {
    syncDirectoryBlocking(path)
  } catch (error) {
    const { code, syscall } = error as NodeJS.ErrnoException
    if (code !== 'EACCES' || syscall !== 'open') throw error
  }
}
