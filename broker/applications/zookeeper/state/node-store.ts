// The nodes, in rows (keys.ts), with their indexes and totals. It does not know the rules of the tree.
//
//   get ─► changes of the current command ─► cache ─► rows
//
// Changes reach the rows at `flush`, so a parent that gains many children in one command is written once. Until then
// they can be rolled back.

import { packFrame } from '../../../../wire/frames/frame.ts'
import { latin1Bytes, latin1Of } from '../../../core/batches/latin1.ts'
import type { Rows } from '../../../core/state/application.ts'
import { unpackTrusted } from '../../../core/state/trusted-frame.ts'
import {
  childrenPrefix,
  containerPrefix,
  dataKey,
  ephemeralCountKey,
  ephemeralPrefix,
  keysAfter,
  nodeKey,
} from './keys.ts'
import {
  copyOf,
  decodeNode,
  encodeNode,
  isEmptiedContainer,
  isLarge,
  type Node,
  sizeOf,
} from './node.ts'
import type { NodeCache } from './node-cache.ts'

export type Totals = { nodes: number; bytes: number; ephemerals: number }

interface Change {
  readonly before: Node | undefined
  after: Node | undefined
}

export const pageRows = 500
const nothing = new Uint8Array()

export class NodeStore {
  readonly totals: Totals
  /** Called before a stored node changes. */
  readonly onFlush = new Set<(path: string, before: Node | undefined) => void>()
  private readonly rows: Rows
  private readonly cache: NodeCache
  private readonly changes = new Map<string, Change>()
  /** The changed numbers of ephemeral nodes, by session. */
  private readonly ephemeralCounts = new Map<number, number>()
  private undoLog: (readonly [path: string, node: Node | undefined])[] = []

  constructor(rows: Rows, totals: Totals, cache: NodeCache) {
    this.cache = cache
    this.rows = rows
    this.totals = totals
  }

  get(path: string): Node | undefined {
    const change = this.changes.get(path)
    return change === undefined ? this.stored(path) : change.after
  }

  /** Reads a stored node without caching it. */
  load(path: string): Node | undefined {
    const row = path.startsWith('/') ? this.rows.get(nodeKey(path)) : undefined
    return row && decodeNode(row)
  }

  /** The data of a stored node that {@link isLarge}. */
  largeData(path: string): Uint8Array {
    return this.rows.get(dataKey(path)) as Uint8Array
  }

  /** Creates, replaces or deletes a node. */
  set(path: string, node: Node | undefined): void {
    this.undoLog.push([path, this.replace(path, node)])
  }

  /** Keeps the changes so far: a later rollback stops here. */
  commit(): void {
    this.undoLog = []
  }

  rollback(): void {
    for (const [path, node] of this.undoLog.reverse()) this.replace(path, node)
    this.commit()
  }

  flush(): void {
    this.commit()
    for (const [path, change] of this.changes)
      if (change.after !== change.before) this.store(path, change)
    for (const [session, count] of this.ephemeralCounts)
      this.write(ephemeralCountKey(session), count === 0 ? undefined : packFrame({ count }))
    this.changes.clear()
    this.ephemeralCounts.clear()
  }

  /** Deletes all rows of the application. */
  clear(): void {
    this.rows.deleteRange({ from: nothing })
    this.cache.clear()
    Object.assign(this.totals, { nodes: 0, bytes: 0, ephemerals: 0 })
  }

  ephemeralCount(session: number): number {
    const changed = this.ephemeralCounts.get(session)
    if (changed !== undefined) return changed
    const row = this.rows.get(ephemeralCountKey(session))
    return row === undefined ? 0 : (unpackTrusted(row).count as number)
  }

  /** The sorted names of a stored node's children, valid until a change. Undefined above `bytesMax` in Jute. */
  children(path: string, bytesMax: number): readonly string[] | undefined {
    const cached = this.cache.children(path)
    const names: string[] = []
    let bytes = 0
    for (const name of cached ?? this.keys(childrenPrefix(path))) {
      if (cached === undefined) names.push(name)
      bytes += 4 + name.length
      if (bytes > bytesMax) return undefined
    }
    if (cached === undefined) this.cache.setChildren(path, names)
    return cached ?? names
  }

  /** The stored keys that extend a prefix, without it. Rows may change between two steps. */
  *keys(prefix: string): Generator<string> {
    for (let page = this.page(prefix, ''); ; page = this.page(prefix, page.at(-1) as string)) {
      yield* page
      if (page.length < pageRows) return
    }
  }

  /** One page of {@link keys}. */
  page(prefix: string, after: string): readonly string[] {
    const rows = this.rows.range({ ...keysAfter(prefix, after), limit: pageRows })
    return rows.map(([key]) => latin1Of(key.subarray(prefix.length)))
  }

  /** @returns the previous node */
  private replace(path: string, after: Node | undefined): Node | undefined {
    const { totals } = this
    const before = this.get(path)
    const change = this.changes.get(path)
    if (change === undefined) this.changes.set(path, { before, after })
    else change.after = after
    totals.bytes += sizeOf(path, after) - sizeOf(path, before)
    if (before === undefined) this.count(after, 1)
    else if (after === undefined) this.count(before, -1)
    return before
  }

  private count(node: Node | undefined, change: number): void {
    if (node === undefined) return
    this.totals.nodes += change
    if (node.owner === 0) return
    this.totals.ephemerals += change
    this.ephemeralCounts.set(node.owner, this.ephemeralCount(node.owner) + change)
  }

  private store(path: string, { before, after }: Change): void {
    for (const listener of this.onFlush) listener(path, before)
    this.write(nodeKey(path), after && encodeNode(after))
    let stored = after
    if (isLarge(after) && typeof after?.data === 'string') {
      this.write(dataKey(path), latin1Bytes(after.data))
      stored = Object.assign(copyOf(after), { data: after.data.length })
    } else if (isLarge(before) && !isLarge(after)) this.write(dataKey(path), undefined)
    if (before?.owner !== after?.owner) {
      if (before?.owner) this.write(ephemeralPrefix(before.owner) + path, undefined)
      if (after?.owner) this.write(ephemeralPrefix(after.owner) + path, nothing)
    }
    if (isEmptiedContainer(before) !== isEmptiedContainer(after))
      this.write(containerPrefix + path, isEmptiedContainer(after) ? nothing : undefined)
    this.cache.update(path, before, stored)
  }

  private write(key: string, value: Uint8Array | undefined): void {
    if (value === undefined) this.rows.delete(key)
    else this.rows.put(key, value)
  }

  private stored(path: string): Node | undefined {
    const cached = this.cache.get(path)
    if (cached !== undefined || this.cache.isAbsent(path)) return cached
    const node = this.load(path)
    if (node !== undefined) this.cache.add(path, node)
    return node
  }
}
