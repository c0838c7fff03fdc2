import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { TailCache } from '../../../../broker/core/engine/read/tail-cache.ts'

const batchBytes = 700
const batchOf = (lsn: number, index: number): Uint8Array =>
  new Uint8Array(batchBytes).fill(lsn * 3 + index)

it('returns the right bytes or none, however entries and single batches are evicted', async () => {
  const put = fc.record({ lsn: fc.nat(20), index: fc.nat(2), isWhole: fc.boolean() })
  await fc.assert(
    fc.property(fc.array(put, { minLength: 30, maxLength: 60 }), puts => {
      const cache = new TailCache(16_384)
      for (const { lsn, index, isWhole } of puts) {
        const start = index * batchBytes
        const batches = [0, 1, 2].map(i => batchOf(lsn, i))
        if (isWhole) cache.put(lsn, batches, 3 * batchBytes)
        else cache.putBatch({ lsn, start, length: batchBytes }, batchOf(lsn, index))
        expect(cache.has(lsn, start)).toBe(true)
      }
      for (const { lsn, index } of puts) {
        const found = cache.slice(lsn, index * batchBytes, batchBytes)
        expect(cache.has(lsn, index * batchBytes)).toBe(found !== undefined)
        if (found !== undefined) expect(Buffer.compare(found, batchOf(lsn, index))).toBe(0)
      }
      expect(cache.bytes).toBeLessThanOrEqual(16_384)
    }),
    { seed: 33 },
  )
})
