// The files of the key index: written once, and never synced, because each byte has a CRC and can be rebuilt.

import type { Disk, DiskFile } from '../../../../loglets/ports/ports.ts'
import { rangeReadsMax } from '../../../../loglets/ports/read-ranges.ts'
import { WeightedSemaphore } from '../../../../wire/async/weighted-semaphore.ts'
import { joinBytes } from '../../../../wire/bytes/join-bytes.ts'

export interface RunFiles {
  /** The names in a directory, which need not exist. The root is `''`. */
  list(directory: string): Promise<readonly string[]>
  /** A negative position counts from the end. The result has its own buffer, and is short if the file is. */
  read(path: string, at: number, length: number): Promise<Uint8Array>
  /** A chunk need only be valid until the next one is requested. */
  write(path: string, chunks: AsyncIterable<Uint8Array>): Promise<void>
  /** Removes a file or a directory, if it exists. */
  remove(path: string): Promise<void>
  close(): Promise<void>
}

const idleFilesMax = 32

export function diskFiles(disk: Disk, root: string): RunFiles {
  const reads = new WeightedSemaphore(rangeReadsMax)
  /** Oldest first. A read takes its file out, so none is closed while it is in use. */
  let idle: { readonly path: string; readonly file: DiskFile }[] = []
  const resolve = (path: string): string => (path === '' ? root : `${root}/${path}`)
  const read: RunFiles['read'] = async (path, at, length) => {
    const index = idle.findLastIndex(each => each.path === path)
    const file =
      (index < 0 ? undefined : idle.splice(index, 1)[0]?.file) ?? (await disk.open(resolve(path)))
    try {
      return await file.read(at < 0 ? Math.max(0, (await file.size()) + at) : at, length)
    } finally {
      if (idle.push({ path, file }) > idleFilesMax) await idle.shift()?.file.close()
    }
  }
  /** Waits for the reads in flight. An open file would keep its bytes on the disk. */
  const closeBelow = (prefix: string): Promise<void> =>
    reads.run(rangeReadsMax, async () => {
      const closing = idle.filter(({ path }) => path.startsWith(prefix))
      idle = idle.filter(each => !closing.includes(each))
      await Promise.all(closing.map(({ file }) => file.close()))
    })
  return {
    list: async path => ((await disk.exists(resolve(path))) ? disk.list(resolve(path)) : []),
    read: (...range) => reads.run(1, () => read(...range)),
    write: async (path, chunks) => {
      await disk.mkdir(resolve(path.slice(0, path.lastIndexOf('/'))))
      const file = await disk.open(resolve(path), { create: true })
      try {
        let at = 0
        for await (const chunk of chunks) {
          await file.write([chunk], at)
          at += chunk.length
        }
      } finally {
        await file.close()
      }
    },
    remove: async path => {
      try {
        await disk.remove(resolve(path))
      } finally {
        await closeBelow(path)
      }
    },
    close: () => closeBelow(''),
  }
}

/** For a broker without a data directory. It never has files from an earlier start, so it lists none. */
export function memoryFiles(): RunFiles {
  const files = new Map<string, Uint8Array>()
  return {
    list: async () => [],
    close: async () => {},
    read: async (path, at, length) =>
      new Uint8Array(files.get(path)?.subarray(at).subarray(0, length) ?? []),
    write: async (path, chunks) => {
      const copies: Uint8Array[] = []
      for await (const chunk of chunks) copies.push(new Uint8Array(chunk))
      files.set(path, joinBytes(copies))
    },
    remove: async path => {
      if (files.delete(path)) return
      for (const name of files.keys()) if (name.startsWith(`${path}/`)) files.delete(name)
    },
  }
}
