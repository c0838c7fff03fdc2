// The Kafka loglet while leaders change, requests fail and Kafka loses or deletes records.

import { describe, expect, it } from 'vitest'
import {
  appendMany,
  bytesOf,
  entryOf,
  expectEntries,
  failureOf,
  range,
  readAll,
} from '../../../loglets/conformance/suite.ts'
import { type Loglet, LogletSealedError, position } from '../../../loglets/contract.ts'
import type { ProduceFault } from '../../support/loglets/kafka/fake-kafka.ts'
import { simulate } from './simulate.ts'

const nodeFaults = ['killed', 'paused', 'isolated'] as const

const produceFaults: readonly ProduceFault[] = [
  { isStored: true },
  { isStored: false },
  { isStored: true, error: 'NOT_LEADER_OR_FOLLOWER' },
  { isStored: false, error: 'NOT_LEADER_OR_FOLLOWER' },
  { isStored: true, error: 'REQUEST_TIMED_OUT' },
  { isStored: true, error: 'NOT_ENOUGH_REPLICAS_AFTER_APPEND' },
  { isStored: false, error: 'NOT_ENOUGH_REPLICAS' },
]

describe('appends', () => {
  it.each(nodeFaults)('only pause when the leader is %s', how =>
    simulate(async ({ kafka, clock, create }) => {
      const loglet = await create()
      await appendMany(loglet, 3)
      kafka.fail(0, how, 9000)
      const appends = []
      for (const n of range(3, 10)) {
        appends.push(loglet.append(entryOf(n)))
        await clock.sleep(1)
      }
      expect(await Promise.all(appends)).toEqual(range(3, 10))
      expect(clock.now()).toBeLessThan(12_000)
      await expectEntries(loglet, 0, range(0, 10))
    }),
  )

  it.each(produceFaults)('are stored once and in order after %j', fault =>
    simulate(async ({ kafka, create }) => {
      const loglet = await create()
      let requests = 0
      kafka.onProduce = () => (requests++ % 3 === 0 ? fault : undefined)
      // Each entry fills a batch, so several are in flight.
      const appends = range(0, 6).map(n => loglet.append(entryOf(n, 600_000)))
      expect(await Promise.all(appends)).toEqual(range(0, 6))
      expect(await loglet.checkTail()).toEqual({ tail: 6, sealed: false })
    }),
  )

  it.each([
    [{ isStored: false, error: 'NOT_ENOUGH_REPLICAS' }, 'LOGLET_UNAVAILABLE', 'refused'],
    [
      { isStored: true, error: 'NOT_ENOUGH_REPLICAS_AFTER_APPEND' },
      'LOGLET_UNAVAILABLE',
      'unknown',
    ],
    [{ isStored: true, error: 'NOT_LEADER_OR_FOLLOWER' }, 'LOGLET_UNAVAILABLE', 'unknown'],
    [{ isStored: true }, 'LOGLET_UNAVAILABLE', 'unknown'],
    [{ isStored: false, error: 'MESSAGE_TOO_LARGE' }, 'LOGLET_REFUSED', 'refused'],
    [{ isStored: false, error: 'OUT_OF_ORDER_SEQUENCE_NUMBER' }, 'LOGLET_UNAVAILABLE', 'refused'],
  ] as const)('fail after persistent %j with %s (%s), and then resume', (fault, code, outcome) =>
    simulate(async ({ kafka, create }) => {
      const loglet = await create()
      kafka.onProduce = () => fault
      expect(await failureOf(loglet.append(entryOf(0)))).toMatchObject({ code, outcome })
      kafka.onProduce = () => undefined
      expect(await loglet.append(entryOf(1))).toBe(fault.isStored ? 1 : 0)
    }),
  )

  it('stay unknown if only a later attempt is refused', () =>
    simulate(async ({ kafka, create }) => {
      const loglet = await create()
      const faults: ProduceFault[] = [{ isStored: true }]
      kafka.onProduce = () => faults.pop() ?? { isStored: false, error: 'NOT_ENOUGH_REPLICAS' }
      expect((await failureOf(loglet.append(entryOf(0)))).outcome).toBe('unknown')
    }))

  it('are not refused while in flight because a Metadata request is', () =>
    simulate(async ({ kafka, clock, create }) => {
      const loglet = await create()
      await loglet.append(entryOf(0))
      kafka.fail(0, 'paused', 60_000)
      kafka.refused.add('Metadata')
      void clock.sleep(3000).then(() => kafka.heal())
      expect(await loglet.append(entryOf(1))).toBe(1)
    }))

  it('are refused beyond the backlog limit', () =>
    simulate(async ({ create }) => {
      const loglet = await create()
      const entry = [new Uint8Array(16 << 20)]
      const queued = Promise.allSettled(range(0, 16).map(() => loglet.append(entry)))
      const refused = failureOf(loglet.append(entry))
      await loglet.close()
      await queued
      expect(await refused).toMatchObject({ reason: 'backlog', outcome: 'refused' })
    }))
})

