// The Disk port on node:fs. Uses raw descriptors and callbacks, since the append path waits for two calls per group.
//
// Node reports a short write without an error (seen on a full disk). Every short write is continued, so that a full
// disk surfaces as ENOSPC.

import {
  close,
  constants,
  fdatasync,
  fstat,
  fsync,
  ftruncate,
  open,
  promises,
  read,
  write,
  writev,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { forEachConcurrentDrained } from '../../wire/async/map-concurrent.ts'
import type { Disk, DiskFile, FileRange } from './ports.ts'
import { rangeReadsMax } from './read-ranges.ts'
import { ReadWorker } from './read-worker.ts'

/** Linux takes at most this many buffers in one writev. */
const buffersPerWriteMax = 1024
/** Fewer ranges are not worth a message to the worker. */
const workerRangesMin = 8

/** Shared by all disks of the process. */
const readWorker = new ReadWorker()

/** A disk whose paths are relative to the directory `root`. */
export function nodeDisk(root: string): Disk {
  const at = (path: string): string => join(root, path)
  return {
    open: async (path, options = {}) => {
      const { O_RDWR, O_CREAT, O_EXCL } = constants
      return new NodeFile(
        await openFd(at(path), O_RDWR | (options.create === true ? O_CREAT | O_EXCL : 0)),
      )
    },
    list: async path => (await promises.readdir(at(path))).sort(),
    mkdir: async path => {
      const first = await promises.mkdir(at(path), { recursive: true })
      if (first === undefined) return
      // A new directory survives a power failure only once its parent is synced.
      for (let created = at(path); created.length >= first.length; created = dirname(created))
        await syncDirectory(dirname(created))
    },
    exists: path =>
      promises.access(at(path)).then(
        () => true,
        (error: NodeJS.ErrnoException) => {
          // Only these codes mean that it is absent: an unreadable directory must not appear lost.
          if (error.code === 'ENOENT' || error.code === 'ENOTDIR') return false
          throw error
        },
      ),
    rename: (from, to) => promises.rename(at(from), at(to)),
    remove: path => promises.rm(at(path), { recursive: true, force: true }),
    syncDir: path => syncDirectory(at(path)),
    space: async () => {
      const { bavail, blocks, bsize } = await promises.statfs(root)
      return { free: bavail * bsize, total: blocks * bsize }
    },
  }
}

async function syncDirectory(path: string): Promise<void> {
  const fd = await openFd(path, constants.O_RDONLY)
  try {
    await call(done => fsync(fd, done))
  } finally {
    await call(done => close(fd, done))
  }
}

class NodeFile implements DiskFile {
  private readonly fd: number
  private closed = false

  constructor(fd: number) {
    this.fd = fd
  }

  async write(buffers: readonly Uint8Array[], position: number): Promise<void> {
    let at = position
    for (let first = 0; first < buffers.length; first += buffersPerWriteMax)
      at = await this.writeSome(buffers.slice(first, first + buffersPerWriteMax), at)
  }

  read(at: number, length: number): Promise<Uint8Array> {
    const buffer = Buffer.allocUnsafeSlow(length)
    return this.fill(buffer, at, 0)
  }

  async readRanges(ranges: readonly FileRange[]): Promise<Uint8Array> {
    const bytes = ranges.reduce((sum, { length }) => sum + length, 0)
    const cached =
      ranges.length < workerRangesMin ? undefined : await readWorker.read(this.fd, ranges, bytes)
    const buffer = cached === undefined ? Buffer.allocUnsafeSlow(bytes) : Buffer.from(cached.buffer)
    const rest = ranges.slice(cached?.count ?? 0)
    let next = bytes - rest.reduce((sum, { length }) => sum + length, 0)
    let end = bytes
    await forEachConcurrentDrained(rest, rangeReadsMax, async ({ at, length }) => {
      const offset = next
      next += length
      const found = await this.fill(buffer.subarray(offset, next), at, 0)
      if (found.length < length) end = Math.min(end, offset + found.length)
    })
    return buffer.subarray(0, end)
  }

  datasync(): Promise<void> {
    return call(done => fdatasync(this.fd, done))
  }

  truncate(length: number): Promise<void> {
    return call(done => ftruncate(this.fd, length, done))
  }

  size(): Promise<number> {
    return new Promise((resolve, reject) => {
      fstat(this.fd, (error, stats) => (error === null ? resolve(stats.size) : reject(error)))
    })
  }

  async close(): Promise<void> {
    if (this.closed) return
    this.closed = true
    await call(done => close(this.fd, done))
  }

  private async writeSome(buffers: readonly Uint8Array[], position: number): Promise<number> {
    const bytes = buffers.reduce((sum, b) => sum + b.length, 0)
    let written = await this.writeOnce(buffers, position)
    while (written < bytes) {
      const more = await this.writeOnce(skipBytes(buffers, written), position + written)
      // A write that accepts no bytes and reports no error would loop forever.
      if (more === 0)
        throw Object.assign(new Error('no space left on the disk'), { code: 'ENOSPC' })
      written += more
    }
    return position + bytes
  }

  private writeOnce(buffers: readonly Uint8Array[], position: number): Promise<number> {
    return new Promise((resolve, reject) => {
      const done = (error: Error | null, written: number): void => {
        if (error === null) resolve(written)
        else reject(error)
      }
      const [only] = buffers
      if (buffers.length === 1 && only !== undefined)
        write(this.fd, only, 0, only.length, position, done)
      else writev(this.fd, buffers as Uint8Array[], position, done)
    })
  }

  private async fill(buffer: Buffer, position: number, filled: number): Promise<Uint8Array> {
    let at = filled
    while (at < buffer.length) {
      const bytesRead = await new Promise<number>((resolve, reject) => {
        read(this.fd, buffer, at, buffer.length - at, position + at, (error, bytes) =>
          error === null ? resolve(bytes) : reject(error),
        )
      })
      if (bytesRead === 0) break
      at += bytesRead
    }
    return at === buffer.length ? buffer : buffer.subarray(0, at)
  }
}

/** The rest of the buffers after `skip` bytes. */
function skipBytes(buffers: readonly Uint8Array[], skip: number): Uint8Array[] {
  let left = skip
  const rest: Uint8Array[] = []
  for (const buffer of buffers) {
    if (left >= buffer.length) left -= buffer.length
    else {
      rest.push(buffer.subarray(left))
      left = 0
    }
  }
  return rest
}

function openFd(path: string, flags: number): Promise<number> {
  return new Promise((resolve, reject) => {
    open(path, flags, 0o644, (error, fd) => (error === null ? resolve(fd) : reject(error)))
  })
}

function call(run: (done: (error: Error | null) => void) => void): Promise<void> {
  return new Promise((resolve, reject) =>
    run(error => (error === null ? resolve() : reject(error))),
  )
}
