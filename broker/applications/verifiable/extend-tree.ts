// Extends a tree: decodes and hashes records, and encodes the batches of the internal topic.

import { BatchBuilder } from '../../../wire/batches/batch-builder.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { latin1Bytes } from '../../core/batches/latin1.ts'
import { endOfItem, entryOf, isAbortedGap, recordsIn, type SourceItem } from './tlog/entries.ts'
import { appendLeaf, type Frontier, type Hash, leafHash } from './tlog/merkle.ts'
import { tileHeight, tileWidth } from './tlog/tiles.ts'

export interface HashRequest {
  readonly frontier: Frontier
  /** They start at or before `from`. */
  readonly items: readonly SourceItem[]
  /** The source offset of the next leaf. */
  readonly from: number
  readonly leavesMax: number
  readonly now: number
}

export interface HashResult {
  readonly frontier: Frontier
  /** The partition of a batch is its tile level. */
  readonly batches: readonly { readonly partition: number; readonly batch: Uint8Array }[]
  /** The range at which hashing has stopped, because it is unreadable. */
  readonly unreadable?: { readonly reason: string; readonly next: number } | undefined
}

/** Blocks the thread, and changes `frontier`. */
export function extendTree({ frontier, items, from, leavesMax, now }: HashRequest): HashResult {
  const { size } = frontier
  const levels: string[][] = [[]]
  const onNode = (height: number, node: Hash): void => {
    if (height % tileHeight !== 0) return
    levels[height / tileHeight] ??= []
    levels[height / tileHeight]?.push(node)
  }
  let unreadable: HashResult['unreadable']
  for (const item of items) {
    if (frontier.size - size === leavesMax) break
    if ('gap' in item && !isAbortedGap(item.gap)) unreadable = { reason: item.gap, next: item.next }
    else
      try {
        for (const record of recordsIn(item, from, from + leavesMax)) {
          const entry = entryOf(record)
          levels[0]?.push(entry)
          appendLeaf(frontier, leafHash(entry), onNode)
        }
      } catch (error) {
        if (!(error instanceof LogloomError && error.code === 'BATCH_CORRUPT')) throw error
        unreadable = { reason: `corrupt: ${error.message}`, next: endOfItem(item) }
      }
    if (unreadable !== undefined) break
  }
  const batches = levels.flatMap((values, partition) =>
    encode(values, Math.floor(size / tileWidth ** partition), now).map(batch => ({
      partition,
      batch,
    })),
  )
  return { frontier, batches, unreadable }
}

/** No batch spans two tiles, so a read of a tile decodes nothing else. */
function encode(values: readonly string[], offset: number, now: number): readonly Uint8Array[] {
  const batches: Uint8Array[] = []
  for (let at = 0; at < values.length; ) {
    const end = at + tileWidth - ((offset + at) % tileWidth)
    const builder = new BatchBuilder({ bytesMax: Number.POSITIVE_INFINITY, now })
    for (const value of values.slice(at, end)) builder.tryAppend({ value: latin1Bytes(value) })
    // A message would copy the builder's whole buffer.
    batches.push(builder.build().slice())
    at = end
  }
  return batches
}
