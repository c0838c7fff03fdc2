// Relocation changes only a batch's log location, and the search for live batches never misses one.

import { array, assert, constantFrom, nat, property, record } from 'fast-check'
import { describe, expect, it, vi } from 'vitest'
import { LiveBatches } from '../../../../../broker/core/engine/read/live-batches.ts'
import { Reader } from '../../../../../broker/core/engine/read/reader.ts'
import { TailCache } from '../../../../../broker/core/engine/read/tail-cache.ts'
import {
  Relocation,
  type RelocationOptions,
} from '../../../../../broker/core/maintenance/cleaner/relocation.ts'
import type { Command, Move } from '../../../../../broker/core/state/commands.ts'
import { compareLocations } from '../../../../../broker/core/state/index/location-window.ts'
import { StateMachine } from '../../../../../broker/core/state/state-machine.ts'
import { metaKey, prefixRange } from '../../../../../broker/core/state/store/keys.ts'
import type { IndexEntry } from '../../../../../broker/core/state/topics/topics.ts'
import { DiskPacer } from '../../../../../loglets/file/disk-pacer.ts'
import { nodeClock } from '../../../../../loglets/ports/node-clock.ts'
import type { VirtualLog } from '../../../../../loglets/virtual-log/virtual-log.ts'
import { encodeBatch, packFrame, readBatchHeader, unpackFrame } from '../../../../../wire/index.ts'
import { ManualMachine } from '../../../../support/broker/core/engine/manual-machine.ts'

function batchAt({ entries }: ManualMachine, { lsn, start, length }: IndexEntry): Uint8Array {
  return (entries[lsn] as Uint8Array).slice(start, start + length)
}

function moveOf(
  fed: ManualMachine,
  topicId: number,
  entry: IndexEntry,
): Move & { batch: Uint8Array } {
  const { base, lsn, start } = entry
  const batch = batchAt(fed, entry)
  const header = readBatchHeader(batch)
  return { topicId, partition: 0, base, lsn, start, batch, header }
}

async function lowestOf(machine: StateMachine): Promise<number> {
  return new LiveBatches(machine, nodeClock).lowest()
}

function relocationOf(fed: ManualMachine, options: Partial<RelocationOptions> = {}) {
  const counts = { moved: 0, trims: 0 }
  const relocation = new Relocation({
    window: { holdsLog: false, isDefault: () => false, defersRelocation: () => false },
    machine: fed.machine,
    log: fed.log,
    liveBatches: new LiveBatches(fed.machine, nodeClock),
    throttle: new DiskPacer(nodeClock).throttle(1e9, () => false),
    clock: nodeClock,
    now: () => fed.stamp,
    targetPercent: 200,
    isTiered: () => false,
    slackBytes: 65_536,
    isLeader: () => true,
    propose: async command => fed.propose(command),
    sync: async () => {},
    whileDurable: work => work(),
    trimDeadPrefix: async () => {
      counts.trims++
    },
    onRelocated: batches => {
      counts.moved += batches
    },
    ...options,
  })
  return { relocation, counts }
}

it('reports a trimmed batch as lost only if it is still live after catching up', async () => {
  const fed = new ManualMachine()
  const topicId = fed.createTopic()
  fed.produce(topicId, [{ value: 'a' }])
  const move = moveOf(fed, topicId, fed.index(topicId)[0] as IndexEntry)
  await fed.commit()
  const log = Object.assign(Object.create(fed.log) as VirtualLog, {
    readSlices: async () => [{ gap: 'trimmed' }],
  })
  const relocate = (sync: () => Promise<void>): Promise<void> =>
    relocationOf(fed, { log, sync }).relocation.relocateRange(
      0,
      move.lsn + 1,
      new AbortController().signal,
    )
  await expect(relocate(async () => {})).rejects.toMatchObject({ code: 'LOG_LOST' })
  await relocate(async () => void fed.propose({ type: 'relocate', moves: [move] }))
})

