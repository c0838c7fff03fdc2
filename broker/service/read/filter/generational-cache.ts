// A cache that approximates LRU in constant time, with two generations. Entries are added to the young one, and a hit
// moves an entry there. When the young generation is full, it replaces the old one.

interface Entry<V> {
  readonly value: V
  readonly bytes: number
}

export class GenerationalCache<V> {
  private readonly generationBytesMax: number
  private young = new Map<string, Entry<V>>()
  private old = new Map<string, Entry<V>>()
  private youngBytes = 0

  /** An entry above half of `bytesMax` has a generation to itself. */
  constructor(bytesMax: number) {
    this.generationBytesMax = bytesMax / 2
  }

  get(key: string): V | undefined {
    const young = this.young.get(key)
    if (young !== undefined) return young.value
    const old = this.old.get(key)
    if (old !== undefined) this.set(key, old.value, old.bytes)
    return old?.value
  }

  set(key: string, value: V, bytes: number): void {
    if (this.youngBytes + bytes > this.generationBytesMax) {
      this.old = this.young
      this.young = new Map()
      this.youngBytes = 0
    }
    this.young.set(key, { value, bytes })
    this.youngBytes += bytes
  }
}
