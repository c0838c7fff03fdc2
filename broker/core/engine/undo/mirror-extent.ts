// What remains of a mirror's log, according to its shipper.

import type { Chain } from '../../../../loglets/chain.ts'
import type { ShipperReport } from '../mirror/mirror-progress.ts'
import type { LogExtent } from './window-plan.ts'

/** Undefined while it is unknown, and for a mirror that has another history. */
export function mirrorExtentOf(
  { mirror }: Chain,
  report: ShipperReport | undefined,
): LogExtent | undefined {
  if (report?.extent === undefined || mirror === undefined || mirror.failure) return undefined
  const { trimPoint, createdAt, deleted } = report.extent
  const trimmed = deleted.map(([start, end]) => ({ start, end, isTrimmed: true as const }))
  return { trimPoint, chain: { segments: [{ start: trimPoint, createdAt }, ...trimmed] } }
}
