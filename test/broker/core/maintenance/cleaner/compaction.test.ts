// Key compaction with passes at random moments, on a test-driven state machine, checked against a map built from the
// input.

import { array, assert, constantFrom, integer, nat, property, record } from 'fast-check'
import { describe, expect, it } from 'vitest'
import { readStoredHeader } from '../../../../../broker/core/batches/stored-batch.ts'
import type { ReadItem } from '../../../../../broker/core/engine/read/read-result.ts'
import { Reader } from '../../../../../broker/core/engine/read/reader.ts'
import { TailCache } from '../../../../../broker/core/engine/read/tail-cache.ts'
import { Compaction } from '../../../../../broker/core/maintenance/cleaner/compaction.ts'
import { hashWords, KeyHash } from '../../../../../broker/core/maintenance/cleaner/key-hash.ts'
import { KeyMap } from '../../../../../broker/core/maintenance/cleaner/key-map.ts'
import type { Command } from '../../../../../broker/core/state/commands.ts'
import { partitionKey } from '../../../../../broker/core/state/store/keys.ts'
import { expectedLossMark } from '../../../../../broker/core/state/topics/lost-ranges.ts'
import { unpackTrusted } from '../../../../../broker/core/state/trusted-frame.ts'
import { DiskPacer } from '../../../../../loglets/file/disk-pacer.ts'
import { nodeClock } from '../../../../../loglets/ports/node-clock.ts'
import type { Clock } from '../../../../../loglets/ports/ports.ts'
import { packFrame } from '../../../../../wire/frames/frame.ts'
import {
  compressBatch,
  decodeBatch,
  encodeBatch,
  readBatchHeader,
} from '../../../../../wire/index.ts'
import { ManualMachine } from '../../../../support/broker/core/engine/manual-machine.ts'
import { batchOf } from '../../../../support/kafka/batches.ts'

const signal = new AbortController().signal
const compacted = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' }

function compactionOf(
  fed: ManualMachine,
  options: {
    keyBytes?: number
    tailBytes?: number
    before?: (command: Command) => void
    clock?: Clock
    isTiered?: boolean
  } = {},
): Compaction {
  const { keyBytes = 1 << 20, tailBytes = 0, before, isTiered = false } = options
  const { clock = { ...nodeClock, sleep: async () => {} } } = options
  const pace = new DiskPacer(nodeClock).throttle(1e12, () => false)
  return new Compaction({
    machine: fed.machine,
    log: fed.log,
    clock,
    throttle: pace,
    now: () => fed.stamp,
    keyBytesMax: keyBytes,
    tailBytes,
    isLeader: () => true,
    isTiered: () => isTiered,
    onPass: () => {},
    whileDurable: work => work(),
    propose: async command => {
      before?.(command)
      return fed.propose(command)
    },
  })
}

async function compact(fed: ManualMachine, compaction = compactionOf(fed)): Promise<void> {
  for (const [topic, partition] of await compaction.due(signal))
    await compaction.run(topic, partition, signal)
}

function readerOf(fed: ManualMachine): Reader {
  return new Reader({
    log: fed.log,
    topics: fed.machine.topics,
    history: fed.machine.transactions.history,
    cache: new TailCache(0),
    onCorruption: (lsn, detail) => {
      throw new Error(`corruption at ${lsn}: ${detail}`)
    },
    sync: async () => {},
  })
}

async function itemsOf(
  fed: ManualMachine,
  topicId: number,
  from: number,
): Promise<readonly ReadItem[]> {
  const reader = readerOf(fed)
  const items: ReadItem[] = []
  for (let at = from; at < fed.partition(topicId).next; ) {
    const result = await reader.read(topicId, 0, at, 200)
    items.push(...result.items)
    at = result.next
  }
  return items
}

interface Seen {
  readonly offset: number
  readonly key: string | null
  readonly value: string | null
}

