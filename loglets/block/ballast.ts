// Reserves headroom in an object store with a quota. The S3 API does not report free space, so the space is taken in
// advance by objects without meaning, which can be deleted when the store rejects writes.
//
//   reserve/logloom-ballast-NN     256 KiB to 8 MiB each, growing with NN; 64 MiB in total
//   reserve/logloom-ballast-full   tells other processes that the missing ballast was released
//
// Any process may create and delete them at any time. Other keys under reserve/ may be a user's, or another log's.

import { type BlockStore, StoreError } from './block-store.ts'

const prefix = 'reserve/logloom-ballast-'
const probeKey = `${prefix}probe`
const fullKey = `${prefix}full`
const pieces = Array.from({ length: 16 }, (_, i) => ({
  key: prefix + String(i).padStart(2, '0'),
  bytes: Math.min(8 << 20, (256 << 10) << (i >> 1)),
}))
type Piece = (typeof pieces)[number]
const ownKeys: ReadonlySet<string> = new Set([probeKey, fullKey, ...pieces.map(({ key }) => key)])
const listPageSize = 1000

/** The size of the ballast for a log: at most a quarter of it, and nothing for a log under 4 MiB. */
export function ballastBytes(logBytes: number): number {
  return logBytes < 4 << 20 ? 0 : totalBytes(piecesWithin(logBytes / 4))
}

/** Whether the error, or one of its causes, is that of a full object store. */
export function isStoreFull(error: unknown): boolean {
  if (error instanceof StoreError && error.reason === 'full') return true
  return error instanceof Error && isStoreFull(error.cause)
}

/**
 * Grows or shrinks the ballast to `bytes`. If the store was full, for this process or another, one request first tests
 * that the missing part and `spareBytes` fit, so that a failed attempt takes no headroom.
 * @returns false if the store is full
 */
export async function resizeBallast(
  store: BlockStore,
  bytes: number,
  { spareBytes, wasFull }: { readonly spareBytes: number; readonly wasFull: boolean },
): Promise<boolean> {
  const stored = await storedKeys(store)
  const wanted = piecesWithin(bytes)
  const surplus = stored.filter(key => key !== fullKey && !wanted.some(piece => piece.key === key))
  if (surplus.length > 0) await store.remove(surplus)
  const missing = wanted.filter(({ key }) => !stored.includes(key))
  if (wasFull || stored.includes(fullKey)) {
    if (!(await tryCreate(store, probeKey, totalBytes(missing) + spareBytes))) {
      if (!stored.includes(fullKey)) await tryCreate(store, fullKey, 0)
      return false
    }
    await store.remove([probeKey, fullKey])
  }
  for (const piece of missing) {
    if (await tryCreate(store, piece.key, piece.bytes)) continue
    await releaseBallast(store)
    return false
  }
  return true
}

export async function removeBallast(store: BlockStore): Promise<void> {
  await store.remove(await storedKeys(store))
}

/**
 * Deletes about half of the ballast. The rest is for the case that other brokers' producers take this space.
 * @returns the bytes freed
 */
export async function releaseBallast(store: BlockStore): Promise<number> {
  const keys = await storedKeys(store)
  const kept = pieces.filter(({ key }) => keys.includes(key))
  const released: Piece[] = []
  while (totalBytes(released) < totalBytes(kept)) released.push(...kept.splice(-1))
  if (released.length > 0) await store.remove(released.map(({ key }) => key))
  await tryCreate(store, fullKey, 0)
  return totalBytes(released)
}

function piecesWithin(bytes: number): readonly Piece[] {
  return pieces.filter((_, i) => totalBytes(pieces.slice(0, i + 1)) <= bytes)
}

function totalBytes(some: readonly Piece[]): number {
  return some.reduce((sum, { bytes }) => sum + bytes, 0)
}

async function storedKeys(store: BlockStore): Promise<readonly string[]> {
  return (await store.list(prefix, { limit: listPageSize })).filter(key => ownKeys.has(key))
}

/** @returns false if the store is full */
async function tryCreate(store: BlockStore, key: string, bytes: number): Promise<boolean> {
  const zeros = new Uint8Array(256 << 10)
  try {
    await store.create(
      key,
      Array.from({ length: Math.ceil(bytes / zeros.length) }, () => zeros),
    )
    return true
  } catch (error) {
    if (isStoreFull(error)) return false
    throw error
  }
}
