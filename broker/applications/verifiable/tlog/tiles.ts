// The tiles of c2sp.org/tlog-tiles. Hash `i` of level `L` is the root over the leaves `[i · 256^L, (i + 1) · 256^L)`,
// and a tile is 256 consecutive hashes of one level. An entry bundle has the entries of a level 0 tile.

import { appendLeaf, type Frontier, type Hash, heightWithin, rootOf } from './merkle.ts'

export const tileHeight = 8
export const tileWidth = 2 ** tileHeight

export interface Tile {
  readonly level: number | 'entries'
  readonly index: number
  /** From 1 to {@link tileWidth}. */
  readonly width: number
}

/** The tile as it is in a tree of `size` leaves. Its width is not positive if that tree has no such tile. */
export function tileIn(size: number, level: Tile['level'], index: number): Tile {
  const count = level === 'entries' ? size : Math.floor(size / tileWidth ** level)
  return { level, index, width: Math.min(tileWidth, count - index * tileWidth) }
}

const pathPattern =
  /^(entries|[1-5]?\d|6[0-3])\/((?:x(?!000)\d{3}\/(?:x\d{3}\/){0,3})?\d{3})(?:\.p\/([1-9]\d{0,2}))?$/

/** Parses the part of a path after `tile/`, such as `0/x001/234.p/17`. Undefined if it is malformed. */
export function parseTilePath(path: string): Tile | undefined {
  const [, level, index = '', width] = pathPattern.exec(path) ?? []
  if (level === undefined || Number(width) >= tileWidth) return undefined
  return {
    level: level === 'entries' ? level : Number(level),
    index: Number(index.replace(/\D/g, '')),
    width: Number(width ?? tileWidth),
  }
}

/** Encodes the entries of a bundle, each with a big-endian u16 length, or the hashes of a tile. All are Latin-1. */
export function encodeTile({ level }: Tile, items: readonly string[]): string {
  if (level !== 'entries') return items.join('')
  return items
    .map(item => String.fromCharCode(item.length >> 8, item.length & 0xff) + item)
    .join('')
}

/** The reverse of {@link encodeTile}. Undefined unless the data has exactly the tile's width. */
export function decodeTile({ level, width }: Tile, data: string): readonly string[] | undefined {
  const items: string[] = []
  let at = 0
  while (at < data.length && items.length < width) {
    const start = level === 'entries' ? at + 2 : at
    at = start + (level === 'entries' ? (data.charCodeAt(at) << 8) | data.charCodeAt(at + 1) : 32)
    items.push(data.slice(start, at))
  }
  return at === data.length && items.length === width ? items : undefined
}

/**
 * The frontier of the leaves `[from, to)` of a tree with `size` leaves, computed from its tiles. The range must be the
 * start of a subtree, as prefixes of the tree and the ranges of `auditPath` are.
 */
export async function frontierOf(
  [from, to]: readonly [number, number],
  size: number,
  read: (tile: Tile) => Promise<readonly Hash[]>,
): Promise<Frontier> {
  const hashes: Hash[] = []
  let last: { readonly level: number; readonly tile: readonly Hash[] } | undefined
  for (let at = from; at < to; ) {
    const height = heightWithin(to - at)
    const level = Math.floor(height / tileHeight)
    const first = at / tileWidth ** level
    // The subtrees of one level are all in the same tile.
    if (last?.level !== level)
      last = { level, tile: await read(tileIn(size, level, Math.floor(first / tileWidth))) }
    const subtree: Frontier = { size: 0, hashes: [] }
    const start = first % tileWidth
    for (const node of last.tile.slice(start, start + 2 ** (height % tileHeight)))
      appendLeaf(subtree, node)
    hashes.push(rootOf(subtree))
    at += 2 ** height
  }
  return { size: to - from, hashes }
}
