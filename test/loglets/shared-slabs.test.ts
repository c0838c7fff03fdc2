// The copies in shared slabs stay intact while they are needed, and their memory is reused afterwards.

import { expect, it } from 'vitest'
import type { Entry } from '../../loglets/contract.ts'
import { retainSlabs, SlabQueue } from '../../loglets/shared-slabs.ts'

/** The pattern's period is prime, so that a shifted copy differs. */
const bytesOf = (seed: number, length: number): Buffer =>
  Buffer.alloc(
    length,
    Uint8Array.from({ length: 251 }, (_, i) => seed + i),
  )
const isCopyOf = (entry: Entry, bytes: Buffer): boolean => Buffer.concat(entry).equals(bytes)

/** Overwrites the slabs that were released last. */
function overwriteFreeSlabs(): void {
  const other = new SlabQueue()
  const zeros = new Uint8Array(1 << 20)
  for (let i = 0; i < 8; i++) other.add(i, zeros)
  other.releaseBelow(Infinity)
}

it('keeps each entry until its own position is released, also if it shares or spans slabs', () => {
  const queue = new SlabQueue()
  const entries = [1, (1 << 20) - 1, 700_000, 2_500_000, 5].map((length, i) =>
    bytesOf(i + 1, length),
  )
  const copies = entries.map((bytes, i) => queue.add(i, bytes))
  for (const [i, bytes] of entries.entries()) {
    queue.releaseBelow(i)
    overwriteFreeSlabs()
    expect(isCopyOf(copies[i] as Entry, bytes)).toBe(true)
  }
})

it('reuses the memory of released entries', () => {
  const [queue, bytes, used] = [new SlabQueue(), bytesOf(1, 900_000), new Set<unknown>()]
  for (let i = 0; i < 400; i++) {
    for (const { buffer } of queue.add(i, bytes)) used.add(buffer)
    queue.releaseBelow(i - 2)
  }
  expect(used.size).toBeLessThanOrEqual(5)
})

it.each(['before', 'after'])('does not reuse a slab that is retained %s its release', when => {
  const [queue, bytes] = [new SlabQueue(), bytesOf(1, 1_500_000)]
  const copy = queue.add(0, bytes)
  if (when === 'after') queue.releaseBelow(1)
  const release = retainSlabs(copy)
  queue.releaseBelow(1)
  overwriteFreeSlabs()
  expect(isCopyOf(copy, bytes)).toBe(true)
  release()
  overwriteFreeSlabs()
  expect(isCopyOf(copy, bytes)).toBe(false)
})
