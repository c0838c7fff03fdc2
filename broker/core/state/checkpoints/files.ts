// File names in the checkpoint directory, and the one way in which a file gets there.
//
//   <applied, 16 digits>.ckpt    a checkpoint: the whole state (format 1), or a manifest (format 2)
//   <hash, 32 hex digits>.data   an immutable data file that manifests refer to
//   <either name>.tmp            a file that is being written

import type { Disk, DiskFile } from '../../../../loglets/ports/ports.ts'

/** "LLCP", the first bytes of a `.ckpt` file. The format follows as a u32. */
export const checkpointMagic = 0x4c4c4350
/** Bytes read and checksummed per event loop iteration. */
export const chunkBytes = 256 << 10

export function checkpointName(applied: number): string {
  return `${String(applied).padStart(16, '0')}.ckpt`
}

export function isCheckpointName(name: string): boolean {
  return /^\d{16}\.ckpt$/.test(name)
}

export function isDataFileName(name: unknown): name is string {
  return typeof name === 'string' && /^[0-9a-f]{32}\.data$/.test(name)
}

export async function namesIn(disk: Disk, dir: string): Promise<readonly string[]> {
  return (await disk.exists(dir)) ? disk.list(dir) : []
}

/** Applied positions of the checkpoints in a directory, oldest first. The files are not verified. */
export async function checkpointsIn(disk: Disk, dir: string): Promise<readonly number[]> {
  const names = (await namesIn(disk, dir)).filter(isCheckpointName)
  return names.map(name => Number(name.slice(0, 16)))
}

/**
 * Writes a file under a temporary name, syncs it, has `verify` read it back, and renames it. The caller must sync the
 * directory.
 * @returns the file size
 */
export async function writeVerified(
  disk: Disk,
  path: string,
  chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  verify: (temporary: string) => Promise<boolean>,
): Promise<number> {
  const temporary = `${path}.tmp`
  let size = 0
  await disk.remove(temporary)
  try {
    const file = await disk.open(temporary, { create: true })
    try {
      for await (const chunk of chunks) {
        await file.write([chunk], size)
        size += chunk.length
      }
      await file.datasync()
    } finally {
      await file.close()
    }
    if (!(await verify(temporary))) throw new Error(`${path} failed verification after writing`)
    await disk.rename(temporary, path)
    return size
  } catch (error) {
    await disk.remove(temporary)
    throw error
  }
}

/** Opens a file for `read`, and closes it afterwards. */
export async function readFile<T>(
  disk: Disk,
  path: string,
  read: (file: DiskFile, size: number) => Promise<T>,
): Promise<T> {
  const file = await disk.open(path)
  try {
    return await read(file, await file.size())
  } finally {
    await file.close()
  }
}

/** Undefined if `read` finds a missing file or a bad sector. Callers treat both like a wrong checksum. */
export function ifReadable<T>(read: Promise<T>): Promise<T | undefined> {
  return read.catch((error: unknown) => {
    const { code } = error as { readonly code?: unknown }
    if (code === 'ENOENT' || code === 'EIO') return undefined
    throw error
  })
}
