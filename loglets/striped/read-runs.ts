// `readRuns` over stripes: each stripe has its own runs, which hold every n-th position.

import { type Position, position, type RunReads, type SliceTable } from '../contract.ts'
import type { Allocate } from '../ports/ports.ts'
import { countSlices, sliceField, sliceFields, splitRuns, toInnerSlices } from '../runs.ts'
import { prefixBytes } from './frame.ts'
import { globalOf, localBelow, stripeOf } from './stripe-map.ts'

/** Undefined unless all stripes have runs. */
export function stripedRunReads(all: readonly (RunReads | undefined)[]): RunReads | undefined {
  const stripes = all.filter(stripe => stripe !== undefined)
  const stride = stripes.length
  if (stride < all.length) return undefined
  return {
    isByBlock: stripes.some(({ isByBlock }) => isByBlock),
    sortedEnd(at: Position): Position {
      const ends = stripes.map((stripe, i) =>
        globalOf(i, stripe.sortedEnd(position(localBelow(i, at, stride))), stride),
      )
      return position(Math.min(...ends))
    },
    readRuns(slices: SliceTable, signal?: AbortSignal, allocate?: Allocate) {
      const targets = new Int32Array(countSlices(slices)).map((_, i) =>
        stripeOf(slices[i * sliceFields + sliceField.position] as number, stride),
      )
      return splitRuns(slices, targets, stride, (stripe, part) =>
        stripes[stripe]?.readRuns(toInnerSlices(part, { stride, prefixBytes }), signal, allocate),
      )
    },
  }
}
