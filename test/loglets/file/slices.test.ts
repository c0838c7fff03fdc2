// What `readSlices` costs on the file loglet, in reads and bytes, and what it returns from a damaged file.

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { describe, expect, it } from 'vitest'
import { type Loglet, position, type Slice } from '../../../loglets/contract.ts'
import { FileLogletProvider } from '../../../loglets/file/file-provider.ts'
import { fileHeaderBytes, recordHeaderBytes } from '../../../loglets/file/format.ts'
import { OpenFiles } from '../../../loglets/file/open-files.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import type { Disk, DiskFile } from '../../../loglets/ports/ports.ts'
import { SimDisk } from '../../simulation/sim-disk.ts'
import { until } from '../../support/until.ts'

const id = '000001-abcdef'
const firstFile = `loglets/${id}/${'0'.repeat(16)}.log`
const pattern = Uint8Array.from({ length: 40_000 }, (_, i) => (i * i + (i >> 8)) % 251)
const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i)
const slice = (at: number, start: number, length = 280): Slice => ({
  position: position(at),
  start,
  length,
})

/** A loglet whose first file is closed and holds `count` entries. With `restart`, only its sparse index is known. */
async function setUp(
  count: number,
  entryBytes: number,
  restart: boolean,
  openFiles = new OpenFiles(),
) {
  const sim = new SimDisk()
  await sim.mkdir('loglets')
  const cost = { reads: 0, bytes: 0 }
  const open: Disk['open'] = async (path, options) => {
    const file = await sim.open(path, options)
    const read: DiskFile['read'] = (at, length) => {
      cost.reads++
      cost.bytes += length
      return file.read(at, length)
    }
    return Object.create(file, { read: { value: read } }) as DiskFile
  }
  const disk = Object.create(sim, { open: { value: open } }) as Disk
  const provider = () =>
    new FileLogletProvider({ disk, root: 'loglets', clock: nodeClock, openFiles })
  const segmentBytes = count * (entryBytes + recordHeaderBytes)
  const params = { kind: 'file', options: { 'segment.bytes': String(segmentBytes) } }
  let loglet: Loglet = await provider().create(id, params)
  const append = (n: number) => loglet.append([pattern.subarray(n, n + entryBytes)])
  await Promise.all(range(count).map(append))
  await append(count)
  if (restart) {
    await loglet.close()
    loglet = await provider().open(id, params)
  }
  /** Checks the results, and returns the cost and the positions that are lost. */
  const read = async (slices: readonly Slice[]) => {
    Object.assign(cost, { reads: 0, bytes: 0 })
    const results = await loglet.readSlices(slices)
    const lost = slices.filter(({ position: at, start, length }, i) => {
      const result = results[i]
      if (!(result instanceof Uint8Array)) return result?.gap === 'lost'
      if (Buffer.compare(result, pattern.subarray(at + start, at + start + length)) === 0)
        return false
      throw new Error(`slice ${i} has the wrong bytes`)
    })
    const requestedBytes = slices.reduce((sum, { length }) => sum + length, 0)
    return {
      reads: cost.reads,
      ratio: cost.bytes / requestedBytes,
      lost: lost.map(s => s.position),
    }
  }
  return { sim, loglet, read, append, [Symbol.asyncDispose]: () => loglet.close() }
}

describe.each([false, true])('restarted: %s', restart => {
  it.each([
    [60, 100],
    [3000, 1],
  ])('reads %i entries of %i slices in a few reads, in reverse order too', async (count, each) => {
    await using file = await setUp(count, each * 300, restart)
    const slices = range(count).flatMap(at => range(each).map(n => slice(at, n * 300 + 20)))
    const { reads, ratio, lost } = await file.read(slices.reverse())
    expect(lost).toEqual([])
    expect(reads).toBeLessThan(10)
    expect(ratio).toBeLessThan(1.3)
  })

  it.each([3000, 30_000])('does not read the %i bytes between slices', async between => {
    await using file = await setUp(200, between + 280, restart)
    const slices = range(200).map(at => slice(at, between))
    const first = await file.read(slices)
    expect(first.lost).toEqual([])
    expect(first.ratio).toBeLessThan(1.3)
    expect(await file.read(slices)).toEqual({ reads: 200, ratio: 1, lost: [] })
  })

  it.each([300, 3000])('loses only the entry of %i bytes whose header is corrupt', async bytes => {
    await using file = await setUp(100, bytes, restart)
    const header = fileHeaderBytes + 7 * (recordHeaderBytes + bytes)
    file.sim.corrupt(firstFile, header + 15, byte => byte ^ 1)
    const slices = range(100).map(at => slice(at, 10))
    expect((await file.read(slices)).lost).toEqual([7])
    expect((await file.read(slices)).lost).toEqual([7])
  })

  it('loses the slices past the end of a truncated file', async () => {
    await using file = await setUp(10, 3000, restart)
    await file.read([slice(0, 0)])
    const handle = await file.sim.open(firstFile)
    await handle.truncate(fileHeaderBytes + 7 * (recordHeaderBytes + 3000) + 2100)
    expect((await file.read(range(10).map(at => slice(at, 2000)))).lost).toEqual([7, 8, 9])
  })
})

it('drops the entry tables of the least recently used files when they take too much memory', async () => {
  const readsAfterEviction = async (tableBytesMax: number): Promise<number> => {
    await using file = await setUp(10, 3000, true, new OpenFiles(256, tableBytesMax))
    for (let n = 11; n < 25; n++) await file.append(n)
    await file.read([slice(5, 2000)])
    await file.read([slice(15, 2000)])
    return (await file.read([slice(5, 2000)])).reads
  }
  expect(await readsAfterEviction(1 << 20)).toBe(1)
  expect(await readsAfterEviction(4000)).toBeGreaterThan(1)
})

it('counts the entry tables of files that were only written', async () => {
  await using file = await setUp(10, 3000, false, new OpenFiles(256, 4000))
  for (let n = 11; n < 45; n++) await file.append(n)
  expect((await file.read([slice(5, 2000)])).reads).toBeGreaterThan(1)
})

it('frees the entry table of a sealed loglet when its file is closed', async () => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  const bufferBytes = (): number => {
    // Buffers are freed in the background; the second collection waits for that.
    collect()
    collect()
    return process.memoryUsage().arrayBuffers
  }
  const disk = new SimDisk()
  await disk.mkdir('loglets')
  const openFiles = new OpenFiles(1)
  const provider = new FileLogletProvider({ disk, root: 'loglets', clock: nodeClock, openFiles })
  const params = { kind: 'file', options: {} }
  const create = (id: string) => provider.create(id, params)
  const [first, second] = [await create(id), await create('000002-abcdef')]
  // Each entry takes a page of the table, 3 MB in total.
  await Promise.all(
    range(1000).flatMap(n => [
      first.append([Uint8Array.of(7)]),
      first.skipTo(position(256 * (n + 1))),
    ]),
  )
  await first.close()
  const reopened = await provider.open(id, params)
  await reopened.seal()
  const before = bufferBytes()
  await second.seal()
  await until(async () => {
    await second.releaseIfSealed()
    return before - bufferBytes() > 2_500_000
  })
  expect(await reopened.readSlices([slice(2560, 0, 1)])).toEqual([Uint8Array.of(7)])
  await Promise.all([reopened.close(), second.close()])
})
