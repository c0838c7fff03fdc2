// Incremental checkpoints restore the state of their position, and their cost follows what changed.

import { describe, expect, it, vi } from 'vitest'
import type { EngineOptions } from '../../../../../broker/core/engine/broker-options.ts'
import { restoreEmptyStore } from '../../../../../broker/core/engine/checkpoints/load-state.ts'
import { hasCheckpoint, restoreCheckpoint } from '../../../../../broker/core/state/checkpoint.ts'
import { checkpointName } from '../../../../../broker/core/state/checkpoints/files.ts'
import {
  firstKey,
  pageAt,
  pageBytesMax,
} from '../../../../../broker/core/state/checkpoints/scan.ts'
import { allKeys, batchKey, journalKey } from '../../../../../broker/core/state/store/keys.ts'
import { MemoryStore } from '../../../../../broker/core/state/store/memory-store.ts'
import type { StoreOp } from '../../../../../broker/core/state/store/store.ts'
import { Rng } from '../../../../simulation/world.ts'
import { CheckpointNode, dir, expectNoGarbage, nodeWith, sizes } from './checkpoint-node.ts'

function randomOps(node: CheckpointNode, rng: Rng): StoreOp[] {
  return Array.from({ length: 1 + rng.int(3) }, () => {
    const partition = rng.int(4)
    const at = rng.int(40)
    const key = batchKey(1, partition, at)
    if (rng.chance(0.8)) return node.put(key, rng.int(200))
    if (rng.chance(0.5)) return { type: 'delete', key }
    return { type: 'deleteRange', low: key, high: batchKey(1, partition, at + rng.int(6)) }
  })
}

