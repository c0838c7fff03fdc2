// Deletes what a log has left under a prefix, one page of keys at a time. The metastore and the takeover markers stay,
// because they fence other processes.

import { segmentIdOf, segmentIndexOf } from '../registry.ts'
import type { BlockStore } from './block-store.ts'
import { isBlockKey, removedKey, trimPrefix } from './keys.ts'
import { isOwnKey, listPages, parseLogletKey } from './own-keys.ts'

/**
 * The first loglet that exists, is not removed, and is not `ignored`. An empty first segment does not count, because an
 * interrupted start leaves one. @throws {StoreError}
 */
export async function findLiveLoglet(
  store: BlockStore,
  ignored: readonly string[],
): Promise<string | undefined> {
  // The keys of a loglet are listed in this order: blocks, removal marker, trim markers.
  let lastWithBlocks: string | undefined
  let lastRemoved: string | undefined
  for await (const keys of listPages(store)) {
    for (const key of keys) {
      const { id, nestedIn } = parseLogletKey(key) ?? {}
      if (id === undefined || nestedIn !== undefined || ignored.includes(segmentIdOf(id))) continue
      if (isBlockKey(key)) lastWithBlocks = id
      if (key === removedKey(id)) lastRemoved = id
      const isUnused = segmentIndexOf(id) === 0 && id !== lastWithBlocks
      if (key.startsWith(trimPrefix(id)) && id !== lastRemoved && !isUnused) return id
    }
  }
  return undefined
}

/** No log may use the prefix. Repeat it after a crash. @returns the number of deleted objects @throws {StoreError} */
export async function purge(store: BlockStore, signal: AbortSignal): Promise<number> {
  const isRemovalMarker = (key: string): boolean =>
    key === removedKey(parseLogletKey(key)?.id ?? '')
  let deleted = 0
  // The removal markers go last: without its marker, a loglet that is partly deleted would look live.
  for (const isMarkerPass of [false, true]) {
    for await (const keys of listPages(store)) {
      signal.throwIfAborted()
      const own = keys.filter(key => isOwnKey(key) && isRemovalMarker(key) === isMarkerPass)
      if (own.length > 0) await store.remove(own)
      deleted += own.length
    }
  }
  return deleted
}
