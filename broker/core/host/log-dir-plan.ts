// Decides what the `logDirs` and `lostLogDirs` settings mean for the directories on disk. Changes nothing.
//
//   at a listed path          a directory is recorded there    none is
//   this broker's identity    opened, under its own id         opened: the disk was mounted elsewhere before
//   no identity               missing: never initialized       initialized
//   anything else             missing                          error
//
// A recorded directory that is not listed is missing too while the log uses it, and is forgotten otherwise.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { dataDirId, logletsRoot } from '../../../loglets/file/log-dir.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { invalidConfig } from '../config/setting-value.ts'
import type { DataDirectory } from './data-directory.ts'
import { DirectoryOrigin } from './directory-origin.ts'
import { identityName, type LogDirRecord, readIdentity } from './log-dir-files.ts'
import { unwritable } from './make-directory.ts'

export interface LogDirPlan {
  /** This broker's directories, at their current paths. */
  readonly found: readonly LogDirRecord[]
  /** Paths to initialize. */
  readonly fresh: readonly string[]
  readonly missing: readonly { readonly record: LogDirRecord; readonly error: LogloomError }[]
  readonly lost: readonly LogDirRecord[]
}

export interface PlanInput {
  readonly directory: Pick<DataDirectory, 'store' | 'origin'>
  readonly records: readonly LogDirRecord[]
  /** Absolute, and without the data directory. */
  readonly paths: readonly string[]
  readonly lostIds: readonly string[]
  /** The ids of the directories that hold part of the log. */
  readonly used: ReadonlySet<string>
}

/** @throws INVALID_CONFIG, DATA_DIR_FOREIGN, DATA_DIR_UNWRITABLE */
export function planLogDirs({ directory, records, paths, lostIds, used }: PlanInput): LogDirPlan {
  // The log may refer to a directory without a record, if the data directory was restored in part.
  const unrecorded = [...used].filter(id => !records.some(record => record.id === id))
  const known = [...records, ...unrecorded.map((id): LogDirRecord => ({ id, path: '(unknown)' }))]
    .filter(({ id }) => id !== dataDirId)
    .map(record => (lostIds.includes(record.id) ? { ...record, lost: true as const } : record))
  for (const id of lostIds)
    if (!known.some(record => record.id === id))
      throw invalidConfig(
        `lostLogDirs: there is no log directory with the id ${id}`,
        'lostLogDirs',
        'use the id from the error that reports the directory as missing, not its path',
      )
  const found: LogDirRecord[] = []
  const others = new Map<string, LogloomError | undefined>()
  for (const path of paths) {
    const id = identify(path, directory)
    if (typeof id === 'string') found.push(recordAt(path, id, known, found))
    else others.set(path, id)
  }
  const missing = known
    .filter(({ id, lost }) => lost !== true && !found.some(record => record.id === id))
    .filter(({ id, path }) => others.has(path) || used.has(id))
    .map(record => ({ record, error: others.get(record.path) ?? missingError(record, others) }))
  for (const { record } of missing) others.delete(record.path)
  for (const error of others.values()) if (error !== undefined) throw error
  return { found, fresh: [...others.keys()], missing, lost: known.filter(({ lost }) => lost) }
}

/** The id of this broker's directory, undefined for one that may be initialized, or why the path cannot be used. */
function identify(
  path: string,
  { store, origin }: PlanInput['directory'],
): string | undefined | LogloomError {
  const foreign = (problem: string, hint: string): LogloomError =>
    new LogloomError('DATA_DIR_FOREIGN', `the log directory ${path} ${problem}`, { path }, { hint })
  const otherDisk = 'mount the right disk there, or use an empty directory'
  try {
    const identity = readIdentity(path)
    if (identity === undefined) {
      const content = [logletsRoot, 'cluster.json'].find(name => existsSync(join(path, name)))
      return content && foreign(`has ${content} but no ${identityName}`, otherDisk)
    }
    if (identity.store !== store) return foreign('belongs to another broker', otherDisk)
    // A copy of the data directory may use copies of the log directories, but not the original's.
    const isOwner = identity.fingerprint === origin.fingerprint || origin.isTakeoverPending
    if (isOwner || new DirectoryOrigin(path).isCopy) return identity.id
    return foreign(
      'belongs to another copy of this data directory',
      'copy the log directories too and list the copies; ' +
        'if this data directory replaces the other, run `logloom log takeover --data DIR` first',
    )
  } catch (error) {
    return unwritable(path, `cannot read the log directory ${path}`, error) as LogloomError
  }
}

function recordAt(
  path: string,
  id: string,
  known: readonly LogDirRecord[],
  found: readonly LogDirRecord[],
): LogDirRecord {
  const twin = found.find(record => record.id === id)
  if (twin !== undefined)
    throw invalidConfig(
      `logDirs: ${path} and ${twin.path} are copies of one log directory, ${id}`,
      'logDirs',
      'list only the current one',
    )
  const record = known.find(record => record.id === id)
  if (record?.lost === true)
    throw invalidConfig(
      `logDirs: ${path} is the log directory ${id}, which is declared lost`,
      'logDirs',
      'remove it from logDirs, or empty it to use the disk again',
    )
  return { ...record, id, path }
}

function missingError(
  { id, path }: LogDirRecord,
  listed: ReadonlyMap<string, unknown>,
): LogloomError {
  const [problem, remedy] = listed.has(path)
    ? [existsSync(path) ? `has no ${identityName}` : 'does not exist', 'mount its disk']
    : [
        'holds part of the log, but is not in logDirs',
        'list it, and drain it with `logloom log move --from-dir` before you remove it',
      ]
  // A path that is still listed becomes a new log directory, on whichever disk is beneath it.
  const replace = listed.has(path) ? 'mount a new one or remove the path from logDirs, and ' : ''
  return new LogloomError(
    'LOG_LOST',
    `the log directory ${path} ${problem}`,
    { path, id },
    { hint: `${remedy}; if it is lost for good, ${replace}start with --lost-log-dirs ${id}` },
  )
}
