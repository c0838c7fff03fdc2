// Reads the end of a loglet that readers cannot reach, because it lacks a marker or an earlier block.

import type { StoredBlock } from '../contract.ts'
import type { BlockStore } from './block-store.ts'
import { decodeHeader, decodeTable } from './format.ts'
import { blockPrefix, isBlockKey } from './keys.ts'

const listPageSize = 1000

/** Implements `InspectableProvider.readLastBlock`. @throws {StoreError} */
export async function readLastBlock(
  store: BlockStore,
  id: string,
): Promise<StoredBlock | undefined> {
  for (const key of (await listLastBlocks(store, id)).toReversed()) {
    const bytes = await store.get(key)
    if (bytes === undefined) continue
    const { first, count } = decodeHeader(key, bytes)
    const table = decodeTable(bytes, count)
    if (count === 0 || table === undefined) continue
    const entries = Array.from({ length: count }, (_, i) => bytes.subarray(...table.bounds(i)))
    if (entries.every((entry, i) => table.isIntact(i, entry))) return { first, entries }
  }
  return undefined
}

/** Returns the last two pages, because the last one may have only seals. */
async function listLastBlocks(store: BlockStore, id: string): Promise<readonly string[]> {
  const prefix = blockPrefix(id)
  for (let previous: readonly string[] = []; ; ) {
    const keys = await store.list(prefix, { after: previous.at(-1) ?? prefix, limit: listPageSize })
    if (keys.length < listPageSize) return [...previous, ...keys].filter(isBlockKey)
    previous = keys
  }
}
