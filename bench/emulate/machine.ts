// Preloaded into a broker or log server to throttle its disk bandwidth with a token bucket.
//
//   BENCH_DISK_MB      total MB/s that the process may write to files
//   BENCH_DISK_FACTOR  bytes charged per byte written; 2 emulates another writer with the same load on the disk
//
// Only node:fs is patched, so LMDB's writes are not throttled. These are not product settings.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

/** Refills at a steady rate, up to `burstMs` worth of bytes. Requests wait until their bytes are available. */
class TokenBucket {
  private readonly bytesPerMs: number
  private freeAt = performance.now()

  constructor(mbPerSecond: number) {
    this.bytesPerMs = (mbPerSecond * 1e6) / 1000
  }

  take(bytes: number, callback: () => void): void {
    const now = performance.now()
    this.freeAt = Math.max(this.freeAt, now - burstMs) + bytes / this.bytesPerMs
    const waitMs = this.freeAt - now
    if (waitMs < 1) callback()
    else setTimeout(callback, waitMs)
  }
}

const burstMs = 5
const { BENCH_DISK_MB, BENCH_DISK_FACTOR = '1' } = process.env

type Call = (...args: unknown[]) => unknown
const functions = fs as unknown as Record<string, Call>

if (BENCH_DISK_MB !== undefined) limitDisk(Number(BENCH_DISK_MB), Number(BENCH_DISK_FACTOR))

function limitDisk(mbPerSecond: number, factor: number): void {
  const disk = new TokenBucket(mbPerSecond)
  const wrap = (name: string, bytesOf: (args: readonly unknown[]) => number): void => {
    const real = functions[name] as Call
    functions[name] = (...args) => {
      disk.take(bytesOf(args) * factor, () => real(...args))
    }
  }
  wrap('writev', ([, buffers]) =>
    (buffers as readonly Uint8Array[]).reduce((sum, b) => sum + b.length, 0),
  )
  wrap('write', ([, buffer]) => (buffer as Uint8Array).length)
  syncBuiltinESMExports()
}
