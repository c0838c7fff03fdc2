// Saves and restores the contents of a data directory.

import { createHash } from 'node:crypto'
import {
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { reserveName } from '../../../../loglets/file/log-dir.ts'

type Entry =
  | { readonly kind: 'directory' }
  /** `bytes` lacks the zeros at the end of a preallocated file. */
  | { readonly kind: 'file'; readonly bytes: Buffer; readonly size: number }
  | { readonly kind: 'link'; readonly target: string }

/** The entries by relative path, parents first. It is empty for a directory that does not exist. */
export type DirectoryImage = ReadonlyMap<string, Entry>

const zeros = Buffer.alloc(4096)

function listPaths(data: string): readonly string[] {
  return existsSync(data)
    ? ['', ...readdirSync(data, { recursive: true, encoding: 'utf8' }).sort()]
    : []
}

/** A system call of a suspended broker can still complete, so it reads until nothing has changed meanwhile. */
export function saveImage(data: string): DirectoryImage {
  for (;;) {
    try {
      const before = listModifications(data).join()
      const image = readImage(data)
      if (listModifications(data).join() === before) return image
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    }
  }
}

/** A hard link next to the directory keeps the inode of `ORIGIN`, so that a restored image is not taken for a copy. */
function readImage(data: string): DirectoryImage {
  const image = new Map<string, Entry>()
  for (const name of listPaths(data)) {
    const path = join(data, name)
    const stats = statSync(path)
    if (stats.isDirectory()) image.set(name, { kind: 'directory' })
    else if (name === 'ORIGIN') {
      const target = `${data}.origin-${stats.ino}`
      if (!existsSync(target)) linkSync(path, target)
      image.set(name, { kind: 'link', target })
    } else if (stats.isFile()) {
      const bytes = name.startsWith(reserveName) ? Buffer.alloc(0) : trimZeros(readFileSync(path))
      image.set(name, { kind: 'file', bytes, size: stats.size })
    }
  }
  return image
}

export function restoreImage(data: string, image: DirectoryImage): void {
  rmSync(data, { recursive: true, force: true })
  for (const [name, entry] of image) {
    const path = join(data, name)
    if (entry.kind === 'directory') mkdirSync(path)
    else if (entry.kind === 'link') linkSync(entry.target, path)
    else {
      writeFileSync(path, entry.bytes, { mode: 0o600 })
      truncateSync(path, entry.size)
    }
  }
}

/** Images with equal contents have equal digests. */
export function digestImage(image: DirectoryImage): string {
  const hash = createHash('sha1')
  for (const [name, entry] of image) {
    hash.update(name).update(entry.kind === 'file' ? entry.bytes : '')
  }
  return hash.digest('hex')
}

/** The result changes with each write, even with a file that is created and deleted again. */
export function listModifications(data: string): readonly string[] {
  return listPaths(data).map(name => {
    const { size, ctimeNs } = statSync(join(data, name), { bigint: true })
    return `${name} ${size} ${ctimeNs}`
  })
}

function trimZeros(bytes: Buffer): Buffer {
  let end = bytes.length
  while (end >= zeros.length && zeros.equals(bytes.subarray(end - zeros.length, end))) {
    end -= zeros.length
  }
  return Buffer.from(bytes.subarray(0, end))
}
