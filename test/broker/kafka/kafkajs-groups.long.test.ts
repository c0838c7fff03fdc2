// Consumer groups with kafkajs: members share the partitions, commit, and resume from each other's offsets.

import { Kafka, logLevel } from 'kafkajs'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/start/start-broker.ts'
import { connect } from '../../../client/index.ts'
import { until } from '../../support/until.ts'

const topic = 'orders'
const groupId = 'billing'
let broker: RunningBroker
let kafka: Kafka
let open: { disconnect(): Promise<void> }[]

beforeEach(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0, groupInitialRebalanceDelayMs: 50 })
  kafka = new Kafka({ brokers: [new URL(broker.url).host], logLevel: logLevel.NOTHING })
  open = []
  const admin = kafka.admin()
  open.push(admin)
  await admin.createTopics({ topics: [{ topic, numPartitions: 4 }] })
})

afterEach(async () => {
  await Promise.all(open.map(client => client.disconnect()))
  await broker.close()
})

async function send(...values: string[]): Promise<void> {
  const producer = kafka.producer()
  await producer.connect()
  await producer.send({ topic, messages: values.map(value => ({ key: value, value })) })
  await producer.disconnect()
}

async function member(seen: string[]): Promise<{ disconnect(): Promise<void> }> {
  const consumer = kafka.consumer({ groupId, heartbeatInterval: 200, maxWaitTimeInMs: 100 })
  open.push(consumer)
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({
    eachMessage: async ({ message }) => void seen.push(String(message.value)),
  })
  return consumer
}

const numbers = (from: number, to: number): string[] =>
  Array.from({ length: to - from }, (_, i) => String(from + i))

it('two members read every record once, and their successors resume after them', async () => {
  const [a, b]: [string[], string[]] = [[], []]
  await send(...numbers(0, 100))
  const first = await Promise.all([member(a), member(b)])
  await until(() => a.length + b.length >= 100)
  expect([...a, ...b].map(Number).sort((x, y) => x - y)).toEqual(numbers(0, 100).map(Number))
  expect(a.length).toBeGreaterThan(0)
  expect(b.length).toBeGreaterThan(0)

  const client = await connect(broker.url)
  const admin = client.admin()
  const group = await admin.describeGroup(groupId)
  expect(group).toMatchObject({ group: groupId, state: 'stable' })
  expect(group.members).toHaveLength(2)
  await expect(admin.resetOffsets(groupId, { to: 'beginning' })).rejects.toMatchObject({
    code: 'GROUP_NOT_EMPTY',
  })

  await Promise.all(first.map(consumer => consumer.disconnect()))
  await send(...numbers(100, 120))
  const later: string[] = []
  await member(later)
  await until(() => later.length >= 20)
  expect(later.map(Number).sort((x, y) => x - y)).toEqual(numbers(100, 120).map(Number))
  await client.close()
})

it('a connection reports its membership, and the group its last assignor', async () => {
  const seen: string[] = []
  await send('0')
  const consumer = await member(seen)
  await until(() => seen.length === 1)
  const client = await connect(broker.url)
  const admin = client.admin()
  const memberships = async (): Promise<number> => {
    const { connections } = await admin.listConnections()
    return connections.reduce((sum, each) => sum + each.memberships, 0)
  }
  expect(await memberships()).toBe(1)
  const { assignor } = await admin.describeGroup(groupId)
  await consumer.disconnect()
  await until(async () => (await admin.describeGroup(groupId)).state === 'empty')
  expect(await memberships()).toBe(0)
  expect(assignor).toBe('RoundRobinAssigner')
  expect(await admin.describeGroup(groupId)).toMatchObject({ assignor })
  await admin.resetOffsets('bare', { to: 'beginning', topics: [topic] })
  expect(await admin.describeGroup('bare')).toMatchObject({ assignor: '' })
  await client.close()
})

it('admin clients can describe, reset and delete groups of both kinds', async () => {
  await send(...numbers(0, 10))
  const admin = kafka.admin()
  open.push(admin)
  await admin.setOffsets({ groupId, topic, partitions: [{ partition: 2, offset: '1' }] })
  const [fetched] = await admin.fetchOffsets({ groupId, topics: [topic] })
  expect(fetched?.partitions.map(({ offset }) => offset).sort()).toEqual(['-1', '-1', '-1', '1'])

  const client = await connect(broker.url)
  const own = client.consumer({
    groupId: 'own',
    topics: [topic],
    autoOffsetReset: 'earliest',
  })
  await own[Symbol.asyncIterator]().next()
  const billing = await member([])
  const shown = async (): Promise<unknown> =>
    (await admin.describeGroups([groupId, 'own'])).groups.map(group => [
      group.groupId,
      group.state,
      group.members.length,
    ])
  await until(async () => JSON.stringify(await shown()).includes('["billing","Stable",1]'))
  expect(await shown()).toEqual([
    [groupId, 'Stable', 1],
    ['own', 'Stable', 1],
  ])
  const { groups } = await admin.listGroups()
  expect(groups).toEqual(
    expect.arrayContaining([
      { groupId, protocolType: 'consumer' },
      { groupId: 'own', protocolType: 'consumer' },
    ]),
  )
  await expect(admin.deleteGroups([groupId])).rejects.toMatchObject({
    groups: [{ groupId, errorCode: 68 }],
  })
  await billing.disconnect()
  await admin.deleteGroups([groupId])
  await expect(client.admin().describeGroup(groupId)).rejects.toMatchObject({
    code: 'UNKNOWN_GROUP',
  })
  await own.close()
  await client.close()
})

it('a group keeps its offsets when its protocol changes, and can have members of both', async () => {
  await send(...numbers(0, 20))
  const client = await connect(broker.url)
  const read = async (count: number): Promise<number[]> => {
    const consumer = client.consumer({ groupId, topics: [topic], autoOffsetReset: 'earliest' })
    const values: number[] = []
    for await (const { value } of consumer) {
      values.push(Number(Buffer.from(value ?? [])))
      if (values.length === count) break
    }
    await consumer.close()
    return values
  }
  const first: string[] = []
  const kafkas = await member(first)
  await until(() => first.length >= 20)
  await kafkas.disconnect()

  await send(...numbers(20, 30))
  expect((await read(10)).sort((a, b) => a - b)).toEqual(numbers(20, 30).map(Number))

  const holder = client.consumer({ groupId, topics: [topic] })
  const running = holder.run(() => {})
  await until(async () => (await client.admin().describeGroup(groupId)).members.length === 1)
  await member([])
  await until(async () => {
    const { members, state } = await client.admin().describeGroup(groupId)
    return state === 'stable' && members.filter(({ partitions }) => partitions > 0).length === 2
  })
  await holder.close()
  await running
  await client.close()
})
