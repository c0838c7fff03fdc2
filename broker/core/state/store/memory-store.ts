// An in-memory state store, for brokers without a data directory, tests and simulation. It is not durable.

import { keyText } from '../../../../wire/bytes/key-range.ts'
import { SortedMap } from '../sorted-map.ts'
import {
  type StateStore,
  type StoreOp,
  type StorePair,
  type StoreRange,
  sizeOfPair,
} from './store.ts'

export class MemoryStore implements StateStore {
  private rows = new SortedMap<StorePair>()

  get(key: Uint8Array): Uint8Array | undefined {
    return this.rows.get(keyText(key))?.[1]
  }

  range({
    low,
    high,
    reverse,
    limit = Infinity,
    bytesMax = Infinity,
  }: StoreRange): readonly StorePair[] {
    const pairs: StorePair[] = []
    let bytes = 0
    for (const [, pair] of this.rows.scan(keyText(low), textAfter(high), reverse)) {
      if (pairs.length >= limit || bytes >= bytesMax) break
      pairs.push(pair)
      bytes += sizeOfPair(pair)
    }
    return pairs
  }

  rowCount(): number {
    return this.rows.size
  }

  async commit(ops: readonly StoreOp[]): Promise<void> {
    for (const op of ops)
      if (op.type === 'deleteRange') this.rows.deleteRange(keyText(op.low), textAfter(op.high))
    for (const op of ops)
      if (op.type === 'put') this.rows.set(keyText(op.key), [op.key, op.value])
      else if (op.type === 'delete') this.rows.deleteRange(keyText(op.key), textAfter(op.key))
  }

  async clear(): Promise<void> {
    this.rows = new SortedMap()
  }

  async close(): Promise<void> {}
}

function textAfter(key: Uint8Array): string {
  return `${keyText(key)}\0`
}
