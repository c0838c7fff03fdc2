// Preloaded into a server to measure event loop delay, CPU time and heap size. SIGUSR2 writes them to BENCH_GAUGES_FILE
// and resets the delay histogram. The delay is how late a 1 ms timer fires.

import { renameSync, writeFileSync } from 'node:fs'
import { monitorEventLoopDelay } from 'node:perf_hooks'

const file = process.env.BENCH_GAUGES_FILE
const resolutionMs = 1

if (file !== undefined) {
  const delays = monitorEventLoopDelay({ resolution: resolutionMs })
  delays.enable()
  process.on('SIGUSR2', () => {
    const ms = (ns: number): number => Math.max(0, ns / 1e6 - resolutionMs)
    // CPU time of all threads since the start.
    const { user, system } = process.cpuUsage()
    const gauges = {
      delayP99: ms(delays.percentile(99)),
      cpuMs: (user + system) / 1000,
      heapBytes: process.memoryUsage().heapUsed,
    }
    writeFileSync(`${file}.new`, JSON.stringify(gauges))
    renameSync(`${file}.new`, file)
    delays.reset()
  })
}
