// Opens the log directories of a stopped broker for reading: writes stay in memory. The lock of the data directory
// covers them, because only its owner may use them.

import { dataDirId, LogDir } from '../../../loglets/file/log-dir.ts'
import { LogDirs } from '../../../loglets/file/log-dirs.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import { overlayDisk } from '../../../loglets/ports/overlay-disk.ts'
import type { DataDirectory } from './data-directory.ts'
import { checkPaths, type LogDirRecord, readRecords } from './log-dir-files.ts'
import { planLogDirs } from './log-dir-plan.ts'

/** `listed` defaults to the recorded paths. @throws LOG_LOST, DATA_DIR_FOREIGN if one of the `used` ids is missing */
export function inspectLogDirs(
  directory: DataDirectory,
  listed: readonly string[] | undefined,
  used: ReadonlySet<string>,
): LogDirs {
  const records = readRecords(directory.path)
  const recorded = records.filter(
    ({ id, lost }) => used.has(id) && id !== dataDirId && lost !== true,
  )
  const all = checkPaths(listed ?? recorded.map(({ path }) => path), directory.path)
  const paths = all.filter(path => path !== directory.path)
  const { found, missing } = planLogDirs({ directory, records, paths, lostIds: [], used })
  if (missing[0] !== undefined) throw missing[0].error
  const dirs = new LogDirs(readOnly({ id: dataDirId, path: directory.path }))
  for (const record of found) dirs.add(readOnly(record))
  return dirs
}

function readOnly({ id, path }: LogDirRecord): LogDir {
  return new LogDir({ id, path, disk: overlayDisk(nodeDisk(path)), clock: nodeClock })
}
