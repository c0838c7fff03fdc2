// Preloaded into a server to add BENCH_FSYNC_MS to each fdatasync, and to each write with `O_DSYNC`, whatever its size.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

type Call = (...args: unknown[]) => void

const delayMs = Number(process.env.BENCH_FSYNC_MS)
const functions = fs as unknown as Record<'open' | 'close' | 'write' | 'writev' | 'fdatasync', Call>
/** Has the files of the Disk port, and not those of the state store. */
const isDsync = new Map<unknown, boolean>()

const { close, open } = functions
functions.close = (fd, ...args) => {
  isDsync.delete(fd)
  close(fd, ...args)
}
functions.open = (...args) => {
  const [, flags] = args
  const done = args.pop() as Call
  open(...args, (error: unknown, fd: unknown) => {
    isDsync.set(fd, (Number(flags) & fs.constants.O_DSYNC) !== 0)
    done(error, fd)
  })
}
for (const name of ['write', 'writev', 'fdatasync'] as const) {
  const real = functions[name]
  functions[name] = (fd, ...args) => {
    if (name === 'fdatasync' ? isDsync.has(fd) : isDsync.get(fd))
      setTimeout(real, delayMs, fd, ...args)
    else real(fd, ...args)
  }
}
syncBuiltinESMExports()