describe('relocate', () => {
  it('changes only the location of a batch', () => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic()
    fed.stamp = 1000
    fed.produce(topicId, [{ value: 'a' }, { value: 'b' }])
    fed.produce(topicId, [{ value: 'c' }])
    fed.stamp = 5000
    const [first, second] = fed.index(topicId) as [IndexEntry, IndexEntry]
    const bytes = batchAt(fed, first)
    const { bytes: stored } = fed.partition(topicId)
    const decision = fed.propose({ type: 'relocate', moves: [moveOf(fed, topicId, first)] })
    expect(decision).toMatchObject({ ok: true, result: { moved: 1 } })
    const [moved, other] = fed.index(topicId) as [IndexEntry, IndexEntry]
    expect(moved).toEqual({ ...first, lsn: fed.entries.length - 1, start: moved.start })
    expect(batchAt(fed, moved)).toEqual(bytes)
    expect(other).toEqual(second)
    expect(fed.partition(topicId)).toMatchObject({ start: 0, next: 3, bytes: stored })
  })

  it('has no effect on a batch that has moved, was deleted, or never existed', () => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic()
    for (const value of ['a', 'b', 'c']) fed.produce(topicId, [{ value }])
    const [first, second, third] = fed.index(topicId) as [IndexEntry, IndexEntry, IndexEntry]
    const move = moveOf(fed, topicId, second)
    fed.propose({ type: 'relocate', moves: [move] })
    fed.propose({ type: 'deleteRecords', topicId, partition: 0, before: 1 })
    const before = fed.index(topicId)
    const stale: Move[] = [
      move,
      moveOf(fed, topicId, first),
      { ...moveOf(fed, topicId, third), start: third.start + 1 },
      { ...moveOf(fed, topicId, third), base: 7 },
      { ...moveOf(fed, topicId, third), topicId: 99 },
      { ...moveOf(fed, topicId, third), partition: 1 },
      { ...move, batch: new Uint8Array() },
    ]
    for (const one of stale)
      expect(fed.propose({ type: 'relocate', moves: [one] })).toMatchObject({
        ok: true,
        result: { moved: 0 },
      })
    expect(fed.index(topicId)).toEqual(before)
  })

  it('ignores a batch with a different offset span', () => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic()
    fed.produce(topicId, [{ value: 'a' }])
    fed.produce(topicId, [{ value: 'b' }, { value: 'c' }])
    const [first, second] = fed.index(topicId) as [IndexEntry, IndexEntry]
    const { batch } = moveOf(fed, topicId, second)
    const mixed = { ...moveOf(fed, topicId, first), batch }
    fed.propose({ type: 'relocate', moves: [mixed] })
    expect(fed.index(topicId)).toEqual([first, second])
  })

  it('lets a forced trim also delete relocated batches that precede a trimmed one', () => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic()
    for (const value of ['a', 'b', 'c']) fed.produce(topicId, [{ value }])
    const [first, second, third] = fed.index(topicId) as [IndexEntry, IndexEntry, IndexEntry]
    fed.propose({ type: 'relocate', moves: [moveOf(fed, topicId, first)] })
    fed.propose({ type: 'trim', before: second.lsn + 1 })
    expect(fed.index(topicId)).toEqual([third])
  })
})

