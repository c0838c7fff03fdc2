// The work for a record does not grow with the number of idle partitions.

import { afterEach, describe, expect, it, vi } from 'vitest'
import { SharePartition } from '../../broker/core/state/share/share-partition.ts'
import { Connection } from '../../client/connection/connection.ts'
import { HeldPartition } from '../../client/consumer/held-partition.ts'
import type { Client } from '../../client/index.ts'
import { PartitionFeed } from '../../client/reader/partition-feed.ts'
import { RawClient } from '../support/broker/gateway/raw-client.ts'
import { until } from '../support/until.ts'
import { useMemoryBroker } from './memory-broker.ts'

const { broker, client } = useMemoryBroker()
const partitions = 200
const records = 10
/** A few calls per record, and far fewer than one per partition. */
const callsMax = 20 * records

afterEach(() => void vi.restoreAllMocks())

async function withTopic(): Promise<Client> {
  const sdk = await client()
  await sdk.admin().createTopic('t', { partitions })
  return sdk
}

/** Sends single records to scattered partitions, each once `receive` has returned the one before. */
async function trickle(sdk: Client, receive: () => Promise<unknown>): Promise<void> {
  const producer = sdk.producer()
  for (let i = 0; i < records; i++) {
    const [received, sent] = await Promise.all([
      receive(),
      producer.send('t', { key: `k${i}`, value: 'x' }),
    ])
    expect(received).toMatchObject({ partition: sent.partition })
  }
}

describe('idle partitions are not visited', () => {
  it('by a reader', async () => {
    const sdk = await withTopic()
    const reader = sdk.read('t')
    await reader.opened()
    const iterator = reader[Symbol.asyncIterator]()
    const head = vi.spyOn(PartitionFeed.prototype, 'head', 'get')
    await trickle(sdk, async () => (await iterator.next()).value)
    expect(head.mock.calls.length).toBeLessThan(callsMax)
  })

  it('by a consumer that commits each record', async () => {
    const sdk = await withTopic()
    const consumer = sdk.consumer({ groupId: 'g', topics: 't', autoOffsetReset: 'earliest' })
    await consumer.join()
    const committed = async () => (await sdk.admin().fetchOffsets('g')).offsets
    const iterator = consumer[Symbol.asyncIterator]()
    // Starting visits each partition. The trickle's first record has this key too.
    await Promise.all([iterator.next(), sdk.producer().send('t', { key: 'k0', value: 'x' })])
    await consumer.commit()
    await consumer.commit()
    const buffered = vi.spyOn(HeldPartition.prototype, 'hasBuffered', 'get')
    const uncommitted = vi.spyOn(HeldPartition.prototype, 'uncommitted', 'get')
    await trickle(sdk, async () => {
      const { value } = await iterator.next()
      await consumer.commit()
      return value
    })
    expect(buffered.mock.calls.length + uncommitted.mock.calls.length).toBeLessThan(callsMax)
    // The last record is still in flight.
    expect((await committed()).filter(({ offset }) => offset > 0)).toHaveLength(records - 1)
    await iterator.return()
  })

  it('by the polls of a queue, until its offsets are reset', async () => {
    const sdk = await withTopic()
    const raw = await RawClient.connect(broker().url)
    const member = { group: 'q', memberId: 'm' }
    await raw.call('openShareGroup', { group: 'q', topics: ['t'], autoOffsetReset: 'earliest' })
    await raw.call('shareFetch', { ...member, maxWaitMs: 0 })
    const available = vi.spyOn(SharePartition.prototype, 'available')
    const onAppend = vi.spyOn(broker().broker, 'onAppend')
    await trickle(sdk, async () => {
      const response = await raw.call('shareFetch', { ...member, maxWaitMs: 30_000 })
      const [{ partition }] = response['records'] as [{ partition: number }]
      const accepted = { topic: 't', partition, offset: 0, count: 1, type: 'accept' }
      await raw.call('shareAcknowledge', { ...member, records: [accepted] })
      return { partition }
    })
    expect(available.mock.calls.length + onAppend.mock.calls.length).toBeLessThan(callsMax)
    await raw.call('resetOffsets', { group: 'q', to: 'beginning', topics: ['t'] })
    const again = await raw.call('shareFetch', { ...member, maxWaitMs: 0 })
    expect(again['records']).toHaveLength(records)
    raw.ws.terminate()
  })
})

it('the stall check finds a stalled partition with one request for the whole topic', async () => {
  const sdk = await withTopic()
  const options = { groupId: 'g', topics: 't', stalledAfterMs: 20 }
  const consumer = sdk.consumer({ ...options, autoOffsetReset: 'earliest' })
  await consumer.join()
  await until(() => consumer.position('t', partitions - 1) === 0)
  vi.spyOn(PartitionFeed.prototype, 'head', 'get').mockReturnValue(undefined)
  const { partition } = await sdk.producer().send('t', { value: 'x' })
  const call = vi.spyOn(Connection.prototype, 'call')
  const stalled = await new Promise(resolve => consumer.on('stalled', resolve))
  expect(stalled).toEqual({ topic: 't', partition, position: 0, end: 1 })
  const checks = call.mock.calls.filter(([op]) => op === 'listOffsets')
  expect(checks.map(([, fields]) => fields)).toEqual(checks.map(() => ({ topic: 't', at: 'end' })))
})
