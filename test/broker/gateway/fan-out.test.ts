// Subscribers of one partition share a message, but each has its own credit and send buffer.

import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { WsStreamSocket } from '../../../wire/transport/server.ts'
import {
  type Frame,
  RawClient,
  rawBatch,
  valuesOf,
} from '../../support/broker/gateway/raw-client.ts'
import { stopSliceClock } from '../../support/time-slice.ts'

const outputBytesHigh = 64 << 10
const target = { topic: 't', partition: 0 }

let broker: RunningBroker
let writer: RawClient

beforeEach(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0, outputBytesHigh })
  writer = await RawClient.connect(broker.url)
  await writer.call('createTopic', { topic: 't' })
})

afterEach(async () => {
  vi.restoreAllMocks()
  await broker.close()
})

const produce = (value: string): Promise<Frame> =>
  writer.call('produce', { ...target, batch: rawBatch([{ value }]) })

async function subscriber(op = 'subscribe', credit = 64 << 20): Promise<RawClient> {
  const client = await RawClient.connect(broker.url)
  const partitions = [{ slot: 7, ...target, from: 0 }]
  await client.call(op, { ...target, from: 0, credit, partitions })
  if (op === 'subscribeMany') await client.untilPushed(all => all.length > 0)
  client.pushes.length = 0
  return client
}

const valuesIn = (pushes: readonly Frame[]): string[] =>
  pushes
    .flatMap(push => (push['deliveries'] ?? [push]) as Frame[])
    .flatMap(({ items }) => (items as Frame[]).flatMap(item => valuesOf(item['batch'])))

it.each(['subscribe', 'subscribeMany'])('does not build a message for each %s', async op => {
  const clients = await Promise.all(Array.from({ length: 20 }, () => subscriber(op)))
  const withoutCredit = await subscriber(op, 0)
  const withOtherId = await subscriber(op, 0)
  await withOtherId.call('subscribe', { ...target, from: 0, credit: 1000 })
  // Each time slice reads again.
  stopSliceClock()
  const sent = vi.spyOn(WsStreamSocket.prototype, 'sendShared')
  await produce('a')
  for (const client of [...clients, withOtherId])
    expect(valuesIn(await client.untilPushed(all => all.length > 0))).toEqual(['a'])
  expect(withOtherId.pushes).toMatchObject([{ op: 'deliver', sub: 2 }])
  expect(sent).toHaveBeenCalledTimes(21)
  // The first subscriber's message, the one that the others share, and the one with the other id.
  expect(new Set(sent.mock.calls.map(([message]) => message)).size).toBe(3)
  await withoutCredit.call('ping')
  expect(withoutCredit.pushes).toEqual([])
})

it.each(['subscribe', 'subscribeMany'])(
  'bounds the send buffer of a %s that stops reading, and serves the others',
  async op => {
    const [slow, fast] = [await subscriber(op), await subscriber(op)]
    slow.ws.pause()
    // Far more than the kernel's socket buffers hold.
    const values = Array.from({ length: 300 }, (_, i) => `${i}`.padEnd(100_000))
    for (const value of values) {
      await produce(value)
      await fast.untilPushed(all => all.length > 0)
      expect(valuesIn(fast.pushes.splice(0))).toEqual([value])
    }
    const { connections } = await writer.call('listConnections')
    const buffered = Math.max(
      ...(connections as Frame[]).map(each => Number(each['bufferedBytes'])),
    )
    expect(buffered).toBeGreaterThan(outputBytesHigh)
    expect(buffered).toBeLessThan(outputBytesHigh + (2 << 20))
    slow.ws.resume()
    const isComplete = (push?: Frame): boolean =>
      ((push?.['deliveries'] as Frame[] | undefined)?.at(-1) ?? push)?.['next'] === values.length
    await slow.untilPushed(all => isComplete(all.at(-1)))
    expect(valuesIn(slow.pushes).map(Number)).toEqual(values.map(Number))
  },
)
