// Sorting risks no entry: power cuts, full and failing disks, flipped bits, and trims and reads at the same time.

import { describe, expect, it } from 'vitest'
import { LogletLostError, position } from '../../../../loglets/contract.ts'
import { sortFile } from '../../../../loglets/file/sorted/sort-file.ts'
import { crashDisk } from '../../../simulation/crash.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'
import { Process, Rng, World } from '../../../simulation/world.ts'
import {
  expectedHex,
  firstPath,
  hex,
  id,
  neverAborted,
  openLog,
  readAll,
  readRuns,
  readSlices,
  slicesOf,
  sortAll,
  splitAt,
  writeLog,
} from './keyed-log.ts'

const temporaryPath = `loglets/${id}/sort.tmp`

async function written(files = 1): Promise<{ disk: SimDisk; entries: Uint8Array[] }> {
  const disk = new SimDisk()
  return { disk, entries: await writeLog(disk, new Rng(7), { files }) }
}

async function sorted(): Promise<{ disk: SimDisk; entries: Uint8Array[] }> {
  const { disk, entries } = await written()
  const loglet = await openLog(disk)
  expect(await sortAll(loglet.sortable)).toEqual(['sorted'])
  await loglet.close()
  return { disk, entries }
}

/** The log has all entries and no copy, and can still be sorted. */
async function expectComplete(disk: SimDisk, entries: readonly Uint8Array[]): Promise<void> {
  const loglet = await openLog(disk)
  expect(disk.paths()).not.toContain(temporaryPath)
  expect(await readAll(loglet)).toEqual(entries.map(hex))
  await sortAll(loglet.sortable)
  const slices = slicesOf(entries.slice(0, -1))
  expect(await readRuns(loglet, slices)).toEqual(slices.map(s => expectedHex(entries, s)))
  await loglet.close()
}

it('survives a power cut before each disk operation', async () => {
  const { disk, entries } = await written(2)
  const loglet = await openLog(disk)
  const points: SimDisk[] = []
  disk.onOperation = () => points.push(disk.fork())
  await sortAll(loglet.sortable, { windowBytes: 5000 })
  disk.onOperation = () => {}
  await loglet.close()
  expect(points.length).toBeGreaterThan(15)
  const rng = new Rng(1)
  for (const point of [...points, disk]) {
    for (let i = 0; i < 8; i++) {
      const crashed = point.fork()
      crashDisk(crashed, rng)
      await expectComplete(crashed, entries)
    }
  }
})

it('keeps the original, and frees the space of the copy, wherever the disk fills up', async () => {
  const { disk: original, entries } = await written()
  for (let spaceLeft = 0; spaceLeft < 4096; spaceLeft += 199) {
    const disk = original.fork()
    const loglet = await openLog(disk)
    disk.faults.spaceLeft = spaceLeft
    await expect(sortAll(loglet.sortable, { windowBytes: 5000 })).rejects.toThrow('ENOSPC')
    expect(disk.paths()).toEqual(original.paths())
    delete disk.faults.spaceLeft
    await loglet.close()
    await expectComplete(disk, entries)
  }
})

it('keeps the original if the sync of the copy fails', async () => {
  const { disk, entries } = await written()
  const loglet = await openLog(disk)
  disk.faults.failSync = path => path === temporaryPath
  await expect(sortAll(loglet.sortable)).rejects.toThrow('EIO')
  delete disk.faults.failSync
  await loglet.close()
  disk.crash(() => 'all')
  await expectComplete(disk, entries)
})

it('installs a copy that the disk has corrupted only if all its entries are intact', async () => {
  const { disk: original, entries } = await written()
  const { length } = (await sorted()).disk.content(firstPath)
  let rejected = 0
  for (let at = 0; at < length; at += 29) {
    const disk = original.fork()
    const loglet = await openLog(disk)
    disk.onOperation = (name, path) => {
      if (name === 'datasync' && path === temporaryPath) disk.corrupt(path, at, byte => byte ^ 4)
    }
    await sortAll(loglet.sortable).catch((error: Error) => {
      expect(error.message).toMatch(/entries read back from the sorted copy/)
      rejected++
    })
    expect(await readAll(loglet)).toEqual(entries.map(hex))
    await loglet.close()
  }
  expect(rejected).toBeGreaterThan(length / 29 / 2)
})