async function readAll(
  fed: ManualMachine,
  topicId: number,
  from = fed.partition(topicId).start,
): Promise<readonly Seen[]> {
  const text = (bytes: Uint8Array | null): string | null =>
    bytes === null ? null : Buffer.from(bytes).toString()
  const seen: Seen[] = []
  let next = from
  for (const item of await itemsOf(fed, topicId, from)) {
    // Each offset is in a batch or in a typed gap.
    expect(item.offset <= next || next < from).toBe(true)
    next = item.kind === 'gap' ? item.next : item.offset + item.span
    if (item.kind === 'gap') {
      expect(item.gap).toBe('compacted')
      continue
    }
    for (const { offsetDelta, key, value } of await decodeBatch(item.batch)) {
      const offset = item.offset + offsetDelta
      if (offset >= from) seen.push({ offset, key: text(key), value: text(value) })
    }
  }
  expect(next).toBe(fed.partition(topicId).next)
  return seen
}

const step = record({
  kind: constantFrom('produce', 'produce', 'produce', 'compact', 'move', 'commit', 'read', 'wait'),
  records: array(record({ key: nat(25), isDelete: nat(3) }), { minLength: 1, maxLength: 6 }),
  at: nat(1000),
})
type Step = {
  readonly kind: string
  readonly records: readonly { readonly key: number; readonly isDelete: number }[]
  readonly at: number
}

