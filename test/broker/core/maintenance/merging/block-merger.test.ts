// Merging on a real log over an in-memory object store, one step at a time.

import { describe, expect, it, onTestFinished } from 'vitest'
import { SegmentMoves } from '../../../../../broker/core/engine/segment-moves.ts'
import {
  BlockMerger,
  type BlockMergerOptions,
} from '../../../../../broker/core/maintenance/merging/block-merger.ts'
import { BlockLogletProvider } from '../../../../../loglets/block/block-provider.ts'
import { type BlockStore, StoreError } from '../../../../../loglets/block/block-store.ts'
import { isBlockKey } from '../../../../../loglets/block/keys.ts'
import { lsn } from '../../../../../loglets/contract.ts'
import { DiskPacer } from '../../../../../loglets/file/disk-pacer.ts'
import { MemoryMetaStore } from '../../../../../loglets/metastore/memory.ts'
import { nodeClock, nodeRandom } from '../../../../../loglets/ports/node-clock.ts'
import { LogletRegistry } from '../../../../../loglets/registry.ts'
import { VirtualLog } from '../../../../../loglets/virtual-log/virtual-log.ts'
import { SimBlockStore } from '../../../../simulation/sim-block-store.ts'
import { FakeTieredStorage } from '../../../../support/broker/core/maintenance/tiering/tiered-storage.ts'

const spec = 's3://bucket/log'
const entries = 300
const day = 86_400_000
const { signal } = new AbortController()

/** A bucket and a metastore, shared by several processes. */
class Storage {
  readonly store = new SimBlockStore({ blockBytes: 8 << 20 })
  readonly metaStore = new MemoryMetaStore()
  readonly other = new FakeTieredStorage()
  /** Added to both clocks of the mergers. */
  elapsedMs = 0
  written = 0

  /** Objects of entries or seals. */
  get blocks(): number {
    return [...this.store.objects.keys()].filter(isBlockKey).length
  }
}

class Process {
  readonly requests: string[] = []
  readonly errors: string[] = []
  /** Runs before each request to the store. */
  before: (request: string) => Promise<void> | void = () => {}
  log!: VirtualLog
  merger!: BlockMerger
  private readonly storage: Storage

  private constructor(storage: Storage) {
    this.storage = storage
  }

  static async start(
    storage: Storage,
    options: Partial<BlockMergerOptions> = {},
    initialSpec = spec,
  ): Promise<Process> {
    const process = new Process(storage)
    const ports = { clock: nodeClock, random: nodeRandom }
    const s3 = new BlockLogletProvider({
      ...ports,
      kind: 's3',
      properties: () => ({ metered: true }),
      scope: 'cluster',
      parse: address => address,
      open: () => process.connect(),
      graceMs: 2,
    })
    const registry = new LogletRegistry([s3, storage.other.provider])
    const { metaStore } = storage
    const log = await VirtualLog.open({ ...ports, metaStore, registry, initialSpec })
    onTestFinished(() => log.close())
    process.log = log
    process.merger = new BlockMerger({
      log,
      clock: { ...nodeClock, now: () => storage.elapsedMs },
      intervalMs: 1000,
      time: () => Date.now() + storage.elapsedMs,
      applied: () => storage.written,
      bytesOf: ({ start, end = storage.written }) => 4 * (end - start),
      isLeader: () => true,
      isTiered: () => false,
      isRetained: async () => true,
      throttle: new DiskPacer(nodeClock).throttle(1e9, () => false),
      reporter: {
        succeeded: () => process.errors.splice(0),
        failed: ({ message }) => process.errors.push(message),
      },
      logger: undefined,
      ...options,
    })
    return process
  }

  /** Appends entries that contain their position, `perBlock` at a time. */
  async write(count: number, perBlock = 1): Promise<void> {
    const append = () => this.log.append([Buffer.from(String(this.storage.written++))])
    for (let n = 0; n < count; n += perBlock)
      await Promise.all(Array.from({ length: perBlock }, append))
  }

  async seal(): Promise<void> {
    const open = this.log.chain.segments.at(-1)
    await this.log.reconfigure(open?.index ?? 0, open?.spec ?? '', 'seal')
  }

