// Sizes a read while the memory for responses is short. A reader at the tail then reserves only what there is to read,
// which fits in its allowance, instead of waiting for the size that it allows.

import { allowanceBytes } from '../../load/memory-pool.ts'
import type { PartitionState } from '../../state/topics/topics.ts'
import type { ApplicationContext } from '../application-context.ts'

/** A read of this size fits in an allowance, also as JSON text. */
export const smallReadBytes = allowanceBytes / 4

/** The stored size of the batches from `from` on, or undefined if it exceeds `bytesMax`. */
export function remainingBytes(
  { broker }: ApplicationContext,
  state: PartitionState,
  from: number,
  bytesMax = smallReadBytes,
): number | undefined {
  let bytes = 0
  if (from >= state.next) return bytes
  for (const { length } of broker.entriesFrom(state, from)) {
    // A gap has no bytes, but must end the loop too.
    bytes += Math.max(length, 1)
    if (bytes > bytesMax) return undefined
  }
  return bytes
}
