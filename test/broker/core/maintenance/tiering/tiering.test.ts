// Tiering with a simulated clock, a real log, and storage that fails on demand.

import { afterEach, describe, expect, it } from 'vitest'
import { tierFindings } from '../../../../../broker/core/maintenance/tiering/tier-health.ts'
import {
  Tiering,
  type TieringOptions,
} from '../../../../../broker/core/maintenance/tiering/tiering.ts'
import type { LogletProvider, Lsn } from '../../../../../loglets/contract.ts'
import { DiskPacer } from '../../../../../loglets/file/disk-pacer.ts'
import { MemoryLogletProvider } from '../../../../../loglets/memory/memory-provider.ts'
import { MemoryMetaStore } from '../../../../../loglets/metastore/memory.ts'
import { nodeClock, nodeRandom } from '../../../../../loglets/ports/node-clock.ts'
import type { Clock } from '../../../../../loglets/ports/ports.ts'
import { LogletRegistry } from '../../../../../loglets/registry.ts'
import { type Segment, VirtualLog } from '../../../../../loglets/virtual-log/virtual-log.ts'
import { LogloomError } from '../../../../../wire/errors.ts'
import { turn } from '../../../../loglets/slow-loglet.ts'
import { FakeTieredStorage } from '../../../../support/broker/core/maintenance/tiering/tiered-storage.ts'
import { until } from '../../../../support/until.ts'

const minute = 60_000
const hour = 60 * minute
const mib = 2 ** 20
const entryBytes = mib

/** A clock that advances only during sleeps. */
class SleepClock implements Clock {
  time = 0
  readonly now = (): number => this.time
  readonly wall = (): number => this.time
  readonly sleep = async (ms: number, signal?: AbortSignal): Promise<void> => {
    await new Promise(resolve => setImmediate(resolve))
    signal?.throwIfAborted()
    this.time += ms
  }
}

/** Primary storage: in memory, but treated as durable. */
function primaryStorage(): LogletProvider {
  const memory = new MemoryLogletProvider({ bytesMax: 2 ** 30 })
  const plain = { kind: 'memory', options: {} }
  return {
    kind: 'own',
    scope: 'cluster',
    volatile: false,
    validate: () => {},
    create: id => memory.create(id, plain),
    open: id => memory.open(id, plain),
    remove: id => memory.remove(id),
  }
}

const endings: (() => Promise<void>)[] = []

afterEach(async () => {
  for (const end of endings.splice(0).reverse()) await end()
})

/** A log, its storage, and one broker that tiers it. */
async function world(options: Partial<TieringOptions> = {}) {
  const clock = new SleepClock()
  const tiered = new FakeTieredStorage()
  const metaStore = new MemoryMetaStore()
  const registry = new LogletRegistry([primaryStorage(), tiered.provider])
  const open = (): Promise<VirtualLog> =>
    VirtualLog.open({
      metaStore,
      registry,
      clock: { ...nodeClock, wall: clock.wall },
      random: nodeRandom,
      initialSpec: 'own',
    })
  const log = await open()
  /** Reopens the log as after a crash. The old instance is no longer used. */
  const restart = async (): Promise<VirtualLog> => {
    const again = await open()
    endings.push(() => again.close())
    return again
  }
  let written = 0
  const ignored = { succeeded: () => {}, failed: () => {} }
  const tiering = new Tiering({
    log,
    clock,
    bytesOf: ({ start, end = written }) => (end - start) * entryBytes,
    logBytes: () => written * entryBytes,
    tierTo: 'cheap://store',
    afterMs: hour,
    afterBytes: -1,
    time: clock.wall,
    isLeader: () => true,
    isFull: () => false,
    holdsRecords: async from => from < written,
    firstLive: async () => 0,
    sparse: { find: async () => undefined, isSparse: async () => false, empty: async () => false },
    ensureCheckpoint: async () => {},
    checkSpec: async () => tiered.provider.prove?.({ kind: 'cheap', options: {} }),
    throttle: new DiskPacer(clock).throttle(1e9, () => false),
    reporters: { seal: ignored, cleanup: ignored },
    logger: undefined,
    ...options,
  })
  const stop = new AbortController()
  const running = tiering.run(stop.signal)
  const end = async (): Promise<void> => {
    stop.abort()
    await running
  }
  endings.push(async () => {
    await end()
    await log.close()
  })
  const write = async (entries: number): Promise<void> => {
    for (let i = 0; i < entries; i++) {
      await log.append([new Uint8Array(entryBytes).fill(written % 251)])
      written++
    }
  }
  const seal = async (): Promise<void> => {
    const open = log.chain.segments.at(-1) as Segment
    await log.reconfigure(open.index, open.spec, 'test')
  }
  /** Checks that all written entries are readable, in order. */
  const readAll = async (): Promise<void> => {
    let at = 0
    while (at < written)
      for (const item of await log.readNext(at as Lsn, written as Lsn, 4 * mib)) {
        if (item.kind !== 'entry') throw new Error(`gap ${item.gap} at ${item.from}`)
        expect(item.bytes[0]).toBe(at % 251)
        expect(item.bytes).toHaveLength(entryBytes)
        at++
      }
  }
  const findings = () => tierFindings(tiering.state, 'cheap://store', clock.now())
  return {
    clock,
    cheap: tiered,
    metaStore,
    log,
    restart,
    tiering,
    write,
    seal,
    readAll,
    findings,
    end,
  }
}

