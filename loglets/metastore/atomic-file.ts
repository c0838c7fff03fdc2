// Replaces a small file atomically, so that a crash leaves either the old or the new content (architecture.md 4.3):
// temporary file, datasync, rename, directory sync. The caller serializes writers of one directory.

import type { Disk, DiskFile } from '../ports/ports.ts'

/** Makes the directory and its entry in the parent durable. */
export async function makeDir(disk: Disk, dir: string): Promise<void> {
  await disk.mkdir(dir)
  const parents = dir.split('/').slice(0, -1)
  for (let depth = parents.length; depth >= 0; depth--)
    await disk.syncDir(parents.slice(0, depth).join('/') || '.')
}

/**
 * Durable once resolved. After a rejection the file has either the old or the new content; the new content is durable
 * only after `syncDir`.
 */
export async function replaceFile(
  disk: Disk,
  dir: string,
  name: string,
  content: readonly Uint8Array[],
  temporarySuffix = '.new',
): Promise<void> {
  const path = `${dir}/${name}`
  const temporary = path + temporarySuffix
  await disk.remove(temporary)
  const file = await disk.open(temporary, { create: true })
  try {
    await file.write(content, 0)
    await file.datasync()
  } finally {
    await file.close()
  }
  await disk.rename(temporary, path)
  await disk.syncDir(dir)
}

/** The whole file; undefined if it does not exist. */
export async function readFile(disk: Disk, path: string): Promise<Uint8Array | undefined> {
  let file: DiskFile
  try {
    file = await disk.open(path)
  } catch (error) {
    // Only ENOENT proves that the file is absent: an unreadable file is not an empty metastore.
    if ((error as { code?: unknown }).code === 'ENOENT') return undefined
    throw error
  }
  try {
    return await file.read(0, await file.size())
  } finally {
    await file.close()
  }
}
