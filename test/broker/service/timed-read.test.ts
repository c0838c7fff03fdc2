// A fetch on slow storage responds with what it has read by its deadline.

import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { type Frame, RawClient, rawBatch } from '../../support/broker/gateway/raw-client.ts'

const total = 200
const readSlices = Reflect.get(VirtualLog.prototype, 'readSlices')
let broker: RunningBroker
let client: RawClient

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0, tailCacheBytes: 0 })
  client = await RawClient.connect(broker.url)
  await client.call('createTopic', { topic: 't', partitions: 1 })
  const produce = { topic: 't', partition: 0, batch: rawBatch([{ value: 'x' }]) }
  await Promise.all(Array.from({ length: total }, () => client.call('produce', produce)))
})

afterEach(() => void vi.restoreAllMocks())

afterAll(async () => {
  client.ws.terminate()
  await broker.close()
})

/** Reads of more than 16 batches never complete. */
function slowDown(): void {
  vi.spyOn(VirtualLog.prototype, 'readSlices').mockImplementation(function (
    this: VirtualLog,
    slices,
  ) {
    return slices.length > 16 ? new Promise(() => {}) : readSlices.call(this, slices)
  })
}

const fetchFrom = (from: number, fields: Frame): Promise<Frame> =>
  client.call('fetch', { topic: 't', partition: 0, from, ...fields })

it('returns everything that fits if storage is fast enough', async () => {
  const { items, next } = await fetchFrom(0, { maxWaitMs: 30_000, stored: true })
  expect((items as Frame[]).map(item => item['offset'])).toEqual([...Array(total).keys()])
  expect(next).toBe(total)
  const limited = await fetchFrom(0, { maxWaitMs: 30_000, maxBytes: 2000, stored: true })
  const sizes = (limited['items'] as Frame[]).map(item => (item['batch'] as Uint8Array).length)
  expect(sizes).toHaveLength(Math.floor(2000 / (sizes[0] as number)))
})

it('responds with the first batches if the others take too long, however short the wait', async () => {
  slowDown()
  expect(await fetchFrom(0, { maxWaitMs: 1 })).toMatchObject({ next: 16, end: total })
  expect(await fetchFrom(16, { maxWaitMs: 50 })).toMatchObject({ next: 32, end: total })
})

it('does the same for an HTTP page', async () => {
  slowDown()
  const response = await fetch(`http://127.0.0.1:${broker.port}/topics/t/records?wait=20`)
  expect(await response.json()).toMatchObject({ next: 16, end: total })
})
