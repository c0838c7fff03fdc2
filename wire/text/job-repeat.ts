// Describes the schedule of a repeating job, for the CLI and the console.

import type { JobRepeat } from '../jobs.ts'

const units = { d: 86_400_000, h: 3_600_000, min: 60_000, s: 1000 } as const

/** `0 9 * * 1 (Europe/Berlin)` or `every 90 min`. */
export function formatRepeat(repeat: JobRepeat): string {
  const suffix = repeat.overlap === false ? ', no overlap' : ''
  if ('cron' in repeat) return `${repeat.cron} (${repeat.timeZone ?? 'UTC'})${suffix}`
  return `every ${formatInterval(repeat.everyMs)}${suffix}`
}

/** `90 min`. It is never rounded. */
export function formatInterval(ms: number): string {
  const [unit, unitMs] = Object.entries(units).find(([, each]) => ms % each === 0) ?? ['ms', 1]
  return `${ms / unitMs} ${unit}`
}
