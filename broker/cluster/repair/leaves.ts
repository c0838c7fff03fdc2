// The native loglets that make up a segment, and the positions that each must hold according to the chain.

import { lostEndOf, type Segment } from '../../../loglets/chain.ts'
import { type NativePlacement, nativePlacements } from '../../../loglets/native/placement.ts'
import { labelOf } from '../../../loglets/native/topology.ts'
import { leafIdsOf } from '../../../loglets/registry.ts'
import { isStriped, parseSpec, withLeaves } from '../../../loglets/spec.ts'
import { StripeMap } from '../../../loglets/striped/stripe-map.ts'

export interface Leaf extends NativePlacement {
  readonly segment: Segment
  /** Its index in the segment's placement. */
  readonly leaf: number
  readonly id: string
  /** Only nodes with this label may hold it. */
  readonly label: string | undefined
  /** The chain records the positions below as trimmed. */
  readonly from: number
  /** The end of its entries, which is `end` unless the last ones were lost. Both are undefined while it is open. */
  readonly to: number | undefined
  readonly end: number | undefined
  readonly toLsn: (position: number) => number
  /** The number of its positions below an LSN. */
  readonly toPosition: (lsn: number) => number
}

const cache = new WeakMap<Segment, readonly Leaf[]>()

/** Empty for a segment that is not on log servers. */
export function nativeLeaves(segment: Segment): readonly Leaf[] {
  const leaves = cache.get(segment) ?? findLeaves(segment)
  cache.set(segment, leaves)
  return leaves
}

function findLeaves(segment: Segment): readonly Leaf[] {
  const { spec, placement = [], start, end } = segment
  const placements = nativePlacements(segment)
  if (placements.length === 0) return []
  const label = labelOf(spec)
  const widths: number[] = []
  for (let at = withLeaves(parseSpec(spec), placement.length); isStriped(at); at = at.inner)
    widths.push(at.stripes)
  return leafIdsOf(segment.id, spec, placement).map((id, leaf) => {
    const leafPlacement = placements[leaf] as NativePlacement
    const map = new StripeMap(placement.length, leafPlacement.stripeUnit)
    // Nested stripes interleave like the stripes of a single level, in another order.
    const path = id.split('.').slice(1).map(Number)
    const stripe = path.reduceRight(
      (inner, i, depth) => new StripeMap(widths[depth] as number).globalOf(i, inner),
      0,
    )
    const toPosition = (lsn: number): number =>
      map.localBelow(stripe, Math.min(lsn, end ?? lsn) - start)
    return {
      ...leafPlacement,
      segment,
      leaf,
      id,
      label,
      from: toPosition((segment.isTrimmed === true ? end : segment.trimmedTo) ?? start),
      to: end === undefined ? undefined : toPosition(lostTailStart(segment) ?? end),
      end: end === undefined ? undefined : toPosition(end),
      toLsn: position => start + map.globalOf(stripe, position),
      toPosition,
    }
  })
}

/** The LSN from which the chain records the rest of the segment as lost, if it does. */
function lostTailStart(segment: Segment): number | undefined {
  const { discarded, missing, start } = segment
  if (discarded === undefined) return lostEndOf(segment)?.from
  const { from } = missing?.find(({ to }) => to === discarded.from) ?? discarded
  return Math.max(start, Math.min(from, lostEndOf(segment)?.from ?? from))
}
