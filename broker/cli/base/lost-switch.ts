// Decides from the chain whether a log switch took effect, when its response was lost.

import type { LogSegment } from '../../../client/index.ts'

/**
 * Whether an operator's switch to `spec` has opened the segment `index`. That segment may have been moved or trimmed
 * since, so the seals and failovers after it count too: they keep the spec.
 */
export function hasSwitchedTo(
  segments: readonly LogSegment[],
  { index, spec }: Pick<LogSegment, 'index' | 'spec'>,
): boolean {
  for (const segment of segments) {
    if (segment.index < index) continue
    const { reason } = segment
    // A seal or a failover has opened the segment first.
    if (segment.index === index && reason !== undefined && reason !== 'operator') return false
    // The spec of a later switch says nothing about this one.
    if (segment.index > index && reason === 'operator') return false
    if (segment.spec === spec) return true
  }
  return false
}
