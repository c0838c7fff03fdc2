// `readRuns` over stripes: each stripe has its own runs, which hold only its positions.

import { type Position, position, type RunReads, type SliceTable } from '../contract.ts'
import type { Allocate } from '../ports/ports.ts'
import { countSlices, sliceField, sliceFields, splitRuns, toInnerSlices } from '../runs.ts'
import { prefixBytes } from './frame.ts'
import type { StripeMap } from './stripe-map.ts'

/** Undefined unless all stripes have runs. */
export function stripedRunReads(
  map: StripeMap,
  all: readonly (RunReads | undefined)[],
): RunReads | undefined {
  const stripes = all.filter(stripe => stripe !== undefined)
  if (stripes.length < all.length) return undefined
  const toInner = (at: number): number => map.localOf(at)
  return {
    isByBlock: stripes.some(({ isByBlock }) => isByBlock),
    sortedEnd(at: Position): Position {
      const ends = stripes.map((stripe, i) => stripe.sortedEnd(position(map.localBelow(i, at))))
      return position(map.openTail(ends))
    },
    readRuns(slices: SliceTable, signal?: AbortSignal, allocate?: Allocate) {
      const targets = new Int32Array(countSlices(slices)).map((_, i) =>
        map.stripeOf(slices[i * sliceFields + sliceField.position] as number),
      )
      return splitRuns(slices, targets, map.stripes, (stripe, part) =>
        stripes[stripe]?.readRuns(toInnerSlices(part, toInner, prefixBytes), signal, allocate),
      )
    },
  }
}
