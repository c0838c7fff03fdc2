// Finds the jobs that a message of the broker delivers. Its batches may contain other jobs too.

import { decodeBatchSync } from '../../../../wire/batches/batch.ts'
import { unpackFrame } from '../../../../wire/frames/frame.ts'
import type { Delivered } from '../../../../wire/responses/groups.ts'

/** @returns their indexes in the model */
export function findAcquiredJobs(message: Buffer): readonly number[] {
  if (!message.includes('{"job":')) return []
  const indexes: number[] = []
  for (const { acquired, items } of unpackFrame(message)['records'] as readonly Delivered[]) {
    for (const { batch, offset: base } of items) {
      for (const { offsetDelta, value } of batch ? decodeBatchSync(batch as Uint8Array) : []) {
        const offset = Number(base) + offsetDelta
        if (!acquired.some(([first, count]) => offset >= first && offset < first + count)) continue
        indexes.push(JSON.parse(Buffer.from(value ?? []).toString()).job)
      }
    }
  }
  return indexes
}
