// Decoded nodes and their lists of children, as they are stored.
//
// A list is kept up to date, because locks and queues list a parent after each change. It also shows that a child does
// not exist, which saves a create its lookup in the store.

import type { ApplicationCache, ApplicationHost } from '../../../core/state/application.ts'
import { lowerBound } from '../../../core/state/sorted-map.ts'
import { aclBytes } from './acl.ts'
import type { Node } from './node.ts'
import { parentOf, rootPath } from './paths.ts'

interface Entry {
  readonly node: Node
  /** Sorted. */
  children: string[] | undefined
  childrenBytes: number
}

/** Its size without a memory limit. */
const cacheBytesMax = 64 << 20
/** Estimates of heap bytes. */
const entryBytes = 400
const nameBytes = 48
/** Bounds the time of an insertion. */
const childrenMax = 100_000

export class NodeCache {
  private readonly entries: ApplicationCache<Entry>

  constructor(host: Pick<ApplicationHost, 'createCache'>) {
    this.entries = host.createCache('znodes', cacheBytesMax)
  }

  get(path: string): Node | undefined {
    return this.entries.get(path)?.node
  }

  /** Whether the list of its parent shows that the node does not exist. */
  isAbsent(path: string): boolean {
    const siblings = this.parentEntry(path)?.children
    if (siblings === undefined) return false
    const name = nameOf(path)
    return siblings[lowerBound(siblings, name)] !== name
  }

  children(path: string): readonly string[] | undefined {
    return this.entries.get(path)?.children
  }

  add(path: string, node: Node): void {
    this.store(path, { node, children: node.numChildren === 0 ? [] : undefined, childrenBytes: 0 })
  }

  setChildren(path: string, names: string[]): void {
    const entry = this.entries.peek(path)
    if (entry === undefined || names.length > childrenMax) return
    entry.children = names
    entry.childrenBytes = names.reduce((sum, name) => sum + childCost(path, name), 0)
    this.store(path, entry)
  }

  /** Must be called for each stored change. A new node is cached only once it is read. */
  update(path: string, before: Node | undefined, after: Node | undefined): void {
    if (before === undefined || after === undefined) this.updateSiblings(path, before === undefined)
    const entry = this.entries.peek(path)
    if (entry === undefined) return
    if (after === undefined) this.entries.delete(path)
    else this.store(path, { ...entry, node: after })
  }

  clear(): void {
    this.entries.clear()
  }

  private parentEntry(path: string): Entry | undefined {
    return path === rootPath ? undefined : this.entries.get(parentOf(path))
  }

  private updateSiblings(path: string, isCreated: boolean): void {
    const parent = this.parentEntry(path)
    const siblings = parent?.children
    if (parent === undefined || siblings === undefined) return
    const name = nameOf(path)
    const at = lowerBound(siblings, name)
    if (isCreated) siblings.splice(at, 0, name)
    else siblings.splice(at, 1)
    parent.childrenBytes += (isCreated ? 1 : -1) * childCost(parentOf(path), name)
    if (siblings.length > childrenMax) [parent.children, parent.childrenBytes] = [undefined, 0]
    this.store(parentOf(path), parent)
  }

  private store(path: string, entry: Entry): void {
    this.entries.set(path, entry, costOf(path, entry.node) + entry.childrenBytes)
  }
}

const nameOf = (path: string): string => path.slice(path.lastIndexOf('/') + 1)

/** A name may keep its whole path alive. */
const childCost = (parent: string, name: string): number => nameBytes + parent.length + name.length

function costOf(path: string, node: Node): number {
  const dataBytes = typeof node.data === 'string' ? node.data.length : 0
  return entryBytes + path.length + 4 * aclBytes(node.acl) + dataBytes
}
