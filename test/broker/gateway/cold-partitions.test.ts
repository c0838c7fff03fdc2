// When one client reads many partitions from disk, reads that complete together must not overflow its send buffer.

import { afterAll, beforeAll, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { type Frame, RawClient, rawBatch } from '../../support/broker/gateway/raw-client.ts'
import { suiteDirectory } from '../../support/test-directory.ts'

const mib = 1 << 20
const partitions = 24
const batchesEach = 10

const directory = suiteDirectory()
let broker: RunningBroker

beforeAll(async () => {
  broker = await startBroker({
    loglet: 'file',
    data: directory,
    port: 0,
    tailCacheBytes: 1,
    fetchBytesMax: mib,
    outputBytesMax: 3 * mib,
  })
})

afterAll(() => broker.close())

it('a client that reads many partitions from disk gets all records over one connection', async () => {
  const client = await RawClient.connect(broker.url)
  await client.call('createTopic', { topic: 'cold', partitions })
  const batch = rawBatch([{ value: 'x'.repeat(100 * 1024) }])
  for (let i = 0; i < partitions * batchesEach; i++)
    await client.call('produce', { topic: 'cold', partition: i % partitions, batch })

  const reader = await RawClient.connect(broker.url)
  const subs = await Promise.all(
    Array.from({ length: partitions }, (_, partition) =>
      reader.call('subscribe', { topic: 'cold', partition, from: 0, credit: 2 * mib }),
    ),
  )
  const readOf = (sub: unknown): number =>
    Math.max(0, ...reader.pushes.filter(p => p['sub'] === sub).map(p => Number(p['next'])))
  const all = (): boolean => subs.every(({ sub }: Frame) => readOf(sub) === batchesEach)
  let code = 0
  void reader.closed.then(end => {
    code = end.code
  })
  await expect.poll(() => all() || code > 0, { timeout: 20_000 }).toBe(true)
  expect(code).toBe(0)
}, 60_000)
