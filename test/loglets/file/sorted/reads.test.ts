// A sorted file reads as the file that it has replaced, and a run costs few reads.

import { expect, it } from 'vitest'
import { position, type Slice } from '../../../../loglets/contract.ts'
import type { Disk, FileRange } from '../../../../loglets/ports/ports.ts'
import { StripedLoglet } from '../../../../loglets/striped/striped-loglet.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'
import { Rng } from '../../../simulation/world.ts'
import {
  drawEntry,
  expectedHex,
  firstPath,
  hex,
  id,
  openLog,
  paramsOf,
  providerOn,
  readAll,
  readRuns,
  readSlices,
  slicesOf,
  sortAll,
  writeLog,
} from './keyed-log.ts'

function recordReads(disk: SimDisk): { readonly disk: Disk; readonly reads: FileRange[] } {
  const reads: FileRange[] = []
  const open: Disk['open'] = async (path, options) => {
    const file = await disk.open(path, options)
    return { ...file, read: (at, length) => (reads.push({ at, length }), file.read(at, length)) }
  }
  return { disk: Object.assign(Object.create(disk) as Disk, { open }), reads }
}

it.each(Array.from({ length: 8 }, (_, i) => i + 1))('reads the same, seed %i', async seed => {
  const [rng, disk] = [new Rng(seed), new SimDisk()]
  const shape = { keys: rng.pick([2, 5]), piecesMax: 30, pieceBytesMax: rng.pick([100, 300, 900]) }
  const entries = await writeLog(disk, rng, { ...shape, files: 2, fileBytes: 100_000 })
  const sizes = disk.paths().map(path => [path, disk.content(path).length] as const)
  const first = await openLog(disk)
  const windowBytes = rng.pick([30_000, 1 << 20])
  expect(await sortAll(first.sortable, { windowBytes })).toEqual(['sorted', 'sorted'])
  for (const [path, size] of sizes) expect(disk.content(path).length).toBeGreaterThanOrEqual(size)
  if (seed % 2 === 0) await first.close()
  const loglet = seed % 2 === 0 ? await openLog(disk) : first
  await loglet.sortable.load()

  expect(await readAll(loglet, rng.pick([1, 5000, 1 << 20]))).toEqual(entries.map(hex))
  const anywhere = Array.from({ length: 500 }, (): Slice => {
    const at = rng.int(entries.length)
    const { length } = entries[at] as Uint8Array
    const start = rng.int(length + 1)
    return { position: position(at), start, length: rng.int(length - start + 1) }
  })
  expect(await readSlices(loglet, anywhere)).toEqual(anywhere.map(s => expectedHex(entries, s)))
  const outside = { position: position(0), start: 1, length: entries[0]?.length ?? 0 }
  await expect(loglet.readSlices([outside])).rejects.toThrow(RangeError)

  const sortedEnd = loglet.runs.sortedEnd(loglet.runs.sortedEnd(position(0)))
  expect(sortedEnd).toBe(Number.parseInt(loglet.fileNames[2] as string, 10))
  const all = slicesOf(entries)
  const byKey = all.toSorted((a, b) => a.key - b.key)
  const shuffled = Array.from({ length: 300 }, () => rng.pick(all))
  for (const slices of [byKey, byKey.filter(() => rng.chance(0.05)), shuffled]) {
    expect(await readRuns(loglet, slices)).toEqual(
      slices.map(s => (s.position < sortedEnd ? expectedHex(entries, s) : undefined)),
    )
  }
  const wrong = shuffled.flatMap(s => [
    { ...s, key: 200 },
    { ...s, length: s.length - 1 },
    { ...s, start: s.start - 4, length: s.length + 4 },
  ])
  expect(new Set(await readRuns(loglet, wrong))).toEqual(new Set([undefined]))
  await loglet.close()
})

it('reads one key of a file with three calls, and little more than its bytes', async () => {
  const sim = new SimDisk()
  const shape = { keys: 20, piecesMax: 100, pieceBytesMax: 600, fileBytes: 1 << 20 }
  const entries = await writeLog(sim, new Rng(1), shape)
  const writer = await openLog(sim)
  await sortAll(writer.sortable, { windowBytes: 4 << 20 })
  const end = writer.runs.sortedEnd(position(0))
  await writer.close()
  const { disk, reads } = recordReads(sim)
  const loglet = await openLog(disk)
  reads.length = 0
  const slices = slicesOf(entries.slice(0, end)).filter(({ key }) => key === 7)
  expect(await readRuns(loglet, slices)).toEqual(slices.map(s => expectedHex(entries, s)))
  const bytesOf = (ranges: readonly { length: number }[]): number =>
    ranges.reduce((sum, { length }) => sum + length, 0)
  expect(reads).toHaveLength(3)
  expect(bytesOf(reads)).toBeLessThan(1.1 * bytesOf(slices) + 12_000)
  await loglet.close()
})

