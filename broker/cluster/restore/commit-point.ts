// Finds out which entries of a sealed segment were never acknowledged. A sequencer that was cut off has such entries,
// and the absent nodes may have ended the segment before them and used their offsets again.

import type { Segment } from '../../../loglets/chain.ts'
import { verbs } from '../../../loglets/native/messages.ts'
import type { Net } from '../../../loglets/ports/net.ts'
import { isCallError } from '../repair/inventories.ts'
import { type Leaf, nativeLeaves } from '../repair/leaves.ts'

const timeoutMs = 2000

/** The first LSN that a running sequencer has not committed; infinite if none of them responds. */
export async function findCommitPoint(net: Net, segment: Segment): Promise<number> {
  const request = async ({ id, sequencer, toLsn }: Leaf): Promise<number> => {
    try {
      const { knownTail } = await net.call(sequencer.node, verbs.committed, { id }, { timeoutMs })
      return typeof knownTail === 'number' ? toLsn(knownTail) : Number.POSITIVE_INFINITY
    } catch (error) {
      // Its node is down.
      if (isCallError(error)) return Number.POSITIVE_INFINITY
      throw error
    }
  }
  return Math.min(...(await Promise.all(nativeLeaves(segment).map(request))))
}
