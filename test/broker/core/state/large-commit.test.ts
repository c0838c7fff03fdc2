// A commit that is too large for one LMDB transaction yields to the event loop between parts, and is atomic across
// restarts.

import { readdirSync, readlinkSync } from 'node:fs'
import { join } from 'node:path'
import { open } from 'lmdb'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { journalOf } from '../../../../broker/core/state/store/commit-journal.ts'
import {
  allKeys,
  journalKey,
  metaKey,
  prefixRange,
} from '../../../../broker/core/state/store/keys.ts'
import {
  openLmdbStore,
  opsPerTransactionMax,
} from '../../../../broker/core/state/store/lmdb-store.ts'
import type { StateStore, StoreOp } from '../../../../broker/core/state/store/store.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const old = 1.5 * opsPerTransactionMax
const added = opsPerTransactionMax

const keyOf = (n: number): Uint8Array => Uint8Array.of(2, n >> 16, (n >> 8) & 255, n & 255)
const put = (n: number, value: number): StoreOp => ({
  type: 'put',
  key: keyOf(n),
  value: Uint8Array.of(value, n & 255),
})
const meta = (value: number): StoreOp => ({
  type: 'put',
  key: metaKey,
  value: Uint8Array.of(value),
})
const numbers = (count: number): number[] => Array.from({ length: count }, (_, n) => n)

/** Deletes all old rows but the last, rewrites one of them, and adds new ones. */
const change: readonly StoreOp[] = [
  put(7, 9),
  { type: 'deleteRange', low: keyOf(0), high: keyOf(old - 2) },
  ...numbers(added).map(n => put(old + n, 2)),
  { type: 'delete', key: keyOf(old) },
  meta(2),
]
const expected = [[7, 9], [old - 1, 1], ...numbers(added - 1).map(n => [old + 1 + n, 2])]

let path: string
let store: StateStore

beforeEach(async () => {
  path = join(temporaryDirectory(), 'state')
  store = await openLmdbStore(path)
  await store.commit([...numbers(old).map(n => put(n, 1)), meta(1)])
})

afterEach(() => store.close())

function expectChanged(): void {
  const rows = store.range(prefixRange(2))
  expect(
    rows.map(([k, v]) => [(k[1] ?? 0) * 65_536 + (k[2] ?? 0) * 256 + (k[3] ?? 0), v[0]]),
  ).toEqual(expected)
  expect([...(store.get(metaKey) ?? [])]).toEqual([2])
  // Nothing else is left.
  expect(store.range(allKeys).length).toBe(expected.length + 1)
}

/** The number of LMDB transactions so far. */
async function transactions(): Promise<number> {
  const db = open({ path, readOnly: true })
  const { lastTxnId } = db.getStats() as { readonly lastTxnId: number }
  await db.close()
  return lastTxnId
}

describe('a large commit', () => {
  it('uses one transaction per part, while a small commit uses a single one', async () => {
    const before = await transactions()
    await store.commit(change)
    const between = await transactions()
    expect(between - before).toBeGreaterThanOrEqual((old + added) / opsPerTransactionMax)
    expectChanged()
    await store.commit(change.slice(-opsPerTransactionMax))
    expect((await transactions()) - between).toBe(1)
  })

  it('is finished by the next start after a crash', async () => {
    const interrupted = store.commit(change).catch((error: unknown) => error)
    // A release without journal support sees a store without a state, and rebuilds it.
    while (store.get(metaKey) !== undefined) await new Promise(resolve => setImmediate(resolve))
    await store.close()
    expect(await interrupted).toBeInstanceOf(Error)
    store = await openLmdbStore(path)
    expectChanged()
  })

  it.runIf(process.platform === 'linux')(
    'leaves no file open if it cannot be finished',
    async () => {
      const isOpen = (): boolean =>
        readdirSync('/proc/self/fd').some(fd => {
          try {
            return readlinkSync(`/proc/self/fd/${fd}`).startsWith(path)
          } catch {
            return false
          }
        })
      const tooLongForLmdb = new Uint8Array(5000)
      await store.commit(await journalOf([{ type: 'delete', key: tooLongForLmdb }]))
      expect(isOpen()).toBe(true)
      await store.close()
      await expect(openLmdbStore(path)).rejects.toThrow()
      expect(isOpen()).toBe(false)
    },
  )

  it('leaves a store without a state, to be rebuilt, if its journal is corrupt', async () => {
    const unknown = Uint8Array.of(99, 0, 0, 0, 0, 0, 0, 0, 0)
    await store.commit([
      { type: 'put', key: journalKey(0), value: unknown },
      { type: 'delete', key: metaKey },
    ])
    await store.close()
    store = await openLmdbStore(path)
    expect(store.get(metaKey)).toBeUndefined()
    await store.clear()
    await store.commit([put(7, 9), meta(2)])
    expect(store.range(allKeys).length).toBe(2)
  })
})
