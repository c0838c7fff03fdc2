// Measures the disk alone under an open-loop load, as a lower bound for produce latency. Chunks are due at a fixed
// rate; all due chunks go to the file in one write and one fdatasync. Usage: node paced-disk.js JSON
// (PacedDiskOptions). Prints p50 and p99 in ms as JSON.

import { fdatasync, openSync, writev } from 'node:fs'
import { join } from 'node:path'
import { quantileOf } from '../stats.ts'
import { type Pace, Schedule } from './schedule.ts'

export interface PacedDiskOptions extends Pace {
  readonly directory: string
  /** Chunk size. */
  readonly bytes: number
}

const options = JSON.parse(process.argv[2] ?? '') as PacedDiskOptions
const fd = openSync(join(options.directory, 'paced.log'), 'w')
const chunk = Buffer.alloc(options.bytes, 'x')
const schedule = new Schedule(options)
let position = 0
let isRunning = false

schedule.every(run)

/** Writes the chunks that are due; those that become due meanwhile go into the next write. */
function run(): void {
  const count = schedule.due - schedule.latencies.length
  if (isRunning || count === 0) return
  isRunning = true
  const chunks = Array.from({ length: count }, () => chunk)
  writev(fd, chunks, position, (error, written) => {
    if (error !== null) throw error
    if (written !== count * chunk.length) throw new Error(`short write: ${written}`)
    position += written
    fdatasync(fd, syncError => {
      if (syncError !== null) throw syncError
      for (let i = 0; i < count; i++) schedule.done()
      isRunning = false
      if (schedule.isOver) finish()
      else run()
    })
  })
}

function finish(): void {
  const { latencies } = schedule
  const result = { p50: quantileOf(latencies, 0.5), p99: quantileOf(latencies, 0.99) }
  process.stdout.write(`${JSON.stringify(result)}\n`)
}
