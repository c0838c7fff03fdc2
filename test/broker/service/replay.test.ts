// A replay of small batches that are interleaved in the log reads the log in order, whichever protocol it uses.

import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { connect } from '../../../client/index.ts'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { RawClient, rawBatch } from '../../support/broker/gateway/raw-client.ts'
import { RawSubscriber } from '../../support/broker/gateway/raw-subscriber.ts'
import { entriesOf } from '../../support/broker/gateway/read-items.ts'

const partitions = 50
/** Each log entry has one batch of each partition. */
const entries = 60
const batch = rawBatch([{ value: 'x'.repeat(200) }])
const indexes = Array.from({ length: partitions }, (_, i) => i)
const offsets = Array.from({ length: entries }, (_, i) => i)
const readSlices = vi.spyOn(VirtualLog.prototype, 'readSlices')

let running: RunningBroker
let client: RawClient

beforeAll(async () => {
  running = await startBroker({ loglet: 'memory', port: 0, tailCacheBytes: 0 })
  client = await RawClient.connect(running.url)
  await client.call('createTopic', { topic: 't', partitions })
  const batches = indexes.map(partition => ({ topic: 't', partition, batch }))
  for (let i = 0; i < entries; i++) await client.call('publish', { batches })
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

  it.each([1 << 20, 8 * batch.length])(
    'for single subscriptions on one connection, with %i bytes of credit each',
    async credit => {
      const subscriber = await RawSubscriber.connect(running.url)
      const subscriptions = await Promise.all(
        subscriber.client.inOneWrite(() =>
          indexes.map(partition =>
            subscriber.subscribe(
              'subscribe',
              { topic: 't', partition, from: 0, credit },
              () => credit,
            ),
          ),
        ),
      )
      for (const subscription of subscriptions) {
        const received = await entriesOf(await subscriber.readTo(subscription, 0, entries))
        expect(received.map(([offset]) => offset)).toEqual(offsets)
      }
      expectReadOnce()
      expect(logReads().visits).toBeLessThan(visitsMax)
    },
  )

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
