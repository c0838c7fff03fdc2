// The LMDB store and the memory store implement the same contract.

import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { openLmdbStore } from '../../../../broker/core/state/store/lmdb-store.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import type { StateStore, StoreOp } from '../../../../broker/core/state/store/store.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const key = (n: number): Uint8Array => Uint8Array.of(1, n)
const put = (n: number, value: number): StoreOp => ({
  type: 'put',
  key: key(n),
  value: Uint8Array.of(value),
})
const range = { type: 'deleteRange', low: key(2), high: key(4) } as const

describe.each(['lmdb', 'memory'] as const)('the %s store', kind => {
  let directory: string
  let store: StateStore

  beforeEach(async () => {
    directory = temporaryDirectory()
    store = kind === 'lmdb' ? await openLmdbStore(join(directory, 'state')) : new MemoryStore()
  })

  afterEach(() => store.close())

  const content = (): readonly (readonly number[])[] =>
    store.range({ low: key(0), high: key(255) }).map(([k, v]) => [k[1] as number, v[0] as number])

  it('deletes existing keys in a range, but not those written by the same commit', async () => {
    await store.commit([1, 2, 3, 4, 5].map(n => put(n, n)))
    await store.commit([put(3, 30), range, put(4, 40), { type: 'delete', key: key(5) }])
    expect(content()).toEqual([
      [1, 1],
      [3, 30],
      [4, 40],
    ])
  })

  it('applies puts and deletes in order', async () => {
    await store.commit([put(1, 1), { type: 'delete', key: key(1) }, put(2, 1), put(2, 2)])
    expect(content()).toEqual([[2, 2]])
  })

  it('commits many operations, and reads them in both directions', async () => {
    const count = 20_000
    const wide = (n: number): Uint8Array => Uint8Array.of(2, n >> 8, n & 255)
    const ops = Array.from(
      { length: count },
      (_, n): StoreOp => ({ type: 'put', key: wide(n), value: Uint8Array.of(n & 255) }),
    )
    await store.commit(ops)
    const all = { low: wide(0), high: wide(0xffff) }
    const forward = store.range(all).map(([k]) => Buffer.from(k).toString('hex'))
    expect(forward.length).toBe(count)
    const backward = store.range({ ...all, reverse: true, limit: 3 })
    expect(backward.map(([k]) => Buffer.from(k).toString('hex'))).toEqual(
      forward.slice(-3).reverse(),
    )
    expect([...(store.get(wide(300)) ?? [])]).toEqual([300 & 255])
  })

  it('stores each value intact, regardless of the sizes of its neighbors', async () => {
    const sizes = [52, 0, 5000, 1, 4096, 4097, 17, 100_000, 64, 65]
    const values = Array.from({ length: 300 }, (_, n) =>
      Uint8Array.from({ length: sizes[n % sizes.length] ?? 0 }, (_, i) => n * 7 + i),
    )
    const keyOf = (n: number): Uint8Array => Uint8Array.of(3, n >> 8, n & 255)
    await store.commit(
      values.map((value, n): StoreOp => ({ type: 'put', key: keyOf(n), value: value.slice() })),
    )
    const found = values.map((_, n) => Buffer.from(store.get(keyOf(n)) ?? []))
    expect(found.map((value, n) => value.equals(values[n] as Uint8Array))).toEqual(
      values.map(() => true),
    )
  })
})
