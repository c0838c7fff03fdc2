// Summarizes which positions a mirror still has. The shipper sends this to the other brokers, so it is small even if
// the chain has thousands of segments.

import { type Chain, startOf } from '../chain.ts'

export type MirrorExtent = {
  readonly trimPoint: number
  /** When its first segment was created, ms since the epoch. */
  readonly createdAt: number
  /** The ranges of deleted segments after the trim point. Adjacent ones are merged. */
  readonly deleted: readonly (readonly [from: number, to: number])[]
}

/** `trimmed` is the trim point of the chain's loglets. */
export function summarizeExtent(chain: Chain, trimmed: number): MirrorExtent {
  const trimPoint = Math.max(trimmed, startOf(chain))
  const deleted: [from: number, to: number][] = []
  for (const { start, end = start, isTrimmed } of chain.segments) {
    if (!isTrimmed || end <= Math.max(start, trimPoint)) continue
    const last = deleted.at(-1)
    if (last?.[1] === start) last[1] = end
    else deleted.push([start, end])
  }
  return { trimPoint, createdAt: Math.round(chain.segments[0]?.createdAt ?? 0), deleted }
}
