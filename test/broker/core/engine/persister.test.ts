// When the state is committed: early under load, rarely when idle, and with a delay after a failure.

import { describe, expect, it, vi } from 'vitest'
import { Persister, type PersisterOptions } from '../../../../broker/core/engine/persister.ts'
import { commandOf } from '../../../../broker/core/state/application.ts'
import type { Command } from '../../../../broker/core/state/commands.ts'
import { encodeEntry } from '../../../../broker/core/state/entry/entry.ts'
import { featureLevel } from '../../../../broker/core/state/feature-level.ts'
import {
  isIndexMigrated,
  migrateIndex,
} from '../../../../broker/core/state/old-formats/index-migration.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { prefixRange } from '../../../../broker/core/state/store/keys.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import type { StoreOp } from '../../../../broker/core/state/store/store.ts'
import { lostSpan } from '../../../../loglets/chain.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import { runUnsliced } from '../../../../wire/async/time-slice.ts'
import { encodeBatch, readBatchHeader } from '../../../../wire/batches/batch.ts'
import { counterState } from '../../../support/broker/applications/counter.ts'
import { rewriteAsSingleRows } from '../../../support/broker/core/old-formats.ts'

const intervalMs = 1000

/** A clock that the test advances. Sleeps resolve in deadline order. */
class ManualClock implements Clock {
  private time = 0
  private readonly sleepers = new Set<{ readonly until: number; readonly wake: () => void }>()

  now(): number {
    return this.time
  }

  wall(): number {
    return this.time
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const sleeper = { until: this.time + ms, wake: resolve }
      this.sleepers.add(sleeper)
      signal?.addEventListener('abort', () => {
        this.sleepers.delete(sleeper)
        reject(signal.reason as Error)
      })
    })
  }

  async pass(ms: number): Promise<void> {
    for (const end = this.time + ms; this.time < end; this.time++) {
      for (const sleeper of this.sleepers)
        if (sleeper.until <= this.time && this.sleepers.delete(sleeper)) sleeper.wake()
      await new Promise(resolve => setImmediate(resolve))
    }
  }
}

class CountingStore extends MemoryStore {
  commits = 0
  failure: 'ENOSPC' | 'EIO' | undefined
  /** Commits wait for this. */
  ready: Promise<void> | undefined

  override async commit(ops: readonly StoreOp[]): Promise<void> {
    this.commits++
    if (this.failure !== undefined)
      throw Object.assign(new Error(this.failure), { code: this.failure })
    await this.ready
    await super.commit(ops)
  }
}

/** A new store takes one commit to be marked as migrated. */
function migratedStore(): CountingStore {
  const store = new CountingStore()
  void MemoryStore.prototype.commit.call(store, runUnsliced(migrateIndex(store)))
  return store
}

function setUp(options: Partial<PersisterOptions> = {}, store = migratedStore()) {
  const machine = new StateMachine(store, [counterState])
  const clock = new ManualClock()
  const errors: Error[] = []
  const failures: Error[] = []
  const holds = new Set<object>()
  /** Work that arrived while apply was paused. */
  const late: (() => void)[] = []
  const persister = new Persister({
    machine,
    store,
    clock,
    defer: setImmediate,
    pauseApply: () => {
      const hold = {}
      holds.add(hold)
      return () => {
        holds.delete(hold)
        for (const apply of late.splice(0)) apply()
      }
    },
    intervalMs,
    onError: error => errors.push(error),
    onFatal: error => failures.push(error),
    ...options,
  })
  let sequence = 0
  const put = (session: number, commands: readonly Command[]): void => {
    const { parsed } = encodeEntry(
      { session, sequence: session < 0 ? 0 : sequence++, stamp: 0 },
      commands,
    )
    const apply = (): void => {
      machine.apply(machine.applied, parsed)
      persister.scheduleCommit()
    }
    if (holds.size > 0) late.push(apply)
    else apply()
  }
  put(-1, [{ type: 'open', node: 'n', incarnation: 'i' }])
  put(0, [{ type: 'finalizeLevel', level: featureLevel }])
  put(0, [{ type: 'createTopic', topic: 't', partitions: 1, config: {}, ifNotExists: false }])
  const batch = encodeBatch([{ value: 'x' }], { now: 0 })
  const header = readBatchHeader(batch)
  const produce = (batches: number): void => {
    for (let i = 0; i < batches; i++)
      put(0, [{ type: 'produce', topicId: 1, partition: 0, batch, header }])
  }
  persister.start()
  return { store, machine, clock, errors, failures, persister, produce, put, late }
}

