// Decoded nodes and their lists of children, as they are stored. It is cleared when it is full.
//
// A list is kept up to date, because locks and queues list a parent after each change. It also shows that a child does
// not exist, which saves a create its lookup in the store.

import { lowerBound } from '../../../core/state/sorted-map.ts'
import { aclBytes } from './acl.ts'
import type { Node } from './node.ts'
import { parentOf, rootPath } from './paths.ts'

interface Entry {
  node: Node
  /** Sorted. */
  children: string[] | undefined
}

/** Its size without a memory limit. */
export const nodeCacheBytes = 64 << 20
/** Estimates of heap bytes. */
const entryBytes = 400
const nameBytes = 48
/** Bounds the time of an insertion. */
const childrenMax = 100_000

export class NodeCache {
  private readonly entries = new Map<string, Entry>()
  private readonly bytesMax: number
  private bytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  get(path: string): Node | undefined {
    return this.entries.get(path)?.node
  }

  /** Whether the list of its parent shows that the node does not exist. */
  isAbsent(path: string): boolean {
    const siblings = this.siblingsOf(path)
    if (siblings === undefined) return false
    const name = nameOf(path)
    return siblings[lowerBound(siblings, name)] !== name
  }

  children(path: string): readonly string[] | undefined {
    return this.entries.get(path)?.children
  }

  add(path: string, node: Node): void {
    this.reserve(costOf(path, node))
    this.entries.set(path, { node, children: node.numChildren === 0 ? [] : undefined })
  }

  setChildren(path: string, names: string[]): void {
    const entry = this.entries.get(path)
    if (entry === undefined || names.length > childrenMax) return
    entry.children = names
    this.reserve(names.reduce((sum, name) => sum + nameBytes + name.length, 0))
  }

  /** Must be called for each stored change. A new node is cached only once it is read. */
  update(path: string, before: Node | undefined, after: Node | undefined): void {
    if (before === undefined || after === undefined) this.updateSiblings(path, before === undefined)
    const entry = this.entries.get(path)
    if (entry === undefined) return
    const growth = costOf(path, after) - costOf(path, entry.node)
    if (after === undefined) this.entries.delete(path)
    else entry.node = after
    this.reserve(growth)
  }

  clear(): void {
    this.entries.clear()
    this.bytes = 0
  }

  private siblingsOf(path: string): string[] | undefined {
    return path === rootPath ? undefined : (this.children(parentOf(path)) as string[] | undefined)
  }

  private updateSiblings(path: string, isCreated: boolean): void {
    const siblings = this.siblingsOf(path)
    if (siblings === undefined) return
    const name = nameOf(path)
    const at = lowerBound(siblings, name)
    if (isCreated) siblings.splice(at, 0, name)
    else siblings.splice(at, 1)
    if (siblings.length > childrenMax)
      (this.entries.get(parentOf(path)) as Entry).children = undefined
    // The name keeps the whole path alive.
    this.reserve((isCreated ? 1 : -1) * (nameBytes + (isCreated ? path : name).length))
  }

  private reserve(bytes: number): void {
    this.bytes += bytes
    if (this.bytes > this.bytesMax) this.clear()
  }
}

const nameOf = (path: string): string => path.slice(path.lastIndexOf('/') + 1)

function costOf(path: string, node: Node | undefined): number {
  if (node === undefined) return 0
  const dataBytes = typeof node.data === 'string' ? node.data.length : 0
  return entryBytes + path.length + 4 * aclBytes(node.acl) + dataBytes
}
