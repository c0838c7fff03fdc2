// The postings of one stored batch (run.ts), with offsets that are relative to the batch.

import type { BatchRecord } from '../../../../wire/batches/batch.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { wireLimits } from '../../../../wire/limits.ts'
import { iterateExtents } from '../../../core/batches/record-extents.ts'
import { readStoredHeader, walkStored } from '../../../core/batches/stored-batch.ts'
import { hashKey, keylessHash, unreadableHash } from './run.ts'

/** Each lookup finds this posting, so the reader gets the batch's gap or error, as it would from a scan. */
export const unreadablePosting = (records: number): readonly number[] => [
  unreadableHash,
  0,
  0,
  records,
  0,
]

export async function createPostings(batch: Uint8Array, count: number): Promise<readonly number[]> {
  // Only a Kafka batch can have more. The limit bounds the memory of a step, and the size of a run in memory.
  if (count > wireLimits.batchElementsMax) return unreadablePosting(count)
  const postings: number[] = []
  try {
    const nextExtent = readStoredHeader(batch).codec === 'none' ? iterateExtents(batch) : noExtent
    const visit = ({ key, offsetDelta }: BatchRecord): boolean => {
      const { start, length, crc } = nextExtent()
      postings.push(key === null ? keylessHash : hashKey(key), offsetDelta, start, length, crc)
      return true
    }
    await walkStored(batch, { from: 0, recordBytesMax: Number.MAX_SAFE_INTEGER, visit })
    return postings
  } catch (error) {
    const code = error instanceof LogloomError ? error.code : undefined
    if (code !== 'BATCH_CORRUPT' && code !== 'UNSUPPORTED_CODEC') throw error
    return unreadablePosting(count)
  }
}

const noExtent = () => ({ start: 0, length: 1, crc: 0 })
