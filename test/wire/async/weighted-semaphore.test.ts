// The weighted semaphore, and its use in bounding the memory for highly compressed batches.

import { describe, expect, it } from 'vitest'
import { WeightedSemaphore } from '../../../wire/async/weighted-semaphore.ts'
import { compressBatch, decodeBatch, encodeBatch } from '../../../wire/batches/batch.ts'

describe('a weighted semaphore', () => {
  it('runs as many tasks as fit, in FIFO order', async () => {
    const semaphore = new WeightedSemaphore(10)
    const began: string[] = []
    const ends: (() => void)[] = []
    const work = (name: string, bytes: number): Promise<void> =>
      semaphore.run(bytes, () => {
        began.push(name)
        return new Promise<void>(resolve => ends.push(resolve))
      })
    const all = [work('a', 6), work('b', 4), work('c', 6), work('d', 1), work('e', 50)]
    expect(began).toEqual(['a', 'b'])
    ends[0]?.()
    await all[0]
    await Promise.resolve()
    expect(began).toEqual(['a', 'b', 'c'])
    ends[1]?.()
    await all[1]
    await Promise.resolve()
    expect(began).toEqual(['a', 'b', 'c', 'd'])
    ends[2]?.()
    ends[3]?.()
    await all[3]
    await all[2]
    await Promise.resolve()
    // A task larger than the limit runs alone.
    expect(began).toEqual(['a', 'b', 'c', 'd', 'e'])
    ends[4]?.()
    await Promise.all(all)
  })

  it('continues after a task fails', async () => {
    const semaphore = new WeightedSemaphore(1)
    const failed = semaphore.run(1, () => Promise.reject(new Error('no')))
    const next = semaphore.run(1, () => Promise.resolve(7))
    await expect(failed).rejects.toThrow('no')
    expect(await next).toBe(7)
  })
})

describe('highly compressed batches', () => {
  it('are decompressed one at a time', async () => {
    const value = new Uint8Array(40 << 20)
    const batch = await compressBatch(encodeBatch([{ value }], { now: 1 }), 'gzip')
    let open = 0
    let most = 0
    const before = process.memoryUsage().rss
    await Promise.all(
      Array.from({ length: 24 }, async () => {
        const [record] = await decodeBatch(batch)
        open++
        most = Math.max(most, process.memoryUsage().rss - before)
        expect(record?.value?.length).toBe(value.length)
      }),
    )
    expect(open).toBe(24)
    // In parallel they would need 24 × 40 MiB, and as much again for their chunks.
    expect(most).toBeLessThan(24 * value.length)
  })
})
