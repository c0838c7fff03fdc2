// Grouped blocks read back like the others, never serve corrupt bytes, and make one key cheap to read.

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { BlockLogletProvider } from '../../../loglets/block/block-provider.ts'
import { decodeHeader, headerBytes, isGroupedBlock } from '../../../loglets/block/format.ts'
import { IndexPage } from '../../../loglets/block/index-page.ts'
import { blockKey } from '../../../loglets/block/keys.ts'
import { type Entry, type Loglet, position, type Slice } from '../../../loglets/contract.ts'
import { headOf, headPrefixBytes, writeHeadPrefix } from '../../../loglets/entry-head.ts'
import type { Piece, SplitEntry } from '../../../loglets/pieces.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { readEntries } from '../../../loglets/read-entries.ts'
import { SimBlockStore } from '../../simulation/sim-block-store.ts'
import { Rng } from '../../simulation/world.ts'
import { latencyMs, MeteredCluster } from '../../support/loglets/block/metered-cluster.ts'
import { splitAnywhere } from '../../support/loglets/block/split-anywhere.ts'
import { testSeed } from '../../support/seed.ts'
import { readRuns } from '../file/sorted/keyed-log.ts'

const id = '000000-abcdef'
const params = { kind: 'blocks', options: {}, address: 'sim' }

const providerOf = (store: SimBlockStore, split?: SplitEntry, cacheBytesMax = 1 << 20) =>
  new BlockLogletProvider({
    kind: 'blocks',
    scope: 'cluster',
    parse: String,
    open: () => store,
    clock: nodeClock,
    random: nodeRandom,
    cacheBytesMax,
    writesHeads: true,
    split,
  })

/** The entries of a group are appended together, so they share blocks. */
async function write(loglet: Loglet, groups: readonly (readonly Entry[])[]): Promise<void> {
  for (const group of groups) await Promise.all(group.map(entry => loglet.append(entry)))
}

/** Each entry in hex, or the kind of gap at its position. */
async function readAll(loglet: Loglet, maxBytes = 1 << 20, headOffset?: number): Promise<string[]> {
  const { tail } = await loglet.checkTail()
  const found: string[] = []
  while (found.length < tail) {
    const from = position(found.length)
    for (const item of await readEntries(loglet, from, tail, maxBytes, headOffset))
      if (item.kind === 'entry') found.push(hex(item.bytes))
      else found.push(...Array.from({ length: item.to - item.from }, () => item.gap))
  }
  return found
}

const readSlices = async (loglet: Loglet, slices: readonly Slice[]): Promise<string[]> =>
  (await loglet.readSlices(slices)).map(found =>
    found instanceof Uint8Array ? hex(found) : found.gap,
  )

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')

const sliceOf = (entries: readonly Uint8Array[], { position: at, start, length }: Slice): string =>
  hex((entries[at] as Uint8Array).subarray(start, start + length))

function randomBytes(rng: Rng, length: number): Uint8Array {
  return Uint8Array.from({ length }, () => rng.int(256))
}

/** Up to `count` distinct numbers from 1 to `max`, in order. */
function randomEnds(rng: Rng, count: number, max: number): readonly number[] {
  const ends = Array.from({ length: count }, () => 1 + rng.int(max))
  return [...new Set(ends)].sort((a, b) => a - b)
}

