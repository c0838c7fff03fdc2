// A batch that fails its CRC is read again with its whole entry, which the loglet verifies.

import { expect, it } from 'vitest'
import { readBatches } from '../../../../broker/core/engine/read/batch-reads.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { rawBatch } from '../../../support/broker/gateway/raw-client.ts'

const batch = rawBatch([{ value: 'intact' }])
const entry = Buffer.concat([batch, batch])
const locations = [0, batch.length].map(start => ({ lsn: 7, start, length: batch.length }))

/** A log whose nearest replica returns zeros, and whose verified read returns `item`. */
function logOf(item: object, reads: number[]): VirtualLog {
  return {
    chain: { version: 1, segments: [] },
    readSlices: async () => locations.map(() => new Uint8Array(batch.length)),
    readNext: async (from: number) => {
      reads.push(from)
      return [item]
    },
  } as unknown as VirtualLog
}

it('takes corrupt batches from an intact replica, with one read per entry', async () => {
  const reads: number[] = []
  const found = await readBatches(logOf({ kind: 'entry', lsn: 7, bytes: entry }, reads), locations)
  expect(found).toEqual([Buffer.from(batch), Buffer.from(batch)])
  expect(reads).toEqual([7])
})

it('reports them if no replica is intact', async () => {
  const found = await readBatches(
    logOf({ kind: 'gap', gap: 'lost', from: 7, to: 8 }, []),
    locations,
  )
  expect(found).toMatchObject([{ trimmed: false }, { trimmed: false }])
})
