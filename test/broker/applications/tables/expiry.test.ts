import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { tableBatch } from '../../../../broker/applications/tables/build-batch.ts'
import { deleteOverdue } from '../../../../broker/applications/tables/expiry.ts'
import { tableState } from '../../../../broker/applications/tables/state/table-machine.ts'
// A broker imports it on the first request, and under load vitest needs longer for that than KafkaJS waits.
import '../../../../broker/kafka/adapter.ts'
import { keysOf, range, valuesIn } from '../../../support/client/table/setup.ts'
import { until } from '../../../support/until.ts'
import { putExpired } from './put-expired.ts'
import {
  openClient,
  partitionOf,
  startSecuredWorld,
  startWorld,
  type World,
  watchAsText,
} from './watch-helpers.ts'

/** Makes the clock suspect, so that only requests delete the rows whose TTL has passed. @returns what ends that */
function suspectClock({ broker }: World): () => void {
  const doubt = vi.spyOn(broker.broker, 'doubtMs', 'get').mockReturnValue(1)
  return () => doubt.mockRestore()
}

describe('without any request, a tombstone', () => {
  it('reaches watchers and Kafka consumers when the time in a Kafka header has passed', async () => {
    const { broker, table } = await startWorld()
    await table.put('gone', 'permanent')
    const next = watchAsText(table)
    await next()
    const kafka = new Kafka({ brokers: [`127.0.0.1:${broker.port}`], logLevel: logLevel.NOTHING })
    const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
    const consumer = kafka.consumer({ groupId: 'g', maxWaitTimeInMs: 50 })
    onTestFinished(() => producer.disconnect().then(() => consumer.disconnect()))
    await producer.connect()
    const expires = (inMs: number) => ({ 'logloom.expires': `${Date.now() + inMs}` })
    const messages = [
      { key: 'gone', value: '1', headers: expires(100) },
      { key: 'stays', value: '2', headers: expires(3_600_000) },
    ]
    await producer.send({ topic: 't', messages })
    const state = await until(async () => {
      const latest = await next()
      return latest?.changes.includes('-gone') === true && latest
    })
    expect(state.rows).toEqual(['stays=2'])
    const seen: string[] = []
    await consumer.subscribe({ topic: 't', fromBeginning: true })
    await consumer.run({
      eachMessage: async ({ message: m }) => void seen.push(`${String(m.key)}=${String(m.value)}`),
    })
    await expect.poll(() => seen).toEqual(['gone=permanent', 'gone=1', 'stays=2', 'gone=null'])
  })

  it('deletes the rows of an ended lease even while the clock is suspect, and others only later', async () => {
    const world = await startWorld()
    const { client, table } = world
    const trustClock = suspectClock(world)
    await putExpired(client, ['ttl'])
    const lease = await client.lease({ ttlMs: 3_600_000 })
    await table.put('leased', '1', { lease })
    await table.put('taken over', '2', { lease })
    await table.put('taken over', '3')
    await lease.end()
    await until(() => partitionOf(world).next > 4)
    expect(await valuesIn(client, 't')).toEqual(['expired', '1', '2', '3', null])
    trustClock()
    await until(() => partitionOf(world).next === 6)
    expect(await keysOf(table.list())).toEqual(['taken over'])
  })
})

describe('a request', () => {
  it('deletes the expired rows that it meets, once for all concurrent callers', async () => {
    const world = await startWorld()
    const { client, table, broker } = world
    suspectClock(world)
    await putExpired(client, ['a', 'b', ...range(1200).map(i => `c${i}`), 'e'])
    await table.put('d', '')
    const clients = await Promise.all(range(5).map(() => openClient(broker.url)))
    const propose = vi.spyOn(broker.broker, 'propose')
    const found = await Promise.all(clients.map(each => each.table('t').get('a')))
    const deletions = propose.mock.calls.filter(([{ type }]) => type === 'publish')
    expect([new Set(found), deletions.length]).toEqual([new Set([undefined]), 1])
    expect(await table.put('b', '', { ifRevision: null })).toEqual({ revision: 1206 })
    expect(await keysOf(table.list({ from: 'c', to: 'e', limit: 1 }))).toEqual(['d'])
    expect(await keysOf(table.list({ reverse: true, limit: 1 }))).toEqual(['d'])
    expect(partitionOf(world).next).toBe(1204 + 1203 + 1)
  })

  it('deletes them without the permission to write', async () => {
    const world = await startSecuredWorld()
    suspectClock(world)
    await putExpired(world.client, ['a'])
    const { token } = await world.client.admin().mintToken({
      grants: [{ resource: 'row', pattern: 'literal', name: 't/a', operations: ['read'] }],
    })
    const page = await openClient(world.broker.url, { token })
    expect(await page.table('t').get('a')).toBeUndefined()
    expect(await valuesIn(world.client, 't')).toEqual(['expired', null])
  })

  it('cannot compare and set an expired row', async () => {
    const world = await startWorld()
    suspectClock(world)
    await putExpired(world.client, ['a'])
    const put = world.table.put('a', '', { ifRevision: 0 })
    await expect(put).rejects.toMatchObject({ code: 'CONFLICT' })
  })
})

it('rows that are overwritten before each attempt survive, and do not keep the others alive', async () => {
  const world = await startWorld()
  const { broker } = world.broker
  suspectClock(world)
  await putExpired(
    world.client,
    range(200).map(i => `${i}`),
  )
  const topicId = broker.topicByName('t')?.id as number
  const rows = broker.machineOf(tableState).overdue(topicId, broker.now, 200)
  const propose = broker.propose.bind(broker)
  const overwritten: string[] = []
  let attempts = 0
  // Until the attempts are small, a writer gets ahead of each with one of the rows.
  vi.spyOn(broker, 'propose').mockImplementation(command => {
    attempts++
    const size = command.type === 'publish' ? (command.conditions?.rows ?? 0) : 0
    const key = rows[overwritten.length]?.key as Uint8Array
    if (size > 20) {
      overwritten.push(Buffer.from(key).toString())
      const batches = [tableBatch(topicId, [{ key, value: key }], broker.now)]
      void propose({ type: 'publish', batches, expect: [] })
    }
    return propose(command)
  })
  await deleteOverdue(broker, topicId, rows)
  expect(attempts).toBeLessThan(20)
  expect(broker.machineOf(tableState).stats(topicId).rows).toBe(overwritten.length)
  expect(await keysOf(world.table.list())).toEqual(overwritten.toSorted())
})