describe('cleaning', () => {
  it('retries while a batch that was held back has no stored location', async () => {
    const fed = new ManualMachine()
    const kept = fed.createTopic()
    const gone = fed.createTopic()
    const value = 'x'.repeat(10_000)
    for (let i = 0; i < 10; i++) fed.produce(kept, [{ value }])
    for (let i = 0; i < 60; i++) fed.produce(gone, [{ value }])
    fed.propose({ type: 'deleteRecords', topicId: gone, partition: 0, before: 60 })
    const heldBack = vi
      .spyOn(fed.machine.topics.locations, 'completeBelow', 'get')
      .mockReturnValue(0)
    const { relocation, counts } = relocationOf(fed)
    const { signal } = new AbortController()
    expect(relocation.isDue).toBe(true)
    await relocation.run(signal)
    expect(counts).toEqual({ moved: 0, trims: 0 })
    // There are no more writes, and the state is committed a little later.
    await fed.commit()
    heldBack.mockRestore()
    expect(relocation.isDue).toBe(true)
    await relocation.run(signal)
    expect(counts.moved).toBeGreaterThan(0)
  })

  /** A finalized log with `batches` live one-byte records, followed by what `writeDead` writes. */
  function trimmable(batches: number) {
    const fed = new ManualMachine()
    const [kept, gone] = [fed.createTopic(), fed.createTopic()]
    for (let i = 0; i < batches; i++) fed.produce(kept, [{ value: 'x' }])
    const writeDead = (): void => {
      const before = fed.produce(gone, [{ value: 'x'.repeat(500_000) }]) + 1
      fed.propose({ type: 'deleteRecords', topicId: gone, partition: 0, before })
    }
    writeDead()
    const trimDeadPrefix = async (): Promise<void> => {
      fed.trimPoint = await lowestOf(fed.machine)
    }
    return { fed, writeDead, trimDeadPrefix }
  }

  it('runs again if writes during a run have left the log above its target', async () => {
    const { fed, writeDead, trimDeadPrefix } = trimmable(10)
    const { relocation } = relocationOf(fed, { trimDeadPrefix, onRelocated: writeDead })
    await relocation.run(new AbortController().signal)
    expect(relocation.isDue).toBe(true)
  })

  it('does not run again if the copies alone exceed the target', async () => {
    const { fed, trimDeadPrefix } = trimmable(2000)
    const options = { trimDeadPrefix, targetPercent: 101, slackBytes: 0 }
    const { relocation, counts } = relocationOf(fed, options)
    await relocation.run(new AbortController().signal)
    expect(counts.moved).toBe(2000)
    expect(relocation.logBytes).toBeGreaterThan(1.01 * fed.machine.topics.bytes)
    expect(relocation.isDue).toBe(false)
  })

  it('writes the batches of one partition next to each other, in offset order', async () => {
    const fed = new ManualMachine()
    const topics = Array.from({ length: 20 }, () => fed.createTopic())
    for (let i = 0; i < 100; i++)
      for (const id of topics) fed.produce(id, [{ value: `${id} ${i}` }])
    const batches = (): Uint8Array[] =>
      topics.flatMap(id => fed.index(id).map(entry => batchAt(fed, entry)))
    const before = batches()
    const { relocation, counts } = relocationOf(fed)
    const end = fed.machine.applied
    await relocation.relocateRange(0, end, new AbortController().signal)
    expect(counts.moved).toBe(2000)
    expect(Buffer.concat(batches()).equals(Buffer.concat(before))).toBe(true)
    const locations = topics.flatMap(id => fed.index(id))
    expect(locations[0]?.lsn).toBe(end)
    expect(locations).toEqual(locations.toSorted(compareLocations))
  })
})

describe('the lowest live location', () => {
  it('is not above a held-back entry, or one applied since the last commit', async () => {
    const fed = new ManualMachine()
    const { machine } = fed
    const topicId = fed.createTopic()
    const produce = (value: string): Command => {
      const batch = encodeBatch([{ value }], { now: 1 })
      const header = readBatchHeader(batch)
      return { type: 'produce', topicId, partition: 0, batch, header }
    }
    const liveBatches = new LiveBatches(machine, nodeClock)
    const at = fed.entries.length
    await fed.swapped(produce('a'), produce('b'), async () => {
      await fed.commit()
      expect(await liveBatches.lowest()).toBe(at)
    })
    fed.propose({ type: 'stamp' })
    expect(await liveBatches.lowest()).toBe(at)
    await fed.commit()
    expect(await liveBatches.lowest()).toBe(at)
    expect(fed.index(topicId).map(({ lsn }) => lsn)).toEqual([at + 1, at])
    // The held-back batch has the second offset.
    fed.propose({ type: 'deleteRecords', topicId, partition: 0, before: 1 })
    await fed.commit()
    expect(await liveBatches.lowest()).toBe(at)
  })

  it('is found in a state that predates the location index', async () => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic()
    for (const value of ['a', 'b', 'c']) fed.produce(topicId, [{ value }])
    fed.propose({ type: 'deleteRecords', topicId, partition: 0, before: 1 })
    await fed.commit()
    const meta = unpackFrame(fed.store.get(metaKey) as Uint8Array)
    const { logBytes: _, ...old } = meta
    await fed.store.commit([
      { type: 'put', key: metaKey, value: packFrame(old) },
      { type: 'deleteRange', ...prefixRange(10) },
      { type: 'deleteRange', ...prefixRange(11) },
    ])
    const machine = new StateMachine(fed.store)
    const lowest = fed.index(topicId)[0]?.lsn as number
    expect(await lowestOf(machine)).toBeLessThanOrEqual(lowest)
    const changes = machine.takeChanges()
    await fed.store.commit(changes.ops)
    changes.done()
    expect(await lowestOf(machine)).toBe(lowest)
    expect(await lowestOf(new StateMachine(fed.store))).toBe(lowest)
  })
})

