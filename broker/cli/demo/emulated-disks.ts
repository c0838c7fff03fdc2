// Makes each of several directories behave like a slow disk of its own, for the demo and the benchmarks.
//
// As on a real disk, a write only fills the page cache, and the fdatasync waits for the device: it takes the file's
// dirty bytes from its directory's token bucket. The bucket saves no tokens, so the time that a disk is idle is lost.
// The real fdatasync runs during that wait. A write with `O_DSYNC` does both. Reads are not limited.
// `stat` reports a device number of its own for each directory, as it would for a mount point.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { sep } from 'node:path'
import { entryBytes } from '../../../loglets/entry-size.ts'

interface EmulatedDisk {
  readonly directory: string
  /** When the syncs that have started will have finished. */
  idleAt: number
}

interface OpenFile {
  readonly disk: EmulatedDisk
  readonly isDsync: boolean
  dirtyBytes: number
}

type Call = (...args: unknown[]) => unknown
type Callback = (error: Error | null, result?: number) => void

const hungPollMs = 100

/**
 * Patches node:fs for the whole process. Call it before the broker is imported. A function gives the current speed of
 * a directory, whose syncs hang while that is 0.
 */
export function emulateDisks(
  directories: readonly string[],
  megabytesPerSecond: number | ((directory: string) => number),
): void {
  const speedOf =
    typeof megabytesPerSecond === 'number' ? () => megabytesPerSecond : megabytesPerSecond
  const files = new Map<unknown, OpenFile>()
  const disks = directories.map(directory => ({ directory: directory + sep, idleAt: 0 }))
  /** Takes the bytes from the bucket, and delays the callback until they are written. */
  const afterWriting = (disk: EmulatedDisk, bytes: number, done: Callback): Callback => {
    const bytesPerMs = 1000 * speedOf(disk.directory.slice(0, -sep.length))
    if (bytesPerMs === 0) {
      return (error, result) =>
        setTimeout(() => afterWriting(disk, bytes, done)(error, result), hungPollMs)
    }
    const endsAt = Math.max(disk.idleAt, performance.now()) + bytes / bytesPerMs
    disk.idleAt = endsAt
    return (error, result) => {
      const waitMs = endsAt - performance.now()
      if (waitMs < 1) done(error, result)
      else setTimeout(done, waitMs, error, result)
    }
  }
  intercept('open', ([path, flags], done) => (error, fd) => {
    const [, reopened] = /^\/proc\/self\/fd\/(\d+)$/.exec(String(path)) ?? []
    const disk =
      files.get(Number(reopened))?.disk ??
      disks.find(({ directory }) => String(path).startsWith(directory))
    const isDsync = (Number(flags) & fs.constants.O_DSYNC) !== 0
    if (disk !== undefined) files.set(fd, { disk, isDsync, dirtyBytes: 0 })
    done(error, fd)
  })
  intercept('close', ([fd], done) => {
    // Descriptors are reused, also by `fs.promises`.
    files.delete(fd)
    return done
  })
  for (const name of ['write', 'writev'])
    intercept(name, ([fd, buffers], done) => {
      const file = files.get(fd)
      if (file === undefined) return done
      const bytes = entryBytes([buffers].flat() as Uint8Array[])
      if (file.isDsync) return afterWriting(file.disk, bytes, done)
      return (error, written = 0) => {
        file.dirtyBytes += written
        done(error, written)
      }
    })
  intercept('fdatasync', ([fd], done) => {
    const file = files.get(fd)
    if (file === undefined) return done
    const { dirtyBytes } = file
    file.dirtyBytes = 0
    return afterWriting(file.disk, dirtyBytes, done)
  })
  intercept('stat', ([path], done) => (error, result) => {
    const stats = result as fs.BigIntStats | undefined
    // The inode becomes the minor number, so it also differs between processes. No block device has the major 0.
    if (typeof stats?.ino === 'bigint' && directories.includes(String(path))) {
      // The roots of file systems have equal inodes.
      const minor = stats.ino + stats.dev
      stats.dev = ((minor >> 8n) << 20n) | (minor & 0xffn)
    }
    done(error, result)
  })
  syncBuiltinESMExports()
}

/** Replaces the callback of each call of a function of node:fs. */
function intercept(name: string, wrap: (args: unknown[], done: Callback) => Callback): void {
  const functions = fs as unknown as Record<string, Call>
  const real = functions[name] as Call
  functions[name] = Object.assign(
    (...args: unknown[]) => real(...args.slice(0, -1), wrap(args, args.at(-1) as Callback)),
    real,
  )
}
