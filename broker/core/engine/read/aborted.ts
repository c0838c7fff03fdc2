// Recognizes the batches of aborted transactions by the producer in their header. They stay in the log until the
// cleaner removes them.

import { transactionalProducerOf } from '../../../../wire/kafka/kafka-batch.ts'
import type { AbortedRange } from '../../state/transactions/history.ts'

/** Whether the batch at `base` belongs to one of the aborted transactions. Only its header is needed. */
export function isAborted(
  batch: Uint8Array,
  base: number,
  aborted: readonly AbortedRange[],
): boolean {
  if (aborted.length === 0) return false
  const producer = transactionalProducerOf(batch)
  return aborted.some(
    ({ end, first, producerId }) => producerId === producer && base >= first && base < end,
  )
}