const specs = (log: VirtualLog): string[] => log.chain.segments.map(({ spec }) => spec)

describe('tiering', () => {
  it('seals the open segment in time, and moves it an hour later', async () => {
    const { clock, log, readAll, tiering, write } = await world()
    await write(3)
    await until(() => log.chain.segments.length > 1)
    const { createdAt: sealedAt = 0 } = log.chain.segments[1] as Segment
    expect(sealedAt).toBeGreaterThanOrEqual(hour / 4)
    expect(specs(log)).toEqual(['own', 'own'])
    await until(() => specs(log)[0] === 'cheap://store')
    expect(clock.now()).toBeGreaterThan(sealedAt + hour)
    // Nothing was written since, so nothing is sealed.
    expect(log.chain.segments).toHaveLength(2)
    expect(tiering.state).toMatchObject({ movedSegments: 1, movedBytes: 3 * mib, failures: 0 })
    await readAll()
  })

  it('moves the oldest segments above the size limit, and leaves the newest', async () => {
    const {
      cheap: tiered,
      log,
      readAll,
      seal,
      write,
    } = await world({ afterMs: -1, afterBytes: 10 * mib })
    for (let i = 0; i < 5; i++) {
      await write(4)
      await seal()
    }
    await until(() => specs(log).filter(spec => spec !== 'own').length === 3)
    expect(specs(log)).toEqual([...Array(3).fill('cheap://store'), 'own', 'own', 'own'])
    expect(tiered.bytes).toBeGreaterThanOrEqual(12 * mib)
    await readAll()
  })

  it('cleans up, reports and retries when the storage fails midway', async () => {
    const {
      cheap: tiered,
      clock,
      findings,
      log,
      metaStore,
      readAll,
      seal,
      tiering,
      write,
    } = await world()
    let room = 3
    let refusedAt = 0
    tiered.refuses = () => {
      if (room-- > 0) return false
      refusedAt = clock.now()
      return true
    }
    await write(6)
    await seal()
    await until(() => tiering.state.failures > 1)
    expect(specs(log)).toEqual(['own', 'own'])
    // Another attempt may be in progress.
    await until(() => tiered.ids.size === 0)
    expect(tiered.bytes).toBe(0)
    expect(await metaStore.notes.list()).toEqual([])
    await until(() => findings().some(({ level }) => level === 'degraded'))
    expect(findings()[0]?.text).toMatch(
      /^check cheap:\/\/store, which has been failing for .*: cheap:\/\/store is full; still to be moved: 1 segment of the log \(6\.0 MiB\); retrying in/,
    )
    await until(() => (tiering.state.trouble?.retryAt ?? 0) - refusedAt > minute)
    tiered.refuses = () => false
    await until(() => specs(log)[0] === 'cheap://store')
    expect(clock.now() - refusedAt).toBeGreaterThan(minute)
    expect(findings()).toEqual([])
    await readAll()
  })

  it('is not blocked by a segment that cannot be copied', async () => {
    const { cheap: tiered, log, seal, tiering, write } = await world()
    tiered.refuses = ([bytes]) => bytes?.[0] === 3
    await write(4)
    await seal()
    await write(2)
    await seal()
    await until(() => specs(log)[1] === 'cheap://store')
    expect(specs(log)).toEqual(['own', 'cheap://store', 'own'])
    expect(tiering.state.failures).toBeGreaterThan(0)
  })

  it('detects that the storage is down before any segment is due', async () => {
    const down = async (): Promise<void> => {
      throw new LogloomError('LOG_UNAVAILABLE', 'cheap://store is unreachable')
    }
    const { findings, log } = await world({ checkSpec: down })
    await until(() => findings().length > 0)
    expect(log.chain.segments).toHaveLength(1)
    expect(findings()[0]?.text).toMatch(
      /^check .* is unreachable; nothing is due for tiering yet; retrying in/,
    )
  })

  it('waits for brokers that cannot read the new loglet kind', async () => {
    const { findings, log, seal, write } = await world({
      checkSpec: async () => {
        throw new LogloomError('UNSUPPORTED_VERSION', 'n2 cannot read it')
      },
    })
    await write(1)
    await seal()
    await until(() => findings().length > 0)
    expect(findings()).toEqual([
      {
        code: 'UPGRADE_PENDING',
        level: 'note',
        text: 'upgrade all brokers before the log can move to cheap://store: n2 cannot read it',
      },
    ])
    expect(specs(log)).toEqual(['own', 'own'])
  })

  it('cleans up after a crash in the middle of a copy', async () => {
    const { cheap: tiered, log, metaStore, restart, seal, write } = await world()
    await write(10)
    await seal()
    tiered.hangs = true
    await until(() => tiered.bytes > 0)
    const again = await restart()
    expect(again.chain.segments.map(({ spec }) => spec)).toEqual(['own', 'own'])
    expect([...tiered.ids]).toEqual([])
    expect(await metaStore.notes.list()).toEqual([])
    expect(log.chain.version).toBe(again.chain.version)
    tiered.hangs = false
  })

  it('stops in the middle of a copy, and removes the partial copy', async () => {
    const { cheap: tiered, end, log, seal, write } = await world()
    tiered.delayMs = 20
    await write(60)
    await seal()
    await until(() => tiered.bytes > 0)
    await end()
    expect(specs(log)).toEqual(['own', 'own'])
    expect([...tiered.ids]).toEqual([])
  })

  it('serves readers while a segment moves', async () => {
    const { cheap: tiered, log, readAll, seal, write } = await world({ afterBytes: 0 })
    tiered.delayMs = 1
    await write(10)
    await seal()
    let reads = 0
    while (specs(log)[0] === 'own') {
      await readAll()
      await turn()
      reads++
    }
    expect(reads).toBeGreaterThan(0)
    await readAll()
    expect(tiered.reads).toBeGreaterThan(0)
  })
})

it('shortens the backoff once the log is full, and names the target as the remedy', async () => {
  const attempts: number[] = []
  const { clock, tiering } = await world({
    isFull: (): boolean => attempts.length >= 6 && clock.now() > (attempts[5] ?? 0),
    checkSpec: async (): Promise<void> => {
      attempts.push(clock.now())
      throw new Error('it is down')
    },
  })
  await until(() => attempts.length >= 8)
  const waits = attempts.slice(5, 8).map((at, i) => at - (attempts[i + 4] ?? 0))
  expect(waits.map(ms => ms <= 20_000)).toEqual([false, true, true])
  expect(tierFindings(tiering.state, 'cheap://store', clock.now(), true)).toMatchObject([
    {
      code: 'STORAGE_FULL',
      level: 'unavailable',
      text: expect.stringMatching(/^restore access to cheap:/),
    },
  ])
})
