// Makes files and directories durable, and hides where platforms differ in that.

import { close, closeSync, fdatasync, fsync, fsyncSync, open, openSync } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { promisify } from 'node:util'

/** On Windows, the call fails with EPERM (nodejs/node#3879), so directory entries are left to the file system. */
const canSyncDirectory = process.platform !== 'win32'

/** Makes the directory's entries durable. */
export async function syncDirectory(path: string): Promise<void> {
  if (!canSyncDirectory) return
  const fd = await promisify(open)(path, 'r')
  try {
    await promisify(fsync)(fd)
  } finally {
    await promisify(close)(fd)
  }
}

/** Like {@link syncDirectory}, but blocks the event loop. */
export function syncDirectoryBlocking(path: string): void {
  if (!canSyncDirectory) return
  const fd = openSync(path, 'r')
  try {
    fsyncSync(fd)
  } finally {
    closeSync(fd)
  }
}

/**
 * Makes the content and size of a writable file durable. The handles of Yarn's Plug'n'Play lack `sync` and `datasync`.
 * The caller must not close the file meanwhile.
 */
export function syncFile({ fd }: FileHandle): Promise<void> {
  return promisify(fdatasync)(fd)
}