describe('incremental checkpoints', () => {
  it.each([1, 2, 3])(
    'match the model under concurrent commits and restarts (seed %d)',
    async seed => {
      const rng = new Rng(seed)
      const node = await nodeWith(40)
      const commit = (): Promise<void> => node.commit(randomOps(node, rng))
      node.meanwhile = async () => (rng.chance(0.2) ? commit() : undefined)
      let incremental = 0
      for (let round = 0; round < 40; round++) {
        for (let n = rng.pick([0, 1, 2, 5, 5, 40]); n > 0; n--) {
          if (rng.chance(0.1)) node.restart()
          await commit()
        }
        const before = await node.dataFiles()
        const { applied } = await node.checkpointer.write()
        if ((await node.dataFiles()).includes(before.at(-1) as string)) incremental++
        expect(await node.expectRestorable()).toBe(applied)
        await expectNoGarbage(node.disk)
        expect(node.store.rowCount()).toBe(node.model.rowCount())
      }
      expect(incremental).toBeGreaterThan(20)
    },
  )

  it('keep the previous checkpoint restorable', async () => {
    const node = await nodeWith(20)
    for (let round = 0; round < 10; round++) {
      await node.advance(1)
      await node.checkpoint()
      const disk = node.disk.fork()
      await disk.remove(`${dir}/${checkpointName(node.applied)}`)
      expect(await node.expectRestorable(disk)).toBe(node.applied - 1)
    }
  })

  it('cost a fraction of the state, also after a restart and after a rebuild', async () => {
    const node = await nodeWith(200)
    const expectCheap = async (): Promise<void> => {
      const { written, read, pausedRows } = await node.checkpoint()
      expect(written).toBeLessThan(node.liveBytes / 20)
      expect(read).toBe(written)
      expect(pausedRows).toBe(1)
      expect(await node.expectRestorable()).toBe(node.applied)
    }
    await node.advance(1)
    await expectCheap()
    await node.advance(1)
    node.restart()
    await expectCheap()
    await node.inner.clear()
    node.restart()
    const { store, disk } = node
    const options = { store, disk, checkpointsDir: dir, checkpointSizes: sizes }
    await restoreEmptyStore(options as unknown as EngineOptions)
    await node.advance(1)
    await expectCheap()
  })

  it('pause commits only for the rows that changed during a full checkpoint', async () => {
    const node = new CheckpointNode()
    await node.advance(50, 0)
    node.meanwhile = () => node.commit([node.put(batchKey(1, 0, 0), 10)])
    expect((await node.checkpoint()).pausedRows).toBeLessThan(6)
    expect(await node.expectRestorable()).toBeGreaterThan(20)
  })

  it('read large rows a few at a time, and only a few that they do not write', async () => {
    const rowBytes = 16 << 10
    const node = new CheckpointNode()
    await node.store.whileCheckpointing(async mark => {
      const from = mark()
      await node.commit(
        Array.from({ length: 300 }, (_, n) => node.put(batchKey(1, 0, n), rowBytes)),
      )
      const pages = [...node.store.changes(from, mark())]
      expect(pages.flat()).toHaveLength(301)
      expect(Math.max(...pages.map(page => page.length))).toBe(pageBytesMax / rowBytes)
    })
    const range = vi.spyOn(node.inner, 'range')
    const { rows } = pageAt(node.store, firstKey, pageBytesMax)
    expect(range.mock.results.flatMap(({ value }) => value).length).toBeLessThan(2 * rows.length)
  })

  it('read and restore long keys and large values in pages of bounded size', async () => {
    const node = new CheckpointNode()
    const valueBytes = 256 << 10
    const keyOf = (n: number): Uint8Array =>
      Uint8Array.of(33, n, ...new Uint8Array(1038).fill(0xff))
    await node.commit(Array.from({ length: 40 }, (_, n) => node.put(keyOf(n), valueBytes)))
    const range = vi.spyOn(node.inner, 'range')
    await node.checkpoint()
    expect(range.mock.results.flatMap(({ value }) => value).length).toBeLessThan(45)
    await node.commit([
      { type: 'deleteRange', low: keyOf(3), high: keyOf(4) },
      node.put(keyOf(9), 1),
    ])
    await node.checkpoint()
    expect(await node.expectRestorable()).toBe(2)
    const restored = new MemoryStore()
    const commit = vi.spyOn(restored, 'commit')
    await restoreCheckpoint(node.disk, dir, restored)
    expect(Math.max(...commit.mock.calls.map(([ops]) => ops.length))).toBeLessThan(20)
  })

  it('use less than twice the size of the state, and shrink with it', async () => {
    const node = await nodeWith(100)
    for (let round = 0; round < 40; round++) {
      await node.advance(2)
      await node.checkpoint()
      expect(node.diskBytes).toBeLessThan(1.9 * node.liveBytes)
    }
    for (const removed of [60, 0]) {
      await node.advance(0, removed)
      await node.checkpoint()
    }
    expect(node.diskBytes).toBeLessThan(1.9 * node.liveBytes)
  })

  it('log a hot key once, and drop the change log once a full checkpoint is cheaper', async () => {
    const node = await nodeWith(20)
    const logRows = (): number => node.inner.rowCount() - node.model.rowCount()
    for (let i = 0; i < 50; i++) await node.advance(0)
    expect(logRows()).toBe(2)
    for (let i = 0; i < 20; i++) await node.advance(1)
    expect(node.inner.range(allKeys)).toEqual(node.model.range(allKeys))
    await node.checkpoint()
    expect(await node.expectRestorable()).toBe(node.applied)
  })

  it('include the changes of a commit that was retried after a full disk', async () => {
    const node = await nodeWith(20)
    const ops = [node.put(batchKey(1, 3, 19), 10)]
    const commit = node.inner.commit.bind(node.inner)
    node.inner.commit = () => Promise.reject(new Error('ENOSPC'))
    await expect(node.commit(ops)).rejects.toThrow('ENOSPC')
    node.inner.commit = commit
    await node.commit(ops)
    await node.checkpoint()
    expect(await node.expectRestorable()).toBe(node.applied)
  })

  it('leave out the journal of a commit in progress', async () => {
    const node = new CheckpointNode()
    await node.advance(2, 0)
    await node.inner.commit([node.put(journalKey(0), 10)])
    await node.checkpoint()
    expect(await node.expectRestorable()).toBe(node.applied)
  })

  it('replace the files of format 1', async () => {
    const node = new CheckpointNode()
    for (const blocks of [20, 1]) {
      await node.advance(blocks, 0)
      await node.writeFormat1()
    }
    expect(await node.expectRestorable()).toBe(2)
    await node.advance(1)
    await node.checkpoint()
    expect((await node.dataFiles()).length).toBeGreaterThan(1)
    expect(await node.expectRestorable()).toBe(3)
    await expectNoGarbage(node.disk)
  })

  it('stop reading the store when the broker closes', async () => {
    const node = await nodeWith(20)
    await node.advance(20)
    node.meanwhile = async () => void node.checkpointer.close()
    await expect(node.checkpoint()).rejects.toMatchObject({ code: 'SHUTTING_DOWN' })
    await expectNoGarbage(node.disk)
  })

  it.each(['writeFormat1', 'checkpoint'] as const)(
    'stop a scrub after %s when the broker closes',
    async write => {
      const node = new CheckpointNode()
      await node.advance(20, 0)
      await node[write]()
      const signal = AbortSignal.abort(new Error('closed'))
      await expect(hasCheckpoint(node.disk, dir, 0, signal)).rejects.toThrow('closed')
    },
  )
})
