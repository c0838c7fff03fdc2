// The batch index and the location index against a plain list of batches: across commits that readers see in parts,
// restarts, restores of trimmed batches, the switch to blocks, and the migration of older rows.

import { expect, test } from 'vitest'
import { LiveBatches } from '../../../../broker/core/engine/read/live-batches.ts'
import { isBlock } from '../../../../broker/core/state/index/index-block.ts'
import { IndexCursor } from '../../../../broker/core/state/index/index-cursor.ts'
import { IndexEntries } from '../../../../broker/core/state/index/index-entries.ts'
import { compareLocations, isWindow } from '../../../../broker/core/state/index/location-window.ts'
import {
  isIndexMigrated,
  migrateIndex,
} from '../../../../broker/core/state/old-formats/index-migration.ts'
import type { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { prefixRange } from '../../../../broker/core/state/store/keys.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import type { StoreOp } from '../../../../broker/core/state/store/store.ts'
import { TopicRegistry } from '../../../../broker/core/state/topics/topic-registry.ts'
import {
  endOf,
  type IndexEntry,
  type PartitionState,
} from '../../../../broker/core/state/topics/topics.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import { runUnsliced } from '../../../../wire/async/time-slice.ts'
import { cursorEntries } from '../../../support/broker/core/cursor-entries.ts'
import { rewriteAsSingleRows } from '../../../support/broker/core/old-formats.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'

const clock: Clock = { now: () => 0, wall: () => 0, sleep: async () => {} }

class World {
  readonly store = new MemoryStore()
  topics = new TopicRegistry(this.store)
  /** The live entries of each partition. */
  readonly expected: IndexEntry[][]
  prepends = 0
  /** The entries that trims have removed from each partition. */
  private readonly trimmed: IndexEntry[][]
  private prunedTo = 0
  private readonly random: FuzzRandom
  private readonly cursorRandom = new FuzzRandom(1)
  private lsn = 1
  private start = 0
  /** Positions of entries that are held back. */
  private readonly held: number[] = []
  /** Each check advances them a little, so that they keep their rows across changes and commits. */
  private readonly cursors = Array.from({ length: 60 }, () => ({
    at: 0,
    cursor: new IndexCursor(),
  }))

  constructor(random: FuzzRandom, partitions: number) {
    this.random = random
    this.expected = Array.from({ length: partitions }, () => [])
    this.trimmed = Array.from({ length: partitions }, () => [])
    this.topics.create('t', partitions, {}, 0, 0)
  }

  state(partition: number): PartitionState {
    return this.topics.partition(1, partition) as PartitionState
  }

  append(partition: number, lsn?: number, start?: number): void {
    const { random } = this
    const state = this.state(partition)
    const count = 1 + random.size(3)
    const length = 250 + random.below(60)
    const location = lsn === undefined ? this.nextLocation(length) : { lsn, start: start ?? 0 }
    const timestamp = 1.8e12 + this.lsn * 5
    const maxTimestamp = Math.max(state.maxTimestamp, timestamp - random.below(5))
    const times = { effectLsn: this.lsn, timestamp, maxTimestamp }
    const entry = { base: state.next, span: count, count, length, ...location, ...times }
    this.topics.append(state, entry)
    this.expected[partition]?.push(entry)
  }

  change(): void {
    const { random } = this
    const partition = random.below(this.expected.length)
    const entries = this.expected[partition] as IndexEntry[]
    const state = this.state(partition)
    const kind = random.below(14)
    if (kind > 11) this.prepend(partition)
    else if (kind < 5) for (let i = random.size(300); i >= 0; i--) this.append(partition)
    else if (kind === 5) this.holdOrRelease(partition)
    else if (kind === 6 || kind > 9) {
      const offset = Math.min(state.next, state.start + random.size(400))
      this.topics.trim(state, offset, this.lsn)
      this.trimmed[partition]?.push(...entries.filter(entry => endOf(entry) <= offset))
      this.expected[partition] = entries.filter(entry => endOf(entry) > offset)
    } else {
      const first = random.below(entries.length)
      for (const entry of entries.slice(first, first + random.size(300))) {
        if (kind === 7 && random.oneIn(3)) continue
        const isRemoved = kind === 9 && !random.oneIn(8)
        const moved = isRemoved ? [] : [{ ...entry, count: 1, ...this.nextLocation(entry.length) }]
        this.topics.replace(state, entry, moved[0])
        entries.splice(entries.indexOf(entry), 1, ...moved)
      }
    }
  }

  /** Commits in parts. `meanwhile` runs before the changes are encoded, and after each part. */
  async commit(meanwhile: () => Promise<void> | void = () => {}): Promise<void> {
    const ops: StoreOp[] = []
    const pending = runUnsliced(this.topics.takeChanges(ops))
    await meanwhile()
    runUnsliced(pending.encode(ops))
    await this.commitInParts(ops, meanwhile)
    pending.done()
  }

  async commitInParts(
    ops: readonly StoreOp[],
    meanwhile: () => Promise<void> | void,
  ): Promise<void> {
    await this.store.commit(ops.filter(({ type }) => type === 'deleteRange'))
    const keyed = ops.filter(({ type }) => type !== 'deleteRange')
    while (keyed.length > 0) {
      await this.store.commit(keyed.splice(0, 1 + this.random.below(keyed.length)))
      await meanwhile()
    }
  }

  async restart(whileStopped?: (store: MemoryStore) => Promise<void>): Promise<void> {
    await this.commit()
    await whileStopped?.(this.store)
    this.topics = new TopicRegistry(this.store)
    this.topics.load()
  }

  checkIndex(): void {
    const { random, topics } = this
    this.expected.forEach((entries, partition) => {
      const state = this.state(partition)
      expect(digest([...topics.entriesFrom(state, 0)])).toBe(digest(entries))
      expect(state.bytes).toBe(entries.reduce((sum, { length }) => sum + length, 0))
      for (let i = 0; i < 4; i++) {
        const offset = random.below(state.next + 2)
        const [first] = topics.entriesFrom(state, offset)
        expect([first, topics.floor(state, offset), topics.at(state, offset)]).toEqual([
          entries.find(entry => endOf(entry) > offset),
          entries.findLast(({ base }) => base <= offset),
          entries.find(({ base }) => base === offset),
        ])
      }
    })
    for (const [i, reader] of this.cursors.entries())
      this.checkCursor(i % this.expected.length, reader)
  }

  private checkCursor(partition: number, reader: { at: number; cursor: IndexCursor }): void {
    const state = this.state(partition)
    const random = this.cursorRandom
    if (reader.at >= state.next || random.oneIn(8)) reader.at = random.below(state.next)
    const rest = (this.expected[partition] as IndexEntry[]).filter(
      entry => endOf(entry) > reader.at,
    )
    const expected = rest.slice(0, 1 + random.size(40))
    const found: IndexEntry[] = []
    for (const entry of cursorEntries(reader.cursor, this.topics, state, reader.at)) {
      reader.at = endOf(entry)
      if (found.push(entry) === expected.length) break
    }
    expect(digest(found)).toBe(digest(expected))
  }

  /** @returns the number of live batches that were compared */
  async checkLocations(): Promise<number> {
    const { random, topics } = this
    const before = Math.min(this.lsn, topics.locations.completeBelow, ...this.held)
    const from = { lsn: random.oneIn(2) ? 0 : random.below(before), start: random.size(3000) }
    const found: IndexEntry[] = []
    const batches = new LiveBatches({ topics } as StateMachine, clock)
    for await (const { entry } of batches.from(from, before)) found.push(entry)
    const live = this.expected.flat().sort(compareLocations)
    const inRange = live.filter(entry => compareLocations(entry, from) >= 0 && entry.lsn < before)
    expect(digest(found)).toBe(digest(inRange))
    if (random.oneIn(8)) {
      this.prunedTo = Math.min(before, live[0]?.lsn ?? before)
      topics.locations.prune(this.prunedTo)
    }
    return found.length
  }

  /** Puts the last of the trimmed entries back, as far as the log has them. The new start may be inside a batch. */
  private prepend(partition: number): void {
    const { random } = this
    const trimmed = this.trimmed[partition] as IndexEntry[]
    const firstKept = trimmed.findLastIndex(({ lsn }) => lsn < this.prunedTo) + 1
    const back = trimmed.splice(Math.max(firstKept, trimmed.length - 1 - random.size(400)))
    const [first] = back
    if (first === undefined) return
    const entries = new IndexEntries()
    for (const entry of back) entries.push(entry)
    const from = first.base + random.below(first.span)
    this.topics.prepend(this.state(partition), entries, from, this.lsn)
    this.expected[partition]?.unshift(...back)
    this.prepends++
  }

  private holdOrRelease(partition: number): void {
    const lsn = this.held.shift()
    if (lsn === undefined) {
      this.held.push(++this.lsn)
      this.lsn++
    } else for (let i = this.random.size(20); i >= 0; i--) this.append(partition, lsn, i)
  }

  private nextLocation(length: number): { lsn: number; start: number } {
    if (this.random.oneIn(50)) {
      this.lsn++
      this.start = 0
    }
    this.start += length
    return { lsn: this.lsn, start: this.start }
  }
}

/** Much faster to compare than the objects. */
function digest(entries: readonly IndexEntry[]): string {
  const fields = (e: IndexEntry): string =>
    `${e.base} ${e.span} ${e.count} ${e.lsn} ${e.start} ${e.length} ${e.effectLsn} ${e.timestamp} ${e.maxTimestamp}`
  return entries.map(fields).join('\n')
}

function storedBytes(store: MemoryStore, prefix: 4 | 10): number {
  return store.range(prefixRange(prefix)).reduce((sum, [k, v]) => sum + k.length + v.length, 0)
}

test.each([0, 1, 3, 5, 22, 25])(
  'both indexes agree with a list of the batches, seed %i',
  async seed => {
    const random = new FuzzRandom(seed)
    const world = new World(random, 3)
    const { store } = world
    let compared = 0
    const check = async (): Promise<void> => {
      world.checkIndex()
      compared += await world.checkLocations()
    }
    const changeAndCheck = async (): Promise<void> => {
      if (random.oneIn(2)) world.change()
      if (random.oneIn(2)) await check()
    }
    for (let step = 0; step < 12; step++) {
      for (let i = random.below(8); i >= 0; i--) world.change()
      if (step === 6 && seed % 2 === 1) await world.restart(rewriteAsSingleRows)
      if (random.oneIn(4)) await world.restart()
      else await world.commit(changeAndCheck)
      if (step >= 9) await world.commitInParts(runUnsliced(migrateIndex(store)), changeAndCheck)
      await check()
    }
    expect(compared).toBeGreaterThan(1000)
    expect(world.prepends).toBeGreaterThan(0)
    expect(isIndexMigrated(store)).toBe(true)
    expect(store.range(prefixRange(4)).every(([, value]) => isBlock(value))).toBe(true)
    expect(store.range(prefixRange(10)).every(([, value]) => isWindow(value))).toBe(true)
  },
)

test('an iteration sees the changes and commits that happen while it is suspended', async () => {
  const world = new World(new FuzzRandom(1), 1)
  for (let i = 0; i < 300; i++) world.append(0)
  await world.commit()
  const [state, entries] = [world.state(0), world.expected[0] as IndexEntry[]]
  const iteration = world.topics.entriesFrom(state, 0)
  expect(iteration.next().value).toEqual(entries[0])
  for (const entry of entries.slice(1, 200)) world.topics.replace(state, entry, undefined)
  await world.commit()
  expect([...iteration]).toEqual(entries.slice(200))
})

test('a small keyed batch takes about 10 bytes, and retention deletes whole blocks', async () => {
  const random = new FuzzRandom(1)
  const world = new World(random, 100)
  const batches = 30_000
  for (let i = 1; i <= batches; i++) {
    world.append(random.below(100))
    if (i % 5000 === 0) await world.commit()
  }
  const bytes = storedBytes(world.store, 4)
  expect(bytes / batches).toBeLessThan(10)
  expect(storedBytes(world.store, 10) / batches).toBeLessThan(0.2)
  for (let p = 0; p < 100; p++) world.topics.trim(world.state(p), world.state(p).next - 1, 0)
  const ops: StoreOp[] = []
  runUnsliced(runUnsliced(world.topics.takeChanges([])).encode(ops))
  expect(ops.map(({ type }) => type)).toEqual(Array(100).fill('deleteRange'))
  await world.store.commit(ops)
  expect(world.store.range(prefixRange(4))).toHaveLength(100)
})

test('blocks that compaction has thinned out are merged', async () => {
  const world = new World(new FuzzRandom(1), 1)
  for (let i = 0; i < 2000; i++) world.append(0)
  await world.commit()
  expect(world.store.range(prefixRange(4)).length).toBeGreaterThan(10)
  world.expected[0] = (world.expected[0] as IndexEntry[]).filter((entry, i) => {
    if (i % 50 !== 0) world.topics.replace(world.state(0), entry, undefined)
    return i % 50 === 0
  })
  await world.commit()
  expect(world.store.range(prefixRange(4))).toHaveLength(1)
  world.checkIndex()
})

test('extreme values survive, and a timestamp beyond the safe range is capped', async () => {
  const world = new World(new FuzzRandom(1), 1)
  const [u32, max] = [2 ** 32 - 1, Number.MAX_SAFE_INTEGER]
  const small = { span: 1, count: 1, lsn: 0, start: 0, length: 1, effectLsn: 0, timestamp: 0 }
  const large = { span: 2 ** 40, count: u32, lsn: max - 1, start: u32, length: u32, effectLsn: max }
  const entries: IndexEntry[] = [
    { base: 0, ...large, timestamp: max, maxTimestamp: 0 },
    { base: 2 ** 52, ...small, maxTimestamp: 2 ** 63 },
  ]
  for (const entry of entries) world.topics.append(world.state(0), entry)
  await world.restart()
  const stored = [...world.topics.entriesFrom(world.state(0), 0)]
  expect(stored).toEqual([entries[0], { ...entries[1], maxTimestamp: max }])
})