it('reads back the entries, heads and slices that were written, however they are split', async () => {
  const seen = { grouped: 0, ungrouped: 0, heads: 0, runs: 0 }
  const check = async (seed: number): Promise<void> => {
    const rng = new Rng(seed)
    const store = new SimBlockStore({ blockBytes: rng.pick([3000, 20_000, 3 << 20]) })
    const keys = rng.pick([1, 3, 40])
    const entries: Uint8Array[] = []
    const pieces = new Map<Entry, readonly Piece[]>()
    const newEntry = (): Entry => {
      const bytes = randomBytes(rng, 1 + rng.int(rng.pick([30, 1000, 20_000])))
      if (bytes.length > 40 && rng.chance(0.9))
        writeHeadPrefix(bytes.subarray(0, headPrefixBytes + rng.int(20)))
      const ends = [0, ...randomEnds(rng, rng.int(4), bytes.length), bytes.length]
      const entry = ends.map((end, i) => bytes.subarray(ends[i - 1] ?? 0, end))
      const keyed = randomEnds(rng, rng.pick([0, 2, 30]), bytes.length).map(end => ({
        key: rng.chance(0.05) ? 2 ** 32 - 1 : rng.int(keys),
        end,
      }))
      entries.push(bytes)
      pieces.set(entry, keyed)
      return entry
    }
    const split: SplitEntry = entry => pieces.get(entry) as readonly Piece[]
    const writer = await providerOf(store, split).create(id, params)
    const times = <T>(max: number, make: () => T): T[] =>
      Array.from({ length: 1 + rng.int(max) }, make)
    await write(
      writer,
      times(6, () => times(12, newEntry)),
    )
    if (rng.chance(0.5)) await writer.seal()
    await writer.close()
    for (const [key, object] of store.objects)
      if (key.includes('/b/')) seen[isGroupedBlock(object) ? 'grouped' : 'ungrouped']++

    const reader = await providerOf(store, undefined, rng.pick([100, 1 << 20])).open(id, params)
    const newSlice = (): Slice => {
      const at = rng.int(entries.length)
      const { length } = entries[at] as Uint8Array
      const start = rng.int(length + 1)
      const lengthMax = Math.min(length - start, rng.pick([5, length]))
      return { position: position(at), start, length: rng.int(lengthMax + 1) }
    }
    for (const slices of times(8, () => times(rng.pick([2, 40]), newSlice)))
      expect(await readSlices(reader, slices)).toEqual(slices.map(each => sliceOf(entries, each)))
    const keyed = [...pieces.values()]
      .flatMap((ofEntry, at) =>
        ofEntry.map(({ key, end }, i) => {
          const length = 1 + rng.int(end - (ofEntry[i - 1]?.end ?? 0))
          return { key, position: position(at), start: end - length, length }
        }),
      )
      .filter(() => rng.chance(0.7))
    const isInRun = ({ position: at }: Slice): boolean => (reader.runs?.sortedEnd(at) ?? 0) > at
    expect(await readRuns(reader, keyed)).toEqual(
      keyed.map(slice => (isInRun(slice) ? sliceOf(entries, slice) : undefined)),
    )
    seen.runs += keyed.filter(isInRun).length
    const maxBytes = rng.pick([1, 5000, 1 << 20])
    for (const [at, head] of (await readAll(reader, maxBytes, 0)).entries()) {
      const entry = entries[at] as Uint8Array
      if (head === hex(entry)) continue
      expect(head).toBe(hex(headOf(entry) as Uint8Array))
      seen.heads++
    }
    expect(await readAll(reader, maxBytes)).toEqual(entries.map(hex))
    const outside = { position: position(0), start: 1, length: (entries[0] as Uint8Array).length }
    await expect(reader.readSlices([outside])).rejects.toThrow(RangeError)
    await reader.close()
  }
  await fc.assert(fc.property(fc.nat(), check), { seed: testSeed, numRuns: 60 })
  expect(Math.min(...Object.values(seen))).toBeGreaterThan(20)
})

it('fails the appends of a block whose pieces do not fit their entries, and stores nothing', async () => {
  const store = new SimBlockStore({ blockBytes: 1000 })
  const loglet = await providerOf(store, () => [{ key: 1, end: 101 }]).create(id, params)
  await expect(loglet.append([new Uint8Array(100)])).rejects.toThrow('the pieces cover their entry')
  expect(store.objects.has(blockKey(id, 0))).toBe(false)
  await loglet.close()
})