it('has more keys than a directory page, and a key with more chunks than one', async () => {
  const [rng, disk] = [new Rng(3), new SimDisk()]
  await disk.mkdir('loglets')
  const loglet = await providerOn(disk).create(id, paramsOf(3_500_000))
  const large = Buffer.alloc(17_000, 1)
  large.writeUInt16BE(large.length, 1)
  const entries = Array.from({ length: 220 }, () =>
    Buffer.concat([large, drawEntry(rng, { keys: 250, piecesMax: 30 })]),
  )
  await Promise.all(entries.map(entry => loglet.append([entry])))
  await loglet.append([large])
  await loglet.close()
  const reopened = await openLog(disk)
  expect(await sortAll(reopened.sortable, { windowBytes: 8 << 20 })).toEqual(['sorted'])
  const slices = slicesOf(entries).sort((a, b) => a.key - b.key)
  expect(await readRuns(reopened, slices)).toEqual(slices.map(s => expectedHex(entries, s)))
  await reopened.close()
})

it.each([
  ['one key', { keys: 0 }],
  ['as many keys as pieces', { keys: 255, piecesMax: 1 }],
  ['large pieces', { fileBytes: 400_000, piecesMax: 1, pieceBytesMax: 65_000, keys: 1 }],
])('leaves a file with %s as it is, and remembers that', async (_, shape) => {
  const disk = new SimDisk()
  await writeLog(disk, new Rng(1), shape)
  const before = disk.content(firstPath)
  const loglet = await openLog(disk)
  expect(await sortAll(loglet.sortable)).toEqual(['no-gain'])
  await loglet.close()
  const reopened = await openLog(disk)
  expect(await sortAll(reopened.sortable)).toEqual([])
  expect([reopened.runs.sortedEnd(position(0)), disk.content(firstPath) === before]).toEqual([
    0,
    true,
  ])
  await reopened.close()
})

it('recognizes its sorted files without the cache', async () => {
  const disk = new SimDisk()
  await writeLog(disk, new Rng(1))
  const loglet = await openLog(disk)
  await sortAll(loglet.sortable)
  await loglet.close()
  disk.corrupt(`loglets/${id}/sorted.json`, 0, () => 0)
  const reopened = await openLog(disk)
  expect(await sortAll(reopened.sortable)).toEqual(['already-sorted'])
  expect(reopened.sortable.sorted).toEqual(loglet.sortable.sorted)
  await reopened.close()
})

it('keeps the positions that a replica has skipped', async () => {
  const [rng, disk] = [new Rng(1), new SimDisk()]
  await disk.mkdir('loglets')
  const writer = await providerOn(disk).create(id, paramsOf(4096))
  while (writer.fileNames.length < 3) {
    const at = await writer.append([drawEntry(rng)])
    if (rng.chance(0.3)) await writer.skipTo(position(at + 1 + rng.int(5)))
  }
  const before = await readAll(writer)
  await writer.close()
  const loglet = await openLog(disk)
  expect(await sortAll(loglet.sortable)).toEqual(['sorted', 'sorted'])
  expect(before).toContain('lost')
  expect(await readAll(loglet, 300)).toEqual(before)
  await loglet.close()
})

it('reads the runs of all stripes', async () => {
  const [rng, disk] = [new Rng(1), new SimDisk()]
  await disk.mkdir('loglets')
  const create = (name: string) => providerOn(disk).create(`${id}.${name}`, paramsOf(4096))
  const stripes = [await create('0'), await create('1'), await create('2')]
  const loglet = await StripedLoglet.over(stripes)
  const entries = Array.from({ length: 300 }, () => drawEntry(rng))
  for (const entry of entries) await loglet.append([entry])
  const sortedEnd = (): number => loglet.runs?.sortedEnd(position(1)) ?? Number.NaN
  for (const { sortable } of stripes) {
    expect(sortedEnd()).toBeLessThanOrEqual(3)
    await sortAll(sortable, { offset: 1 })
  }
  expect(sortedEnd()).toBeGreaterThan(50)
  const slices = slicesOf(entries.slice(0, 200)).sort((a, b) => a.key - b.key)
  expect(await readRuns(loglet, slices)).toEqual(slices.map(s => expectedHex(entries, s)))
  expect(await readAll(loglet)).toEqual(entries.map(hex))
  await loglet.close()
})
