// A topic whose partitions are interleaved in the log, as those of keyed records are.

import { vi } from 'vitest'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { RawClient, rawBatch } from './gateway/raw-client.ts'

const batchesPerEntry = 500

/** Each record is a batch of its own, with the value `PARTITION/OFFSET`. @returns the values in log order */
export async function writeInterleaved(
  url: string,
  topic: string,
  partitions: number,
  records: number,
): Promise<string[]> {
  const raw = await RawClient.connect(url)
  await raw.call('createTopic', { topic, partitions })
  const values = Array.from(
    { length: records },
    (_, i) => `${i % partitions}/${Math.floor(i / partitions)}`,
  )
  const step = Math.min(partitions, batchesPerEntry)
  for (let first = 0; first < records; first += step) {
    const batches = values.slice(first, first + step).map((value, i) => ({
      topic,
      partition: (first + i) % partitions,
      batch: rawBatch([{ value }]),
    }))
    await raw.call('publish', { batches })
  }
  await raw.close()
  return values
}

/** @returns a function that counts the slices read from the log since this call. The caller MUST restore the mock. */
export function countSlices(): () => number {
  const { mock } = vi.spyOn(VirtualLog.prototype, 'readSlices')
  return () => mock.calls.reduce((sum, [slices]) => sum + slices.length, 0)
}
