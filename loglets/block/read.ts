// `readNext` and `readSlices` over blocks. The index maps a position to a block, and the block's entry table to its
// bytes.
//
// An entry that fails its checksum is reported as `lost`. Slices are verified only in grouped blocks: the broker uses
// them to read batches, which have their own CRC.

import {
  type GapItem,
  type GapKind,
  type LogItem,
  type Position,
  position,
  type Slice,
  type SliceResult,
} from '../contract.ts'
import {
  checkSlice,
  copySlices,
  joinResults,
  positionOfSlice,
  readInParts,
  readSorted,
  runEnd,
} from '../slices.ts'
import { type BlockReader, partBytes } from './block-reader.ts'
import type { Blocks } from './blocks.ts'
import { decodeTable, preambleBytes } from './format.ts'
import { type GroupedReader, unverified } from './grouped-reader.ts'
import type { Block } from './index-page.ts'
import type { Markers } from './markers.ts'
import { prefetchesMax } from './part-cache.ts'

export interface ReadContext {
  readonly id: string
  readonly blocks: Blocks
  readonly reader: BlockReader
  readonly grouped: GroupedReader
  readonly markers: Markers
  /** Maximum in-flight requests per call. */
  readonly concurrency: number
}

/** A block whose entry table has been read. */
interface OpenedBlock {
  readonly block: Block
  readonly bounds: (at: number) => readonly [number, number]
  /** Loads the entries `[first, last]`; undefined if the block is missing or truncated. */
  readonly load: (first: number, last: number) => Promise<CopyEntry | undefined>
}

/** Returns a copy of the entry at a position; undefined if it is corrupt. */
type CopyEntry = (at: number) => Uint8Array | undefined

/** Sorted slices that lie in one block, or in none. */
interface BlockSlices {
  readonly block: Block | undefined
  readonly slices: readonly Slice[]
}

interface Gap {
  readonly gap: GapKind
  readonly end: number
}

export async function readNext(
  context: ReadContext,
  from: Position,
  to: Position,
  maxBytes: number,
): Promise<readonly LogItem[]> {
  const items: LogItem[] = []
  let bytes = 0
  for (let at: number = from; at < to && (items.length === 0 || bytes < maxBytes); ) {
    const { before } = context.markers.trim ?? { before: 0 }
    if (at < before) {
      items.push(gapItem({ gap: 'trimmed', end: before }, at, to))
      at = Math.min(to, before)
      continue
    }
    const opened = await openBlock(context, at, await findBlock(context, at))
    if ('gap' in opened) return [...items, gapItem(opened, at, to)]
    const { block } = opened
    const end = endWithinLimit(
      opened,
      at,
      Math.min(to, block.first + block.count),
      maxBytes - bytes,
    )
    if (end === at && items.length > 0) return items
    const last = Math.max(at, end - 1)
    const copyEntry = await opened.load(at, last)
    if (copyEntry === undefined) return [...items, gapItem(await gapAt(context, at, block), at, to)]
    for (; at <= last; at++) {
      const entry = copyEntry(at)
      if (entry === undefined) {
        await context.reader.invalidate(block.block, block.bytes)
        return [...items, gapItem({ gap: 'lost', end: at + 1 }, at, to)]
      }
      bytes += entry.length
      items.push({ kind: 'entry', position: position(at), bytes: entry })
    }
  }
  return items
}

/** Decodes each block's entry table once, and reads each part of a block once. */
export function readSlices(
  context: ReadContext,
  slices: readonly Slice[],
): Promise<readonly SliceResult[]> {
  return readSorted(slices, positionOfSlice, async sorted => {
    const runs = await splitByBlock(context, sorted)
    const concurrency = Math.max(1, Math.floor(context.concurrency / runs.length))
    const wholes = runs.map(needsMostParts)
    const tables = runs.map(({ block }, i) => (wholes[i] || isGrouped(block) ? undefined : block))
    let started = 0
    return readInParts(runs, context.concurrency, run => {
      if (run.block !== undefined && wholes[started]) context.reader.preferWhole(run.block)
      // The slices may skip blocks, which sequential read-ahead would not follow.
      const next = tables.slice(started, started + prefetchesMax)
      context.reader.prefetchTables(next.filter(block => block !== undefined))
      started++
      return readBlockSlices(context, run.slices, concurrency)
    })
  })
}

