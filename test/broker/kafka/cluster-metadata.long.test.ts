// What Kafka's clients and tools learn about a cluster: its replicas, the broker in their rack, and its addresses.
//
// Areas: broker/cluster

import { expect, it, onTestFinished } from 'vitest'
import type { RunningBroker } from '../../../broker/index.ts'
import { describeLogDirs } from '../../../wire/kafka/messages/brokers.ts'
import { apiVersions, metadata } from '../../../wire/kafka/messages/cluster.ts'
import { describeTopicPartitions, electLeaders } from '../../../wire/kafka/messages/topics.ts'
import { freePorts } from '../../harness/free-port.ts'
import { requestOnce } from '../../support/broker/kafka/side-of.ts'
import type { Side } from '../../support/kafka/side.ts'
import { makeTopic, write } from '../../support/kafka/steps.ts'
import {
  addressesAt,
  configsOf,
  partitionsOf,
  prepare,
  replication,
  sideAt,
  soon,
  sorted,
} from './cluster-view.ts'
import { type FetchOptions, fetchFrom } from './raw-fetch.ts'
import { startKafkaBroker } from './start-kafka-broker.ts'

it('replicas and in-sync replicas follow the log while nodes start, stop and return', async () => {
  const nodes = await prepare(3)
  await Promise.all([nodes.start('n1'), nodes.start('n2')])
  const side = sideAt(nodes, 'n1')
  const topic = await makeTopic(side, 'orders', 6)
  await write(side, { name: topic.name, index: 0 }, { count: 10 })
  const state = () => replication(side, topic)
  await expect.poll(state, soon).toEqual(['replicas 1,2,3; isr 1,2; offline 3'])

  await nodes.start('n3')
  const healthy = ['replicas 1,2,3; isr 1,2,3; offline ']
  await expect.poll(state, soon).toEqual(healthy)
  expect(await configsOf(side, 4, '1')).toMatchObject({
    'default.replication.factor': '3',
    'min.insync.replicas': '2',
  })
  expect(await configsOf(side, 2, topic.name)).toMatchObject({ 'min.insync.replicas': '2' })

  await nodes.stop('n2')
  await expect.poll(state, soon).toEqual(['replicas 1,2,3; isr 1,3; offline 2'])
  const partitions = await partitionsOf(side, topic)
  expect(sorted(partitions.map(({ leaderId }) => leaderId))).toBe('1,1,1,3,3,3')
  const paged = await side.request(
    describeTopicPartitions,
    { topics: [topic], partitionsMax: 100, cursor: null },
    0,
  )
  expect(paged.topics[0]?.partitions).toMatchObject(partitions)
  const topics = [{ name: topic.name, partitions: partitions.map(({ index }) => index) }]
  const elected = await requestOnce(side, electLeaders, { topics, timeoutMs: 1000 }, 2)
  expect(elected.topics[0]?.partitions.map(({ errorCode }) => errorCode)).toEqual(
    partitions.map(({ replicaNodes }) => (replicaNodes[0] === 2 ? 80 : 84)),
  )

  await write(side, { name: topic.name, index: 0 }, { count: 10 })
  await nodes.start('n2')
  await expect.poll(state, soon).toEqual(healthy)
  for (const { leaderId, replicaNodes } of await partitionsOf(side, topic))
    expect(leaderId).toBe(replicaNodes[0])
})

it('a cluster with more nodes than replicas reports the size of a partition once per replica', async () => {
  const nodes = await prepare(4)
  await nodes.startAll()
  const side = sideAt(nodes, 'n1')
  const topic = await makeTopic(side, 'orders', 8)
  const holders = async (): Promise<readonly string[]> => {
    const found: number[][] = Array.from({ length: 8 }, () => [])
    for (const [i, node] of nodes.names.entries()) {
      const { logDirs } = await sideAt(nodes, node).request(describeLogDirs, { topics: null }, 4)
      const listed = logDirs.flatMap(dir => dir.topics).find(({ name }) => name === topic.name)
      for (const { index } of listed?.partitions ?? []) found[index]?.push(i + 1)
    }
    return found.map(sorted)
  }
  const inSync = async () => (await partitionsOf(side, topic)).map(each => sorted(each.isrNodes))
  await expect.poll(async () => (await inSync()).join().split(',').length, soon).toBe(8 * 3)
  await expect.poll(holders, soon).toEqual(await inSync())
})

it('a consumer with a rack stays with the leader if redirects are off', async () => {
  const nodes = await prepare(3)
  await nodes.startAll(node => ({ rack: `r${node[1]}`, kafkaRackRedirects: node !== 'n1' }))
  const topic = await makeTopic(sideAt(nodes, 'n1'), 'orders', 1)
  await write(sideAt(nodes, 'n1'), { name: topic.name, index: 0 })
  const preferredBy = async (node: string): Promise<unknown> => {
    const { partitions } = await fetchFrom(sideAt(nodes, node), topic, { 0: 0 }, { rackId: 'r3' })
    return Object.values(partitions).map(each => each.preferredReadReplica ?? each.offsets.length)
  }
  await expect.poll(() => preferredBy('n2'), soon).toEqual([3])
  expect(await preferredBy('n1')).toEqual([1])
})

