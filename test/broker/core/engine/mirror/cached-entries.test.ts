import { expect, it } from 'vitest'
import { CachedEntries } from '../../../../../broker/core/engine/mirror/cached-entries.ts'
import { TailCache } from '../../../../../broker/core/engine/read/tail-cache.ts'

it.each([100_000, 4 << 20])('returns a whole entry or none, from a cache of %i bytes', bytesMax => {
  const cache = new TailCache(bytesMax)
  const entries = new CachedEntries(cache)
  const entryAt = (lsn: number): Uint8Array => new Uint8Array(100 - (lsn % 97)).fill(lsn)
  const count = 10_000
  for (let lsn = 0; lsn < count; lsn++) {
    cache.put(lsn, [entryAt(lsn)], entryAt(lsn).length)
    entries.add(lsn, entryAt(lsn).length)
  }
  const found = Array.from({ length: count + 1 }, (_, lsn) => entries.get(lsn))
  expect(found.findIndex((bytes, lsn) => bytes && Buffer.compare(bytes, entryAt(lsn)))).toBe(-1)
  expect([found[0], found[count - 1]?.length, found[count]]).toEqual([undefined, 92, undefined])
})
