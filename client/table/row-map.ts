// A Map of rows that iterates in the byte order of their keys. A native Map can only append, so the order is kept
// separately, as sorted leaves of bounded length: an insert or a delete costs two binary searches and one short splice.

import { partitionPoint } from '../../wire/binary-search.ts'
import { keyText } from '../../wire/tables.ts'

/** The ID is the {@link keyText}. */
type Entry<R> = readonly [id: string, row: R]

const leafLengthMax = 512

export class RowMap<K, R extends { readonly key: K }> extends Map<K, R> {
  /** None is empty. */
  readonly #leaves: Entry<R>[][] = []
  /** Keys that are not UTF-8 may decode to the same string, which the native Map counts once. */
  #size = 0

  override get size(): number {
    return this.#size
  }

  /** Binary keys are compared by content. */
  override get(key: K): R | undefined {
    return key instanceof Uint8Array ? this.byId(keyText(key)) : super.get(key)
  }

  override has(key: K): boolean {
    return this.get(key) !== undefined
  }

  byId(id: string): R | undefined {
    const { leaf, index } = this.#locate(id)
    const entry = leaf[index]
    return entry?.[0] === id ? entry[1] : undefined
  }

  /** Stores a row, or removes it if `row` is undefined. @returns the previous row */
  replace(id: string, row: R | undefined): R | undefined {
    const { leaf, leafIndex, index } = this.#locate(id)
    const previous = leaf[index]?.[0] === id ? leaf[index][1] : undefined
    if (previous !== undefined) {
      leaf.splice(index, 1)
      if (super.get(previous.key) === previous) super.delete(previous.key)
      this.#size--
    }
    if (row !== undefined) {
      leaf.splice(index, 0, [id, row])
      super.set(row.key, row)
      this.#size++
    }
    if (leaf.length === 0) this.#leaves.splice(leafIndex, 1)
    else this.#leaves[leafIndex] = leaf
    if (leaf.length > leafLengthMax)
      this.#leaves.splice(leafIndex + 1, 0, leaf.splice(leafLengthMax / 2))
    return previous
  }

  *entriesById(): Generator<Entry<R>> {
    for (const leaf of this.#leaves) yield* leaf
  }

  override *entries(): MapIterator<[K, R]> {
    for (const [, row] of this.entriesById()) yield [row.key, row]
  }

  override *keys(): MapIterator<K> {
    for (const [, row] of this.entriesById()) yield row.key
  }

  override *values(): MapIterator<R> {
    for (const [, row] of this.entriesById()) yield row
  }

  override [Symbol.iterator](): MapIterator<[K, R]> {
    return this.entries()
  }

  override forEach(visit: (row: R, key: K, map: Map<K, R>) => void, thisArg?: unknown): void {
    for (const row of this.values()) visit.call(thisArg, row, row.key, this)
  }

  /** Where the key is, or would be inserted. */
  #locate(id: string): { leaf: Entry<R>[]; leafIndex: number; index: number } {
    const after = partitionPoint(this.#leaves, leaf => (leaf[0] as Entry<R>)[0] <= id)
    const leafIndex = Math.max(0, after - 1)
    const leaf = this.#leaves[leafIndex] ?? []
    return { leaf, leafIndex, index: partitionPoint(leaf, entry => entry[0] < id) }
  }
}
