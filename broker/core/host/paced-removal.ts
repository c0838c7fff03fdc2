// Frees the space of deleted log files in small steps. Deleting a file of 64 MiB at once can stall the disk's syncs for
// tens of milliseconds, especially if the file system discards the blocks.
//
// A file is opened, unlinked as usual, and then truncated in the background. So it is gone when `remove` resolves, and
// if the process ends, the operating system frees the rest. A disk that is short of space frees everything at once.
// Unlike a plain unlink, this also shortens the file for another program that still has it open.

import { type FileHandle, lstat, open, readdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { logletsRoot } from '../../../loglets/file/log-dir.ts'
import { watermarkBytes } from '../../../loglets/file/watermarks.ts'
import type { Clock, Disk } from '../../../loglets/ports/ports.ts'
import { sleepUnref } from '../../../loglets/ports/timers.ts'
import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import { fileLimit } from './file-limit.ts'

const stepBytes = 1 << 20
/** The pause after a step, as a multiple of its duration. */
const pauseFactor = 5
const pauseMsMax = 100
/** A file that has waited this long is freed at once, so that fast writers do not outrun the steps. */
const waitMsMax = 300_000

/** Files that wait to be freed, in all directories. Further ones are freed at once. */
const filesMax = (): number => Math.min(4096, fileLimit() / 8)
let openFiles = 0

/** `root` is the directory of `disk`. */
export function withPacedRemoval(disk: Disk, root: string, clock: Clock): Disk {
  // On Windows, a deleted file that is still open can prevent the removal of its directory.
  if (process.platform === 'win32') return disk
  const queue = new SerialQueue()

  const hasSpace = async (): Promise<boolean> => {
    const space = await disk.space?.()
    return space !== undefined && space.free > 4 * watermarkBytes(space.total)
  }

  const shrink = async (file: FileHandle, deletedAt: number): Promise<void> => {
    try {
      const { nlink, size } = await file.stat()
      // A hard link, as in a backup, keeps the content.
      if (nlink > 0) return
      for (let left = size - stepBytes; left > 0; left -= stepBytes) {
        if (clock.now() - deletedAt > waitMsMax || !(await hasSpace())) return
        const start = clock.now()
        await file.truncate(left)
        await sleepUnref(clock, Math.min(pauseMsMax, (clock.now() - start) * pauseFactor))
      }
    } finally {
      await release(file)
    }
  }

  const remove = async (path: string): Promise<void> => {
    const files: FileHandle[] = []
    try {
      if (path.startsWith(`${logletsRoot}/`)) {
        // What cannot be opened is deleted the usual way, which also reports a failing disk.
        await Promise.allSettled([openLargeFiles(join(root, path), files, hasSpace)])
      }
      await disk.remove(path)
      // Otherwise a power failure could bring back a file without its content.
      if (files.length > 0) await disk.syncDir(dirname(path))
    } catch (error) {
      await Promise.allSettled(files.map(release))
      throw error
    }
    const deletedAt = clock.now()
    // If a step fails, closing the file frees the rest.
    for (const file of files) void Promise.allSettled([queue.run(() => shrink(file, deletedAt))])
  }

  return { ...disk, remove }
}

async function openLargeFiles(
  path: string,
  files: FileHandle[],
  hasSpace: () => Promise<boolean>,
): Promise<void> {
  const stats = await lstat(path)
  if (stats.isDirectory()) {
    for (const name of await readdir(path)) await openLargeFiles(join(path, name), files, hasSpace)
  } else if (
    stats.isFile() &&
    stats.size > stepBytes &&
    openFiles < filesMax() &&
    (await hasSpace())
  ) {
    files.push(await open(path, 'r+'))
    openFiles++
  }
}

async function release(file: FileHandle): Promise<void> {
  try {
    await file.close()
  } finally {
    openFiles--
  }
}
