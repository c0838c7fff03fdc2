// When the coordinator of a group stops, the other brokers agree on a new one and the members keep consuming.

import { Kafka, logLevel } from 'kafkajs'
import { expect, it } from 'vitest'
import { nodeNames, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { until } from '../../support/until.ts'

const topic = 'orders'
const groupId = 'billing'
const members = 3

it('group members lose no record when their coordinator stops', async () => {
  const nodes = await ThreeNodes.prepare()
  await nodes.startAll()
  const hosts = nodeNames.map(node => new URL(nodes.running.get(node)?.url ?? '').host)
  const kafka = new Kafka({ brokers: hosts, logLevel: logLevel.NOTHING })
  const admin = kafka.admin()
  await admin.createTopics({ topics: [{ topic, numPartitions: 6 }] })
  const seen = new Set<string>()
  const consumers = Array.from({ length: members }, () =>
    kafka.consumer({ groupId, sessionTimeout: 6000, heartbeatInterval: 500, maxWaitTimeInMs: 200 }),
  )
  await Promise.all(
    consumers.map(async consumer => {
      await consumer.subscribe({ topic, fromBeginning: true })
      await consumer.run({ eachMessage: async ({ message }) => void seen.add(String(message.key)) })
    }),
  )
  const producer = kafka.producer()
  await producer.connect()
  let sent = 0
  const send = async (): Promise<void> => {
    const messages = Array.from({ length: 50 }, () => ({ key: String(sent++), value: 'v' }))
    await producer.send({ topic, messages })
  }
  await send()
  await until(() => seen.size === sent)

  const first = nodes.running.get('n1')
  if (first === undefined) throw new Error('n1 does not run')
  const coordinators = new Set(
    await Promise.all(
      hosts.map(async host => {
        const requested = new Kafka({ brokers: [host], logLevel: logLevel.NOTHING }).admin()
        const { groups } = await requested.describeGroups([groupId])
        await requested.disconnect()
        return groups[0]?.members.length
      }),
    ),
  )
  expect([...coordinators]).toEqual([members])
  const description = await nodes.withClient(client => client.admin().describeGroup(groupId))
  const coordinator = nodeNames.find(node => node === description.members[0]?.node)
  if (coordinator === undefined) throw new Error('nobody coordinates the group')
  await nodes.stop(coordinator)
  // The shutdown is graceful, so failover does not wait for a session timeout.
  const after = await nodes.withClient(client => client.admin().describeGroup(groupId))
  expect(after.members.map(({ node }) => node)).not.toContain(coordinator)

  await send()
  await until(() => seen.size === sent)
  await Promise.all([...consumers, producer, admin].map(client => client.disconnect()))
  await nodes.close()
})
