// A size-bounded LRU cache of objects in a local directory. Files may vanish or become corrupt at any time, which
// results in a cache miss.
//
//   DIR/KEY.LENGTH   KEY is URL-encoded; the name ends in .part while the file is being written
//
//   CRC-32 of each 64 KiB of the object (uint32, native byte order) | the object
//
// Several processes may share the directory. Each accounts only for the files that it knows about.

import { crc32 } from '../../wire/bytes/crc32.ts'
import { evictOldest } from '../../wire/lru.ts'
import type { Clock, Disk, DiskFile } from '../ports/ports.ts'
import type { ByteRange } from './block-store.ts'

export interface CachedFilesOptions {
  readonly disk: Disk
  readonly dir: string
  readonly bytesMax: number
  readonly clock: Clock
  /** Called when files cannot be written, at most once a minute. */
  readonly onError?: (error: Error) => void
}

interface CachedFile {
  readonly path: string
  /** Size of the object. */
  readonly length: number
  /** Loaded on first use. */
  checksums?: Uint32Array
}

const chunkBytes = 64 << 10
/** The allocation unit of typical file systems. */
const diskBlockBytes = 4096
/** Limit on the number of files, regardless of their size. */
const filesMax = 50_000
/** File systems allow 255 bytes. */
const nameLengthMax = 240
const partSuffix = '.part'
/** After a failure, writes are suspended for this long. */
const pauseMs = 60_000
/** After a disk-full error, the cache is limited to half its size for this long. */
const reducedMs = 3_600_000

export class CachedFiles {
  private readonly options: CachedFilesOptions
  /** In LRU order, oldest first. */
  private readonly files = new Map<string, CachedFile>()
  private opened: Promise<void> | undefined
  private bytes = 0
  private pausedUntil = Number.NEGATIVE_INFINITY
  /** The temporary limit after a disk-full error. */
  private reduced = { bytesMax: 0, until: Number.NEGATIVE_INFINITY }

  constructor(options: CachedFilesOptions) {
    this.options = options
  }

  /** Loads the files left by earlier processes, once. Never rejects. */
  open(): Promise<void> {
    this.opened ??= this.load()
    return this.opened
  }

  private async load(): Promise<void> {
    const { disk, dir } = this.options
    try {
      await disk.mkdir(dir)
      for (const name of await disk.list(dir)) {
        if (name.endsWith(partSuffix)) await disk.remove(`${dir}/${name}`)
        const found = parseFileName(name)
        if (found === undefined) continue
        await this.drop(found.key)
        this.add(found.key, { path: `${dir}/${name}`, length: found.length })
      }
      await this.evict()
    } catch (error) {
      this.pause(error as Error)
    }
  }

  has(key: string): boolean {
    return this.files.has(key)
  }

  /** Reads the object or a range of it; undefined on a miss or a corrupt file. Never rejects. */
  async read(key: string, range?: ByteRange): Promise<Uint8Array | undefined> {
    const file = this.files.get(key)
    if (file === undefined) return undefined
    this.files.delete(key)
    this.files.set(key, file)
    const to = Math.min(range?.to ?? file.length, file.length)
    const from = Math.min(range?.from ?? 0, to)
    try {
      const handle = await this.options.disk.open(file.path)
      try {
        return await readChunks(handle, file, from, to)
      } finally {
        await handle.close()
      }
    } catch {
      // The file is corrupt, or another process removed it.
      if (this.files.get(key) === file) await this.drop(key)
      return undefined
    }
  }

