// The watches of this broker's connections. They are not replicated: a client sets them again when it reconnects.

import type { Stats } from './metrics.ts'
import { eventFrame } from './responses.ts'
import { allows, type Identities } from './state/acl.ts'
import { limits, overLimit } from './state/limits.ts'
import { parentOf, rootPath } from './state/paths.ts'
import { eventTypes, type Failure, failures, permissions } from './state/protocol.ts'
import type { NodeEvent } from './state/tree.ts'

/** Bits. A connection can have several kinds on one path, and then gets each event once. */
export const watchKinds = { data: 1, children: 2, persistent: 4, recursive: 8, all: 15 } as const

export interface Watcher {
  readonly identities: Identities
  /** The kinds of its watches, by path. Only {@link Watches} changes it. */
  readonly watches: Map<string, number>
  notify(frame: Buffer): void
}

const { data, children, persistent, recursive } = watchKinds
const oneTime = data | children
const triggeredBy = {
  [eventTypes.created]: data | persistent | recursive,
  [eventTypes.dataChanged]: data | persistent | recursive,
  [eventTypes.deleted]: watchKinds.all,
  [eventTypes.childrenChanged]: children | persistent,
}
/** Heap bytes of a watch besides its path. */
const watchOverheadBytes = 256

export class Watches {
  private readonly stats: Stats
  private readonly budgetBytes: number
  private readonly byPath = new Map<string, Set<Watcher>>()
  private bytes = 0
  private recursiveCount = 0

  constructor(stats: Stats, budgetBytes: number) {
    this.budgetBytes = budgetBytes
    this.stats = stats
  }

  add(watcher: Watcher, path: string, kind: number): Failure | undefined {
    // It could never fire, and V8 gives very long strings of one length the same hash.
    if (path.length > limits.pathBytesMax) return undefined
    const kinds = watcher.watches.get(path) ?? 0
    if (kinds === 0) {
      const [count, bytes] = [watcher.watches.size + 1, this.bytes + costOf(path)]
      if (count > limits.watchesPerConnectionMax)
        return overLimit(failures.quotaExceeded, 'watchesPerConnectionMax', count, 'watches')
      if (bytes > limits.watchBytesMax)
        return overLimit(failures.quotaExceeded, 'watchBytesMax', bytes, 'bytes of watches')
      if (bytes > this.budgetBytes)
        return failures.quotaExceeded.because(
          `${bytes} bytes of watches exceed the limit of ${this.budgetBytes} (memoryBudgetBytes)`,
        )
    }
    this.update(watcher, path, kinds, kinds | kind)
    return undefined
  }

  remove(watcher: Watcher, path: string, removed: number): void {
    const kinds = watcher.watches.get(path) ?? 0
    this.update(watcher, path, kinds, kinds & ~removed)
  }

  removeAll(watcher: Watcher): void {
    for (const [path, kinds] of watcher.watches) this.update(watcher, path, kinds, 0)
  }

  trigger({ type, path, acl }: NodeEvent, zxid: number): void {
    if (this.byPath.size === 0) return
    const triggered = new Set<Watcher>()
    this.collect(path, triggeredBy[type], triggered)
    if (this.recursiveCount > 0 && type !== eventTypes.childrenChanged)
      for (let ancestor = path; ancestor !== rootPath; ) {
        ancestor = parentOf(ancestor)
        this.collect(ancestor, recursive, triggered)
      }
    if (triggered.size === 0) return
    const frame = eventFrame(type, path, zxid)
    for (const watcher of triggered)
      if (allows(acl, permissions.read, watcher.identities)) watcher.notify(frame)
  }

  private collect(path: string, kinds: number, triggered: Set<Watcher>): void {
    for (const watcher of this.byPath.get(path) ?? []) {
      if (((watcher.watches.get(path) ?? 0) & kinds) === 0) continue
      triggered.add(watcher)
      this.remove(watcher, path, kinds & oneTime)
    }
  }

  private update(watcher: Watcher, path: string, before: number, after: number): void {
    if (before === after) return
    this.recursiveCount += ((after & recursive) - (before & recursive)) / recursive
    if (after === 0) watcher.watches.delete(path)
    else watcher.watches.set(path, after)
    if (before !== 0 && after !== 0) return
    const watchers = this.byPath.get(path) ?? new Set()
    const change = after === 0 ? -1 : 1
    if (after === 0) watchers.delete(watcher)
    else watchers.add(watcher)
    if (watchers.size === 0) this.byPath.delete(path)
    else this.byPath.set(path, watchers)
    this.bytes += change * costOf(path)
    this.stats.watches += change
  }
}

const costOf = (path: string): number => watchOverheadBytes + path.length
