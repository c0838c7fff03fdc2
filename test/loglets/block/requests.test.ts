// The number and concurrency of a block loglet's store requests.

import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { BlockLogletProvider } from '../../../loglets/block/block-provider.ts'
import { type Loglet, position } from '../../../loglets/contract.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { SimBlockStore } from '../../simulation/sim-block-store.ts'
import { until } from '../../support/until.ts'

const id = '000000-abcdef'
const params = { kind: 'blocks', options: {}, address: 'sim' }

/** Counts requests and concurrent creates. */
class CountingStore extends SimBlockStore {
  requests: string[] = []
  bytesRead = 0
  private creating = 0
  creatingMax = 0
  fullest = 0

  override async create(key: string, bytes: readonly Uint8Array[]): Promise<boolean> {
    this.requests.push(`create ${key}`)
    this.creatingMax = Math.max(this.creatingMax, ++this.creating)
    this.fullest = Math.max(
      this.fullest,
      bytes.reduce((sum, part) => sum + part.length, 0),
    )
    // Long enough for other requests to start.
    for (let i = 0; i < 20; i++) await new Promise(resolve => setImmediate(resolve))
    this.creating--
    return super.create(key, bytes)
  }

  override async get(
    key: string,
    range?: { readonly from: number; readonly to: number },
  ): Promise<Uint8Array | undefined> {
    this.requests.push(`get ${key}`)
    const found = await super.get(key, range)
    this.bytesRead += found?.length ?? 0
    return found
  }

  override list(
    prefix: string,
    options: { readonly after?: string; readonly limit: number },
  ): Promise<readonly string[]> {
    this.requests.push(`list ${prefix}`)
    return super.list(prefix, options)
  }
}

let store: CountingStore
let opened: Loglet[]

const provider = (graceMs = 5): BlockLogletProvider<string> =>
  new BlockLogletProvider({
    kind: 'blocks',
    scope: 'cluster',
    parse: address => address,
    open: () => store,
    clock: nodeClock,
    random: nodeRandom,
    graceMs,
  })

const create = async (): Promise<Loglet> => keep(await provider().create(id, params))
const open = async (): Promise<Loglet> => keep(await provider().open(id, params))

function keep(loglet: Loglet): Loglet {
  opened.push(loglet)
  return loglet
}

beforeEach(() => {
  store = new CountingStore({ blockBytes: 4 << 20, parallel: 6 })
  opened = []
})

afterEach(async () => {
  for (const loglet of opened) await loglet.close()
})

it('opens a sealed loglet of thousands of blocks with a few requests', async () => {
  const first = await create()
  for (let n = 0; n < 3000; n++) await first.append([Uint8Array.of(n & 0xff, 1)])
  await first.seal()
  await until(() => [...store.objects.keys()].some(key => key.includes('/m/1.')))
  await first.close()

  store.requests = []
  const second = await open()
  expect(await second.checkTail()).toEqual({ tail: 3000, sealed: true })
  const [item] = await second.readNext(position(1234), position(1235), 100)
  expect(item).toMatchObject({ kind: 'entry', position: 1234 })
  expect(store.requests.length).toBeLessThan(15)
})

it('opens an unsealed loglet without reading all of it', async () => {
  const first = await create()
  for (let n = 0; n < 2000; n++) await first.append([Uint8Array.of(n & 0xff, 1)])
  await first.close()

  store.requests = []
  const second = await open()
  expect(await second.checkTail()).toEqual({ tail: 2000, sealed: false })
  expect(store.requests.length).toBeLessThan(300)
  expect(await second.append([Uint8Array.of(7)])).toBe(2000)
})

it('writes full blocks with the full concurrency of the store', async () => {
  const loglet = await create()
  const entry = [new Uint8Array(256 << 10)]
  const { copyBytes = 0 } = loglet
  const count = Math.floor(copyBytes / (256 << 10))
  await Promise.all(Array.from({ length: count }, () => loglet.append(entry)))
  expect(store.creatingMax).toBe(store.concurrency)
  expect(store.fullest).toBeGreaterThan(store.blockBytes * 0.9)
})

it('sends one block at a time while they are not full', async () => {
  const loglet = await create()
  const appends: Promise<unknown>[] = []
  for (let n = 0; n < 200; n++) {
    appends.push(loglet.append([Uint8Array.of(n)]))
    await new Promise(resolve => setImmediate(resolve))
  }
  await Promise.all(appends)
  expect(store.creatingMax).toBe(1)
})

it('reads a small slice of a large block without the rest', async () => {
  const first = await create()
  await Promise.all(Array.from({ length: 16 }, () => first.append([new Uint8Array(1 << 20)])))
  await first.close()
  const second = await open()
  await second.checkTail()
  store.bytesRead = 0
  const [slice] = await second.readSlices([{ position: position(9), start: 5000, length: 100 }])
  expect(slice).toHaveLength(100)
  // One part for the entry table, and one for the entry.
  expect(store.bytesRead).toBeLessThanOrEqual(2 << 20)
})

it('reads each part of a block once, however many slices lie in it', async () => {
  const first = await create()
  await Promise.all(
    Array.from({ length: 16 }, (_, n) => first.append([new Uint8Array(1 << 18).fill(n)])),
  )
  await first.close()
  const second = await open()
  await second.checkTail()
  store.bytesRead = 0
  store.requests = []
  const slices = Array.from({ length: 8000 }, (_, i) => ({
    position: position(i % 16),
    start: i * 32,
    length: 280,
  }))
  const results = await second.readSlices(slices)
  expect(results.map(bytes => (bytes as Uint8Array)[279])).toEqual(
    slices.map(slice => slice.position),
  )
  expect(store.bytesRead).toBeLessThan((4 << 20) + 1000)
  expect(store.requests.filter(request => request.startsWith('get')).length).toBeLessThanOrEqual(6)
})

