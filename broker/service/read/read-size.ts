// Sizes a read while the memory for responses is short. A reader at the tail then reserves only what there is to read,
// which fits in its allowance, instead of waiting for the size that it allows.

import { declaredRawBytes } from '../../core/batches/large-body.ts'
import { allowanceBytes } from '../../core/load/memory-pool.ts'
import type { PartitionState } from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../application-context.ts'
import { countRecords, type ReadFormat, type ReportedRead } from './items.ts'

/** A read of this size fits in an allowance, also as JSON text. */
export const smallReadBytes = allowanceBytes / 4
/** A record's position and timestamp, which a batch stores as small differences. */
const recordOverheadBytes = 32

/** The stored size of the batches in `[from, to)`, or undefined if it exceeds {@link smallReadBytes}. */
export function remainingBytes(
  { broker }: ApplicationContext,
  state: PartitionState,
  from: number,
  to = state.next,
): number | undefined {
  let bytes = 0
  if (from >= to) return bytes
  for (const { base, length } of broker.entriesFrom(state, from)) {
    if (base >= to) break
    // A gap has no bytes, but must end the loop too.
    bytes += Math.max(length, 1)
    if (bytes > smallReadBytes) return undefined
  }
  return bytes
}

/** What the response to a read needs of its reservation. */
export function responseBytesOf(read: ReportedRead, { records }: ReadFormat): number {
  return records ? rawBytesOf(read) + countRecords(read) * recordOverheadBytes : read.bytes
}

/** The size of the records of a read, once they are decompressed. */
export function rawBytesOf({ items }: ReportedRead): number {
  return items.reduce(
    (sum, item) => sum + (item.kind === 'gap' ? 0 : declaredRawBytes(item.batch)),
    0,
  )
}
