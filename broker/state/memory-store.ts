// An in-memory state store, for brokers without a data directory, tests and simulation. It is not durable.

import { keyText, type StateStore, type StoreOp, type StorePair, type StoreRange } from './store.ts'

export class MemoryStore implements StateStore {
  private readonly values = new Map<string, StorePair>()
  /** Sorted lazily after inserts, so that bulk commits stay fast. */
  private keys: string[] = []
  private stale = false

  get(key: Uint8Array): Uint8Array | undefined {
    return this.values.get(keyText(key))?.[1]
  }

  range(range: StoreRange): readonly StorePair[] {
    const { reverse = false, limit = Number.POSITIVE_INFINITY } = range
    this.sort()
    const low = this.lowerBound(keyText(range.low))
    const high = this.upperBound(keyText(range.high))
    const pairs: StorePair[] = []
    for (let i = reverse ? high - 1 : low; reverse ? i >= low : i < high; i += reverse ? -1 : 1) {
      if (pairs.length >= limit) break
      pairs.push(this.values.get(this.keys[i] as string) as StorePair)
    }
    return pairs
  }

  rowCount(): number {
    return this.values.size
  }

  async commit(ops: readonly StoreOp[]): Promise<void> {
    for (const op of ops)
      if (op.type === 'deleteRange') this.removeRange(keyText(op.low), keyText(op.high))
    for (const op of ops) {
      if (op.type === 'put') {
        const key = keyText(op.key)
        if (!this.values.has(key)) this.insert(key)
        this.values.set(key, [op.key, op.value])
      } else if (op.type === 'delete') this.remove(keyText(op.key))
    }
  }

  async clear(): Promise<void> {
    this.values.clear()
    this.keys = []
    this.stale = false
  }

  async close(): Promise<void> {}

  private insert(key: string): void {
    const last = this.keys.at(-1)
    if (last !== undefined && key < last) this.stale = true
    this.keys.push(key)
  }

  private remove(key: string): void {
    if (!this.values.delete(key)) return
    this.sort()
    this.keys.splice(this.lowerBound(key), 1)
  }

  private removeRange(low: string, high: string): void {
    this.sort()
    const from = this.lowerBound(low)
    for (const key of this.keys.splice(from, this.upperBound(high) - from)) this.values.delete(key)
  }

  private sort(): void {
    if (this.stale) this.keys.sort((a, b) => (a < b ? -1 : 1))
    this.stale = false
  }

  private lowerBound(key: string): number {
    let low = 0
    let high = this.keys.length
    while (low < high) {
      const mid = (low + high) >>> 1
      if ((this.keys[mid] as string) < key) low = mid + 1
      else high = mid
    }
    return low
  }

  private upperBound(key: string): number {
    const at = this.lowerBound(key)
    return this.keys[at] === key ? at + 1 : at
  }
}
