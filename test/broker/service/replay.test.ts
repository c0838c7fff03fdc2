// Replays of small batches that are interleaved in the log: how the log is read, and what the read-ahead holds.

import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { MemoryBudget } from '../../../broker/core/load/memory-budget.ts'
import { ReadAheadBudget } from '../../../broker/core/load/read-ahead-budget.ts'
import type { PartitionState } from '../../../broker/core/state/topics/topics.ts'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { Replay } from '../../../broker/service/read/replay/replay.ts'
import { connect } from '../../../client/index.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { RawClient, rawBatch } from '../../support/broker/gateway/raw-client.ts'
import { expireSlices, trackPerIteration } from '../../support/time-slice.ts'
import { until } from '../../support/until.ts'

const partitions = 50
/** Each log entry has one batch of each partition. */
const entries = 60
const batch = rawBatch([{ value: 'x'.repeat(200) }])
const offsets = Array.from({ length: entries }, (_, i) => i)
const readSlices = vi.spyOn(VirtualLog.prototype, 'readSlices')

let running: RunningBroker
let client: RawClient

async function fill(topic: string, count: number, depth = entries): Promise<void> {
  await client.call('createTopic', { topic, partitions: count })
  const batches = Array.from({ length: count }, (_, partition) => ({ topic, partition, batch }))
  for (let i = 0; i < depth; i++) await client.call('publish', { batches })
}

beforeAll(async () => {
  running = await startBroker({ loglet: 'memory', port: 0, tailCacheBytes: 0 })
  client = await RawClient.connect(running.url)
  await fill('t', partitions)
})

beforeEach(() => void readSlices.mockClear())

afterAll(async () => {
  client.ws.terminate()
  await running.close()
})

/** The bytes read from the log, in batches, and how many times a read visited a log entry. */
function logReads(): { readonly batches: number; readonly visits: number } {
  const calls = readSlices.mock.calls.map(([slices]) => slices)
  const visits = calls.reduce((sum, slices) => sum + new Set(slices.map(s => s.lsn)).size, 0)
  const bytes = calls.flat().reduce((sum, { length }) => sum + length, 0)
  return { batches: bytes / batch.length, visits }
}

/** Slices of several batches include the framing between them. */
function expectReadOnce(): void {
  expect(logReads().batches).toBeGreaterThanOrEqual(partitions * entries)
  expect(logReads().batches).toBeLessThan(1.1 * partitions * entries)
}

/** A replay whose checks run only on `check()`. Each reader takes two batches at a time. */
function setUp(topic: string, budgetBytes = 1 << 30) {
  const { broker } = running
  const due: (() => void)[] = []
  const timers = {
    after: (_ms: number, fn: () => void) => {
      due.push(fn)
      return () => {}
    },
  }
  const memory = new MemoryBudget(budgetBytes, nodeClock)
  const readAhead = new ReadAheadBudget(memory, { after: () => () => {} })
  const states = broker.topicByName(topic)?.partitions as readonly PartitionState[]
  const onInternalError = (error: unknown): never => expect.fail(String(error))
  const replay = new Replay({ broker, readAhead, timers, onInternalError }, () => states.length)
  let peakBytes = 0
  const readers = states.map(state => {
    const reader = replay.open(state, 0)
    const seen: number[] = []
    let next = 0
    const readTo = async (end: number): Promise<readonly number[]> => {
      while (next < end) {
        const scanning = reader.prepare(entries, 2 * batch.length)
        if (scanning === undefined) {
          const result = await reader.read(next, 2 * batch.length)
          seen.push(...result.items.map(({ offset }) => offset))
          next = result.next
          reader.advance(next)
        } else await scanning
        peakBytes = Math.max(peakBytes, memory.heldOf('ahead'))
      }
      return seen
    }
    return { readTo, end: () => reader.end() }
  })
  const check = (): void => {
    for (const fn of due.splice(0)) fn()
  }
  return { readers, check, memory, readAhead, peakBytes: () => peakBytes }
}