describe('compaction', () => {
  it('removes a deleted value from the first batch after an offset jump', async () => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic(compacted)
    fed.machine.topics.appendJump(fed.partition(topicId), 2 ** 32, expectedLossMark, 0, fed.stamp)
    fed.produce(topicId, [
      { key: 'a', value: 'deleted' },
      { key: 'a', value: null },
    ])
    fed.produce(topicId, [{ key: 'b', value: 'kept' }])
    await compact(fed)
    expect(await readAll(fed, topicId, 2 ** 32)).toMatchObject([{ value: null }, { value: 'kept' }])
  })

  it('preserves the format and timestamp type of a Kafka batch', async () => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic(compacted)
    for (const count of [3, 1, 1]) fed.produceKafka(topicId, batchOf({ count, attributes: 8 }))
    await compact(fed)
    const [first] = await itemsOf(fed, topicId, 0)
    expect(first?.kind === 'batch' && readStoredHeader(first.batch)).toMatchObject({
      count: 2,
      kafka: { appendTime: true },
    })
  })

  it('keeps only the latest value of each key below the dirty tail', async () => {
    await assert(
      property(array(step, { maxLength: 40 }), constantFrom(4096, 400), async (steps, keyBytes) => {
        await play(steps, keyBytes)
      }),
      { numRuns: 200 },
    )
  }, 60_000)

  async function play(steps: readonly Step[], keyBytes: number): Promise<void> {
    const fed = new ManualMachine()
    const topicId = fed.createTopic({ ...compacted, 'delete.retention.ms': '1000' })
    const input: Seen[] = []
    let serial = 0
    for (const { kind, records, at } of steps) {
      fed.stamp += 10
      if (kind === 'produce') {
        const made = records.map(({ key, isDelete }) => ({
          key: `k${key}`,
          value: isDelete === 0 ? null : `v${serial++}`,
        }))
        const base = fed.produce(topicId, made)
        made.forEach((one, i) => input.push({ offset: base + i, ...one }))
      } else if (kind === 'compact') await compact(fed, compactionOf(fed, { keyBytes }))
      else if (kind === 'move') moveSome(fed, topicId, at)
      else if (kind === 'commit') await fed.commit()
      else if (kind === 'wait') fed.stamp += 700
      else await check(fed, topicId, input, Math.floor((at / 1001) * (input.length + 1)))
    }
    fed.stamp += 5000
    // Compact the rest, and remove expired tombstones.
    await compact(fed)
    fed.stamp += 5000
    await compact(fed)
    await check(fed, topicId, input, 0)
    await fed.commit()
    const rebuilt = await fed.rebuilt()
    expect(rebuilt.digest()).toBe(fed.machine.digest())
    expect(rebuilt.topics.partition(topicId, 0)?.compaction).toEqual(
      fed.partition(topicId).compaction,
    )
  }

  async function check(
    fed: ManualMachine,
    topicId: number,
    input: readonly Seen[],
    from: number,
  ): Promise<void> {
    const seen = await readAll(fed, topicId, from)
    const { to, horizon } = fed.partition(topicId).compaction
    const known = new Map(input.map(one => [one.offset, one]))
    for (const one of seen) expect(known.get(one.offset)).toEqual(one)
    if (from === 0) expect(fed.partition(topicId).records).toBe(seen.length)
    const offsets = seen.map(({ offset }) => offset)
    expect(offsets).toEqual([...offsets].sort((a, b) => a - b))
    const present = new Set(offsets)
    const last = new Map(input.map(({ key, offset }) => [key, offset]))
    const lastClean = new Map(
      input.filter(({ offset }) => offset < to).map(({ key, offset }) => [key, offset]),
    )
    for (const { key, offset, value } of input) {
      if (offset < from) continue
      // Each key's latest value is present, and so is the whole dirty tail.
      if (offset >= to) expect(present.has(offset)).toBe(true)
      else if (last.get(key) === offset && value !== null) expect(present.has(offset)).toBe(true)
      else if (lastClean.get(key) !== offset) expect(present.has(offset)).toBe(false)
      // A tombstone stays at least until its retention has started.
      else if (value === null && offset >= horizon && last.get(key) === offset)
        expect(present.has(offset)).toBe(true)
    }
  }

  function moveSome(fed: ManualMachine, topicId: number, at: number): void {
    const entries = fed.index(topicId)
    const entry = entries[at % Math.max(1, entries.length)]
    if (entry === undefined) return
    const { base, lsn, start, length } = entry
    const batch = (fed.entries[lsn] as Uint8Array).slice(start, start + length)
    const header = readBatchHeader(batch)
    fed.propose({
      type: 'relocate',
      moves: [{ topicId, partition: 0, base, lsn, start, batch, header }],
    })
  }

  it('counts the remaining records, also in a state that predates the count', async () => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic(compacted)
    for (let i = 0; i < 10; i++)
      fed.produce(topicId, [
        { key: 'a', value: `${i}` },
        { key: `b${i}`, value: '' },
      ])
    await compact(fed)
    expect(fed.partition(topicId).records).toBe(12)
    fed.propose({ type: 'deleteRecords', topicId, partition: 0, before: 10 })
    expect(fed.partition(topicId).records).toBe(7)
    await fed.commit()
    const key = partitionKey(topicId, 0)
    const { q, ...before } = unpackTrusted(fed.store.get(key) as Uint8Array)
    expect(q).toBe(7)
    await fed.store.commit([{ type: 'put', key, value: packFrame(before) }])
    const rebuilt = await fed.rebuilt()
    expect(rebuilt.topics.partition(topicId, 0)?.records).toBe(7)
  })

  it('preserves offsets, timestamps, codec and producer identity, and leaves the last batch intact', async () => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic(compacted)
    fed.stamp = 1000
    const records = ['a', 'b', 'a', 'c'].map((key, i) => ({
      key,
      value: `${key}${i}`.repeat(50),
      timestamp: 100 + i,
      headers: { h: String(i) },
    }))
    const producer = { producerId: 1, producerEpoch: 0, baseSequence: 0 }
    fed.propose({ type: 'initProducer' })
    const batch = await compressBatch(encodeBatch(records, { now: 0, producer }), 'gzip')
    const header = readBatchHeader(batch)
    fed.propose({ type: 'produce', topicId, partition: 0, batch, header })
    fed.produce(topicId, [{ key: 'b', value: 'new' }])
    fed.produce(topicId, [{ key: 'b', value: 'newest' }])
    const [before] = fed.index(topicId)
    await compact(fed)
    const entries = fed.index(topicId)
    // The middle batch is gone, because its only record is superseded. Passes do not read the tail.
    expect(entries.map(({ base }) => base)).toEqual([0, 4, 5])
    expect(entries[0]).toMatchObject({
      span: 4,
      count: 2,
      effectLsn: before?.effectLsn,
      timestamp: before?.timestamp,
      maxTimestamp: before?.maxTimestamp,
    })
    const [first] = await itemsOf(fed, topicId, 0)
    if (first?.kind !== 'batch') throw new Error('no batch')
    expect(readBatchHeader(first.batch)).toMatchObject({
      ...producer,
      codec: 'gzip',
      sparse: true,
      span: 4,
      count: 2,
    })
    expect(
      (await decodeBatch(first.batch)).map(r => [r.offsetDelta, r.timestamp, r.headers.length]),
    ).toEqual([
      [2, 102, 1],
      [3, 103, 1],
    ])
  })

  it('reports removed offsets as compacted, and still resolves timestamps and start positions', async () => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic(compacted)
    for (let i = 0; i < 10; i++)
      fed.produce(topicId, [{ key: 'k', value: String(i), timestamp: 1000 + i }])
    fed.produce(topicId, [{ key: 'other', value: 'x', timestamp: 2000 }])
    await compact(fed)
    const reader = readerOf(fed)
    expect(await itemsOf(fed, topicId, 0)).toMatchObject([
      { kind: 'gap', gap: 'compacted', offset: 0, next: 9 },
      { kind: 'batch', offset: 9 },
      { kind: 'batch', offset: 10 },
    ])
    expect(await itemsOf(fed, topicId, 4)).toMatchObject([
      { kind: 'gap', gap: 'compacted', offset: 4, next: 9 },
      { kind: 'batch', offset: 9 },
      { kind: 'batch', offset: 10 },
    ])
    expect(reader.offsetAt(topicId, 0, 'beginning')).toBe(0)
    expect(reader.offsetAt(topicId, 0, { last: 3 })).toBe(8)
    for (const [timestamp, offset] of [
      [0, 9],
      [1004, 9],
      [1009, 9],
      [1500, 10],
      [2001, 11],
    ] as const)
      expect(await reader.offsetAt(topicId, 0, { timestamp }), String(timestamp)).toBe(offset)
    expect(fed.produce(topicId, [{ key: 'k', value: 'next' }])).toBe(11)
  })

  it('resolves timestamps after a hole', async () => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic(compacted)
    fed.produce(topicId, [{ key: 'first', value: 'x', timestamp: 500 }])
    for (let i = 0; i < 10; i++)
      fed.produce(topicId, [{ key: 'k', value: String(i), timestamp: 1000 + i }])
    fed.produce(topicId, [{ key: 'last', value: 'x', timestamp: 2000 }])
    await compact(fed)
    expect(fed.index(topicId).map(({ base }) => base)).toEqual([0, 10, 11])
    for (const [timestamp, offset] of [
      [400, 0],
      [501, 10],
      [1009, 10],
      [1010, 11],
    ] as const)
      expect(await readerOf(fed).offsetAt(topicId, 0, { timestamp }), String(timestamp)).toBe(
        offset,
      )
  })

  it('drops keyless records written before the topic was compacted', async () => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic()
    fed.produce(topicId, [{ value: 'none' }, { key: 'k', value: 'v' }, { value: 'none' }])
    fed.produce(topicId, [{ value: 'in the tail' }])
    fed.propose({ type: 'alterTopic', topicId, config: compacted })
    await compact(fed)
    expect((await readAll(fed, topicId)).map(({ offset }) => offset)).toEqual([1, 3])
  })

  it('respects the dirty ratio, the minimum lag and the tail bytes, and skips other topics', async () => {
    const fed = new ManualMachine()
    const half = fed.createTopic({
      'cleanup.policy': 'compact',
      'min.cleanable.dirty.ratio': '0.6',
    })
    const lagging = fed.createTopic({ ...compacted, 'min.compaction.lag.ms': '500' })
    const plain = fed.createTopic()
    const due = async (tailBytes = 0): Promise<readonly number[]> =>
      (await compactionOf(fed, { tailBytes }).due(signal)).map(([{ id }]) => id)
    for (const id of [half, lagging, plain])
      for (let i = 0; i < 4; i++) fed.produce(id, [{ key: `k${i}`, value: 'v' }])
    expect(await due()).toEqual([half])
    expect(await due(1 << 20)).toEqual([])
    await compact(fed)
    expect(await due()).toEqual([])
    // Two of five batches are dirty; then five of eight.
    fed.produce(half, [{ key: 'k', value: 'v' }])
    expect(await due()).toEqual([])
    for (let i = 0; i < 3; i++) fed.produce(half, [{ key: 'k', value: 'v' }])
    expect(await due()).toEqual([half])
    fed.stamp = 600
    expect([...(await due())].sort((a, b) => a - b)).toEqual([half, lagging])
  })

  it('compacts a small, idle partition once a record exceeds the maximum lag', async () => {
    const fed = new ManualMachine()
    const lags = { 'max.compaction.lag.ms': '1000', 'delete.retention.ms': '0' }
    const topicId = fed.createTopic({ ...compacted, ...lags, 'min.cleanable.dirty.ratio': '1' })
    const compaction = compactionOf(fed, { tailBytes: 1 << 20 })
    const offsetsAt = async (time: number): Promise<readonly number[]> => {
      fed.stamp = time
      await compact(fed, compaction)
      return (await readAll(fed, topicId)).map(({ offset }) => offset)
    }
    for (const value of ['old', 'new']) fed.produce(topicId, [{ key: 'k', value }])
    expect(await offsetsAt(999)).toEqual([0, 1])
    expect(await offsetsAt(1000)).toEqual([1])
    fed.produce(topicId, [{ key: 'k', value: null }])
    expect(await offsetsAt(1999)).toEqual([1, 2])
    expect(await offsetsAt(2000)).toEqual([2])
    // The last record stays, and causes no further passes.
    fed.stamp = 9000
    expect(await compaction.due(signal)).toEqual([])
    fed.produce(topicId, [{ key: 'other', value: 'v' }])
    expect(await offsetsAt(10_000)).toEqual([3])
  })

  it.each([
    [{}, [0, 1, 2, 3]],
    [{ 'max.compaction.lag.ms': '-1' }, [0, 1, 2, 3]],
    [{ 'segment.ms': '1000' }, [1, 2, 3]],
    [{ 'segment.bytes': '1' }, [2, 3]],
    [{ 'max.compaction.lag.ms': '1000', 'min.compaction.lag.ms': '500' }, [1, 2, 3]],
  ])('limits the tail as %j says', async (config, expected) => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic({ ...compacted, ...config })
    for (const time of [0, 0, 1000, 1000]) {
      fed.stamp = time
      fed.produce(topicId, [{ key: 'k', value: 'v' }])
    }
    await compact(fed, compactionOf(fed, { tailBytes: 1 << 20 }))
    expect((await readAll(fed, topicId)).map(({ offset }) => offset)).toEqual(expected)
  })

  it('keeps a key deleted when a batch with its value becomes readable again', async () => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic({ ...compacted, 'delete.retention.ms': '0' })
    fed.produce(topicId, [{ key: 'k', value: 'old' }])
    fed.produce(topicId, [{ key: 'k', value: null }])
    fed.produce(topicId, [{ key: 'tail', value: 'v' }])
    fed.lost.add(fed.index(topicId)[0]?.lsn ?? -1)
    for (let pass = 0; pass < 3; pass++) await compact(fed)
    fed.lost.clear()
    await compact(fed)
    expect((await readAll(fed, topicId)).map(({ key }) => key)).toEqual(['tail'])
  })

  it('removes no tombstones after an incomplete pass', async () => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic({ ...compacted, 'delete.retention.ms': '0' })
    fed.produce(topicId, [
      { key: 'k', value: 'old' },
      { key: 'other', value: 'v' },
    ])
    fed.produce(topicId, [{ key: 'k', value: null }])
    fed.produce(topicId, [{ key: 'tail', value: 'v' }])
    let isOnce = true
    const racing = compactionOf(fed, {
      before: command => {
        // Another broker moves the batch at the last moment.
        if (command.type !== 'relocate' || !isOnce) return
        isOnce = false
        moveSome(fed, topicId, 0)
      },
    })
    await compact(fed, racing)
    expect(fed.partition(topicId).compaction.to).toBe(0)
    expect((await readAll(fed, topicId)).filter(({ key }) => key === 'k')).toHaveLength(2)
    for (let pass = 0; pass < 3; pass++) {
      await compact(fed)
      const values = (await readAll(fed, topicId)).filter(({ key }) => key === 'k')
      expect(values.every(({ value }) => value === null)).toBe(true)
    }
    expect((await readAll(fed, topicId)).map(({ key }) => key)).toEqual(['other', 'tail'])
  })

  it('counts tombstone retention from the pass that removed the deleted records', async () => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic({ ...compacted, 'delete.retention.ms': '1000' })
    fed.produce(topicId, [
      { key: 'k', value: 'v' },
      { key: 'k', value: null },
    ])
    fed.produce(topicId, [{ key: 'tail', value: 'v' }])
    // Long after it was written, but compacted only now.
    fed.stamp = 100_000
    fed.propose({ type: 'stamp' })
    await compact(fed)
    const tombstones = async (): Promise<number> =>
      (await readAll(fed, topicId)).filter(({ value }) => value === null).length
    fed.stamp += 999
    await compact(fed)
    expect(await tombstones()).toBe(1)
    fed.stamp += 1
    await compact(fed)
    expect(await tombstones()).toBe(0)
  })

  it('does not read tiered storage just for tombstones, but removes them in the next compaction', async () => {
    const fed = new ManualMachine()
    const topicId = fed.createTopic({ ...compacted, 'delete.retention.ms': '1000' })
    const put = (key: string, value: string | null): number =>
      fed.produce(topicId, [{ key, value }])
    put('k', 'v')
    put('k', null)
    put('tail', 'v')
    const compactTiered = (): Promise<void> => compact(fed, compactionOf(fed, { isTiered: true }))
    fed.stamp = 100_000
    fed.propose({ type: 'stamp' })
    await compactTiered()
    fed.stamp += 5000
    const keys = async (): Promise<readonly unknown[]> =>
      (await readAll(fed, topicId)).map(({ key }) => key)
    await compactTiered()
    expect(await keys()).toEqual(['k', 'tail'])
    put('tail', 'w')
    await compactTiered()
    expect(await keys()).toEqual(['tail', 'tail'])
  })
})