describe('a reader', () => {
  it.each([
    ['is moved', 'batch'],
    ['is compacted', 'compacted'],
    ['is deleted', 'trimmed'],
  ])(
    'in flight when a batch %s and its location is trimmed gets the batch or a typed gap',
    async (change, result) => {
      const fed = new ManualMachine()
      const topicId = fed.createTopic()
      for (const value of ['a', 'b']) fed.produce(topicId, [{ value }])
      const [entry, next] = fed.index(topicId) as [IndexEntry, IndexEntry]
      const bytes = batchAt(fed, entry)
      const { log } = fed
      let isFirst = true
      const slow = Object.create(log, {
        readSlices: {
          value: async (slices: never) => {
            if (isFirst) {
              const move = moveOf(fed, topicId, entry)
              const other = moveOf(fed, topicId, next)
              const moves: Move[] = [other]
              if (change === 'is moved') moves.push(move)
              if (change === 'is compacted') moves.push(removal(move))
              fed.propose({ type: 'relocate', moves })
              if (change === 'is deleted')
                fed.propose({ type: 'deleteRecords', topicId, partition: 0, before: 1 })
              fed.trimPoint = next.lsn + 1
            }
            isFirst = false
            return log.readSlices(slices)
          },
        },
      }) as VirtualLog
      const reader = new Reader({
        log: slow,
        topics: fed.machine.topics,
        history: fed.machine.transactions.history,
        cache: new TailCache(0),
        onCorruption: (_, detail) => {
          throw new Error(detail)
        },
        sync: async () => {},
      })
      const { items } = await reader.read(topicId, 0, 0, 1000)
      expect(items).toMatchObject([
        result === 'batch'
          ? { kind: 'batch', offset: 0, batch: bytes }
          : { kind: 'gap', gap: result, offset: 0, next: 1 },
        { kind: 'batch', offset: 1 },
      ])
    },
  )
})

function removal({ topicId, partition, base, lsn, start }: Move): Move {
  return { topicId, partition, base, lsn, start, batch: new Uint8Array() }
}

const step = record({
  kind: constantFrom(
    'produce',
    'produce',
    'produce',
    'relocate',
    'relocate',
    'stale',
    'remove',
    'deleteRecords',
    'trim',
    'cut',
    'begin',
    'begin',
    'finish',
    'finish',
    'deleteTopic',
  ),
  topic: nat(1),
  at: nat(1000),
})

/** The expected entries, by topic and base offset. */
type Model = Map<number, Map<number, IndexEntry>>

