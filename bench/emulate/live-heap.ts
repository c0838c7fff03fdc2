// Preloaded into a broker instead of gauges.ts, whose timer would add to its idle CPU time. SIGUSR2 writes the size of
// the JavaScript heap after a full GC to BENCH_GAUGES_FILE.

import { renameSync, writeFileSync } from 'node:fs'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

const file = process.env.BENCH_GAUGES_FILE
setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void

process.on('SIGUSR2', () => {
  collect()
  writeFileSync(`${file}.new`, JSON.stringify({ heapBytes: process.memoryUsage().heapUsed }))
  renameSync(`${file}.new`, String(file))
})