const isGrouped = (block: Block | undefined): boolean => (block?.directoryBytes ?? 0) > 0

/** An estimate from the positions, because the entry table would already cost a part. */
function needsMostParts({ block, slices }: BlockSlices): boolean {
  if (block === undefined || block.bytes <= partBytes || isGrouped(block)) return false
  const parts = Math.ceil(block.bytes / partBytes)
  const partOf = (slice: Slice): number =>
    Math.floor(((slice.position - block.first) / block.count) * parts)
  return new Set(slices.map(partOf)).size > parts / 2
}

/** Splits sorted slices into runs that each lie in one block, or below the trim point. */
async function splitByBlock(
  context: ReadContext,
  slices: readonly Slice[],
): Promise<readonly BlockSlices[]> {
  const runs: BlockSlices[] = []
  for (let i = 0; i < slices.length; ) {
    const at = (slices[i] as Slice).position
    const before = context.markers.trim?.before ?? 0
    const block = at < before ? undefined : await findBlock(context, at)
    const to = block === undefined ? Math.max(before, at + 1) : block.first + block.count
    const run = slices.slice(i, runEnd(slices, i, to, positionOfSlice))
    runs.push({ block, slices: run })
    i += run.length
  }
  return runs
}

async function readBlockSlices(
  context: ReadContext,
  slices: readonly Slice[],
  concurrency: number,
): Promise<readonly SliceResult[]> {
  const first = (slices[0] as Slice).position
  const before = context.markers.trim?.before ?? 0
  if (first < before) return withGap(context, slices, { gap: 'trimmed', end: before })
  const block = await findBlock(context, first)
  if (block !== undefined && isGrouped(block)) return readGroupedSlices(context, block, slices)
  const opened = await openBlock(context, first, block)
  if ('gap' in opened) return withGap(context, slices, opened)
  const runs: Slice[][] = []
  let part = -1
  for (const slice of slices) {
    const [from, to] = opened.bounds(slice.position)
    checkSlice(slice, to - from)
    const previous = part
    part = Math.floor((from + slice.start) / partBytes)
    if (part === previous) runs.at(-1)?.push(slice)
    else runs.push([slice])
  }
  return readInParts(runs, concurrency, run => readPartSlices(context, opened, run))
}

/** If a run is corrupt, its slices are taken from the entries that still match their own CRCs. */
async function readGroupedSlices(
  context: ReadContext,
  block: Block,
  slices: readonly Slice[],
): Promise<readonly SliceResult[]> {
  const { grouped, reader } = context
  const results = await grouped.readSlices(block, slices)
  if (!results.includes(unverified)) return results
  await reader.invalidate(block.block)
  const entries = await grouped.readEntries(block, reader)
  if (entries === undefined) {
    await reader.invalidate(block.block)
    return withGap(context, slices, await gapAt(context, (slices[0] as Slice).position, block))
  }
  let last: { readonly at: number; readonly entry: Uint8Array | undefined } | undefined
  const recovered = slices.map((slice, i): SliceResult => {
    if (results[i] !== unverified) return results[i] as SliceResult
    const { position: at, start, length } = slice
    if (last?.at !== at) last = { at, entry: entries.entry(at) }
    if (last.entry === undefined)
      return { gap: 'lost', detail: `block ${block.block} of loglet ${context.id} is corrupt` }
    checkSlice(slice, last.entry.length)
    return last.entry.slice(start, start + length)
  })
  if (!recovered.every(result => result instanceof Uint8Array)) await reader.invalidate(block.block)
  return recovered
}