describe('a flipped bit', () => {
  it('in a sorted file loses at most one entry, and one slice for a reader of runs', async () => {
    const { disk: original, entries } = await sorted()
    const slices = slicesOf(entries.slice(0, -1)).sort((a, b) => a.key - b.key)
    const [all, expected] = [entries.map(hex), slices.map(s => expectedHex(entries, s))]
    for (let at = 0; at < original.content(firstPath).length; at += 5) {
      const disk = original.fork()
      disk.corrupt(firstPath, at, byte => byte ^ (1 << (at % 8)))
      const loglet = await openLog(disk)
      const changed = (await readAll(loglet)).filter((entry, i) => entry !== all[i])
      expect(['', 'lost'], `byte ${at}`).toContain(changed.join())
      const [runs, located] = [await readRuns(loglet, slices), await readSlices(loglet, slices)]
      expect(runs.filter((run, i) => run !== undefined && run !== expected[i])).toEqual([])
      // A batch's own CRC finds the slice with the bit.
      const wrong = expected.filter((bytes, i) => (runs[i] ?? located[i]) !== bytes)
      expect(wrong.length, `byte ${at}`).toBeLessThanOrEqual(1)
      await loglet.close()
    }
  })

  it('in the original keeps it from being sorted, since its other slices are readable', async () => {
    const { disk, entries } = await written()
    disk.corrupt(firstPath, 64 + 40, byte => byte ^ 1)
    const loglet = await openLog(disk)
    expect(await sortAll(loglet.sortable)).toEqual(['corrupt'])
    const slices = slicesOf(entries)
    expect(await readSlices(loglet, slices)).toEqual(slices.map(s => expectedHex(entries, s)))
    await loglet.close()
  })
})

it('reports what a truncated sorted file lacks as lost', async () => {
  const { disk, entries } = await sorted()
  const file = await disk.open(firstPath)
  await file.truncate(Math.floor((await file.size()) * 0.8))
  const loglet = await openLog(disk)
  const slices = slicesOf(entries)
  const found = await readSlices(loglet, slices)
  const changed = found.filter((bytes, i) => bytes !== expectedHex(entries, slices[i] as never))
  expect(new Set(changed)).toEqual(new Set(['lost']))
  expect(changed.length).toBeLessThan(slices.length / 2)
  await loglet.close()
})

it('never takes a sorted file for the newest one', async () => {
  const { disk } = await sorted()
  await disk.remove(disk.paths().findLast(path => path.endsWith('.log')) as string)
  disk.corrupt(firstPath, disk.content(firstPath).length - 1, byte => byte ^ 1)
  await expect(openLog(disk)).rejects.toThrow(LogletLostError)
})

it('leaves no copy of trimmed entries, and fails no read, whenever they meet a sort', async () => {
  const { disk: original, entries } = await written(2)
  const [all, outcomes] = [entries.map(hex), new Set<string | undefined>()]
  for (let seed = 1; seed <= 60; seed++) {
    const [world, disk] = [new World(seed), original.fork()]
    await world.run(async () => {
      const process = new Process(world)
      const loglet = await openLog(process.disk(disk, () => 1))
      const [file] = loglet.sortable.backlog
      if (file === undefined) throw new Error('no file is full')
      const request = { id, from: 0, to: file.to, windowBytes: 1 << 20 }
      const sorting = loglet.sortable.sort(file, neverAborted, (source, target) =>
        sortFile(source, target, request, splitAt(0)),
      )
      const trimAt = world.now + world.rng.next() * 25
      const reading = (async () => {
        while (world.now < trimAt + 10) {
          const changed = (await readAll(loglet)).filter((found, i) => found !== all[i])
          expect(changed.filter(found => found !== 'trimmed')).toEqual([])
        }
      })()
      await process.sleep(trimAt - world.now)
      await loglet.prefixTrim(position(file.to))
      expect(disk.paths().filter(path => [firstPath, temporaryPath].includes(path))).toEqual([])
      outcomes.add(await sorting)
      await reading
      expect(disk.paths()).not.toContain(firstPath)
      await loglet.close()
    }, 60_000)
  }
  expect(outcomes).toEqual(new Set(['sorted', undefined]))
})