describe('a replay', () => {
  it('reads each batch once and each log entry about once, within its memory budget', async () => {
    const { readers, memory, readAhead, peakBytes } = setUp('t', 8 << 20)
    const all = await Promise.all(readers.map(({ readTo }) => readTo(entries)))
    expect(all).toEqual(readers.map(() => offsets))
    expectReadOnce()
    expect(logReads().visits).toBeLessThan(1.5 * entries)
    expect(peakBytes()).toBeLessThanOrEqual(readAhead.bytesMax)
    await until(() => memory.heldOf('ahead') === 0)
  })

  it('delivers a scan of many partitions over several event loop iterations', async () => {
    await fill('wide', 1000, 2)
    const { readers } = setUp('wide')
    let done = 0
    expireSlices()
    const largestStep = trackPerIteration(() => done)
    const all = await Promise.all(readers.map(({ readTo }) => readTo(2).finally(() => done++)))
    for (const { end } of readers) end()
    expect(all).toEqual(readers.map(() => [0, 1]))
    expect(largestStep()).toBeLessThan(readers.length / 2)
  })

  it('is not blocked by readers that stop, and frees their memory', async () => {
    const { readers, check, memory } = setUp('t')
    await Promise.all(readers.map(({ readTo }) => readTo(2)))
    expect(memory.heldOf('ahead')).toBeGreaterThan(partitions * batch.length)
    const alone = readers[0]?.readTo(entries)
    check()
    check()
    expect(await alone).toEqual(offsets)
    readers[0]?.end()
    expect(logReads().batches).toBeLessThan((partitions * entries) / 4)
    for (let i = 0; i < 20; i++) check()
    await until(() => memory.heldOf('ahead') === 0)
  })

  it('reads directly if there is no memory for read-ahead', async () => {
    const { readers, peakBytes } = setUp('t', 1024)
    expect(await readers[7]?.readTo(entries)).toEqual(offsets)
    expect(peakBytes()).toBe(0)
  })

  it('reads again what a failed scan did not deliver', async () => {
    const { readers } = setUp('t')
    readSlices.mockRejectedValueOnce(new Error('transient I/O error'))
    const all = await Promise.all(readers.map(({ readTo }) => readTo(entries)))
    expect(all).toEqual(readers.map(() => offsets))
  })

  it('does not deliver buffered records that were deleted', async () => {
    await fill('trimmed', 2)
    const { readers } = setUp('trimmed')
    await Promise.all(readers.map(({ readTo }) => readTo(2)))
    await client.call('deleteRecords', { topic: 'trimmed', partition: 0, before: 5 })
    await expect(readers[0]?.readTo(4)).rejects.toMatchObject({ code: 'OFFSET_TRIMMED' })
    for (const { end } of readers) end()
  })
})

describe('the log is read in order', () => {
  // Reading the partitions one by one would visit each entry 50 times.
  const visitsMax = 10 * entries

  it('for a reader of all partitions', async () => {
    await using sdk = await connect(running.url)
    const seen = Array.from({ length: partitions }, (): number[] => [])
    const options = { from: 'beginning', until: 'end', maxBytes: 1 } as const
    for await (const { partition, offset } of sdk.read('t', options)) seen[partition]?.push(offset)
    expect(seen).toEqual(seen.map(() => offsets))
    expect(logReads().visits).toBeLessThan(visitsMax)
  })

  it('for an event stream', async () => {
    const url = `http://127.0.0.1:${running.port}/topics/t/records?from=beginning`
    const response = await fetch(url, { headers: { accept: 'text/event-stream' } })
    const last = `id: ${Array.from({ length: partitions }, (_, p) => `${p}:${entries}`).join()}\ndata`
    let text = ''
    for await (const chunk of response.body as AsyncIterable<Uint8Array>) {
      text += Buffer.from(chunk).toString()
      if (text.endsWith('\n\n') && text.includes(last)) break
    }
    expect(text.match(/\ndata: /g)).toHaveLength(partitions * entries)
    expectReadOnce()
    expect(logReads().visits).toBeLessThan(visitsMax)
  })

  it('for a queue, which reads all records of a response together', async () => {
    await client.call('openShareGroup', { group: 'q', topics: ['t'], autoOffsetReset: 'earliest' })
    await client.call('shareFetch', { group: 'q', memberId: 'm', maxRecords: 5 * entries })
    expect(logReads().batches).toBe(5 * entries)
    expect(readSlices.mock.calls.length).toBeLessThanOrEqual(5)
  })
})
