// Least recently used eviction for a Map whose insertion order is the order of use.
//
// V8 keeps the slots of deleted entries until it rehashes, and a new iterator has to skip them all. Finding the oldest
// key with `map.keys().next()` therefore takes time in proportion to the cache's size. Evictions share one iterator.

import { assert } from './assert.ts'

/** Held weakly, because an iterator that is not advanced retains each hash table that its map has had since. */
const iterators = new WeakMap<object, WeakRef<Iterator<unknown>>>()

/** Stores an entry as the most recent one of `map`, and evicts the oldest if there are then more than `sizeMax`. */
export function setRecent<K, V>(map: Map<K, V>, key: K, value: V, sizeMax: number): void {
  map.delete(key)
  map.set(key, value)
  if (map.size > sizeMax) evictOldest(map)
}

/** Deletes and returns the first entry, in amortized constant time. `map` MUST NOT be empty. */
export function evictOldest<K, V>(map: Map<K, V>): readonly [K, V] {
  assert(map.size > 0, 'an empty map has no entry to evict')
  let iterator = iterators.get(map)?.deref()
  if (iterator === undefined) {
    iterator = map.entries()
    iterators.set(map, new WeakRef(iterator))
  }
  // All entries that the iterator has passed were deleted, so its next one is the first.
  const entry = iterator.next().value as [K, V]
  map.delete(entry[0])
  return entry
}
