// The two files that tie log directories to a data directory, and the checks of their paths.
//
//   <log directory>/log-dir.json   its id and its owner
//   <data>/log-dirs.json           the ids in use and their last paths, which tells a missing mount from a new disk

import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, join, resolve, sep } from 'node:path'
import { LogloomError } from '../../../wire/errors.ts'
import { invalidConfig } from '../config/setting-value.ts'
import { readOptional, writeDurably } from './small-files.ts'

export interface LogDirIdentity {
  readonly id: string
  /** The id of the data directory, which its copies share. */
  readonly store: string
  /** Tells that data directory from its copies; see `DirectoryOrigin.fingerprint`. */
  readonly fingerprint: string
}

export interface LogDirRecord {
  readonly id: string
  readonly path: string
  readonly cordoned?: true
  /** An operator has declared it lost for good. */
  readonly lost?: true
}

const format = 1
export const identityName = 'log-dir.json'
const recordsName = 'log-dirs.json'
const logDirsMax = 64

/** Undefined if there is none. @throws DATA_DIR_FOREIGN */
export function readIdentity(path: string): LogDirIdentity | undefined {
  return readJson<LogDirIdentity>(join(path, identityName), ({ id, store, fingerprint }) =>
    [id, store, fingerprint].every(field => typeof field === 'string'),
  )
}

export function writeIdentity(path: string, { id, store, fingerprint }: LogDirIdentity): void {
  writeDurably(path, identityName, `${JSON.stringify({ format, id, store, fingerprint })}\n`)
}

/** @throws DATA_DIR_FOREIGN */
export function readRecords(data: string): readonly LogDirRecord[] {
  const found = readJson<{ dirs: LogDirRecord[] }>(
    join(data, recordsName),
    ({ dirs }) =>
      Array.isArray(dirs) &&
      dirs.every(dir => typeof dir?.id === 'string' && typeof dir.path === 'string'),
  )
  return found?.dirs ?? []
}

export function writeRecords(data: string, dirs: readonly LogDirRecord[]): void {
  writeDurably(data, recordsName, `${JSON.stringify({ format, dirs })}\n`)
}

function readJson<T>(file: string, isValid: (value: Partial<T>) => boolean): T | undefined {
  const text = readOptional(file)
  if (text === undefined) return undefined
  let cause: unknown
  try {
    const value = JSON.parse(text) as T & { readonly format: unknown }
    if (value.format === format && isValid(value)) return value
  } catch (error) {
    cause = error
  }
  throw new LogloomError(
    'DATA_DIR_FOREIGN',
    `${file} is corrupt or from a newer version`,
    { path: file },
    { cause, hint: 'restore it from a backup' },
  )
}

/** The absolute path with symbolic links resolved, as far as it exists. */
export function realPathOf(path: string): string {
  const absolute = resolve(path)
  if (existsSync(absolute)) return realpathSync(absolute)
  return join(realPathOf(dirname(absolute)), basename(absolute))
}

/**
 * The absolute paths of a `logDirs` setting; the data directory is spelled as in `data`.
 * @throws INVALID_CONFIG for duplicates and nested directories
 */
export function checkPaths(listed: readonly string[], data: string): readonly string[] {
  const invalid = (problem: string, hint: string): LogloomError =>
    invalidConfig(`logDirs: ${problem}`, 'logDirs', hint)
  if (listed.length > logDirsMax)
    throw invalid(`${listed.length} directories, the limit is ${logDirsMax}`, 'list one per disk')
  if (listed.includes('')) throw invalid('a path is empty', 'remove it')
  const realData = realPathOf(data)
  const dirs = listed.map(path => ({ path: resolve(path), real: realPathOf(path) }))
  const isWithin = (path: string, parent: string): boolean =>
    join(path, sep).startsWith(join(parent, sep))
  for (const dir of dirs) {
    for (const other of dirs) {
      if (other === dir) continue
      if (other.real === dir.real)
        throw invalid(`${dir.path} and ${other.path} are the same directory`, 'list it once')
      if (dir.real !== realData && other.real !== realData && isWithin(dir.real, other.real))
        throw invalid(`${dir.path} is inside ${other.path}`, 'use separate directories')
    }
    const isInStorage = (path: string, parent: string): boolean =>
      ['loglets', 'metastore', 'state'].some(name => isWithin(path, join(parent, name)))
    if (isInStorage(dir.real, realData) || isInStorage(realData, dir.real))
      throw invalid(`${dir.path} overlaps the files of ${data}`, 'use separate directories')
  }
  return dirs.map(({ path, real }) => (real === realData ? data : path))
}
