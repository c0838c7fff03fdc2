// Describes the schedule of a repeating job, for the CLI and the console.

import type { JobRepeat } from '../jobs.ts'

const units = { d: 86_400_000, h: 3_600_000, min: 60_000, s: 1000 } as const

/** `0 9 * * 1 (Europe/Berlin)` or `every 90 min`. An interval is never rounded. */
export function formatRepeat(repeat: JobRepeat): string {
  const suffix = repeat.overlap === false ? ', no overlap' : ''
  if ('cron' in repeat) return `${repeat.cron} (${repeat.timeZone ?? 'UTC'})${suffix}`
  const { everyMs } = repeat
  const [unit, unitMs] = Object.entries(units).find(([, ms]) => everyMs % ms === 0) ?? ['ms', 1]
  return `every ${everyMs / unitMs} ${unit}${suffix}`
}