describe('compaction time slices', () => {
  /** Counts yields. Each clock read advances the time by `stepMs`. */
  function counting(stepMs: number): Clock & { pauses: number } {
    let now = 0
    return {
      ...nodeClock,
      pauses: 0,
      now: () => (now += stepMs),
      async sleep() {
        this.pauses++
      },
    }
  }

  async function pausesOf(batches: number, records: number, stepMs: number): Promise<number> {
    const fed = new ManualMachine()
    const topicId = fed.createTopic(compacted)
    for (let i = 0; i < batches; i++)
      fed.produce(
        topicId,
        Array.from({ length: records }, (_, key) => ({ key: `${key}`, value: `${i}` })),
      )
    const clock = counting(stepMs)
    await compact(fed, compactionOf(fed, { clock, keyBytes: 4 << 20 }))
    expect(fed.partition(topicId).records).toBe(records * 2)
    return clock.pauses
  }

  it('yields within a batch of many records', async () => {
    const records = 50_000
    // Each record is visited twice. With the slice always used up, it yields once per 256 visits.
    expect(await pausesOf(3, records, 1000)).toBeGreaterThan((2 * 2 * records) / 256)
  })

  it('does not yield for each small batch', async () => {
    expect(await pausesOf(3000, 1, 0)).toBeLessThan(100)
  })
})

describe('the key map', () => {
  it('returns the latest offset of each key, and reports when it is full', async () => {
    await assert(
      property(array(record({ key: nat(50), step: integer({ min: 1, max: 9 }) })), async all => {
        const map = new KeyMap(16 * 80)
        const hash = new KeyHash()
        const hashOf = (key: number): Uint32Array => {
          const words = new Uint32Array(hashWords)
          hash.write(Buffer.from(`key ${key}`), words, 0)
          return words
        }
        const model = new Map<number, number>()
        let offset = 0
        for (const { key, step: by } of all) {
          map.set(hashOf(key), 0, offset)
          model.set(key, offset)
          offset += by
        }
        expect(map.size).toBe(model.size)
        for (let key = 0; key <= 50; key++)
          expect(map.get(hashOf(key), 0)).toBe(model.get(key) ?? -1)
        expect(map.fits(60 - model.size)).toBe(true)
        expect(map.fits(61 - model.size)).toBe(false)
        for (const _ of map.clear(2 ** 40));
        expect(map.get(hashOf(1), 0)).toBe(-1)
        map.set(hashOf(1), 0, 2 ** 40 + 7)
        expect(map.get(hashOf(1), 0)).toBe(2 ** 40 + 7)
      }),
    )
  })
})
