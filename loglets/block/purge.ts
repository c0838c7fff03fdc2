// Deletes what a log has left under a prefix, one page of keys at a time. The metastore and the takeover markers stay,
// because they fence other processes.

import { segmentIdOf, segmentIndexOf } from '../registry.ts'
import type { BlockStore } from './block-store.ts'
import { isBlockKey, removedKey, trimPrefix } from './keys.ts'
import { isOwnKey, listPages, parseLogletKey } from './own-keys.ts'
import { pendingPrefix } from './removal.ts'

export interface LogletScan {
  /** The ids of the loglets that no log can use any more. */
  readonly dead: ReadonlySet<string>
  /** The first loglet that a log may be using. */
  readonly live: string | undefined
}

/**
 * A loglet is dead if its removal has begun, or if it is in `garbage`. An empty first segment is neither dead nor live,
 * because both a new log and an interrupted start have one. @throws {StoreError}
 */
export async function scanLoglets(
  store: BlockStore,
  garbage: readonly string[],
): Promise<LogletScan> {
  const [dead, used] = [new Set<string>(), new Set<string>()]
  for await (const keys of listPages(store)) {
    for (const key of keys.filter(isOwnKey)) {
      const id = logletIdOf(key)
      if (id === undefined) continue
      const isRemoved = key === removedKey(id) || key.startsWith(pendingPrefix)
      if (isRemoved || garbage.includes(segmentIdOf(id))) dead.add(id)
      if (isBlockKey(key) || (key.startsWith(trimPrefix(id)) && segmentIndexOf(id) !== 0))
        used.add(id)
    }
  }
  return { dead, live: [...used].find(id => !dead.has(id)) }
}

/**
 * Deletes the `dead` loglets, the ballast and the probes. Repeat it after a crash.
 * @returns the number of deleted objects @throws {StoreError}
 */
export async function purge(
  store: BlockStore,
  dead: ReadonlySet<string>,
  signal: AbortSignal,
): Promise<number> {
  const isDead = (key: string): boolean => {
    const id = logletIdOf(key)
    return isOwnKey(key) && (id === undefined || dead.has(id))
  }
  const isRemovalMarker = (key: string): boolean =>
    key === removedKey(parseLogletKey(key)?.id ?? '')
  let deleted = 0
  // The removal markers go last: without its marker, a loglet that is partly deleted would look live.
  for (const isMarkerPass of [false, true]) {
    for await (const keys of listPages(store)) {
      signal.throwIfAborted()
      const own = keys.filter(key => isDead(key) && isRemovalMarker(key) === isMarkerPass)
      if (own.length > 0) await store.remove(own)
      deleted += own.length
    }
  }
  return deleted
}

function logletIdOf(key: string): string | undefined {
  return key.startsWith(pendingPrefix) ? key.slice(pendingPrefix.length) : parseLogletKey(key)?.id
}