  step(): Promise<boolean> {
    return this.merger.step(signal)
  }

  async expectEntries(from = 0): Promise<void> {
    const found: string[] = []
    const { written } = this.storage
    while (from + found.length < written)
      for (const item of await this.log.readNext(lsn(from + found.length), lsn(written), 100))
        found.push(item.kind === 'entry' ? Buffer.from(item.bytes).toString() : item.gap)
    expect(found).toEqual(Array.from({ length: written - from }, (_, i) => String(from + i)))
  }

  blockRequests(verb: string): number {
    return this.requests.filter(request => request.startsWith(verb) && isBlockKey(request)).length
  }

  private connect(): BlockStore {
    const { store } = this.storage
    const send = async <T>(request: string, run: () => Promise<T>): Promise<T> => {
      this.requests.push(request)
      await this.before(request)
      return run()
    }
    return {
      blockBytes: store.blockBytes,
      concurrency: store.concurrency,
      create: (key, bytes) => send(`put ${key}`, () => store.create(key, bytes)),
      get: (key, range) => send(`get ${key}`, () => store.get(key, range)),
      list: (prefix, options) => send(`list ${prefix}`, () => store.list(prefix, options)),
      remove: keys => send('delete', () => store.remove(keys)),
    }
  }
}

/** A log whose first segment is sealed and has one block per entry. */
async function fragmented(options?: Partial<BlockMergerOptions>): Promise<[Storage, Process]> {
  const storage = new Storage()
  const writer = await Process.start(storage)
  await writer.write(entries)
  await writer.seal()
  await writer.log.close()
  return [storage, await Process.start(storage, options)]
}

/** Runs `action` in the middle of the process's copy. */
function duringCopy(process: Process, action: () => Promise<unknown>): void {
  process.before = async request => {
    if (!request.startsWith('put') || !isBlockKey(request)) return
    process.before = () => {}
    await action()
  }
}

const denied = (): never => {
  throw new StoreError('denied', 'refused', 'access denied')
}

describe('a sealed segment of small blocks', () => {
  it('becomes one block, for one read of each', async () => {
    const [storage, process] = await fragmented()
    expect(storage.blocks).toBe(entries + 1)
    expect(await process.step()).toBe(true)
    expect(storage.blocks).toBe(2)
    expect(process.blockRequests('put')).toBe(2)
    expect(process.blockRequests('get')).toBeLessThan(entries + 10)
    const reader = await Process.start(storage)
    await reader.expectEntries()
    expect(reader.blockRequests('get')).toBeLessThan(4)
  })

  it('gets full blocks even if it is read slowly', async () => {
    const storage = new Storage()
    const process = await Process.start(storage)
    await process.write(9000, 30)
    await process.seal()
    process.before = () => new Promise(resolve => setImmediate(resolve))
    await process.step()
    expect(await process.log.countBlocks(process.log.chain.segments[0] ?? expect.fail())).toBe(3)
  })

  it('is merged once: later checks make no requests, even in a new process', async () => {
    const [storage, first] = await fragmented()
    await first.step()
    for (const process of [first, await Process.start(storage)]) {
      process.requests.length = 0
      expect(await process.step()).toBe(false)
      expect(process.requests).toEqual([])
    }
  })

  it('is merged if it is striped', async () => {
    const storage = new Storage()
    const process = await Process.start(storage, {}, `striped:2:${spec}`)
    await process.write(entries)
    await process.seal()
    await process.step()
    expect(storage.blocks).toBe(4)
    await process.expectEntries()
  })

  it('stays readable for a process that still has the old chain', async () => {
    const [storage, process] = await fragmented()
    const reader = await Process.start(storage)
    await reader.log.readNext(lsn(0), lsn(1), 1)
    await process.step()
    await reader.expectEntries()
  })

  it.each<[string, Partial<BlockMergerOptions>]>([
    ['on a broker that is not the maintenance leader', { isLeader: () => false }],
    ['if its records are about to expire', { isRetained: async () => false }],
    ['if tiering has copied it', { isTiered: () => true }],
    ['if its entries are large', { bytesOf: () => entries * 1e6 }],
  ])('is left alone %s', async (_, options) => {
    const [storage, process] = await fragmented(options)
    expect(await process.step()).toBe(false)
    expect(storage.blocks).toBe(entries + 1)
    expect(process.blockRequests('get')).toBe(0)
  })
})

