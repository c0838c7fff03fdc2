// Lists the snapshots in a directory. Checks each file's first and last chunk, or all of it with `verify`.

import { lstat, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { LogloomError } from '../../../wire/errors.ts'
import { checkArchive, readSummary } from '../../core/snapshot/check-archive.ts'
import { archiveSuffix, partialSuffix } from '../../core/snapshot/format.ts'

export interface ListedSnapshot {
  readonly name: string
  readonly fileBytes: number
  /**
   * `ok`: the header and footer are valid. `verified`: the whole file is valid. `unfinished`: still being written, or
   * abandoned.
   */
  readonly state: 'ok' | 'verified' | 'corrupt' | 'unfinished'
  /** Why it is corrupt. */
  readonly detail?: string
  /** Creation time in ms, by the clock of the machine that created it. */
  readonly takenAt?: number
  readonly position?: number
  readonly topics?: number
  readonly records?: number
  readonly groups?: number
  readonly sha256?: string
}

/** Maximum number of snapshots in a directory. */
const filesMax = 10_000

/** Lists regular files only (no symlinks), sorted by name. @throws INVALID_REQUEST */
export async function listSnapshots(
  directory: string,
  { verify }: { readonly verify: boolean },
): Promise<readonly ListedSnapshot[]> {
  const names = await readdir(directory).catch((error: Error) => {
    throw new LogloomError(
      'INVALID_REQUEST',
      `cannot list ${directory}: ${error.message}`,
      { path: directory },
      { cause: error, hint: 'specify a directory that contains snapshots' },
    )
  })
  const candidates = names.filter(name => name.endsWith(archiveSuffix) || isPartial(name)).sort()
  if (candidates.length > filesMax)
    throw new LogloomError(
      'LIMIT_EXCEEDED',
      `${directory} has ${candidates.length} snapshots, the limit is ${filesMax} (filesMax)`,
      { limit: filesMax, actual: candidates.length },
    )
  const found: ListedSnapshot[] = []
  for (const name of candidates) {
    const path = join(directory, name)
    const stat = await lstat(path).catch(() => undefined)
    if (stat?.isFile() !== true) continue
    if (isPartial(name)) found.push({ name, fileBytes: stat.size, state: 'unfinished' })
    else found.push(await inspect(path, name, stat.size, verify))
  }
  return found
}

async function inspect(
  path: string,
  name: string,
  fileBytes: number,
  verify: boolean,
): Promise<ListedSnapshot> {
  try {
    const { head, sha256, totals } = verify ? await checkArchive(path) : await readSummary(path)
    const { takenAt, position } = head
    const { groups, records, shareGroups, topics } = totals
    const summary = { takenAt, position, topics, records, groups: groups + shareGroups, sha256 }
    return { name, fileBytes, state: verify ? 'verified' : 'ok', ...summary }
  } catch (error) {
    return { name, fileBytes, state: 'corrupt', detail: (error as Error).message }
  }
}

function isPartial(name: string): boolean {
  return name.startsWith('.') && name.endsWith(partialSuffix)
}
