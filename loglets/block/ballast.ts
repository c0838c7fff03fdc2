// Reserves headroom in an object store with a quota. The S3 API does not report free space, so the space is taken in
// advance by incompressible objects, which can be deleted when the store rejects writes.
//
//   reserve/logloom-ballast-NN     256 KiB to 8 MiB each, growing with NN; 64 MiB in total
//   reserve/logloom-ballast-full   tells other processes that the missing ballast was released
//
// Any process may create and delete them at any time. Other keys under reserve/ may be a user's, or another log's.

import {
  fillerSampleBytes,
  incompressibleBytes,
  isAllZeros,
} from '../../wire/bytes/incompressible.ts'
import { type BlockStore, StoreError } from './block-store.ts'

const prefix = 'reserve/logloom-ballast-'
const probeKey = `${prefix}probe`
const fullKey = `${prefix}full`
const pieceBytesMax = 8 << 20
const pieces = Array.from({ length: 16 }, (_, i) => ({
  key: prefix + String(i).padStart(2, '0'),
  bytes: Math.min(pieceBytesMax, (256 << 10) << (i >> 1)),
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
 * Grows or shrinks the ballast to `bytes`, and replaces pieces that consist of zeros. If the store was full, for this
 * process or another, one request first tests that the missing part and `spareBytes` fit, so that a failed attempt
 * takes no headroom.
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
  for (const piece of wanted) {
    if (!missing.includes(piece)) {
      const sample = await store.get(piece.key, { from: 0, to: fillerSampleBytes })
      if (sample === undefined || !isAllZeros(sample)) continue
      await store.remove([piece.key])
    }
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
  // Pieces differ, so that a store cannot deduplicate them. Only the probe repeats its filler.
  const seed = pieces.findIndex(piece => piece.key === key) + 1
  const filler = incompressibleBytes(Math.min(bytes, pieceBytesMax), seed)
  const parts = Array.from({ length: Math.ceil(bytes / pieceBytesMax) }, (_, i) =>
    filler.subarray(0, bytes - i * pieceBytesMax),
  )
  try {
    await store.create(key, parts)
    return true
  } catch (error) {
    if (isStoreFull(error)) return false
    throw error
  }
}