async function play(steps: readonly { kind: string; topic: number; at: number }[]): Promise<void> {
  const fed = new ManualMachine()
  const { machine } = fed
  const { topics } = machine
  let ids = [fed.createTopic(), fed.createTopic()]
  const model: Model = new Map(ids.map(id => [id, new Map()]))
  const liveBatches = new LiveBatches(machine, nodeClock)
  const stale: Move[] = []
  for (const { kind, topic, at } of steps) {
    const id = ids[topic] as number
    const held = model.get(id) as Map<number, IndexEntry>
    const live = [...held.values()].sort((a, b) => a.base - b.base)
    // Choose among few batches, so that one is chosen again while a commit is in flight.
    const chosen = live[at % Math.min(4, Math.max(1, live.length))]
    if (kind === 'produce') {
      fed.produce(
        id,
        Array.from({ length: 1 + (at % 3) }, (_, i) => ({ value: `${at}${i}` })),
      )
      const entry = fed.index(id).at(-1) as IndexEntry
      held.set(entry.base, entry)
    } else if (kind === 'relocate' && chosen !== undefined) {
      const move = moveOf(fed, id, chosen)
      stale.push(move)
      fed.propose({ type: 'relocate', moves: [move] })
      const now = topics.at(fed.partition(id), chosen.base) as IndexEntry
      expect(now).toEqual({ ...chosen, lsn: fed.entries.length - 1, start: now.start })
      held.set(chosen.base, now)
    } else if (kind === 'stale' && stale.length > 0)
      fed.propose({ type: 'relocate', moves: [stale[at % stale.length] as Move] })
    else if (kind === 'remove' && chosen !== undefined && chosen !== live.at(-1)) {
      fed.propose({ type: 'relocate', moves: [removal(moveOf(fed, id, chosen))] })
      held.delete(chosen.base)
    } else if (kind === 'deleteRecords' && chosen !== undefined) {
      const before = chosen.base + (at % 2)
      fed.propose({ type: 'deleteRecords', topicId: id, partition: 0, before })
      for (const { base, span } of live) if (base + span <= before) held.delete(base)
    } else if (kind === 'trim') {
      const before = Math.floor((fed.entries.length * (at % 100)) / 200)
      fed.propose({ type: 'trim', before })
      for (const entries of model.values()) {
        const gone = [...entries.values()].filter(({ lsn }) => lsn < before)
        const end = Math.max(-1, ...gone.map(({ base, span }) => base + span))
        for (const { base, span } of entries.values()) if (base + span <= end) entries.delete(base)
      }
    } else if (kind === 'cut') {
      const before = await liveBatches.lowest()
      fed.propose({ type: 'trim', before, clean: true })
      fed.trimPoint = Math.max(fed.trimPoint, before)
    } else if (kind === 'begin') fed.beginCommit()
    else if (kind === 'finish') await fed.finishCommit()
    else if (kind === 'deleteTopic' && at % 5 === 0) {
      fed.propose({ type: 'deleteTopic', topicId: id })
      model.delete(id)
      const fresh = fed.createTopic()
      model.set(fresh, new Map())
      ids = ids.map(one => (one === id ? fresh : one))
    }
    await compare(fed, machine, model)
    // No live batch is missed, regardless of what has been committed.
    expect(await liveBatches.lowest()).toBeLessThanOrEqual(lowestIn(model))
  }
  await fed.commit()
  await compare(fed, machine, model)
  const batches = [...model.values()].reduce((sum, held) => sum + held.size, 0)
  // No block outlives its batches.
  expect(fed.store.range(prefixRange(4)).length).toBeLessThanOrEqual(batches)
  const lowest = Math.min(lowestIn(model), machine.applied)
  expect(await liveBatches.lowest()).toBe(lowest)
  expect(await lowestOf(machine)).toBe(lowest)
  const rebuilt = await fed.rebuilt()
  expect(rebuilt.digest()).toBe(machine.digest())
  await compare(fed, rebuilt, model)
  expect(await lowestOf(rebuilt)).toBe(lowest)
}

async function compare(fed: ManualMachine, machine: StateMachine, model: Model): Promise<void> {
  let bytes = 0
  for (const [id, held] of model) {
    const expected = [...held.values()].sort((a, b) => a.base - b.base)
    expect(fed.index(id, machine)).toEqual(expected)
    const partition = machine.topics.partition(id, 0)
    if (partition === undefined) throw new Error('no partition')
    expect(partition.bytes).toBe(expected.reduce((sum, { length }) => sum + length, 0))
    bytes += partition.bytes
    for (const entry of expected) {
      expect(machine.topics.at(partition, entry.base)).toEqual(entry)
      expect(machine.topics.floor(partition, entry.base + entry.span - 1)).toEqual(entry)
    }
  }
  expect(machine.topics.bytes).toBe(bytes)
}

function lowestIn(model: Model): number {
  const lsns = [...model.values()].flatMap(held => [...held.values()].map(({ lsn }) => lsn))
  return Math.min(Number.MAX_SAFE_INTEGER, ...lsns)
}

describe('the batch index and the location index', () => {
  it('match a model, with commits at any time and after a rebuild', async () => {
    await assert(property(array(step, { maxLength: 60 }), play), { numRuns: 300 })
  })
})