it('a consumer is sent to its rack, unless no broker there works for it', async () => {
  const nodes = await prepare(3)
  await nodes.startAll(node => ({ rack: `r${node[1]}` }))
  const admin = sideAt(nodes, 'n1')
  const topic = await makeTopic(admin, 'orders', 2)
  await write(admin, { name: topic.name, index: 0 }, { count: 10 })
  await expect
    .poll(() => replication(admin, topic), soon)
    .toEqual([expect.stringMatching('isr 1,2,3')])
  const outcome = async (side: Side, from: Record<number, number>, options: FetchOptions) => {
    const { partitions } = await fetchFrom(side, topic, from, options)
    return Object.values(partitions).map(({ errorCode, offsets, preferredReadReplica: id }) =>
      id === undefined
        ? `error ${errorCode}, ${offsets.length} batches`
        : `to ${id}, ${offsets.length} batches`,
    )
  }
  const [served, idle, sent] = ['error 0, 1 batches', 'error 0, 0 batches', 'to 3, 0 batches']
  const [both, rackId] = [{ 0: 0, 1: 0 }, 'r3']
  // It does not wait for records first.
  expect(await outcome(sideAt(nodes, 'n1'), both, { rackId, maxWaitMs: 60_000 })).toEqual([
    sent,
    sent,
  ])
  expect(await outcome(sideAt(nodes, 'n3'), both, { rackId })).toEqual([served, idle])
  for (const other of ['', 'r1', 'r9'])
    expect(await outcome(sideAt(nodes, 'n1'), both, { rackId: other })).toEqual([served, idle])
  expect(await outcome(sideAt(nodes, 'n1'), { 0: 99, 1: 0 }, { rackId })).toEqual([
    'error 1, 0 batches',
    sent,
  ])

  // A client that returns with progress, as when its lease has ended, is sent there again.
  const working = sideAt(nodes, 'n1')
  for (const offset of [0, 1, 2, 3, 3, 4])
    expect(await outcome(working, { 0: offset }, { rackId })).toEqual([sent])

  // The fetch session of one that cannot reach the broker does not list the partition again.
  const blocked = sideAt(nodes, 'n1')
  const { sessionId } = await fetchFrom(blocked, topic, { 0: 0 }, { rackId, sessionEpoch: 0 })
  expect(await outcome(blocked, {}, { rackId, sessionId, sessionEpoch: 1 })).toEqual([sent])
  expect(await outcome(blocked, {}, { rackId, sessionId, sessionEpoch: 2 })).toEqual([served])
  expect(await outcome(blocked, { 0: 5 }, { rackId, sessionId, sessionEpoch: 3 })).toEqual([served])

  // librdkafka 2.0 leaves a preferred replica that is down only if the leader changes.
  const old = sideAt(nodes, 'n1')
  await old.request(
    apiVersions,
    { clientSoftwareName: 'librdkafka', clientSoftwareVersion: '2.0.2' },
    3,
  )
  await outcome(old, both, { rackId })
  const leadersChange = async (side: Side): Promise<readonly boolean[]> => {
    const ask = () => side.request(metadata, { topics: [topic] }, 4)
    const [before, after] = [await ask(), await ask()].map(({ topics }) => topics[0]?.partitions)
    return before?.map(({ leaderId }, i) => leaderId !== after?.[i]?.leaderId) ?? []
  }
  expect(await leadersChange(old)).toEqual([false, false])

  await nodes.stop('n3')
  await expect.poll(() => leadersChange(old), soon).toEqual([true, true])
  await expect.poll(() => leadersChange(working), soon).toEqual([false, false])
  expect(await outcome(sideAt(nodes, 'n1'), both, { rackId })).toEqual([served, idle])
})

it.each([
  ['localhost:29092', 'localhost 29092'],
  ['[2001:db8::1]:9092', '2001:db8::1 9092'],
  ['', 'logloom 5640'],
])(
  'the Kafka port of a standalone broker with the address "%s" advertises %s',
  async (address, told) => {
    const [kafkaPort] = await freePorts(1)
    const advertisedUrl = 'ws://logloom:5640'
    const server = await startKafkaBroker({
      kafkaPort,
      advertisedUrl,
      kafkaAdvertisedAddress: address,
    })
    onTestFinished(server.close)
    expect(await addressesAt(kafkaPort)).toEqual([told])
    expect(await addressesAt(server.broker.port)).toEqual(['logloom 5640'])
  },
)

it('each listener of a cluster advertises its own addresses, or the URL of a broker that has none', async () => {
  const nodes = await prepare(3)
  const kafkaPorts = await freePorts(3)
  await nodes.startAll(node => ({
    kafkaPort: kafkaPorts[Number(node[1]) - 1],
    kafkaAdvertisedAddress: node === 'n3' ? '' : `${node}.example:9092`,
  }))
  const inside = nodes.names.map(
    node => `127.0.0.1 ${(nodes.running.get(node) as RunningBroker).port}`,
  )
  await expect.poll(() => addressesAt(nodes.running.get('n2')?.port), soon).toEqual(inside)
  await expect
    .poll(() => addressesAt(kafkaPorts[1]), soon)
    .toEqual(['n1.example 9092', 'n2.example 9092', inside[2]])
})
