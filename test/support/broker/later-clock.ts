// Starts broker processes whose clocks are ahead, as if days had passed.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { temporaryDirectory } from '../test-directory.ts'

/**
 * The environment of a process whose system clock is `days` ahead. Each SIGUSR2 advances its system clock and its
 * monotonic clock by eight more days, so that it sees time pass, and no jump. SIGWINCH advances them by two hours.
 */
export function daysLater(days: number): Record<string, string> {
  const module = join(temporaryDirectory(), 'clocks.cjs')
  writeFileSync(
    module,
    `let ms = ${days} * 86_400_000
    const wall = Date.now, monotonic = performance.now.bind(performance)
    Date.now = () => wall() + ms
    performance.now = () => monotonic() + ms
    process.on('SIGUSR2', () => { ms += 8 * 86_400_000 })
    process.on('SIGWINCH', () => { ms += 2 * 3_600_000 })`,
  )
  return { NODE_OPTIONS: `--require ${module}` }
}