/** Reads slices that start in the same part of a block. */
async function readPartSlices(
  context: ReadContext,
  opened: OpenedBlock,
  slices: readonly Slice[],
): Promise<readonly SliceResult[]> {
  const offsetOf = (slice: Slice): number => opened.bounds(slice.position)[0] + slice.start
  const first = slices[0] as Slice
  const end = slices.reduce((max, slice) => Math.max(max, offsetOf(slice) + slice.length), 0)
  const range = await context.reader.read(opened.block, offsetOf(first), end, false)
  if (range !== undefined)
    return copySlices(slices, (slice, target) => {
      const from = offsetOf(slice)
      return range.copy(from, from + slice.length, target)
    })
  const gap = await gapAt(context, first.position, opened.block)
  if (gap.gap === 'trimmed' || slices.length === 1) return withGap(context, slices, gap)
  // The object may only be truncated. Bisect, to return the slices before that point.
  const head = await readPartSlices(context, opened, slices.slice(0, slices.length >>> 1))
  const rest = slices.slice(head.length)
  const last = head.at(-1) as SliceResult
  const isLost = !(last instanceof Uint8Array) && last.gap === 'lost'
  return joinResults([
    head,
    isLost ? rest.map(() => last) : await readPartSlices(context, opened, rest),
  ])
}

/** The results of one block's slices, the first of which lies in a gap. A trim may end within the block. */
async function withGap(
  context: ReadContext,
  slices: readonly Slice[],
  { gap, end }: Gap,
): Promise<readonly SliceResult[]> {
  const results = slices.slice(0, runEnd(slices, 0, end, positionOfSlice)).map(() => ({ gap }))
  const rest = slices.slice(results.length)
  return rest.length === 0
    ? results
    : joinResults([results, await readBlockSlices(context, rest, 1)])
}

/** The first position at or after `at` whose entry no longer fits in `maxBytes`. */
function endWithinLimit({ bounds }: OpenedBlock, at: number, to: number, maxBytes: number): number {
  const [start] = bounds(at)
  let end = at
  while (end < to && bounds(end)[1] - start <= maxBytes) end++
  return end
}

/** @throws {RangeError} at or past the tail */
async function findBlock({ blocks, id }: ReadContext, at: number): Promise<Block | undefined> {
  if (at >= blocks.tail) await blocks.catchUp()
  if (at >= blocks.tail)
    throw new RangeError(`position ${at} of loglet ${id} is not below the tail ${blocks.tail}`)
  return blocks.find(at)
}

async function openBlock(
  context: ReadContext,
  at: number,
  block: Block | undefined,
): Promise<OpenedBlock | Gap> {
  if (block === undefined) return gapAt(context, at)
  const opened = await (isGrouped(block) ? openGrouped : openUngrouped)(context, block)
  if (opened !== undefined) return opened
  await context.reader.invalidate(block.block, block.bytes)
  return gapAt(context, at, block)
}

async function openGrouped(
  { grouped, reader }: ReadContext,
  block: Block,
): Promise<OpenedBlock | undefined> {
  const entries = await grouped.readEntries(block, reader)
  return entries && { block, bounds: entries.bounds, load: async () => entries.entry }
}

async function openUngrouped(
  { reader }: ReadContext,
  block: Block,
): Promise<OpenedBlock | undefined> {
  const size = Math.min(preambleBytes(block.count, true), block.bytes)
  const preamble = await reader.readTable(block, size)
  const table = preamble && decodeTable(preamble.view(0, size), block.count)
  if (table === undefined) return undefined
  const bounds: OpenedBlock['bounds'] = at => table.bounds(at - block.first)
  const load: OpenedBlock['load'] = async (first, last) => {
    const range = await reader.read(block, bounds(first)[0], bounds(last)[1], true)
    if (range === undefined) return undefined
    return at => {
      const entry = range.copy(...bounds(at))
      return table.isIntact(at - block.first, entry) ? entry : undefined
    }
  }
  return { block, bounds, load }
}

/** Classifies the gap at `at` and finds its end. @throws {LogletLostError} if the loglet is gone */
async function gapAt({ markers }: ReadContext, at: number, block?: Block): Promise<Gap> {
  await markers.refresh()
  if (markers.isGone) throw markers.goneError()
  const { before } = markers.trim ?? { before: 0 }
  if (at < before) return { gap: 'trimmed', end: before }
  return { gap: 'lost', end: block === undefined ? at + 1 : block.first + block.count }
}

function gapItem({ gap, end }: Gap, at: number, to: number): GapItem {
  return { kind: 'gap', gap, from: position(at), to: position(Math.min(end, to)) }
}
