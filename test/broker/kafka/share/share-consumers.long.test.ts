// Share consumers in a cluster, with authentication, and on a read-only broker.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import type { RunningBroker } from '../../../../broker/index.ts'
import { kafkaError } from '../../../../broker/kafka/errors.ts'
import { connect } from '../../../../client/index.ts'
import { saslAuthenticate, saslHandshake } from '../../../../wire/kafka/messages/security.ts'
import { shareGroupHeartbeat } from '../../../../wire/kafka/messages/share.ts'
import { storageBrokers } from '../../../support/broker/cluster/storage-brokers.ts'
import { ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import {
  accept,
  acks,
  acquiredIn,
  partitionsOf,
  RawShareConsumer,
} from '../../../support/broker/kafka/share/raw-share-consumer.ts'
import { sideOf } from '../../../support/broker/kafka/side-of.ts'
import type { Side } from '../../../support/kafka/side.ts'
import { makeTopic, write } from '../../../support/kafka/steps.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { startKafkaBroker } from '../start-kafka-broker.ts'

const group = 'workers'
const long = { maxWaitMs: 30_000 }

function connectTo(broker: RunningBroker): Side {
  const side = sideOf({ broker })
  onTestFinished(() => side.close())
  return side
}

it('serves one member through several brokers, after an upgrade and through a failover', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  const options = { loglet: 'native' }
  // A member of the cluster that has not started holds the level back.
  await Promise.all([nodes.start('n1', options), nodes.start('n2', options)])
  const coordinatorFirst = async () => {
    const running = [...nodes.running]
    await Promise.all(running.map(([, { broker }]) => broker.fresh()))
    const rank = ([, { broker }]: (typeof running)[0]) => Number(broker.coordinator(group)?.isSelf)
    const [first, second] = running.sort((a, b) => rank(b) - rank(a))
    if (first === undefined || second === undefined) throw new Error('too few nodes')
    return { name: first[0], coordinator: first[1], other: second[1] }
  }
  const early = connectTo((await coordinatorFirst()).coordinator)
  const topic = await makeTopic(early, 'jobs', 2)
  const beat = {
    groupId: group,
    memberId: 'm',
    memberEpoch: 0,
    rackId: null,
    subscribedTopicNames: [topic.name],
  }
  const send = async (side: Side) => (await side.raw()).send(shareGroupHeartbeat, 1, beat)
  expect(await send(early)).toMatchObject({ answer: { errorMessage: expect.stringMatching(/n3/) } })

  await nodes.start('n3', options)
  const { coordinator, name, other } = await coordinatorFirst()
  // The first segment has replicas on two nodes only.
  await coordinator.broker.switchLog('native')
  const answer = { errorCode: kafkaError.notCoordinator }
  expect(await send(connectTo(other))).toMatchObject({ answer })

  const first = new RawShareConsumer(connectTo(coordinator), group)
  const second = new RawShareConsumer(connectTo(other), group, first.memberId)
  const only = (index: number) => [{ ...topic, partitions: [{ index, batches: [] }] }]
  await first.heartbeat([topic])
  await first.fetch({ topics: only(0) })
  await second.fetch({ topics: only(1) })
  for (const index of [0, 1]) await write(early, { ...topic, index }, { count: 2 })
  expect(acquiredIn(await first.fetch(long))).toEqual(['0:0-1#1'])
  expect(acquiredIn(await second.fetch(long))).toEqual(['1:0-1#1'])

  await nodes.stop(name)
  first.side = connectTo((await coordinatorFirst()).coordinator)
  expect(await first.heartbeat()).toMatchObject({ errorCode: kafkaError.unknownMemberId })
  first.memberEpoch = 0
  expect(await first.heartbeat([topic])).toMatchObject({ errorCode: 0 })
  // The stopped broker has released the records of its own session only.
  expect(acquiredIn(await second.fetch({ ...long, topics: only(0) }))).toEqual(['0:0-1#2'])
  expect(await second.acknowledge(acks({ ...topic, index: 1 }, 0, 1, accept))).toEqual([0])
})

it('needs read permission on the group and the topic, and applies the consumer quota', async () => {
  const data = temporaryDirectory()
  const { broker } = await startKafkaBroker({ data, loglet: 'file', authentication: 'required' })
  const adminToken = readFileSync(join(data, 'admin.token'), 'utf8').trim()
  const client = await connect(broker.url, { token: adminToken })
  onTestFinished(async () => {
    await client.close()
    await broker.close()
  })
  const connectAs = async (token: string): Promise<Side> => {
    const side = connectTo(broker)
    await side.request(saslHandshake, { mechanism: 'PLAIN' }, 1)
    await side.request(saslAuthenticate, { authBytes: Buffer.from(`\0token\0${token}`) }, 2)
    return side
  }
  const admin = client.admin()
  const producer = await connectAs(adminToken)
  const topic = await makeTopic(producer, 'jobs')
  const principal = 'User:alice'
  const { token } = await admin.createToken({ principal })
  const consumer = new RawShareConsumer(await connectAs(token), group)
  const { groupAuthorizationFailed, topicAuthorizationFailed } = kafkaError
  expect((await consumer.heartbeat([topic])).errorCode).toBe(groupAuthorizationFailed)
  expect((await consumer.fetch()).errorCode).toBe(groupAuthorizationFailed)
  expect(await consumer.acknowledge([])).toBe(groupAuthorizationFailed)
  await admin.createAcls([{ principal, resource: 'group', name: group, operation: 'read' }])
  expect((await consumer.heartbeat([topic])).errorCode).toBe(topicAuthorizationFailed)

  const onTopic = { principal, resource: 'topic', name: topic.name } as const
  await admin.createAcls([{ ...onTopic, operation: 'describe' }])
  await consumer.heartbeat([topic])
  consumer.sessionEpoch = 0
  const denied = [{ errorCode: topicAuthorizationFailed, acquiredRecords: [] }]
  expect(partitionsOf(await consumer.fetch())).toMatchObject(denied)

  // The session has kept the partition.
  await admin.createAcls([{ ...onTopic, operation: 'read' }])
  await consumer.fetch()
  await write(producer, { ...topic, index: 0 })
  expect(acquiredIn(await consumer.fetch())).toEqual(['0:0-0#1'])
  await admin.deleteAcls({ ...onTopic, operation: 'read' })
  await write(producer, { ...topic, index: 0 }, { count: 400 })
  expect(partitionsOf(await consumer.fetch())).toMatchObject(denied)
  expect(await consumer.acknowledge(acks(topic, 0, 0, accept))).toEqual([topicAuthorizationFailed])

  await admin.createAcls([{ ...onTopic, operation: 'read' }])
  await admin.setQuota(principal, { consumerByteRate: 1024 })
  expect((await consumer.fetch()).throttleTimeMs).toBeGreaterThan(0)
})

it('delivers and acknowledges on a read-only broker, without changing the original', async () => {
  const { start } = await storageBrokers()
  const writable = await start()
  const producer = connectTo(writable)
  const topic = await makeTopic(producer, 'jobs')
  const opener = new RawShareConsumer(producer, group)
  await opener.heartbeat([topic])
  await opener.fetch()
  await write(producer, { ...topic, index: 0 })
  const consumer = new RawShareConsumer(connectTo(await start({ readOnly: true })), group)
  await consumer.heartbeat([topic])
  expect(acquiredIn(await consumer.fetch(long))).toEqual(['0:0-0#1'])
  expect(await consumer.acknowledge(acks(topic, 0, 0, accept))).toEqual([0])
  expect(acquiredIn(await opener.fetch(long))).toEqual(['0:0-0#1'])
})
