// A map with string keys in ascending order: a two-level B+ tree, which suits up to a few million entries.

import { Knob } from '../../../loglets/knob.ts'

interface Leaf<V> {
  readonly keys: string[]
  readonly values: V[]
}

export type Entry<V> = readonly [key: string, value: V]

const leafEntriesMax = new Knob('rows.leafEntries', 256)

export class SortedMap<V> {
  size = 0
  /** No leaf is empty. */
  private readonly leaves: Leaf<V>[] = []

  get(key: string): V | undefined {
    const entry = this.floor(key)
    return entry?.[0] === key ? entry[1] : undefined
  }

  /** The last entry at or before `key`. */
  floor(key: string): Entry<V> | undefined {
    const leaf = this.leaves[this.leafOf(key)]
    if (leaf === undefined) return undefined
    const at = lowerBound(leaf.keys, key)
    return entryAt(leaf, leaf.keys[at] === key ? at : at - 1)
  }

  set(key: string, value: V): void {
    const index = this.leafOf(key)
    const leaf = this.leaves[index]
    if (leaf === undefined) {
      this.leaves.push({ keys: [key], values: [value] })
      this.size++
      return
    }
    const { keys, values } = leaf
    const at = lowerBound(keys, key)
    if (keys[at] === key) {
      values[at] = value
      return
    }
    this.size++
    keys.splice(at, 0, key)
    values.splice(at, 0, value)
    if (!leafEntriesMax.isExceededBy(keys.length)) return
    const half = leafEntriesMax.value / 2
    this.leaves.splice(index + 1, 0, { keys: keys.splice(half), values: values.splice(half) })
  }

  /** Deletes the keys in `[from, to)`. */
  deleteRange(from: string, to: string): void {
    if (from >= to) return
    for (let index = this.leafOf(from); index < this.leaves.length; ) {
      const { keys, values } = this.leaves[index] as Leaf<V>
      const start = lowerBound(keys, from)
      const end = lowerBound(keys, to)
      const isLast = end < keys.length
      this.size -= keys.splice(start, end - start).length
      values.splice(start, end - start)
      if (isLast) return
      if (keys.length === 0) this.leaves.splice(index, 1)
      else index++
    }
  }

  /** The entries in `[from, to)`. The map must not change meanwhile. */
  *scan(from: string, to: string, reverse = false): Generator<Entry<V>> {
    const step = reverse ? -1 : 1
    const bound = reverse ? to : from
    for (let index = this.leafOf(bound); ; index += step) {
      const leaf = this.leaves[index]
      if (leaf === undefined) return
      for (let at = lowerBound(leaf.keys, bound) - (reverse ? 1 : 0); ; at += step) {
        const entry = entryAt(leaf, at)
        if (entry === undefined) break
        if (reverse ? entry[0] < from : entry[0] >= to) return
        yield entry
      }
    }
  }

  /** The index of the last leaf that starts at or before `key`, or 0. */
  private leafOf(key: string): number {
    let low = 0
    let high = this.leaves.length - 1
    while (low < high) {
      const middle = (low + high + 1) >>> 1
      if (((this.leaves[middle] as Leaf<V>).keys[0] as string) <= key) low = middle
      else high = middle - 1
    }
    return low
  }
}

function entryAt<V>({ keys, values }: Leaf<V>, at: number): Entry<V> | undefined {
  return at < 0 || at >= keys.length ? undefined : [keys[at] as string, values[at] as V]
}

/** The index of the first of the sorted keys that is not below `key`. */
export function lowerBound(keys: readonly string[], key: string): number {
  let low = 0
  let high = keys.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((keys[middle] as string) < key) low = middle + 1
    else high = middle
  }
  return low
}
