// The parts of the log that a broker has decided to delete. It may do so at any later time, so no restore may index
// their batches again (docs/internals/design/restore.md).

import type { PositionRange } from './commands.ts'

export interface TrimReservations {
  readonly below: number
  /** The latest tiered segments. They are deleted one at a time, so the older ones are gone. */
  readonly segments: readonly PositionRange[]
}

export const noReservations: TrimReservations = { below: 0, segments: [] }
const segmentsMax = 16

export function withReservation(
  { below, segments }: TrimReservations,
  [from, to]: PositionRange,
): TrimReservations {
  if (from <= below) return { below: Math.max(below, to), segments }
  const others = segments.filter(([start]) => start !== from)
  return { below, segments: [...others, [from, to] as const].slice(-segmentsMax) }
}

export function isReserved({ below, segments }: TrimReservations, position: number): boolean {
  return position < below || segments.some(([from, to]) => from <= position && position < to)
}
