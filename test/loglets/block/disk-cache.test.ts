import { readdirSync, statSync } from 'node:fs'
import { readFile, rm, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { BlockStore } from '../../../loglets/block/block-store.ts'
import {
  type DiskCache,
  type DiskCacheOptions,
  openDiskCache,
} from '../../../loglets/block/disk-cache.ts'
import { isBlockKey } from '../../../loglets/block/keys.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import type { Disk } from '../../../loglets/ports/ports.ts'
import { SimBlockStore } from '../../simulation/sim-block-store.ts'
import { runStoreConformance } from '../../support/loglets/block/store-conformance.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

const objectOf = (i: number, length = 100_000): Buffer => Buffer.alloc(length, `object ${i}.`)
const keyOf = (i: number): string => `id/b/${String(i).padStart(16, '0')}`
const fileOf = (i: number): string => `${encodeURIComponent(keyOf(i))}.100000`

let root: string
let directory: string
let behind: SimBlockStore
/** The requests that reached the underlying store. */
let requests: string[]
let caches: DiskCache[]

beforeEach(() => {
  root = temporaryDirectory()
  directory = join(root, 'cache')
  behind = new SimBlockStore()
  requests = []
  caches = []
})
afterEach(async () => {
  await Promise.all(caches.map(cache => cache.close()))
})

function open(options: Partial<DiskCacheOptions> = {}): DiskCache {
  const store: BlockStore = {
    blockBytes: behind.blockBytes,
    concurrency: behind.concurrency,
    create: (key, bytes) => behind.create(key, bytes),
    get: async (key, range) => {
      requests.push(range === undefined ? key : `${key} ${range.from}-${range.to}`)
      await new Promise(resolve => setImmediate(resolve))
      return behind.get(key, range)
    },
    list: (prefix, options) => behind.list(prefix, options),
    remove: keys => behind.remove(keys),
  }
  const disk = nodeDisk(root)
  const cache = openDiskCache({
    store,
    disk,
    dir: 'cache',
    bytesMax: 10 << 20,
    clock: nodeClock,
    isImmutable: isBlockKey,
    ...options,
  })
  caches.push(cache)
  return cache
}

/** Closes the caches, which waits for their writes. */
async function settle(): Promise<void> {
  await Promise.all(caches.map(cache => cache.close()))
}

const bytesOnDisk = (): number =>
  readdirSync(directory).reduce(
    (sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0),
    0,
  )

async function expectObject(cache: BlockStore, i: number, length?: number): Promise<void> {
  const read = await cache.get(keyOf(i))
  expect(objectOf(i, length).equals(read ?? new Uint8Array())).toBe(true)
}

describe('a disk cache', () => {
  it('fetches an object once, then serves it and its ranges', async () => {
    behind.objects.set(keyOf(1), objectOf(1))
    const cache = open()
    await Promise.all([expectObject(cache, 1), expectObject(cache, 1)])
    await settle()
    await expectObject(cache, 1)
    for (const [from, to] of [
      [0, 10],
      [65_000, 66_000],
      [99_990, 200_000],
      [200_000, 300_000],
      [5, 5],
    ] as const)
      expect(Buffer.from((await cache.get(keyOf(1), { from, to })) ?? [])).toEqual(
        objectOf(1).subarray(from, to),
      )
    expect(requests).toEqual([keyOf(1)])
  })

  it('fetches nothing besides the ranges that are requested', async () => {
    behind.objects.set(keyOf(1), objectOf(1))
    const cache = open()
    const starts = [0, 40, 50, 60]
    for (const from of starts) await cache.get(keyOf(1), { from, to: from + 10 })
    await settle()
    expect(requests).toEqual(starts.map(from => `${keyOf(1)} ${from}-${from + 10}`))
  })

  it('caches neither mutable nor absent objects', async () => {
    const cache = open()
    expect(await cache.get('id/trim')).toBeUndefined()
    expect(await cache.get(keyOf(1))).toBeUndefined()
    behind.objects.set('id/trim', Buffer.from('1'))
    behind.objects.set(keyOf(1), objectOf(1))
    expect(Buffer.from((await cache.get('id/trim')) ?? []).toString()).toBe('1')
    behind.objects.set('id/trim', Buffer.from('2'))
    expect(Buffer.from((await cache.get('id/trim')) ?? []).toString()).toBe('2')
    await expectObject(cache, 1)
  })

  it('drops objects that are replaced or removed through it, even during a fetch', async () => {
    behind.objects.set(keyOf(1), objectOf(1))
    const cache = open()
    await expectObject(cache, 1)
    const late = cache.get(keyOf(1))
    await cache.remove([keyOf(1)])
    await cache.create(keyOf(1), [Buffer.from('other')])
    await late
    expect(Buffer.from((await cache.get(keyOf(1))) ?? []).toString()).toBe('other')
    await cache.remove([keyOf(1)])
    expect(await cache.get(keyOf(1))).toBeUndefined()
  })

  it('evicts the least recently used objects and stays within its limit', async () => {
    for (let i = 0; i < 30; i++) behind.objects.set(keyOf(i), objectOf(i))
    const bytesMax = 550_000
    const cache = open({ bytesMax })
    for (let i = 0; i < 30; i++) {
      await Promise.all([expectObject(cache, i), expectObject(cache, 0)])
      await until(() => readdirSync(directory).includes(fileOf(i)))
      expect(bytesOnDisk()).toBeLessThanOrEqual(bytesMax)
    }
    await settle()
    requests = []
    await expectObject(cache, 0)
    await expectObject(cache, 29)
    expect(requests).toEqual([])
    await expectObject(cache, 1)
    expect(requests).toEqual([keyOf(1)])
  })

  it('does not cache an object that is larger than its limit', async () => {
    behind.objects.set(keyOf(1), objectOf(1))
    const cache = open({ bytesMax: 50_000 })
    await expectObject(cache, 1)
    await settle()
    expect(bytesOnDisk()).toBe(0)
  })

  it('reuses the files of an earlier process and removes partial ones', async () => {
    for (const i of [1, 2]) {
      behind.objects.set(keyOf(i), objectOf(i))
      await expectObject(open(), i)
      // A cache that opens removes partial files, including one that another is still writing.
      await settle()
    }
    await writeFile(join(directory, 'x.5.part'), 'half')
    await writeFile(join(directory, '%zz.7'), 'foreign')
    requests = []
    const cache = open()
    await expectObject(cache, 1)
    await expectObject(cache, 2)
    expect(requests).toEqual([])
    expect(readdirSync(directory)).not.toContain('x.5.part')
  })

  it('refetches objects whose files are corrupt, truncated or missing', async () => {
    behind.objects.set(keyOf(1), objectOf(1))
    const path = join(directory, fileOf(1))
    const damages = [
      async (): Promise<void> => {
        const bytes = await readFile(path)
        bytes.writeUInt8(bytes.readUInt8(70_000) ^ 1, 70_000)
        await writeFile(path, bytes)
      },
      () => truncate(path, 50_000),
      () => truncate(path, 0),
      () => rm(path),
    ]
    for (const corrupt of damages) {
      await expectObject(open(), 1)
      await settle()
      await corrupt()
      requests = []
      const cache = open()
      await expectObject(cache, 1)
      expect(requests).toEqual([keyOf(1)])
      await settle()
    }
  })
})

describe('a disk cache on a failing disk', () => {
  /** Every call of `method` fails with `code`. */
  function failing(method: 'open' | 'mkdir' | 'write', code: string): Disk {
    const disk = nodeDisk(root)
    const fail = (): Promise<never> => Promise.reject(Object.assign(new Error(code), { code }))
    if (method !== 'write') return { ...disk, [method]: fail }
    const open: Disk['open'] = async (path, options) => {
      const file = await disk.open(path, options)
      file.write = fail
      return file
    }
    return { ...disk, open }
  }

  it('reads from the store, reports the error and leaves no partial file', async () => {
    for (const [method, code] of [
      ['write', 'ENOSPC'],
      ['open', 'EMFILE'],
      ['mkdir', 'EACCES'],
    ] as const) {
      const problems: string[] = []
      behind.objects.set(keyOf(1), objectOf(1))
      const cache = open({
        disk: failing(method, code),
        onError: ({ message }) => problems.push(message),
      })
      for (let i = 0; i < 3; i++) await expectObject(cache, 1)
      await cache.close()
      expect(problems).toEqual([code])
      if (method !== 'mkdir') expect(bytesOnDisk()).toBe(0)
    }
  })

  it('shrinks when the disk is full', async () => {
    for (let i = 0; i < 9; i++) behind.objects.set(keyOf(i), objectOf(i))
    for (let i = 0; i < 8; i++) await expectObject(open(), i)
    await settle()
    const before = bytesOnDisk()
    const cache = open({ disk: failing('write', 'ENOSPC') })
    await expectObject(cache, 8)
    await cache.close()
    expect(bytesOnDisk()).toBeLessThan(0.6 * before)
    expect(bytesOnDisk()).toBeGreaterThan(0)
  })

  it('returns to its full size long after the disk was full', async () => {
    behind.objects.set(keyOf(1), objectOf(1))
    let [isFull, laterMs] = [true, 0]
    const disk = nodeDisk(root)
    const full = failing('write', 'ENOSPC')
    const problems: Error[] = []
    const cache = open({
      onError: error => problems.push(error),
      disk: { ...disk, open: (path, options) => (isFull ? full : disk).open(path, options) },
      clock: { ...nodeClock, now: () => nodeClock.now() + laterMs },
    })
    await expectObject(cache, 1)
    await until(() => problems.length > 0)
    isFull = false
    laterMs = 2 * 3_600_000
    await until(async () => {
      await expectObject(cache, 1)
      return readdirSync(directory).includes(fileOf(1))
    })
  })
})

it('processes that share a directory always read the right bytes', async () => {
  for (let i = 0; i < 6; i++) behind.objects.set(keyOf(i), objectOf(i, 30_000 * (i + 1)))
  const step = fc.record({
    process: fc.nat(2),
    object: fc.nat(5),
    range: fc.option(fc.tuple(fc.nat(200_000), fc.nat(100_000)), { nil: undefined }),
    restarts: fc.boolean(),
  })
  await fc.assert(
    fc.property(fc.array(fc.array(step, { maxLength: 6 }), { maxLength: 10 }), async rounds => {
      const processes = [0, 1, 2].map(() => open({ bytesMax: 400_000 }))
      for (const round of rounds)
        await Promise.all(
          round.map(async ({ process, object, range, restarts }) => {
            if (restarts) processes[process] = open({ bytesMax: 400_000 })
            const whole = behind.objects.get(keyOf(object)) as Buffer
            const [from, length] = range ?? [0, whole.length]
            const wanted = range === undefined ? undefined : { from, to: from + length }
            const read = await (processes[process] as DiskCache).get(keyOf(object), wanted)
            expect(whole.subarray(from, from + length).equals(read as Uint8Array)).toBe(true)
          }),
        )
      await settle()
    }),
    { numRuns: 30 },
  )
})

const roots = new Map<string, SimBlockStore>()
runStoreConformance(
  'a disk cache',
  name => {
    const store = roots.get(name) ?? new SimBlockStore()
    roots.set(name, store)
    const dir = `cache-${name}-${caches.length}`
    const options = { disk: nodeDisk(root), dir, bytesMax: 1 << 20, clock: nodeClock }
    return openDiskCache({ ...options, isImmutable: isBlockKey, store })
  },
  { describe, it },
)
