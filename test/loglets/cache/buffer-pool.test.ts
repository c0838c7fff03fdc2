import { expect, it } from 'vitest'
import { BufferPool } from '../../../loglets/cache/buffer-pool.ts'
import { CachePool } from '../../../loglets/cache/cache-pool.ts'
import { FuzzRandom } from '../../support/fuzz/random.ts'
import { testSeed } from '../../support/seed.ts'

const size = 64 << 10

/** Borrows buffers of these sizes together, and returns them to the pool. */
function cycle(pool: BufferPool, ...sizes: readonly number[]): ArrayBufferLike[] {
  const { allocate, release } = pool.lease()
  const buffers = sizes.map(bytes => allocate(bytes).buffer)
  release()
  return buffers
}

it('a buffer is reused once it is released, and not before', () => {
  const pool = new BufferPool(new CachePool(), Infinity)
  const lease = pool.lease()
  const { buffer } = lease.allocate(size)
  expect(pool.lease().allocate(size).buffer === buffer).toBe(false)
  lease.release()
  expect(pool.lease().allocate(size).buffer === buffer).toBe(true)
})

it('a second release does not return a buffer that has been lent again', () => {
  const pool = new BufferPool(new CachePool(), Infinity)
  const lease = pool.lease()
  const { buffer } = lease.allocate(size)
  lease.release()
  pool.lease().allocate(size)
  lease.release()
  expect(pool.lease().allocate(size).buffer === buffer).toBe(false)
})

it.each([
  [0.6, true],
  [0.5, false],
  [1.01, false],
])('a request for %d times the size of an idle buffer reuses it: %s', (factor, isReused) => {
  const pool = new BufferPool(new CachePool(), Infinity)
  const [idle] = cycle(pool, size)
  expect(cycle(pool, Math.floor(factor * size))[0] === idle).toBe(isReused)
})

it('very small and very large buffers are not kept', () => {
  const caches = new CachePool()
  cycle(new BufferPool(caches, Infinity), 0, 100, 9 << 20)
  expect(caches.bytes).toBe(0)
})

it('a full pool evicts the size that it has had longest, and skips a buffer above its limit', () => {
  const caches = new CachePool()
  const pool = new BufferPool(caches, 5 * size)
  cycle(pool, size, size)
  const [large] = cycle(pool, 4 * size)
  cycle(pool, 8 * size)
  expect(caches.bytes).toBe(5 * size)
  expect(pool.lease().allocate(4 * size).buffer === large).toBe(true)
  expect(caches.bytes).toBe(size)
})

it('idle buffers count toward the memory budget, which evicts them', () => {
  const caches = new CachePool()
  const pool = new BufferPool(caches, Infinity)
  const buffers = cycle(pool, size, size, size)
  expect(caches.bytesByName().get('buffers')).toBe(3 * size)
  caches.resize(size)
  expect(cycle(pool, size, size, size).filter(each => buffers.includes(each)).length).toBe(1)
  expect(caches.bytes).toBe(size)
  caches.resize(0)
  cycle(pool, size)
  expect(caches.bytes).toBe(0)
})

it(`random leases get buffers of their own, within both limits (seed ${testSeed})`, () => {
  const random = new FuzzRandom(testSeed)
  const caches = new CachePool()
  const idleBytesMax = 16 * size
  const pool = new BufferPool(caches, idleBytesMax)
  const leases = Array.from({ length: 4 }, () => ({ ...pool.lease(), lent: new Set<unknown>() }))
  for (let step = 0; step < 1000; step++) {
    const { allocate, lent, release } = random.pick(leases)
    if (random.oneIn(20)) caches.resize(random.below(2 * idleBytesMax))
    else if (random.oneIn(3)) {
      release()
      lent.clear()
    } else {
      // The sizes are around the limits of the size classes.
      const bytes = Math.floor(2 ** (13.25 + random.below(20) / 4)) + random.below(3) - 1
      const { buffer, length } = allocate(bytes)
      expect(length).toBe(bytes)
      expect(buffer.byteLength).toBeLessThanOrEqual(2 * bytes)
      expect(leases.some(lease => lease.lent.has(buffer))).toBe(false)
      lent.add(buffer)
    }
    expect(caches.bytes).toBeLessThanOrEqual(Math.min(idleBytesMax, caches.bytesMax))
  }
  caches.resize(0)
  expect(caches.bytes).toBe(0)
})
