// Space that is reserved for a full disk or bucket must also be taken on storage that compresses.

import { deflateSync } from 'node:zlib'
import { expect, it } from 'vitest'
import { resizeBallast } from '../../loglets/block/ballast.ts'
import type { BlockStore } from '../../loglets/block/block-store.ts'
import { dataDirId, LogDir, reserveName } from '../../loglets/file/log-dir.ts'
import { reserveBytes } from '../../loglets/file/watermarks.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import { SizedDisk } from './file/sized-disk.ts'

const compressionRatio = (bytes: Uint8Array): number => bytes.length / deflateSync(bytes).length

it.each(['missing', 'all zeros'])(
  'writes an incompressible reserve file if it is %s',
  async state => {
    const disk = new SizedDisk()
    const dir = new LogDir({ id: dataDirId, path: '/data', disk, clock: nodeClock })
    await dir.refresh()
    const bytes = reserveBytes(dir.watermark)
    if (state === 'all zeros') {
      await (await disk.open(reserveName, { create: true })).write([new Uint8Array(bytes)], 0)
    }
    await dir.fillReserve()
    const content = await (await disk.open(reserveName)).read(0, bytes + 1)
    expect(content.length).toBe(bytes)
    expect(compressionRatio(content)).toBeCloseTo(1, 1)
  },
)

it('writes distinct, incompressible ballast, and replaces zeros once', async () => {
  const objects = new Map([['reserve/logloom-ballast-00', Buffer.alloc(256 << 10)]])
  let creations = 0
  const store: BlockStore = {
    blockBytes: 1 << 20,
    concurrency: 1,
    create: async (key, parts) => {
      creations++
      return !objects.has(key) && objects.set(key, Buffer.concat(parts)).has(key)
    },
    get: async (key, range) => objects.get(key)?.subarray(range?.from, range?.to),
    list: async () => [...objects.keys()],
    remove: async keys => keys.forEach(key => objects.delete(key)),
  }
  for (let i = 0; i < 2; i++) await resizeBallast(store, 1 << 20, { spareBytes: 0, wasFull: false })
  const pieces = [...objects.values()]
  expect(pieces.map(({ length }) => length >> 10)).toEqual([256, 256, 512])
  for (const piece of pieces) expect(compressionRatio(piece)).toBeCloseTo(1, 1)
  expect(new Set(pieces.map(piece => piece.toString('hex', 0, 16))).size).toBe(3)
  expect(creations).toBe(3)
})