describe('a handle that still talks to a deposed leader', () => {
  it('finds the appends and the seal that the new leader has acked', () =>
    simulate(async ({ kafka, create, open }) => {
      const [writer, stale, staleToo] = [await create(), await open(), await open()]
      kafka.fail(0, 'isolated')
      await appendMany(writer, 5)
      expect(await stale.checkTail()).toEqual({ tail: 5, sealed: false })
      await writer.seal()
      expect(await staleToo.checkTail()).toEqual({ tail: 5, sealed: true })
    }))

  it('reports no tail if it reaches no other replica', () =>
    simulate(async ({ kafka, create, open }) => {
      const [writer, stale] = [await create(), await open()]
      kafka.fail(0, 'isolated')
      await appendMany(writer, 5)
      kafka.fail(1, 'killed')
      kafka.fail(2, 'killed')
      expect((await failureOf(stale.checkTail())).code).toBe('LOGLET_UNAVAILABLE')
    }))

  it('is woken by new entries, and reads them', () =>
    simulate(async ({ kafka, create, open }) => {
      const [writer, waiter, reader] = [await create(), await open(), await open()]
      kafka.fail(0, 'isolated')
      const waiting = waiter.waitTail(position(2))
      await appendMany(writer, 3)
      expect((await waiting).tail).toBe(3)
      await expectEntries(reader, 0, [0, 1, 2])
    }))
})

describe('records that Kafka no longer has', () => {
  it('are trimmed below the trim point of any handle, and lost above it', () =>
    simulate(async ({ kafka, create, open }) => {
      const [writer, reader] = [await create(), await open()]
      for (const n of range(0, 8)) await writer.append(entryOf(n))
      await writer.prefixTrim(position(2))
      expect(kafka.partition('log.a').start).toBe(2)
      kafka.partition('log.a').start = 5
      expect(await readAll(reader, 0, 5)).toEqual([
        { kind: 'gap', gap: 'trimmed', from: 0, to: 2 },
        { kind: 'gap', gap: 'lost', from: 2, to: 5 },
      ])
      expect(
        await reader.readSlices([{ position: position(3), start: 0, length: 1 }]),
      ).toMatchObject([{ gap: 'lost', detail: expect.stringContaining('retention') }])
      expect(await reader.prefixTrim(position(0))).toBe(2)
    }))

  it('are lost if their checksum is wrong', () =>
    simulate(async ({ kafka, create }) => {
      const loglet = await create()
      for (const n of range(0, 3)) await loglet.append(entryOf(n))
      kafka.partition('log.a').batches[1]?.bytes.fill(0xff, 70, 71)
      const items = await readAll(loglet, 0, 3)
      expect(items.map(item => (item.kind === 'gap' ? item.gap : 'entry'))).toEqual([
        'entry',
        'lost',
        'entry',
      ])
    }))

  it('fail the loglet instead of moving its tail back', () =>
    simulate(async ({ kafka, create, open }) => {
      const [writer, reader] = [await create(), await open()]
      for (const n of range(0, 3)) await writer.append(entryOf(n))
      await reader.checkTail()
      kafka.partition('log.a').batches.pop()
      expect((await failureOf(reader.checkTail())).message).toContain('lost acknowledged writes')
      kafka.partition('log.a').batches = []
      expect((await failureOf(writer.append(entryOf(3)))).code).toBe('LOGLET_LOST')
    }))
})

it.each(range(1, 5))('keeps every ack of three writers under faults and a seal (seed %i)', seed =>
  simulate(async ({ kafka, clock, random, create, open }) => {
    const handles = [await create(seed % 2 === 0 ? 1 : 3), await open(), await open()]
    const acked = new Map<number, number>()
    let next = 0
    const write = async (loglet: Loglet): Promise<void> => {
      for (;;)
        try {
          const n = next++
          const at = await loglet.append(entryOf(n))
          expect(acked.has(at)).toBe(false)
          acked.set(at, n)
          expect((await random.pick(handles).checkTail()).tail).toBeGreaterThan(at)
          await clock.sleep(random.int(800))
        } catch (error) {
          if (error instanceof LogletSealedError) return
          // Another writer's stripe was unavailable for long.
          expect(error).toMatchObject({ code: 'LOGLET_STALLED' })
        }
    }
    kafka.onProduce = () => (random.chance(0.1) ? random.pick(produceFaults) : undefined)
    const writing = Promise.all(handles.flatMap(loglet => [write(loglet), write(loglet)]))
    for (const isLast of [false, true]) {
      await clock.sleep(1000)
      kafka.fail(random.int(3), random.pick(nodeFaults), random.int(1000))
      if (isLast) await random.pick(handles).seal()
      await clock.sleep(2500)
      kafka.heal()
    }
    await writing
    const reader = await open()
    const { tail, sealed } = await reader.checkTail()
    const items = await readAll(reader, 0, tail)
    const stored = new Map(
      items.flatMap(item => (item.kind === 'entry' ? [[item.position as number, item.bytes]] : [])),
    )
    expect([sealed, acked.size > 10]).toEqual([true, true])
    for (const [at, n] of acked) expect(stored.get(at)).toEqual(Buffer.from(bytesOf(n)))
    expect(new Set([...stored.values()].map(String)).size).toBe(stored.size)
  }, seed),
)
