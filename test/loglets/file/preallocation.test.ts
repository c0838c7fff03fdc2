// Small commits overwrite zeros that were written ahead. crash-points.long.test.ts enumerates the crashes of one file.

import { expect, it } from 'vitest'
import { type Loglet, position } from '../../../loglets/contract.ts'
import { FileLogletProvider } from '../../../loglets/file/file-provider.ts'
import {
  decodeTrailer,
  fileHeaderBytes,
  recordHeaderBytes,
  trailerBytes,
} from '../../../loglets/file/format.ts'
import { segmentName } from '../../../loglets/file/segment-create.ts'
import { ReplicaFiles } from '../../../loglets/native/replica-files.ts'
import { SimDisk, sectorBytes } from '../../simulation/sim-disk.ts'
import { Process, type World } from '../../simulation/world.ts'
import { inWorld } from './sim-registry.ts'

const params = { kind: 'file', options: {} }
const firstFile = `loglets/a/${segmentName(0)}`
const small = new Uint8Array(200).fill(1)
const smallRecordBytes = recordHeaderBytes + small.length

const newDisk = (capacity?: number): SimDisk =>
  Object.assign(new SimDisk(capacity), { hasDurableWrites: true })

const providerOn = (world: World, disk: SimDisk): FileLogletProvider =>
  new FileLogletProvider({ disk, root: 'loglets', clock: new Process(world) })

const endsWithZeros = (bytes: Uint8Array): boolean => bytes.subarray(-8).every(byte => byte === 0)

/** Each entry as its length and first byte. The loglet checks the rest by CRC, and would return a gap. */
async function readAll(loglet: Loglet): Promise<readonly string[]> {
  const { tail } = await loglet.checkTail()
  const entries: string[] = []
  while (entries.length < tail) {
    for (const item of await loglet.readNext(position(entries.length), tail, 1 << 20)) {
      entries.push(item.kind === 'entry' ? `${item.bytes.length}:${item.bytes[0]}` : item.gap)
    }
  }
  return entries
}

it.each([
  ['back to back', 0],
  ['with idle periods', 500],
])('rarely extends the file for small commits %s', (_, pauseMs) =>
  inWorld(1, async world => {
    const disk = newDisk()
    const loglet = await providerOn(world, disk).create('a', params)
    const sizes = new Set<number>()
    for (let i = 0; i < 100; i++) {
      await loglet.append([small])
      sizes.add(disk.content(firstFile).length)
      await new Process(world).sleep(pauseMs)
    }
    expect(sizes.size).toBeLessThanOrEqual(10)
  }),
)

it('writes no zeros that large commits would overwrite', () =>
  inWorld(1, async world => {
    const disk = newDisk()
    const loglet = await providerOn(world, disk).create('a', params)
    for (let i = 0; i < 60; i++) {
      await loglet.append([i % 3 === 0 ? new Uint8Array(20_000).fill(1) : small])
      expect(endsWithZeros(disk.content(firstFile))).toBe(false)
    }
  }))

it.each(['close', 'seal'] as const)('removes the zeros after a %s', end =>
  inWorld(1, async world => {
    const disk = newDisk()
    const loglet = await providerOn(world, disk).create('a', params)
    for (let i = 0; i < 30; i++) await loglet.append([small])
    await new Process(world).sleep(1000)
    expect(endsWithZeros(disk.content(firstFile))).toBe(true)
    await loglet[end]()
    await new Process(world).sleep(1000)
    expect(endsWithZeros(disk.content(firstFile))).toBe(false)
  }),
)

it('is not mistaken for damage by a replica when it removes the zeros', () =>
  inWorld(1, async world => {
    const disk = newDisk()
    const loglet = await providerOn(world, disk).create('a', params)
    let tail = 0
    const files = new ReplicaFiles(loglet, () => tail)
    await files.load()
    while (tail < 30) tail = (await loglet.append([small])) + 1
    await files.measure(true)
    await loglet.seal()
    await new Process(world).sleep(1000)
    await files.measure(true)
    expect(files.unchecked).toEqual([])
    await (await disk.open(firstFile)).truncate(disk.content(firstFile).length - 1)
    await files.measure(true)
    expect(files.unchecked).toEqual([[0, 30]])
  }))

