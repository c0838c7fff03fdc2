// Reads the rows of single batches, which releases before 0.5.0 wrote. A store has them until index-migration.ts has
// packed them.
//
//   index row      0 u64 lsn  8 u32 start  12 u32 length  16 u32 count  20 u64 span
//                  28 u64 effect LSN  36 u64 timestamp  44 u64 max timestamp
//   location row   0 u32 topic  4 u32 partition  8 u64 base offset

import { getU32, readU64 } from '../../../../wire/bytes/u64.ts'
import type { ReusedEntry } from '../index/index-entries.ts'

export const singleEntryBytes = 52

/** Fills all fields but the base offset, which is in the row's key. */
export function readSingleEntry(row: Uint8Array, entry: ReusedEntry): void {
  entry.lsn = readU64(row, 0)
  entry.start = getU32(row, 8)
  entry.length = getU32(row, 12)
  entry.count = getU32(row, 16)
  entry.span = readU64(row, 20)
  entry.effectLsn = readU64(row, 28)
  entry.timestamp = readU64(row, 36)
  entry.maxTimestamp = readU64(row, 44)
}

export function readSingleLocation(
  row: Uint8Array,
): readonly [topicId: number, partition: number, base: number] {
  return [getU32(row, 0), getU32(row, 4), readU64(row, 8)]
}
