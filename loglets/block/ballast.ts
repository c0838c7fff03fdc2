// Reserves headroom in an object store with a quota. The S3 API does not report free space, so the space is taken in
// advance by objects without meaning, which can be deleted when the store rejects writes.
//
//   reserve/NN   256 KiB to 8 MiB each, growing with NN; 64 MiB in total
//
// Any process may create and delete them at any time.

import { type BlockStore, StoreError } from './block-store.ts'

const prefix = 'reserve/'
const probeKey = `${prefix}probe`
const pieces = Array.from({ length: 16 }, (_, i) => ({
  key: prefix + String(i).padStart(2, '0'),
  bytes: Math.min(8 << 20, (256 << 10) << (i >> 1)),
}))
type Piece = (typeof pieces)[number]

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
 * Grows or shrinks the ballast to `bytes`. With `spareBytes`, it first tests in one request that the store has space
 * for the missing part and that much more, so that a failed attempt takes no headroom.
 * @returns false if the store is full
 */
export async function resizeBallast(
  store: BlockStore,
  bytes: number,
  spareBytes = 0,
): Promise<boolean> {
  const stored = await store.list(prefix, { limit: pieces.length + 1 })
  const wanted = piecesWithin(bytes)
  const surplus = stored.filter(key => !wanted.some(piece => piece.key === key))
  if (surplus.length > 0) await store.remove(surplus)
  const missing = wanted.filter(({ key }) => !stored.includes(key))
  try {
    if (spareBytes > 0) {
      await store.create(probeKey, zeros(totalBytes(missing) + spareBytes))
      await store.remove([probeKey])
    }
    for (const piece of missing) await store.create(piece.key, zeros(piece.bytes))
    return true
  } catch (error) {
    if (isStoreFull(error)) return false
    throw error
  }
}

/**
 * Deletes about half of the ballast. The rest is for the case that other brokers' producers take this space.
 * @returns the bytes freed
 */
export async function releaseBallast(store: BlockStore): Promise<number> {
  const keys = await store.list(prefix, { limit: pieces.length + 1 })
  const kept = pieces.filter(({ key }) => keys.includes(key))
  const released: Piece[] = []
  while (totalBytes(released) < totalBytes(kept)) released.push(...kept.splice(-1))
  if (released.length > 0) await store.remove(released.map(({ key }) => key))
  return totalBytes(released)
}

function piecesWithin(bytes: number): readonly Piece[] {
  return pieces.filter((_, i) => totalBytes(pieces.slice(0, i + 1)) <= bytes)
}

function totalBytes(some: readonly Piece[]): number {
  return some.reduce((sum, { bytes }) => sum + bytes, 0)
}

function zeros(bytes: number): readonly Uint8Array[] {
  const chunk = new Uint8Array(256 << 10)
  return Array.from({ length: Math.ceil(bytes / chunk.length) }, () => chunk)
}
