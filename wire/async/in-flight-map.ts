// A map for short-lived values with mostly ascending numeric keys, such as in-flight requests and unapplied entries.
//
// A built-in Map periodically allocates a new hash table, and V8 links the old table to the new one. Once one table is
// promoted to the old generation, every later table is promoted too, along with its values. (Measured on a broker
// storing 200 MB/s: 40 MB/s survived until the next major GC, which ran every two seconds.)

export class InFlightMap<T extends object> {
  /** Sorted in ascending order. */
  readonly #sortedKeys: number[] = []
  /** Deleted entries are undefined until `compact` removes them. */
  readonly #slots: (T | undefined)[] = []
  /** Index of the first live entry. */
  #first = 0
  size = 0

  get(key: number): T | undefined {
    const at = this.#indexOf(key)
    return this.#sortedKeys[at] === key ? this.#slots[at] : undefined
  }

  set(key: number, value: T): void {
    const at = this.#indexOf(key)
    if (at === this.#sortedKeys.length) {
      this.#sortedKeys.push(key)
      this.#slots.push(value)
    } else if (this.#sortedKeys[at] === key) {
      if (this.#slots[at] !== undefined) this.size--
      this.#slots[at] = value
    } else {
      this.#sortedKeys.splice(at, 0, key)
      this.#slots.splice(at, 0, value)
    }
    this.size++
  }

  /** @returns whether the key existed */
  delete(key: number): boolean {
    const at = this.#indexOf(key)
    if (this.#sortedKeys[at] !== key || this.#slots[at] === undefined) return false
    this.#slots[at] = undefined
    this.size--
    while (this.#first < this.#slots.length && this.#slots[this.#first] === undefined) this.#first++
    if (this.size * 2 <= this.#sortedKeys.length) this.#compact()
    return true
  }

  clear(): void {
    this.size = 0
    this.#compact()
  }

  /** In ascending order. */
  keys(): readonly number[] {
    return this.#sortedKeys.filter((_, at) => this.#slots[at] !== undefined)
  }

  values(): readonly T[] {
    return this.#slots.filter(value => value !== undefined)
  }

  #compact(): void {
    let to = 0
    for (let at = this.#first; at < this.#slots.length && to < this.size; at++) {
      const value = this.#slots[at]
      if (value === undefined) continue
      this.#sortedKeys[to] = this.#sortedKeys[at] as number
      this.#slots[to++] = value
    }
    this.#sortedKeys.length = to
    this.#slots.length = to
    this.#first = 0
  }

  /** Index of the first key that is greater than or equal to `key`. */
  #indexOf(key: number): number {
    let low = this.#first
    let high = this.#sortedKeys.length
    // Fast paths: callers usually add the newest key and delete the oldest.
    if (high === low || key > (this.#sortedKeys[high - 1] as number)) return high
    if (key <= (this.#sortedKeys[low] as number)) return low
    while (low < high) {
      const mid = (low + high) >>> 1
      if ((this.#sortedKeys[mid] as number) < key) low = mid + 1
      else high = mid
    }
    return low
  }
}