describe('the state', () => {
  it('is committed once per interval under light load', async () => {
    const { store, clock, produce, persister, machine } = setUp()
    for (let i = 0; i < 12; i++) {
      produce(1)
      await clock.pass(intervalMs / 5)
    }
    expect(store.commits).toBe(2)
    produce(1)
    await clock.pass(intervalMs)
    expect(persister.persisted).toBe(machine.applied)
  })

  it.each([
    ['batches', { batches: 100, entries: 1e9, bytes: 1e9, rowBytes: 1e9 }],
    ['entries', { batches: 1e9, entries: 100, bytes: 1e9, rowBytes: 1e9 }],
    ['bytes', { batches: 1e9, entries: 1e9, bytes: 12_000, rowBytes: 1e9 }],
  ])(
    'is committed when the replay has enough %s, long before the interval ends',
    async (_, commitLength) => {
      const options = { commitLength, intervalMs: 30_000 }
      const { clock, produce, persister, machine } = setUp(options)
      await persister.flush()
      produce(40)
      await clock.pass(2000)
      expect(persister.persisted).toBe(machine.applied - 40)
      produce(160)
      await clock.pass(20)
      expect(persister.persisted).toBe(machine.applied)
    },
  )

  it('is committed each second while the log is volatile', async () => {
    let isVolatile = false
    const options = { intervalMs: 30_000, isLogVolatile: () => isVolatile }
    const { clock, produce, persister, machine } = setUp(options)
    await persister.flush()
    produce(1)
    await clock.pass(1500)
    expect(persister.persisted).toBe(machine.applied - 1)
    isVolatile = true
    await clock.pass(1100)
    expect(persister.persisted).toBe(machine.applied)
  })

  it.each([
    [0, true],
    [3000, false],
  ])('commits 2 MiB of rows after a second; with %i batches: %s', async (batches, isEarly) => {
    const { clock, produce, put, persister, machine } = setUp({
      intervalMs: 30_000,
    })
    await clock.pass(50)
    produce(batches)
    for (let i = 0; i < 2000; i++)
      put(0, [commandOf(counterState, { type: 'add', name: `${i}`.padEnd(1000), by: 1 })])
    await clock.pass(500)
    expect(persister.persisted).toBeLessThan(10)
    await clock.pass(3000)
    expect(persister.persisted === machine.applied).toBe(isEarly)
  })

  it('reports only intervals with almost no changes as idle', async () => {
    const onIdle = vi.fn<() => void>()
    const { clock, produce } = setUp({ onIdle })
    await clock.pass(50)
    produce(1000)
    await clock.pass(intervalMs * 1.5)
    expect(onIdle).not.toHaveBeenCalled()
    produce(1)
    await clock.pass(intervalMs)
    expect(onIdle).toHaveBeenCalledOnce()
  })

  it('throttles writers and then pauses apply while the store is behind', async () => {
    const commitLength = { batches: 100, entries: 1e9, bytes: 1e9, rowBytes: 1e9 }
    const { store, clock, produce, persister, machine, late } = setUp({
      commitLength,
    })
    let finish = (): void => {}
    store.ready = new Promise(resolve => {
      finish = resolve
    })
    produce(199)
    await clock.pass(20)
    expect([store.commits, persister.isBehind]).toEqual([1, false])
    produce(1)
    expect(persister.isBehind).toBe(true)
    produce(300)
    expect([machine.topics.indexChanges, late.length]).toEqual([400, 100])
    finish()
    await clock.pass(50)
    expect([machine.topics.indexChanges, persister.isBehind]).toEqual([500, false])
    expect(persister.persisted).toBe(machine.applied)
  })

  it.each(['skip', 'lose', 'discard'] as const)(
    'is committed at once after %s has passed many positions, which throttle nobody',
    async method => {
      const { clock, put, persister, machine, late } = setUp({
        intervalMs: 30_000,
      })
      await clock.pass(50)
      machine[method](machine.applied, machine.applied + lostSpan)
      for (const node of ['a', 'b']) put(-1, [{ type: 'open', node, incarnation: 'i' }])
      expect([persister.isBehind, late.length]).toEqual([false, 0])
      await clock.pass(20)
      expect(persister.persisted).toBe(machine.applied)
    },
  )

  it.each(['a slow store', 'a checkpoint'])(
    'throttles writers and then pauses apply while rows wait for %s',
    async cause => {
      const rowBytes = 100_000
      const { store, clock, put, persister, machine, late } = setUp({
        commitLength: { batches: 1e9, entries: 1e9, bytes: 1e9, rowBytes },
        intervalMs: 30_000,
      })
      await clock.pass(50)
      let finish = (): void => {}
      const blocked = new Promise<void>(resolve => {
        finish = resolve
      })
      if (cause === 'a slow store') store.ready = blocked
      else void persister.whilePaused(() => blocked)
      await clock.pass(1)
      const write = (rows: number): void => {
        for (let i = 0; i < rows; i++)
          put(0, [
            commandOf(counterState, {
              type: 'add',
              name: `${machine.applied}`.padEnd(1000),
              by: 1,
            }),
          ])
      }
      const { commits } = store
      write(100)
      await clock.pass(20)
      expect([store.commits - commits, persister.isBehind]).toEqual([
        cause === 'a slow store' ? 1 : 0,
        false,
      ])
      write(100)
      expect([persister.isBehind, late.length]).toEqual([true, 0])
      write(300)
      expect(late.length).toBeGreaterThan(100)
      expect(persister.unstoredRowBytes).toBeLessThan(4.1 * rowBytes)
      finish()
      await clock.pass(1100)
      expect([persister.isBehind, late.length, persister.unstoredRowBytes]).toEqual([false, 0, 0])
    },
  )

  it('is migrated in the background if it has the rows of single batches', async () => {
    const { store, produce, persister } = setUp()
    produce(5000)
    await persister.close()
    await rewriteAsSingleRows(store)
    const rows = (): number[] =>
      [4 as const, 10 as const].map(prefix => store.range(prefixRange(prefix)).length)
    expect(rows()).toEqual([5000, 5000])
    const clock = new ManualClock()
    new Persister({ ...persister['options'], clock, machine: new StateMachine(store) }).start()
    await clock.pass(2 * intervalMs)
    expect(isIndexMigrated(store)).toBe(true)
    expect(Math.max(...rows())).toBeLessThan(50)
    const { commits } = store
    await clock.pass(100)
    expect(store.commits).toBe(commits)
  })

  it('is encoded in time slices when much has changed, as of a single position', async () => {
    const { store, clock, put, produce, late, machine, persister } = setUp()
    const wide = { topic: 'wide', partitions: 10_000, config: {}, ifNotExists: false }
    put(0, [{ type: 'createTopic', ...wide }])
    const offsets = Array.from({ length: 10_000 }, (_, p) => [2, p, 0, -1, ''] as const)
    put(0, [{ type: 'commitOffsets', group: 'g', offsets }])
    const [position, digest] = [machine.applied, machine.digest()]
    const flushed = persister.flush()
    let slices = 0
    for (; store.commits === 0; slices++) {
      produce(1)
      await new Promise(resolve => setImmediate(resolve))
    }
    expect(slices).toBeGreaterThan(3)
    await flushed
    const stored = new StateMachine(store)
    expect([stored.applied, stored.digest()]).toEqual([position, digest])
    expect(stored.groups.registry.byName.get('g')?.offsets.get(2)?.size).toBe(10_000)
    // Apply resumes afterwards.
    expect(late).toEqual([])
    await clock.pass(2 * intervalMs)
    expect(persister.persisted).toBe(position + slices)
  })

  it('is not retried in a tight loop when the disk is full', async () => {
    const { store, clock, produce, errors, persister, machine } = setUp()
    store.failure = 'ENOSPC'
    for (let i = 0; i < 100; i++) {
      produce(10)
      await clock.pass(30)
    }
    expect(errors.length).toBeGreaterThanOrEqual(2)
    expect(store.commits).toBeLessThanOrEqual(4)
    expect(persister.stalled).toBe(true)
    store.failure = undefined
    await clock.pass(3 * intervalMs)
    expect(persister.persisted).toBe(machine.applied)
  })

  it('is not paused for a checkpoint while a migration commit may be partly stored', async () => {
    const { store, clock, produce, persister } = setUp({}, new CountingStore())
    produce(10)
    await persister.flush()
    store.failure = 'ENOSPC'
    await clock.pass(50)
    const pause = (): Promise<boolean> => persister.whilePaused(async () => isIndexMigrated(store))
    await expect(pause()).rejects.toThrow('ENOSPC')
    store.failure = undefined
    expect(await pause()).toBe(true)
  })

  it('is never committed again after any other store failure, which is fatal', async () => {
    const { store, clock, produce, failures, persister } = setUp()
    store.failure = 'EIO'
    produce(1)
    await clock.pass(2 * intervalMs)
    expect(failures.map(String)).toEqual(['Error: the state store can no longer be written: EIO'])
    store.failure = undefined
    await clock.pass(3 * intervalMs)
    await expect(persister.flush()).rejects.toThrow('EIO')
    expect([store.commits, persister.stalled]).toEqual([1, true])
  })

  it('is never committed again after changes could not be encoded', async () => {
    const { store, clock, produce, errors, failures, persister } = setUp()
    await clock.pass(50)
    const { persisted } = persister
    vi.spyOn(store, 'range').mockImplementationOnce(() => {
      throw new Error('MDB_CORRUPTED')
    })
    produce(1)
    await clock.pass(3 * intervalMs)
    expect(new StateMachine(store).applied).toBe(persisted)
    expect(failures.map(String)).toEqual([expect.stringContaining('MDB_CORRUPTED')])
    expect(errors).toEqual([])
  })
})
