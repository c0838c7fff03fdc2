// Preloaded into a server to make each of several directories behave like a disk of its own.
//
//   BENCH_DISKS     the directories, separated by commas
//   BENCH_DISKS_MB  MB/s of each
//
// As on a real disk, a write only fills the page cache, and the fdatasync waits for the device: it takes the file's
// dirty bytes from its directory's token bucket. The bucket saves no tokens, so the time that a disk is idle is lost.
// The real fdatasync runs during that wait. Reads are not limited. These are not product settings.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { sep } from 'node:path'

interface EmulatedDisk {
  readonly directory: string
  /** When the syncs that have started will have finished. */
  idleAt: number
}

interface OpenFile {
  readonly disk: EmulatedDisk
  dirtyBytes: number
}

type Call = (...args: unknown[]) => unknown
type Callback = (error: Error | null, result?: number) => void

const { BENCH_DISKS, BENCH_DISKS_MB } = process.env
const files = new Map<unknown, OpenFile>()

if (BENCH_DISKS !== undefined) emulate(BENCH_DISKS.split(','), Number(BENCH_DISKS_MB) * 1000)

function emulate(directories: readonly string[], bytesPerMs: number): void {
  const disks = directories.map(directory => ({ directory: directory + sep, idleAt: 0 }))
  intercept('open', ([path], done) => (error, fd) => {
    const disk = disks.find(({ directory }) => String(path).startsWith(directory))
    // Descriptors are reused.
    if (disk === undefined) files.delete(fd)
    else files.set(fd, { disk, dirtyBytes: 0 })
    done(error, fd)
  })
  for (const name of ['write', 'writev'])
    intercept(name, ([fd], done) => (error, bytes = 0) => {
      const file = files.get(fd)
      if (file !== undefined) file.dirtyBytes += bytes
      done(error, bytes)
    })
  intercept('fdatasync', ([fd], done) => {
    const file = files.get(fd)
    if (file === undefined) return done
    const endsAt = Math.max(file.disk.idleAt, performance.now()) + file.dirtyBytes / bytesPerMs
    file.disk.idleAt = endsAt
    file.dirtyBytes = 0
    return error => {
      const waitMs = endsAt - performance.now()
      if (waitMs < 1) done(error)
      else setTimeout(done, waitMs, error)
    }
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