it('returns the slices before the end of a truncated block', async () => {
  const first = await create()
  await first.append([new Uint8Array(10_000)])
  await first.close()
  const second = await open()
  const get = store.get.bind(store)
  store.get = async (key, range) => (await get(key, range))?.subarray(0, 7500)
  const slices = Array.from({ length: 10 }, (_, i) => ({
    position: position(0),
    start: i * 1000,
    length: 1000,
  }))
  const results = await second.readSlices(slices)
  expect(results.slice(0, 7)).toEqual(slices.slice(0, 7).map(() => new Uint8Array(1000)))
  expect(results.slice(7)).toEqual(slices.slice(7).map(() => ({ gap: 'lost' })))
})

it('needs few requests for the slices of a block that is trimmed during the read', async () => {
  const first = await create()
  await first.append([new Uint8Array(2 << 20)])
  await first.append([Uint8Array.of(1)])
  const second = await open()
  // Caches the entry table, but not the second part.
  await second.readSlices([{ position: position(0), start: 0, length: 1 }])
  const get = store.get.bind(store)
  store.get = async (key, range) => {
    store.get = get
    await first.prefixTrim(position(1))
    await until(() => !store.objects.has(key))
    store.requests = []
    return get(key, range)
  }
  const slices = Array.from({ length: 1000 }, (_, i) => ({
    position: position(0),
    start: (1 << 20) + i * 300,
    length: 280,
  }))
  expect(await second.readSlices(slices)).toEqual(slices.map(() => ({ gap: 'trimmed' })))
  expect(store.requests.length).toBeLessThan(10)
})

it('deletes trimmed blocks, and resumes a deletion that another process started', async () => {
  const first = await create()
  for (let n = 0; n < 20; n++) await first.append([Uint8Array.of(n, 1)])
  await first.prefixTrim(position(10))
  // Before it could delete anything.
  await first.close()
  const blocks = (): number => [...store.objects.keys()].filter(key => key.includes('/b/')).length
  expect(blocks()).toBe(20)

  const second = await open()
  expect(await second.prefixTrim(position(0))).toBe(10)
  await until(() => blocks() === 10)
  expect(await second.append([Uint8Array.of(20)])).toBe(20)
})

it('removes everything but one marker, and resumes a removal after a crash', async () => {
  const first = await create()
  await first.append([Uint8Array.of(1)])
  await first.close()
  await provider().remove(id, params)
  expect([...store.objects.keys()]).toEqual([`${id}/m/0`])
  await expect(provider().open(id, params)).rejects.toMatchObject({ code: 'LOGLET_LOST' })
  await expect(provider().create(id, params)).rejects.toMatchObject({ code: 'LOGLET_EXISTS' })

  // Simulate a crash right after the removal record and the marker were written.
  const other = '000001-abcdef'
  for (const key of [`removed/${other}`, `${other}/m/0`, `${other}/b/0000000000000000`])
    await store.create(key, [Uint8Array.of(1)])
  await keep(await provider().create('000002-abcdef', params)).append([Uint8Array.of(1)])
  await until(() => ![...store.objects.keys()].some(key => key.includes(`${other}/b/`)))
})

// Found by the simulation: a late marker seemed to resurrect the loglet, and a paused writer got an ack.
it('acks nothing in a removed loglet, even if an old marker arrives late', async () => {
  const sleeper = await create()
  await sleeper.append([Uint8Array.of(1)])
  const marks = [...store.objects.keys()].filter(key => key.includes('/m/2.'))
  expect(marks).toHaveLength(1)
  await provider().remove(id, params)
  for (const mark of marks) await store.create(mark, [])
  await expect(sleeper.append([Uint8Array.of(2)])).rejects.toMatchObject({ outcome: 'unknown' })
  await expect(provider().open(id, params)).rejects.toMatchObject({ code: 'LOGLET_LOST' })
})

// Found by the simulation: the writer deleted its block at once, and a slower process took the hole for the tail.
it('keeps a block for the grace period if it is trimmed before its writer has the response', async () => {
  const writer = keep(await provider(60_000).create(id, params))
  const trimmer = keep(await provider(60_000).open(id, params))
  const slower = keep(await provider(60_000).open(id, params))
  const storeBlock = store.create.bind(store)
  vi.spyOn(store, 'create').mockImplementationOnce(async (key, bytes) => {
    const created = await storeBlock(key, bytes)
    await trimmer.prefixTrim(position(1))
    await writer.prefixTrim(position(0))
    return created
  })
  await expect(writer.append([Uint8Array.of(1)])).rejects.toMatchObject({ outcome: 'unknown' })
  expect(await slower.append([Uint8Array.of(2)])).toBe(1)
})

it('does not download the blocks before the position that a new reader waits for', async () => {
  const writer = await create()
  const [entries, bytes] = [20, 10_000]
  for (let i = 0; i < entries; i++) await writer.append([Buffer.alloc(bytes, i)])
  const reader = await open()
  store.bytesRead = 0
  const waiting = reader.waitTail(position(entries))
  expect((await reader.checkTail()).tail).toBe(entries)
  expect(store.bytesRead).toBeLessThan(bytes)
  await writer.append([Buffer.alloc(1)])
  await waiting
})
