// A large block ends with a copy of its entries' heads, so that a replay needs one small read per block.
//
//   block (format.ts) | "LLH1" | head offset | count × head end | heads | CRC-32 of this trailer
//
// An entry without a head is copied whole. The trailer is not counted in the block's size, so readers that do not know
// it never see it. If it is missing or corrupt, the entries are read instead.

import { crc32 } from '../../wire/bytes/crc32.ts'
import { type Entry, type EntryItem, position } from '../contract.ts'
import { copyHead } from '../entry-head.ts'
import type { BlockStore } from './block-store.ts'
import type { Blocks } from './blocks.ts'
import { endsWithCrc } from './format.ts'
import type { Block } from './index-page.ts'
import { blockKey } from './keys.ts'
import type { Markers } from './markers.ts'
import type { PartCache } from './part-cache.ts'

export interface StoredHeadsOptions {
  readonly id: string
  readonly store: BlockStore
  readonly markers: Markers
  readonly blocks: Blocks
  readonly cache: PartCache
  readonly cachePrefix: string
}

const magic = 0x4c4c4831
const prefixBytes = 8
/** A trailer may add this fraction to a block. Blocks below this fraction of the target size get none. */
const fraction = 1 / 8
/** After a block without a trailer, this many are assumed to have none either. */
const skippedBlocks = 32

const trailerBytesMax = (bytes: number): number => Math.floor(bytes * fraction)

/** The trailer of a block whose entries have `bytes` in total; undefined if it would save little. */
export function encodeTrailer(
  entries: readonly Entry[],
  bytes: number,
  headOffset: number,
  { blockBytes }: BlockStore,
): Uint8Array | undefined {
  if (bytes < blockBytes * fraction) return undefined
  const table = Buffer.alloc(prefixBytes + 4 * entries.length)
  table.writeUInt32BE(magic, 0)
  table.writeUInt32BE(headOffset, 4)
  const parts: Uint8Array[] = [table]
  let end = table.length
  for (const [i, entry] of entries.entries()) {
    const head = copyHead(entry, headOffset, trailerBytesMax(bytes) - end - 4)
    if (head === undefined) return undefined
    parts.push(head)
    end += head.length
    table.writeUInt32BE(end, prefixBytes + 4 * i)
  }
  const trailer = Buffer.concat(parts, end + 4)
  trailer.writeUInt32BE(crc32(trailer.subarray(0, end)), end)
  return trailer
}

export class StoredHeads {
  private readonly options: StoredHeadsOptions
  /** The last block that was found to have no usable trailer. */
  private lastMiss = Number.NEGATIVE_INFINITY

  constructor(options: StoredHeadsOptions) {
    this.options = options
  }

  /** Like `Loglet.readHeads`, but within one block, and empty if that has no trailer. */
  async read(from: number, to: number, maxBytes: number, offset: number): Promise<EntryItem[]> {
    const { blocks, markers } = this.options
    const block = await blocks.find(from)
    if (block === undefined || !this.mayHaveTrailer(block)) return []
    const fetching = this.fetch(block)
    this.readAhead(block, to)
    const found = await fetching
    if (from < (markers.trim?.before ?? 0)) return []
    const trailer = Buffer.from(found.buffer, found.byteOffset, found.length)
    const tableEnd = prefixBytes + 4 * block.count
    if (!isTrailer(trailer, tableEnd, offset)) {
      this.lastMiss = block.block
      return []
    }
    const endOf = (i: number): number =>
      i < 0 ? tableEnd : trailer.readUInt32BE(prefixBytes + 4 * i)
    const items: EntryItem[] = []
    const end = Math.min(to, block.first + block.count)
    for (let at = from, total = 0; at < end && (at === from || total < maxBytes); at++) {
      const i = at - block.first
      const bytes = new Uint8Array(trailer.subarray(endOf(i - 1), endOf(i)))
      items.push({ kind: 'entry', position: position(at), bytes })
      total += bytes.length
    }
    return items
  }

  /** The next block with entries, unless its heads may be read from a trailer. */
  nextWithoutTrailer(block: Block): Block | undefined {
    const next = this.options.blocks.nextBlock(block)
    return next === undefined || this.mayHaveTrailer(next) ? undefined : next
  }

  private mayHaveTrailer({ block, bytes }: Block): boolean {
    const isSkipped = block >= this.lastMiss && block < this.lastMiss + skippedBlocks
    return bytes >= this.options.store.blockBytes * fraction && !isSkipped
  }

  private readAhead(block: Block, to: number): void {
    const { blocks, store, cache } = this.options
    let next = blocks.nextBlock(block)
    for (let n = 0; n < 2 * store.concurrency && cache.canReadAhead; n++) {
      if (next === undefined || next.first >= to) return
      // The read of that block reports the error, if it persists.
      if (this.mayHaveTrailer(next)) this.fetch(next).catch(() => {})
      next = blocks.nextBlock(next)
    }
  }

  /** What follows the block's last entry; empty if the block is missing. */
  private async fetch({ block, bytes }: Block): Promise<Uint8Array> {
    const { cache, cachePrefix, markers, store, id } = this.options
    const range = { from: bytes, to: bytes + trailerBytesMax(bytes) }
    const found = await cache.get(`${cachePrefix}/${block}.heads`, range.to - bytes, async () => {
      const trailer = await markers.withFreshMarkers(() => store.get(blockKey(id, block), range))
      const isDeleted = markers.isGone || block < (markers.trim?.resumePoint.block ?? 0)
      // A copy, because a view could keep the whole object alive.
      return isDeleted || !trailer?.length ? undefined : new Uint8Array(trailer)
    })
    return found ?? new Uint8Array()
  }
}

function isTrailer(trailer: Buffer, tableEnd: number, headOffset: number): boolean {
  return (
    trailer.length >= tableEnd + 4 &&
    trailer.readUInt32BE(0) === magic &&
    trailer.readUInt32BE(4) === headOffset &&
    endsWithCrc(trailer)
  )
}
