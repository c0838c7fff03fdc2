// Checkpoints round-trip at any size, and reading one takes time and memory proportional to the file, even if it is
// corrupt.

import { describe, expect, it } from 'vitest'
import type { EngineOptions } from '../../../../broker/core/engine/broker-options.ts'
import { restoreEmptyStore } from '../../../../broker/core/engine/checkpoints/load-state.ts'
import { isCheckpoint, restoreCheckpoint } from '../../../../broker/core/state/checkpoint.ts'
import { checkpointName } from '../../../../broker/core/state/checkpoints/files.ts'
import { allKeys, metaKey } from '../../../../broker/core/state/store/keys.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import type { DiskFile } from '../../../../loglets/ports/ports.ts'
import { crc32 } from '../../../../wire/bytes/crc32.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'
import { writeFullCheckpoint } from '../../../support/broker/core/old-formats.ts'

async function storeOf(rows: number): Promise<MemoryStore> {
  const store = new MemoryStore()
  const ops = Array.from({ length: rows }, (_, i) => ({
    type: 'put' as const,
    key: Uint8Array.of(2, i >>> 8, i & 255),
    value: Uint8Array.of(i & 255),
  }))
  await store.commit(ops)
  return store
}

/** A disk with one checkpoint of these bytes at position 7, and a counter of the bytes read. */
async function diskWith(content: Uint8Array): Promise<{ disk: SimDisk; bytesRead: () => number }> {
  const disk = new SimDisk()
  await disk.mkdir('c')
  const file = await disk.open(`c/${checkpointName(7)}`, { create: true })
  await file.write([content], 0)
  await file.datasync()
  await file.close()
  let read = 0
  const open = disk.open.bind(disk)
  disk.open = async (path, options) => {
    const inner = await open(path, options)
    const counting: DiskFile = Object.create(inner, {
      read: {
        value: async (at: number, length: number) => {
          const bytes = await inner.read(at, length)
          read += bytes.length
          return bytes
        },
      },
    })
    return counting
  }
  return { disk, bytesRead: () => read }
}

function sealed(content: Uint8Array): Uint8Array {
  const view = new DataView(content.buffer)
  view.setUint32(content.length - 8, 0)
  view.setUint32(content.length - 4, crc32(content.subarray(0, content.length - 8)))
  return content
}

describe('a checkpoint', () => {
  it.each([0, 1, 2047, 2048, 2049, 4096])('of %d rows reads back', async rows => {
    const disk = new SimDisk()
    const store = await storeOf(rows)
    await writeFullCheckpoint(disk, 'c', store, 7)
    const restored = new MemoryStore()
    expect(await restoreCheckpoint(disk, 'c', restored)).toBe(7)
    const all = { low: Uint8Array.of(0), high: Uint8Array.of(255), limit: 10_000 }
    expect(restored.range(all)).toEqual(store.range(all))
  })

  it('is rejected early when a row claims more bytes than the file has', async () => {
    const disk = new SimDisk()
    await writeFullCheckpoint(disk, 'c', await storeOf(0), 7)
    const content = new Uint8Array(64 << 20)
    content.set(disk.content(`c/${checkpointName(7)}`).subarray(0, 16))
    new DataView(content.buffer).setUint32(20, 0xffff_ffff)
    const corrupt = await diskWith(sealed(content))
    expect(await isCheckpoint(corrupt.disk, `c/${checkpointName(7)}`, 7)).toBe(false)
    expect(corrupt.bytesRead()).toBeLessThan(4 << 20)
  })

  it('leaves no state after an interrupted restore, which can be retried', async () => {
    const disk = new SimDisk()
    const whole = await storeOf(5000)
    await whole.commit([{ type: 'put', key: metaKey, value: Uint8Array.of(9) }])
    await writeFullCheckpoint(disk, 'c', whole, 7)
    for (const breaksAt of [0, 1, 2]) {
      const store = await storeOf(3)
      await store.commit([{ type: 'put', key: metaKey, value: Uint8Array.of(8) }])
      const commit = store.commit.bind(store)
      let commits = 0
      store.commit = ops =>
        commits++ === breaksAt ? Promise.reject(new Error('killed')) : commit(ops)
      await expect(restoreCheckpoint(disk, 'c', store)).rejects.toThrow('killed')
      expect(store.get(metaKey)).toBeUndefined()
      store.commit = commit
      expect(await restoreCheckpoint(disk, 'c', store)).toBe(7)
      expect(store.range(allKeys)).toEqual(whole.range(allKeys))
    }
  })

  it('leaves no rows behind if it was partially restored and then deleted', async () => {
    const disk = new SimDisk()
    const store = await storeOf(3)
    const options = { store, disk, checkpointsDir: 'c' } as unknown as EngineOptions
    await restoreEmptyStore(options)
    expect(store.range(allKeys)).toEqual([])
  })

  it('with a row of many megabytes is read once', async () => {
    const store = new MemoryStore()
    const value = new Uint8Array(24 << 20).fill(7)
    await store.commit([{ type: 'put', key: Uint8Array.of(2), value }])
    const disk = new SimDisk()
    const size = await writeFullCheckpoint(disk, 'c', store, 7)
    const { disk: counting, bytesRead } = await diskWith(disk.content(`c/${checkpointName(7)}`))
    expect(await isCheckpoint(counting, `c/${checkpointName(7)}`, 7)).toBe(true)
    // The first 8 bytes are read once more, to find the format.
    expect(bytesRead()).toBe(size + 8)
  })
})
