// Replays of small batches that are interleaved in the log: how the log is read, and what the read-ahead holds.

import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { MemoryBudget } from '../../../broker/core/load/memory-budget.ts'
import { ReadAheadBudget } from '../../../broker/core/load/read-ahead-budget.ts'
import type { PartitionState } from '../../../broker/core/state/topics/topics.ts'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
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
