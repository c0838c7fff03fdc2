// The disk's own latency for a write and a sync, without a broker.

import { closeSync, fdatasync, openSync, write } from 'node:fs'
import { join } from 'node:path'
import type { BenchContext } from '../context.ts'
import { quantileOf } from '../stats.ts'

interface SyncResult {
  readonly p50: number
  readonly p99: number
}

/** Repeatedly appends `bytes` to a file and syncs it. */
export async function syncLoop(
  context: BenchContext,
  bytes: number,
  seconds: number,
): Promise<SyncResult> {
  const directory = context.directory('sync')
  const buffer = Buffer.alloc(bytes, 'x')
  const latencies: number[] = []
  const end = performance.now() + seconds * 1000
  const fd = openSync(join(directory, 'file'), 'w')
  for (let at = 0; performance.now() < end; at += bytes) {
    const start = performance.now()
    await call(done => write(fd, buffer, 0, bytes, at, done))
    await call(done => fdatasync(fd, done))
    latencies.push(performance.now() - start)
  }
  closeSync(fd)
  context.remove(directory)
  return { p50: quantileOf(latencies, 0.5), p99: quantileOf(latencies, 0.99) }
}

function call(run: (done: (error: Error | null) => void) => void): Promise<void> {
  return new Promise((resolve, reject) =>
    run(error => (error === null ? resolve() : reject(error))),
  )
}
