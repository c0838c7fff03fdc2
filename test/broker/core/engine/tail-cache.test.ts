import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { TailCache } from '../../../../broker/core/engine/read/tail-cache.ts'
import { CachePool } from '../../../../loglets/cache/cache-pool.ts'

const batchBytes = 700
const batchOf = (lsn: number, index: number): Uint8Array =>
  new Uint8Array(batchBytes).fill(lsn * 3 + index)

it('returns the right bytes or none, however entries and single batches are evicted', async () => {
  const put = fc.record({ lsn: fc.nat(20), index: fc.nat(2), isWhole: fc.boolean() })
  await fc.assert(
    fc.property(fc.array(put, { minLength: 30, maxLength: 60 }), puts => {
      const pool = new CachePool()
      const cache = new TailCache(16_384, pool)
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
      expect(pool.bytes).toBeLessThanOrEqual(16_384)
    }),
    { seed: 33 },
  )
})

it('returns its slabs to a pool that shrinks, without overwriting a recent view', () => {
  const pool = new CachePool()
  const cache = new TailCache(4 * batchBytes, pool)
  const put = (lsn: number): void => cache.put(lsn, [batchOf(lsn, 0)], batchBytes)
  for (const lsn of [0, 1, 2, 3]) put(lsn)
  const view = cache.entry(3)
  pool.resize(batchBytes)
  put(4)
  expect([pool.bytes, view, cache.entry(3)]).toEqual([batchBytes, batchOf(3, 0), undefined])
  pool.resize(0)
  put(5)
  expect([pool.bytes, cache.has(4, 0), cache.has(5, 0)]).toEqual([0, false, false])
  pool.resize(Infinity)
  put(6)
  expect(cache.entry(6)).toEqual(batchOf(6, 0))
})