describe('a damaged grouped block', () => {
  const rng = new Rng(testSeed)
  const entries = [40, 41, 42].map(length => randomBytes(rng, length))
  const slices = entries.flatMap(({ length }, at) =>
    Array.from({ length: length / 10 }, (_, i) => ({
      position: position(at),
      start: 10 * i,
      length: 3,
    })),
  )
  const expected = [entries.map(hex), slices.map(each => sliceOf(entries, each))] as const

  async function written(): Promise<{ store: SimBlockStore; object: Uint8Array; loglet: Loglet }> {
    const small = new SimBlockStore({ blockBytes: 2000 })
    const writer = await providerOf(small, splitAnywhere).create(id, params)
    await write(writer, [entries.map(entry => [entry])])
    await writer.close()
    // A store with small blocks would cache the intact block along with its header.
    const store = new SimBlockStore({ blockBytes: 4 << 20 })
    for (const [key, value] of small.objects) store.objects.set(key, value)
    const object = store.objects.get(blockKey(id, 0)) as Uint8Array
    const loglet = await providerOf(store).open(id, params)
    await loglet.checkTail()
    return { store, object, loglet }
  }

  /** Asserts that nothing wrong is served. Returns the number of lost entries and slices. */
  async function countLost(loglet: Loglet): Promise<readonly [number, number]> {
    const one = async (slice: Slice): Promise<string[]> => readSlices(loglet, [slice])
    const sliced = (await Promise.all(slices.map(one))).flat()
    const [lostEntries = 0, lostSlices = 0] = [await readAll(loglet), sliced].map((found, kind) => {
      expect(found).toEqual(found.map((each, i) => (each === 'lost' ? each : expected[kind]?.[i])))
      return found.filter(each => each === 'lost').length
    })
    return [lostEntries, lostSlices]
  }

  it('loses all of it with its directory, else only the entry with a flipped bit, until it is restored', async () => {
    const { object: intact } = await written()
    const { directoryBytes = 0 } = decodeHeader('', intact)
    for (let at = headerBytes; at < intact.length; at++) {
      const { object, loglet } = await written()
      const bit = 1 << rng.int(8)
      object[at] = (object[at] as number) ^ bit
      const [lostEntries, lostSlices] = await countLost(loglet)
      if (at < headerBytes + directoryBytes)
        expect([lostEntries, lostSlices]).toEqual([entries.length, slices.length])
      else expect([lostEntries, lostSlices <= slices.length / entries.length]).toEqual([1, true])
      object[at] = (object[at] as number) ^ bit
      // The read of an intact entry has cached the damaged block again, until a read fails.
      await readAll(loglet)
      expect(await countLost(loglet)).toEqual([0, 0])
      await loglet.close()
    }
  })

  it('reports a loss wherever it is truncated, and if it is missing', async () => {
    const { object: intact } = await written()
    for (let length = -1; length < intact.length; length++) {
      const { store, object, loglet } = await written()
      if (length < 0) store.objects.delete(blockKey(id, 0))
      else store.objects.set(blockKey(id, 0), object.slice(0, length))
      expect((await countLost(loglet))[0]).toBeGreaterThan(0)
      await loglet.close()
    }
  })

  it('is rejected for any flipped bit of its header or its index page', async () => {
    const header = (await written()).object.slice(0, headerBytes)
    const page = new IndexPage({ block: 0, first: 0, nonce: '0'.repeat(16) })
    page.add(3, 1000, 70)
    page.add(2, 500)
    const encoded = page.encode()
    expect([0, 1].map(i => IndexPage.decode(encoded)?.at(i))).toEqual([page.at(0), page.at(1)])
    const flipped = (bytes: Uint8Array): Uint8Array[] =>
      Array.from({ length: 8 * bytes.length }, (_, bit) =>
        bytes.map((byte, i) => (i === bit >> 3 ? byte ^ (1 << (bit & 7)) : byte)),
      )
    for (const bytes of flipped(header)) expect(() => decodeHeader('key', bytes)).toThrow('corrupt')
    for (const bytes of flipped(encoded)) expect(IndexPage.decode(bytes)).toBeUndefined()
  })
})

