// Creates the resources that the requests name (names.ts). They are large, but within what users have.

import { type Client, connect } from '../../../client/index.ts'
import { forEachConcurrent } from '../../../wire/async/map-concurrent.ts'
import { openSocket, RequestChannel } from '../../../wire/index.ts'
import { readResponse } from '../../../wire/kafka/codec/api.ts'
import { metadata } from '../../../wire/kafka/messages/cluster.ts'
import { initProducerId } from '../../../wire/kafka/messages/transactions.ts'
import { ZooKeeperClient } from '../../support/broker/applications/zookeeper/client.ts'
import { op } from '../../support/broker/applications/zookeeper/requests.ts'
import { kafkaRequest } from '../../support/kafka/kafka-request.ts'
import { bystanderTopic } from './bystander.ts'
import {
  large,
  largeSchema,
  payloadBytes,
  principal,
  rowKey,
  scratch,
  transactionalId,
  verifiableTopic,
} from './names.ts'
import type { FixtureIds, Target } from './protocol.ts'
import { kafka } from './protocols/kafka.ts'

const range = (length: number): readonly number[] => Array.from({ length }, (_, i) => i)
const value = 'x'.repeat(10_000)
const largePartitions = 1000

export interface Fixture {
  /** The API key of {@link principal}. */
  readonly token: string
  readonly ids: FixtureIds
}

/** `admin` has the admin token. */
export async function createFixture(admin: Target & { readonly token: string }): Promise<Fixture> {
  const url = `ws://127.0.0.1:${admin.port}`
  const client = await connect(url, { token: admin.token })
  const channel = new RequestChannel(await openSocket(url))
  try {
    await channel.request('hello', { protocol: 1, client: 'fixture', auth: { token: admin.token } })
    await createTopics(client)
    await createGroups(channel)
    await createApplicationData(client, channel)
    await createZnodes(admin)
    const { token } = await client.admin().createToken({ principal })
    return { token, ids: { ...(await fetchKafkaIds(admin)), lsn: await client.snapshot() } }
  } finally {
    channel.close()
    await client.close()
  }
}

/** 20,000 partitions in total. The first partition of the large topic has 6 MB, and the next seven have 2 MB each. */
async function createTopics(client: Client): Promise<void> {
  const admin = client.admin()
  await admin.createTopic(bystanderTopic)
  await admin.createTopic(scratch.topic)
  await admin.createTopic(verifiableTopic, { config: { 'logloom.verifiable': 'true' } })
  await admin.createTopic(large.topic, { partitions: largePartitions })
  await forEachConcurrent(range(950), 50, async i => {
    await admin.createTopic(`${large.topic}-${i + 1}`, { partitions: 20 })
  })
  await client
    .producer()
    .sendBatch([
      ...range(2000).map(i => ({ topic: large.topic, partition: i % 10 < 8 ? i % 10 : 0, value })),
      ...range(256).map(() => ({ topic: verifiableTopic, value })),
    ])
}

async function createGroups(channel: RequestChannel): Promise<void> {
  const commit = async (group: string, partitions: number): Promise<void> => {
    const position = { topic: large.topic, offset: 0, metadata: 'x'.repeat(200) }
    const offsets = range(partitions).map(partition => ({ ...position, partition }))
    await channel.request('commitOffsets', { group, offsets })
  }
  await commit(large.group, largePartitions)
  await forEachConcurrent(range(1000), 50, i => commit(`${large.group}-${i + 1}`, 1))
  const queue = { group: large.queue, topics: [large.topic], autoOffsetReset: 'earliest' }
  await channel.request('openShareGroup', queue)
}

async function createApplicationData(client: Client, channel: RequestChannel): Promise<void> {
  for (const { table, stream, jobs } of [large, scratch]) {
    await channel.request('createTable', { table })
    await channel.request('createStream', { stream, contentType: 'application/json' })
    await channel.request('openJobs', { topic: jobs, worker: true })
  }
  const registration = { route: 'POST /subjects/{subject}/versions', body: { schema: largeSchema } }
  await channel.request('changeRegistry', { ...registration, subject: `${large.topic}-value` })
  const table = client.table(large.table)
  await table.put(rowKey, 'x'.repeat(200_000))
  await forEachConcurrent(range(400), 50, async i => {
    await table.put(`${rowKey}-${i}`, value)
  })
  const bytes = Buffer.from(JSON.stringify(value))
  for (const i of range(4)) {
    await channel.request('appendStream', { stream: large.stream, values: Array(90).fill(bytes) })
    const job = { type: 'add', topic: large.jobs, value: bytes }
    const jobs = range(50).map(j => ({ ...job, id: `job-${50 * i + j}` }))
    await channel.request('commitJobs', { jobs })
  }
}

async function fetchKafkaIds(admin: Target): Promise<Omit<FixtureIds, 'lsn'>> {
  const connection = await kafka.open({ ...admin, requiresToken: true })
  const topics = [large.topic, scratch.topic].map(name => ({ name }))
  const described = await connection.expect(kafkaRequest(metadata, 12, { topics }))
  const init = { transactionalId, transactionTimeoutMs: 60_000 }
  const initialized = await connection.expect(kafkaRequest(initProducerId, 0, init))
  connection.close()
  const found = readResponse(metadata, 12, described.body as Buffer).topics
  const { producerId, producerEpoch } = readResponse(initProducerId, 0, initialized.body as Buffer)
  return {
    topics: Object.fromEntries(found.map(({ name, topicId }) => [name, topicId])),
    producer: { producerId, producerEpoch },
  }
}

async function createZnodes({ zookeeperPort, token }: Target): Promise<void> {
  const client = await ZooKeeperClient.connect({ port: zookeeperPort })
  await client.call(op.auth('digest', `x:${token}`))
  await client.call(op.create(scratch.znode))
  await client.call(op.create(large.znode, Buffer.alloc(payloadBytes, 'x')))
  const children = range(5000).map(i => op.create(`${large.znode}/${String(i).padEnd(100, 'x')}`))
  await client.call(op.multi(...children))
  await client.close()
}
