// The invariants between a chain and its successor. `validate` in chain.ts checks each chain on its own.
//
// They are asserted only for a change that this process has computed, before it is written. A chain from the metastore
// is input: a restore or an earlier release may have written it.

import { assert } from '../../wire/assert.ts'
import { type Chain, lastSegment, segmentByIndex, startOf } from '../chain.ts'

export function assertSuccessor(chain: Chain, next: Chain): void {
  const { version } = chain
  assert(next.version === version + 1, 'a change replaces the version that it is based on', version)
  // A mirror replaces its segments when it is seeded again, and when a promotion falls back to its previous copy.
  if (chain.mirrorOf !== undefined) return

  const added = lastSegment(next).index - lastSegment(chain).index
  assert(added === 0 || added === 1, 'a change opens at most one segment', version)
  assert(startOf(next) >= startOf(chain), 'trimmed positions never return', version)
  assert((next.epoch ?? 0) >= (chain.epoch ?? 0), "the owner's epoch never decreases", version)
  for (const { index, id, start, end, placement } of chain.segments) {
    const kept = segmentByIndex(next, index)
    if (end === undefined) {
      const isSameLoglet = kept?.id === id && kept.placement?.join() === placement?.join()
      assert(isSameLoglet, 'only a sealed segment is replaced or dropped', index)
    } else if (kept !== undefined) {
      assert(kept.end === end, 'a sealed segment keeps its end', index)
    }
    assert(
      kept?.id !== id || kept.start === start,
      "a loglet's entries keep their positions",
      index,
    )
  }
}
