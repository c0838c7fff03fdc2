// Creates, lists and removes loglets.
//
// Removal first stores a removal marker, then deletes all other objects after the grace period of `markers.ts`. The
// marker is kept so that a delayed write cannot resurrect the loglet.
//
//   removed/ID   exists while a removal is in progress, so that the next process to open the store can resume it

import { LogletExistsError } from '../contract.ts'
import type { Clock, Random } from '../ports/ports.ts'
import { type BlockStore, StoreError } from './block-store.ts'
import { noNonce } from './format.ts'
import {
  blockPrefix,
  markerPrefix,
  metaStoreKey,
  parseTrimKey,
  removedKey,
  trimKey,
  trimPrefix,
} from './keys.ts'

export const pendingPrefix = 'removed/'
const listPageSize = 1000
/** More than the segments of a chain, so that the newest loglets are included. */
const listedMax = 100_000

/** @throws {LogletExistsError} */
export async function createLoglet(store: BlockStore, id: string, random: Random): Promise<void> {
  const resumePoint = { block: 0, first: 0, nonce: noNonce }
  const first = trimKey(id, { before: 0, resumePoint })
  // If the first response is lost, the retry finds that the key exists. The nonce shows whether we created it.
  const nonce = Buffer.from(random.hex(8))
  const isNew =
    (await store.create(first, [nonce])) || nonce.equals((await store.get(first)) ?? Buffer.of())
  // A trimmed loglet no longer has its first marker, but it has newer ones.
  const markers = isNew ? await store.list(markerPrefix(id), { limit: 2 }) : []
  if (markers.length !== 1 || markers[0] !== first)
    throw new LogletExistsError(`loglet ${id} already exists`, 'refused')
}

/** Ids of up to {@link listedMax} loglets that are not removed. Ids begin with a digit. */
export async function listLoglets(store: BlockStore): Promise<readonly string[]> {
  const ids = new Set<string>()
  for (let after = '0'; ids.size < listedMax; ) {
    const keys = await store.list('', { after, limit: listPageSize })
    const numbered = keys.filter(key => key < ':')
    const idOf = (key: string): string => key.split('/')[0] ?? key
    for (const key of numbered) if (key !== removedKey(idOf(key))) ids.add(idOf(key))
    const last = numbered.at(-1)
    if (last === undefined || numbered.length < listPageSize) break
    after = last.includes('/') ? `${idOf(last)}/~` : last
  }
  return [...ids].slice(0, listedMax)
}

/** Idempotent. If `closing` aborts it, it rejects and the next process resumes the removal. */
export async function removeLoglet(
  store: BlockStore,
  id: string,
  clock: Clock,
  graceMs: number,
  closing?: AbortSignal,
): Promise<void> {
  const removed = removedKey(id)
  const isMarked = await Promise.all([
    store.create(pendingPrefix + id, []),
    store.create(removed, []),
  ]).then(
    () => true,
    error => {
      if (error instanceof StoreError && error.reason === 'full') return false
      throw error
    },
  )
  // A full store rejects the marker but still allows deletes, and a loglet without markers does not exist either.
  // Delete the newest trim marker last: an older one on its own would validate blocks that are gone.
  const [newest] = isMarked ? [] : await store.list(trimPrefix(id), { limit: 1 })
  if (newest !== undefined) {
    await removeAll(store, markerPrefix(id), newest)
    await store.remove([newest])
  }
  // No grace period is needed if no block was written or all are already deleted.
  const [block] = await store.list(blockPrefix(id), { limit: 1 })
  if (block !== undefined) await clock.sleep(graceMs, closing)
  await removeAll(store, `${id}/`, removed)
  await store.remove([pendingPrefix + id])
}

/** Whether creating the key trims or removes a loglet: any process that finds it may then delete objects. */
export function isDeletionMarker(key: string): boolean {
  const id = key.slice(0, key.indexOf('/'))
  if (key.startsWith(pendingPrefix) || key === removedKey(id)) return true
  return (parseTrimKey(id, key)?.before ?? 0) > 0
}

/** Whether the next process that opens the store will delete the loglet. */
export async function isRemovalPending(store: BlockStore, id: string): Promise<boolean> {
  return (await store.get(pendingPrefix + id)) !== undefined
}

/** Resumes interrupted removals. */
export async function resumeRemovals(
  store: BlockStore,
  clock: Clock,
  graceMs: number,
  closing: AbortSignal,
): Promise<void> {
  for (const key of await store.list(pendingPrefix, { limit: listPageSize })) {
    const id = key.slice(pendingPrefix.length)
    // Another log may have this folder as its prefix.
    if (id.includes('/') || id === metaStoreKey) continue
    await removeLoglet(store, id, clock, graceMs, closing)
  }
}

async function removeAll(store: BlockStore, prefix: string, except?: string): Promise<void> {
  for (;;) {
    const keys = await store.list(prefix, { limit: listPageSize })
    const rest = keys.filter(key => key !== except)
    if (rest.length > 0) await store.remove(rest)
    if (keys.length < listPageSize) return
  }
}
