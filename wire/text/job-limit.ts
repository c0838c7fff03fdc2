// Describes the limit of a job queue, for the CLI and the console.

import type { JobLimit } from '../jobs.ts'
import { formatInterval } from './job-repeat.ts'

/** `100 per 1 min, 5 at a time`. */
export function formatLimit({ rate, perMs = 1000, concurrency }: JobLimit): string {
  const parts = rate === undefined ? [] : [`${rate} per ${formatInterval(perMs)}`]
  if (concurrency !== undefined) parts.push(`${concurrency} at a time`)
  return parts.join(', ')
}
