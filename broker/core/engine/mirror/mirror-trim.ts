// How far a mirror holds back the cleaner's trims. Beyond the limit, the log is trimmed anyway, and the mirror is
// seeded again, so that it never fills the primary's storage.

import { Knob } from '../../../../loglets/knob.ts'
import type { LogSpace } from '../../host/log-space.ts'
import type { MirrorContext } from './mirror-context.ts'

/** The dead bytes that are kept for a mirror. */
const heldBytesMax = new Knob('mirror.heldBytes', 1 << 30)

/** Limits a trim at `before`. A trim that an operator has requested, or that erases data, is `isRequired`. */
export function limitTrim(
  { log, machine, progress }: MirrorContext,
  before: number,
  measure: () => LogSpace | undefined,
  isRequired: boolean,
): number {
  const { mirror } = log.chain
  if (mirror === undefined || mirror.failure !== undefined) return before
  // The next shipper compares the mirror's last entry with the log's.
  const limit = Math.min(before, Math.max(log.trimPoint, (progress.report?.copied ?? 0) - 1))
  // Only heartbeats are applied beyond a synchronous mirror, and acks would wait while it is seeded.
  if (mirror.enforcedAfter !== undefined) return limit
  const heldBytes = machine.meter.estimateBelow(before) - machine.meter.estimateBelow(limit)
  const space = measure()
  const spareBytes = space?.hasLowReplica
    ? 0
    : (space?.available ?? Infinity) - (space?.watermark ?? 0)
  const isTooMuch = heldBytes >= spareBytes || heldBytesMax.isExceededBy(heldBytes)
  return isRequired || isTooMuch ? before : limit
}
