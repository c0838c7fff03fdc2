// Preloaded into a broker to measure the main thread's CPU time between two runs of a 1 ms timer. A request that
// arrives during such a turn of the event loop waits for its end. Unlike wall time, CPU time excludes other processes.
// SIGUSR2 writes the longest turn since the last signal to BENCH_GAUGES_FILE. Needs Linux.

import { openSync, readSync, renameSync, writeFileSync } from 'node:fs'
import { type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks'
import { isMainThread } from 'node:worker_threads'

export interface LongestTurn {
  readonly cpuMs: number
  /** The part of it that was garbage collection, estimated from its share of the turn's wall time. */
  readonly gcMs: number
}

/** Time for the current turn to end, and for the observer to be notified. */
const reportDelayMs = 5
const file = process.env.BENCH_GAUGES_FILE

if (file !== undefined && isMainThread) {
  const schedstat = openSync('/proc/thread-self/schedstat', 'r')
  const buffer = Buffer.alloc(64)
  const read = (): { readonly at: number; readonly cpuMs: number } => {
    // This makes the kernel update the thread's time, which otherwise advances in scheduler ticks.
    process.cpuUsage()
    const length = readSync(schedstat, buffer, 0, buffer.length, 0)
    const ns = Number.parseInt(buffer.toString('latin1', 0, length), 10)
    return { at: performance.now(), cpuMs: ns / 1e6 }
  }
  let last = read()
  let longest = { from: 0, to: 0, cpuMs: 0 }
  const collections: PerformanceEntry[] = []
  new PerformanceObserver(list => collections.push(...list.getEntries())).observe({ type: 'gc' })
  setInterval(() => {
    const now = read()
    const cpuMs = now.cpuMs - last.cpuMs
    if (cpuMs > longest.cpuMs) longest = { from: last.at, to: now.at, cpuMs }
    last = now
  }, 1).unref()
  const report = (): void => {
    const { from, to, cpuMs } = longest
    const gcWallMs = collections
      .splice(0)
      .filter(({ startTime }) => startTime >= from && startTime < to)
      .reduce((sum, { duration }) => sum + duration, 0)
    const turn: LongestTurn = { cpuMs, gcMs: gcWallMs === 0 ? 0 : (cpuMs * gcWallMs) / (to - from) }
    writeFileSync(`${file}.new`, JSON.stringify(turn))
    renameSync(`${file}.new`, file)
    longest = { from: 0, to: 0, cpuMs: 0 }
    last = read()
  }
  process.on('SIGUSR2', () => setTimeout(report, reportDelayMs))
}