it('ends a full file with its trailer', () =>
  inWorld(1, async world => {
    const disk = newDisk()
    const options = { 'segment.bytes': '6000' }
    const loglet = await providerOn(world, disk).create('a', { ...params, options })
    for (let i = 0; i < 40; i++) await loglet.append([small])
    expect(decodeTrailer(disk.content(firstFile).subarray(-trailerBytes))).toBeDefined()
  }))

it('refuses only the commit that does not fit without zeros', () =>
  inWorld(1, async world => {
    const disk = newDisk(fileHeaderBytes + 50 * smallRecordBytes)
    const loglet = await providerOn(world, disk).create('a', params)
    for (let i = 0; i < 50; i++) await loglet.append([small])
    await expect(loglet.append([small])).rejects.toMatchObject({ reason: 'no-space' })
  }))

it('reports a corrupt last entry before the zeros as lost, also after an interrupted recovery', () =>
  inWorld(1, async world => {
    const disk = newDisk()
    const loglet = await providerOn(world, disk).create('a', params)
    for (let i = 0; i < 30; i++) await loglet.append([small])
    await new Process(world).sleep(1000)
    const copy = disk.fork()
    copy.corrupt(firstFile, fileHeaderBytes + 30 * smallRecordBytes - 1, () => 0)
    const copies = [copy]
    copy.onOperation = () => copies.push(copy.fork())
    for (const each of copies) {
      const entries = await readAll(await providerOn(world, each).open('a', params))
      expect(entries.slice(28)).toEqual(['200:1', 'lost'])
    }
  }))

it('keeps exactly the acked entries through power failures, also on a full disk', async () => {
  const seen = { zeros: 0, refusals: 0, retries: 0 }
  for (let seed = 1; seed <= 12; seed++) {
    await inWorld(seed, async world => {
      const { rng } = world
      const rolling = { ...params, options: { 'segment.bytes': '30000' } }
      const disk = newDisk()
      const loglet = await providerOn(world, disk).create('a', rolling)
      const acked: string[] = []
      let inFlight: string[] = []
      const cuts: { copy: SimDisk; allowed: string[][] }[] = []
      let truncations = 0
      disk.onOperation = name => {
        if (name === 'truncate') truncations++
        cuts.push({ copy: disk.fork(), allowed: [[...acked], [...acked, ...inFlight]] })
      }
      for (let i = 1; i <= 50; i++) {
        const length = rng.chance(0.03) ? 9000 : 1 + Math.floor(rng.next() * 1500)
        disk.faults.spaceLeft = rng.chance(0.25) ? Math.floor(rng.next() * 2000) : Infinity
        inFlight = [`${length}:${i}`]
        truncations = 0
        const [result] = await Promise.allSettled([loglet.append([new Uint8Array(length).fill(i)])])
        if (result.status === 'fulfilled') {
          acked.push(...inFlight)
          seen.retries += truncations
        } else {
          expect(result.reason).toMatchObject({ reason: 'no-space' })
          seen.refusals++
        }
        inFlight = []
        if (rng.chance(0.1)) await new Process(world).sleep(500)
      }
      await loglet.close()
      for (const { copy, allowed } of cuts) {
        if (endsWithZeros(copy.content(firstFile))) seen.zeros++
        // Sectors persist in no particular order.
        copy.crash(({ length }) =>
          rng.chance(0.2)
            ? 'none'
            : Array.from({ length: Math.ceil(length / sectorBytes) }, () => rng.chance(0.7)),
        )
        const recovered = await providerOn(world, copy).open('a', rolling)
        expect(allowed, `seed ${seed}`).toContainEqual(await readAll(recovered))
      }
    })
  }
  for (const count of Object.values(seen)) expect(count).toBeGreaterThan(5)
})