  /** Caches an object if it fits. `isCurrent` is checked just before the file becomes visible. Never rejects. */
  async write(key: string, object: Uint8Array, isCurrent: () => boolean): Promise<void> {
    const { disk, dir, clock } = this.options
    const name = `${encodeURIComponent(key)}.${object.length}`
    const path = `${dir}/${name}`
    const needed = sizeOf(object.length)
    if (clock.now() < this.pausedUntil || needed > this.bytesMax || name.length > nameLengthMax)
      return
    const checksums = checksumsOf(object)
    this.bytes += needed
    let isOurs = false
    try {
      if (!(await this.evict())) return
      const file = await disk.open(path + partSuffix, { create: true })
      isOurs = true
      try {
        await file.write([new Uint8Array(checksums.buffer), object], 0)
      } finally {
        await file.close()
      }
      await this.drop(key)
      if (!isCurrent()) return
      await disk.rename(path + partSuffix, path)
      isOurs = false
      this.add(key, { path, length: object.length, checksums })
    } catch (error) {
      // EEXIST: another process is caching the same object.
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') this.pause(error as Error)
    } finally {
      this.bytes -= needed
      if (isOurs) await disk.remove(path + partSuffix).catch(() => {})
      await this.evict()
    }
  }

  async drop(key: string): Promise<void> {
    const file = this.files.get(key)
    if (file === undefined) return
    this.files.delete(key)
    await this.removeFile(file)
  }

  private async removeFile(file: CachedFile): Promise<void> {
    await this.options.disk.remove(file.path).catch(() => {})
    this.bytes -= sizeOf(file.length)
  }

  private get bytesMax(): number {
    const { clock, bytesMax } = this.options
    return clock.now() < this.reduced.until ? this.reduced.bytesMax : bytesMax
  }

  private add(key: string, file: CachedFile): void {
    this.files.set(key, file)
    this.bytes += sizeOf(file.length)
  }

  /** Evicts the least recently used files. Returns false if the cache is still over its limit. */
  private async evict(): Promise<boolean> {
    const { files } = this
    while (files.size >= filesMax || (files.size > 0 && this.bytes > this.bytesMax)) {
      const [, oldest] = evictOldest(files)
      await this.removeFile(oldest)
    }
    return this.bytes <= this.bytesMax
  }

  private pause(error: Error): void {
    const { clock, onError } = this.options
    const now = clock.now()
    // Free up space for more important data.
    if (['ENOSPC', 'EDQUOT'].includes((error as NodeJS.ErrnoException).code ?? ''))
      this.reduced = { bytesMax: Math.floor(this.bytes / 2), until: now + reducedMs }
    this.pausedUntil = now + pauseMs
    onError?.(error)
  }
}

/** Parses a cache file name; undefined for unrelated files. */
function parseFileName(
  name: string,
): { readonly key: string; readonly length: number } | undefined {
  const [, key, length] = /^(.+)\.(\d{1,15})$/.exec(name) ?? []
  try {
    return key === undefined ? undefined : { key: decodeURIComponent(key), length: Number(length) }
  } catch {
    return undefined
  }
}

function chunkCount(length: number): number {
  return Math.ceil(length / chunkBytes)
}

/** The file's size on disk. */
function sizeOf(length: number): number {
  return Math.ceil((4 * chunkCount(length) + length) / diskBlockBytes) * diskBlockBytes
}

function checksumsOf(object: Uint8Array): Uint32Array {
  return Uint32Array.from({ length: chunkCount(object.length) }, (_, i) =>
    crc32(object.subarray(i * chunkBytes, (i + 1) * chunkBytes)),
  )
}

/** Reads and verifies the chunks that contain `[from, to)`. @throws {Error} if they are corrupt */
async function readChunks(
  handle: DiskFile,
  file: CachedFile,
  from: number,
  to: number,
): Promise<Uint8Array> {
  const headBytes = 4 * chunkCount(file.length)
  file.checksums ??= new Uint32Array(Uint8Array.from(await handle.read(0, headBytes)).buffer)
  const first = Math.floor(from / chunkBytes)
  const start = first * chunkBytes
  const end = Math.min(file.length, chunkCount(to) * chunkBytes)
  const bytes = await handle.read(headBytes + start, end - start)
  const checksums = checksumsOf(bytes)
  if (
    bytes.length !== end - start ||
    checksums.some((sum, i) => sum !== file.checksums?.[first + i])
  )
    throw new Error(`${file.path} is corrupt`)
  return bytes.subarray(from - start, to - start)
}