describe('the requests for blocks with 50 keys', () => {
  const [blocks, perBlock, keys, pieceBytes] = [40, 20, 50, 300]
  const count = blocks * perBlock
  const bytes = count * keys * pieceBytes
  const split: SplitEntry = () =>
    Array.from({ length: keys }, (_, i) => ({ key: i + 1, end: (i + 1) * pieceBytes }))
  const range = (length: number): number[] => Array.from({ length }, (_, i) => i)

  /** Reads the keys from start to end, `step` entries at a time. */
  async function readKeys(loglet: Loglet, wanted: readonly number[], step: number): Promise<void> {
    for (let from = 0; from < count; from += step) {
      const slices = range(step).flatMap(i =>
        wanted.map(key => ({
          position: position(from + i),
          start: key * pieceBytes,
          length: pieceBytes,
        })),
      )
      const found = await loglet.readSlices(slices)
      expect(found.every(slice => slice instanceof Uint8Array)).toBe(true)
    }
  }

  /** `isGrouped` decides for each block. */
  async function measure(
    read: (loglet: Loglet) => Promise<unknown>,
    isGrouped: (block: number) => boolean = () => true,
    blockBytes = 8 << 20,
  ) {
    let result = { get: 0, readBytes: 0, ms: 0 }
    await MeteredCluster.run(async cluster => {
      let entries = 0
      // A block without keys is not grouped.
      const splitSome: SplitEntry = entry =>
        isGrouped(Math.floor(entries++ / perBlock)) ? split(entry) : []
      const writer = await cluster.addNode('n1', { split: splitSome }).provider.create(id, params)
      const entry = [new Uint8Array(keys * pieceBytes)]
      await write(
        writer,
        range(blocks).map(() => range(perBlock).map(() => entry)),
      )
      await writer.seal()
      await cluster.clock.sleep(1000)
      const reader = await cluster.addNode('n2', { isMember: false }).provider.open(id, params)
      await reader.checkTail()
      result = await cluster.measure(() => read(reader))
    }, blockBytes)
    return result
  }

  it.each([5, 200])('are two per block for one key, read %i entries at a time', async step => {
    const { get, readBytes, ms } = await measure(loglet => readKeys(loglet, [7], step))
    expect(get).toBe(2 * blocks)
    expect(readBytes).toBeLessThan((1.1 * bytes) / keys)
    // Simulated time: without read-ahead, each block would take two round trips.
    expect(ms).toBeLessThan((blocks / 2) * latencyMs)
  })

  it('are two per block for adjacent keys, and bounded for scattered ones', async () => {
    expect((await measure(loglet => readKeys(loglet, [7, 8, 9], 20))).get).toBe(2 * blocks)
    const scattered = range(10).map(i => 5 * i)
    const { get, readBytes } = await measure(loglet => readKeys(loglet, scattered, 20))
    expect(get).toBe(9 * blocks)
    expect(readBytes).toBeLessThan(bytes / 2)
  })

  it('are bounded if each key has its own reader', async () => {
    const { get, readBytes } = await measure(loglet =>
      Promise.all(range(keys).map(key => readKeys(loglet, [key], 20))),
    )
    expect(get).toBeLessThanOrEqual(10 * blocks)
    expect(readBytes).toBeLessThan(1.2 * bytes)
  })

  it('download at most eight full blocks at a time', async () => {
    const readEach = (loglet: Loglet): Promise<unknown> =>
      Promise.all(
        range(blocks).map(i => loglet.readNext(position(i * perBlock), position(count), 1)),
      )
    const { ms } = await measure(readEach, () => true, 1.05 * (bytes / blocks))
    expect(ms).toBeGreaterThanOrEqual((blocks / 8) * latencyMs)
  })

  it('fetch no grouped block whole for one key because its neighbors are not grouped', async () => {
    const { readBytes } = await measure(
      loglet => readKeys(loglet, [7], 20),
      block => block % 4 === 3,
    )
    expect(readBytes).toBeLessThan(0.77 * bytes)
  })

  it.each([
    ['entries', (loglet: Loglet) => readAll(loglet, 100_000)],
    ['slices', (loglet: Loglet) => readKeys(loglet, range(keys), 5)],
    ['many slices', (loglet: Loglet) => readKeys(loglet, range(keys), 100)],
  ])('of a replay of all %s are those of ungrouped blocks', async (_, replay) => {
    const [grouped, ungrouped] = [await measure(replay), await measure(replay, () => false)]
    // The first block may need its directory.
    expect(grouped.get).toBeLessThanOrEqual(ungrouped.get + 1)
    expect(grouped.readBytes).toBeLessThan(1.01 * ungrouped.readBytes)
    expect(grouped.ms).toBeLessThanOrEqual(ungrouped.ms + latencyMs)
  })
})
