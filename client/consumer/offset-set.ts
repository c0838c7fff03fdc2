/** A set of offsets that are added in increasing order. Consecutive ones that are removed in order need no hashing. */
export class OffsetSet {
  /** The members before the range, in increasing order. */
  readonly #older = new Set<number>()
  /** The newest members are the range `[from, to)`. */
  #from = 0
  #to = 0

  get size(): number {
    return this.#older.size + this.#to - this.#from
  }

  /** Infinity if the set is empty. */
  get first(): number {
    for (const offset of this.#older) return offset
    return this.#from < this.#to ? this.#from : Number.POSITIVE_INFINITY
  }

  add(offset: number): void {
    if (offset !== this.#to) {
      this.#shrinkRange(this.#to)
      this.#from = offset
    }
    this.#to = offset + 1
  }

  has(offset: number): boolean {
    return (offset >= this.#from && offset < this.#to) || this.#older.has(offset)
  }

  /** @returns whether it was a member */
  delete(offset: number): boolean {
    if (offset < this.#from || offset >= this.#to) return this.#older.delete(offset)
    this.#shrinkRange(offset)
    this.#from++
    return true
  }

  #shrinkRange(from: number): void {
    while (this.#from < from) this.#older.add(this.#from++)
  }
}
