// Read-ahead of a block loglet, measured in requests and in round trips to the store.

import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { BlockLogletProvider } from '../../../loglets/block/block-provider.ts'
import type { ByteRange } from '../../../loglets/block/block-store.ts'
import { PartCache, prefetchesMax } from '../../../loglets/block/part-cache.ts'
import { CachePool } from '../../../loglets/cache/cache-pool.ts'
import { type Loglet, position } from '../../../loglets/contract.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { SimBlockStore } from '../../simulation/sim-block-store.ts'

const id = '000000-abcdef'
const params = { kind: 'blocks', options: {}, address: 'sim' }
const mib = 1 << 20

/** Answers all pending reads together, once the reader has nothing else to do. */
class RoundTripStore extends SimBlockStore {
  stats = { gets: 0, bytes: 0, roundTrips: 0, inFlightMax: 0 }
  private pending: (() => void)[] = []

  override async get(key: string, range?: ByteRange): Promise<Uint8Array | undefined> {
    const { stats } = this
    await new Promise<void>(resolve => {
      if (this.pending.push(resolve) > 1) return
      setImmediate(() => {
        stats.roundTrips++
        stats.inFlightMax = Math.max(stats.inFlightMax, this.pending.length)
        for (const respond of this.pending.splice(0)) respond()
      })
    })
    const found = await super.get(key, range)
    stats.gets++
    stats.bytes += found?.length ?? 0
    return found
  }
}

const providerOf = (
  store: RoundTripStore,
  cacheBytesMax = 64 * mib,
  caches = new CachePool(),
): BlockLogletProvider<string> =>
  new BlockLogletProvider({
    kind: 'blocks',
    scope: 'cluster',
    parse: address => address,
    open: () => store,
    clock: nodeClock,
    random: nodeRandom,
    cacheBytesMax,
    caches,
  })

/** A sealed loglet whose entries are filled with the low byte of their position. */
async function write(blocks: number, perBlock: number, bytes: number): Promise<RoundTripStore> {
  const store = new RoundTripStore({ blockBytes: 4 * mib })
  const loglet = await providerOf(store).create(id, params)
  for (let at = 0; at < blocks * perBlock; at += perBlock)
    await Promise.all(
      Array.from({ length: perBlock }, (_, i) => loglet.append([Buffer.alloc(bytes, at + i)])),
    )
  await loglet.seal()
  expect(await loglet.countBlocks?.()).toBe(blocks)
  await loglet.close()
  return store
}

async function open(store: RoundTripStore, cacheBytesMax?: number): Promise<Loglet> {
  const loglet = await providerOf(store, cacheBytesMax).open(id, params)
  onTestFinished(() => loglet.close())
  await loglet.checkTail()
  store.stats = { gets: 0, bytes: 0, roundTrips: 0, inFlightMax: 0 }
  return loglet
}

async function readRange(loglet: Loglet, from: number, to: number): Promise<void> {
  for (let at = from; at < to; )
    for (const item of await loglet.readNext(position(at), position(to), mib))
      if (item.kind !== 'entry' || item.bytes.at(-1) !== at++ % 256)
        expect.unreachable(`wrong item before position ${at}`)
}

describe('small blocks', () => {
  const blocks = 1500
  let store: RoundTripStore
  beforeAll(async () => {
    store = await write(blocks, 1, 100)
  })

  it('are read dozens per round trip and once each, across index pages', async () => {
    await readRange(await open(store), 0, blocks)
    expect(blocks / store.stats.roundTrips).toBeGreaterThan(40)
    expect(store.stats.gets).toBeLessThan(blocks + 10)
  })

  it('are prefetched for slices that skip most of them', async () => {
    const loglet = await open(store)
    const positions = Array.from({ length: blocks / 3 }, (_, i) => position(3 * i))
    const results = await loglet.readSlices(
      positions.map(at => ({ position: at, start: 0, length: 1 })),
    )
    expect(results).toEqual(positions.map(at => Uint8Array.of(at)))
    expect(positions.length / store.stats.roundTrips).toBeGreaterThan(25)
    expect(store.stats.gets).toBeLessThan(positions.length + 10)
  })

  it('share one limit on prefetches among all readers', async () => {
    const loglet = await open(store)
    const starts = [0, 300, 600, 900, 1200]
    await Promise.all(starts.map(from => readRange(loglet, from, from + 300)))
    expect(store.stats.inFlightMax).toBeLessThanOrEqual(prefetchesMax + 2 * starts.length)
  })

  it('are not prefetched for a single read', async () => {
    await readRange(await open(store), 1400, 1401)
    expect(store.stats.gets).toBe(1)
  })
})

describe('large blocks', () => {
  const [blocks, perBlock] = [12, 16]
  const bytes = blocks * perBlock * 250_000
  let store: RoundTripStore
  beforeAll(async () => {
    store = await write(blocks, perBlock, 250_000)
  })

  it('take one request each once the reader is sequential', async () => {
    await readRange(await open(store), 0, blocks * perBlock)
    expect(store.stats.gets).toBeLessThanOrEqual(blocks + 6)
    expect(store.stats.bytes).toBeLessThan(1.05 * bytes)
  })

  it('are fetched whole instead of in parts for slices that lie in most parts', async () => {
    const loglet = await open(store)
    const positions = Array.from({ length: perBlock }, (_, i) => position(2 * i))
    const results = await loglet.readSlices(
      positions.map(at => ({ position: at, start: 0, length: 1 })),
    )
    expect(results).toEqual(positions.map(at => Uint8Array.of(at)))
    // One for each block, also for those that were read ahead.
    expect(store.stats.bytes / store.stats.gets).toBeGreaterThan(bytes / blocks)
  })

  it('are not fetched further ahead than the cache holds', async () => {
    await readRange(await open(store, 12 * mib), 0, blocks * perBlock)
    expect(store.stats.bytes).toBeLessThan(1.2 * bytes)
  })
})

it('counts the overhead of tiny parts toward the size of the cache', () => {
  const cache = new PartCache(100_000, new CachePool())
  for (let i = 0; i < 1000; i++) cache.put(String(i), Uint8Array.of(1))
  expect([cache.has('0'), cache.has('999')]).toEqual([false, true])
})

it.each([0, 64 * mib])(
  'reads with a pool of %i bytes, and returns them when it closes',
  async bytes => {
    const pool = new CachePool(bytes)
    const provider = providerOf(await write(4, 4, 100_000), undefined, pool)
    const loglet = await provider.open(id, params)
    await loglet.checkTail()
    await readRange(loglet, 0, 16)
    expect(pool.bytes > 0).toBe(bytes > 0)
    await loglet.close()
    provider.close()
    expect(pool.bytes).toBe(0)
  },
)