it('a segment with many entries in few blocks is inspected once', async () => {
  const storage = new Storage()
  const writer = await Process.start(storage)
  await writer.write(entries, 100)
  await writer.seal()
  const process = await Process.start(storage)
  expect(await process.step()).toBe(false)
  process.requests.length = 0
  expect(await process.step()).toBe(false)
  expect(process.requests).toEqual([])
})

it('the open segment is sealed and merged once it is old', async () => {
  const storage = new Storage()
  const process = await Process.start(storage)
  await process.write(entries)
  expect(await process.step()).toBe(false)
  storage.elapsedMs = 2 * day
  expect([await process.step(), await process.step(), await process.step()]).toEqual([
    true,
    true,
    false,
  ])
  expect(process.log.chain.segments).toMatchObject([{ isMerged: true }, { reason: 'merging' }])
  expect(storage.blocks).toBe(2)
  await process.expectEntries()
})

describe('a merge', () => {
  it('yields to a move', async () => {
    const [storage, process] = await fragmented()
    const mover = await Process.start(storage)
    duringCopy(process, () => mover.log.modify(0, 'cheap://store'))
    expect(await process.step()).toBe(false)
    expect(process.errors).toEqual([])
    expect(process.log.chain.segments[0]?.spec).toBe('cheap://store')
    expect(storage.blocks).toBe(0)
  })

  it('does not undo a move that ends while it decides', async () => {
    const [, process] = await fragmented({
      isRetained: async () => (await process.log.modify(0, 'cheap://store')).installed,
    })
    expect(await process.step()).toBe(false)
    expect(process.log.chain.segments[0]?.spec).toBe('cheap://store')
  })

  it('does not fail a move that it overtakes', async () => {
    const [storage, process] = await fragmented()
    const mover = await Process.start(storage)
    duringCopy(mover, () => process.step())
    const moves = new SegmentMoves(mover.log, async () => {})
    expect(await moves.move(0, 's3://bucket/other')).toMatchObject({ moved: true })
    expect(mover.log.chain.segments[0]).toMatchObject({ spec: 's3://bucket/other', isMerged: true })
    await mover.expectEntries()
  })

  it('keeps a trim that happens during the copy', async () => {
    const [storage, process] = await fragmented()
    duringCopy(process, () => process.log.prefixTrim(lsn(100)))
    expect(await process.step()).toBe(true)
    const reader = await Process.start(storage)
    expect(reader.log.trimPoint).toBe(100)
    await reader.expectEntries(100)
  })

  it('that fails is retried with backoff, and does not block older segments', async () => {
    const [storage, process] = await fragmented()
    await process.write(entries)
    await process.seal()
    process.before = request => (request.startsWith('put 000001') ? denied() : undefined)
    expect([await process.step(), await process.step()]).toEqual([false, true])
    const attempts: number[] = []
    for (let second = 0; second < 16; second++) {
      storage.elapsedMs = 1000 * second
      await process.step()
      attempts.push(process.errors.length)
    }
    expect(attempts).toEqual([1, 2, 2, 3, 3, 3, 3, 4, 4, 4, 4, 4, 4, 4, 4, 5])
    process.before = () => {}
    storage.elapsedMs += 16_000
    expect([await process.step(), await process.step()]).toEqual([true, false])
    expect(process.errors).toEqual([])
  })

  it('loses nothing and leaves nothing behind, whichever write is the last before a crash', async () => {
    let crashes = 0
    for (let hasCrashed = true; hasCrashed; crashes++) {
      const [storage, process] = await fragmented()
      let writesLeft = crashes
      process.before = request => {
        if (/^(?:put|delete)/.test(request)) writesLeft--
        if (writesLeft < 0) denied()
      }
      await process.step()
      hasCrashed = writesLeft < 0
      const successor = await Process.start(storage)
      await successor.expectEntries()
      await successor.step()
      await successor.log.collectOrphans()
      expect(storage.blocks).toBe(2)
      await successor.expectEntries()
    }
    expect(crashes).toBeGreaterThan(6)
  })
})
