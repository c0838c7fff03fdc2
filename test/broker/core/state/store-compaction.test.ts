// The state store returns the space of deleted rows while it is in use.

import { cpSync, readdirSync, renameSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { allKeys } from '../../../../broker/core/state/store/keys.ts'
import { openLmdbStore } from '../../../../broker/core/state/store/lmdb-store.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import type { StateStore, StoreOp } from '../../../../broker/core/state/store/store.ts'
import { World } from '../../../simulation/world.ts'
import { createDirectory } from '../../../support/temp-directory.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const keyOf = (n: number): Buffer => Buffer.from(String(n).padStart(8, '0'))
const contentOf = (store: StateStore): Buffer => Buffer.concat(store.range(allKeys).flat())

/** A store from which 4,500 of 9,000 rows were deleted, and its model. */
async function prepare() {
  const root = temporaryDirectory()
  const path = join(root, 'store')
  const { rng } = new World(Number(process.env.LOGLOOM_TEST_SEED ?? 1))
  const [store, model] = [await openLmdbStore(path), new MemoryStore()]
  onTestFinished(() => store.close())
  const commit = (ops: readonly StoreOp[]): Promise<unknown> =>
    Promise.all([store.commit(ops), model.commit(ops)])
  const put = (n: number): StoreOp => ({
    type: 'put',
    key: keyOf(n),
    value: Buffer.from(rng.hex(4).repeat(30)),
  })
  await commit(Array.from({ length: 9000 }, (_, n) => put(n)))
  await commit([{ type: 'deleteRange', low: keyOf(2000), high: keyOf(6499) }])
  const randomOp = (): StoreOp =>
    rng.chance(0.5) ? put(rng.int(9500)) : { type: 'delete', key: keyOf(rng.int(9000)) }
  const change = (): Promise<unknown> => commit(Array.from({ length: 100 }, randomOp))
  const expectRecovery = async (alter: (crashed: string) => void = () => {}): Promise<void> => {
    const crashed = createDirectory(root)
    cpSync(path, crashed, { recursive: true })
    alter(crashed)
    const recovered = await openLmdbStore(crashed)
    expect(contentOf(recovered).equals(contentOf(model))).toBe(true)
    await recovered.close()
    expect(readdirSync(crashed).sort()).toEqual(['data.mdb', 'lock.mdb'])
  }
  return { root, path, store, model, change, expectRecovery }
}

it('keeps the commits between its steps, and recovers from the files of each step', async () => {
  const { root, path, store, model, change, expectRecovery } = await prepare()
  const before = statSync(join(path, 'data.mdb')).size
  cpSync(join(path, 'lock.mdb'), join(root, 'old-lock'))
  let steps = 0
  await store.file?.compact(async () => {
    steps++
    await change()
    await expectRecovery()
  })
  expect(steps).toBeGreaterThan(2)
  expect(statSync(join(path, 'data.mdb')).size).toBeLessThan(before / 2)
  await expectRecovery(crashed => renameSync(join(root, 'old-lock'), join(crashed, 'lock.mdb')))
  await change()
  expect(contentOf(store).equals(contentOf(model))).toBe(true)
  await expectRecovery()
})

it('leaves nothing behind if it is cancelled, and can run again', async () => {
  const { path, store, change, expectRecovery } = await prepare()
  let steps = 0
  const cancel = async (): Promise<void> => {
    if (++steps === 2) throw new Error('cancelled')
  }
  await expect(store.file?.compact(cancel)).rejects.toThrow('cancelled')
  expect(readdirSync(path)).not.toContain('copy')
  for (let i = 0; i < 2; i++)
    await Promise.all([store.file?.compact(cancel), change().then(change)])
  await expectRecovery()
})
