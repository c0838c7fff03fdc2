// A broker whose state has reached its share of the heap rejects new items through each protocol, keeps serving the
// existing ones, restarts, and accepts new items again after a deletion.
//
// CI: timing

import { expect, it, onTestFinished } from 'vitest'
import { type HeapGate, stateBytesMax } from '../../../../broker/core/engine/space/heap-gate.ts'
import { heapWeights } from '../../../../broker/core/state/heap-size.ts'
import { ackTypes } from '../../../../broker/core/state/share/commands.ts'
import {
  type RunningBroker,
  type StartBrokerOptions,
  startBroker,
} from '../../../../broker/index.ts'
import { kafkaError } from '../../../../broker/kafka/errors.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import { type Client, connect } from '../../../../client/index.ts'
import { metadata } from '../../../../wire/kafka/messages/cluster.ts'
import { joinGroup } from '../../../../wire/kafka/messages/groups.ts'
import { offsetCommit } from '../../../../wire/kafka/messages/offsets.ts'
import { createTopics } from '../../../../wire/kafka/messages/topics.ts'
import { initProducerId } from '../../../../wire/kafka/messages/transactions.ts'
import { ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import { requestOnce, sideOf } from '../../../support/broker/kafka/side-of.ts'
import * as steps from '../../../support/kafka/steps.ts'
import { httpUrl, scrape, sumOf } from '../../../support/metrics-page.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'

const mib = 1 << 20
const rejection = {
  code: 'LIMIT_EXCEEDED',
  message: expect.stringMatching(/stateBytesMax.*more memory/),
}

async function start(options: StartBrokerOptions = { loglet: 'memory' }) {
  const running = await startBroker({
    port: 0,
    memoryLimitBytes: 64 * mib,
    groupInitialRebalanceDelayMs: 0,
    ...options,
  })
  const client = await connect(running.url)
  const connection = await openConnection(running.url, {})
  const close = async (): Promise<void> => {
    await Promise.all([client.close(), connection.close()])
    await running.close()
  }
  onTestFinished(close)
  return { running, client, admin: client.admin(), connection, close }
}

function freeBytes({ broker: { heapGate } }: RunningBroker): number {
  return Object.values(heapGate.usage).reduce((free, bytes) => free - bytes, heapGate.limit.bytes)
}

/** Creates topics until this fraction of the limit is used. */
async function fill(running: RunningBroker, client: Client, fraction = 1): Promise<void> {
  const kept = (1 - fraction) * running.broker.heapGate.limit.bytes
  for (;;) {
    const partitions = Math.min(
      1000,
      Math.floor((freeBytes(running) - kept) / heapWeights.partition) - 3,
    )
    if (partitions < 1) break
    await client
      .admin()
      .createTopic(`filler-${[...running.broker.topics()].length}`, { partitions })
  }
  while (freeBytes(running) > kept) await running.broker.propose({ type: 'initProducer' })
}

async function consumeUntil(client: Client, groupId: string, value?: string): Promise<void> {
  await using consumer = client.consumer({ groupId, topics: 'orders', autoOffsetReset: 'earliest' })
  for await (const record of consumer) if (record.value === value) return
}

it('warns first, with the remedy for the largest part', async () => {
  const { running, client } = await start()
  const findings = () =>
    running.broker.health().findings.filter(({ code }) => code === 'STATE_MEMORY_LOW')
  await fill(running, client, 0.75)
  expect(findings()).toEqual([])
  await fill(running, client, 0.85)
  expect(JSON.stringify(findings())).toContain('delete unused topics')
  await client.admin().createTopic('still-possible')
  const page = await scrape(running)
  const ratio =
    sumOf(page, 'logloom_state_heap_bytes') / sumOf(page, 'logloom_state_heap_limit_bytes')
  expect(ratio).toBeCloseTo(0.85)
})

it('rejects new items of each kind through the SDK and HTTP', async () => {
  const { running, client, admin, connection } = await start()
  await admin.createTopic('orders', { partitions: 1 })
  await fill(running, client)
  const offsets = [{ topic: 'orders', partition: 0, offset: 0 }]
  const binding = {
    principal: 'User:a',
    permission: 'allow',
    resource: 'topic',
    pattern: 'literal',
    name: 'a',
    operation: 'read',
  }
  const attempts = {
    topic: () => admin.createTopic('new'),
    'automatic topic': () => client.producer().send('new', { value: 'v' }),
    partitions: () => connection.call('alterTopic', { topic: 'orders', partitions: 2 }),
    table: () => admin.createTable('new'),
    stream: () => client.stream('new').create(),
    'job queue': () => client.jobs('new').add('v'),
    group: () => consumeUntil(client, 'new'),
    offsets: () => connection.call('commitOffsets', { group: 'new', offsets }),
    queue: () => connection.call('openShareGroup', { group: 'new', topics: ['orders'] }),
    'transactional id': () =>
      client.producer({ transactionalId: 'new' }).send('orders', { value: 'v' }),
    key: () => admin.createToken({ principal: 'User:a' }),
    ACL: () => connection.call('createAcls', { bindings: [binding] }),
  }
  for (const [kind, attempt] of Object.entries(attempts)) {
    const hint = expect.stringContaining('memoryLimitBytes')
    await expect(attempt(), kind).rejects.toMatchObject({ ...rejection, hint })
  }
  const response = await fetch(httpUrl(running, '/topics/new'), { method: 'PUT' })
  expect(await response.json()).toMatchObject({ error: rejection })
})

it("rejects new items through Kafka's protocol, and lets a group rebalance", async () => {
  const { running, client } = await start()
  const side = sideOf({ broker: running }, { full: { name: 'orders', topicId: '' } })
  onTestFinished(() => side.close())
  await client.admin().createTopic('orders', { partitions: 1 })
  await client.admin().resetOffsets('existing', { topics: ['orders'], to: 'earliest' })
  await fill(running, client)
  const errorCode = kafkaError.policyViolation
  const topics = [
    { name: 'new', numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] },
  ]
  expect(await requestOnce(side, createTopics, { topics, timeoutMs: 60_000 }, 5)).toMatchObject({
    topics: [
      { errorCode, errorMessage: expect.stringMatching(/stateBytesMax.*delete unused topics/) },
    ],
  })
  const lookup = { topics: [{ name: 'new' }], allowAutoTopicCreation: true }
  expect(await requestOnce(side, metadata, lookup, 9)).toMatchObject({ topics: [{ errorCode }] })
  expect(await requestOnce(side, joinGroup, steps.joinOf(side, 'new'), 3)).toMatchObject({
    errorCode,
  })
  const commit = {
    groupId: 'new',
    generationOrEpoch: -1,
    memberId: '',
    topics: [{ name: 'orders', partitions: [{ index: 0, offset: 0, metadata: '' }] }],
  }
  expect(await requestOnce(side, offsetCommit, commit, 5)).toMatchObject({
    topics: [{ partitions: [{ errorCode }] }],
  })
  const init = { transactionalId: 'new', transactionTimeoutMs: 60_000 }
  expect(await requestOnce(side, initProducerId, init, 4)).toMatchObject({ errorCode })
  await steps.member(side, 'existing')
  expect(running.broker.group('existing')?.classic?.members.size).toBe(1)
})

it('restarts with less memory, serves existing applications, and creates again after deletions', async () => {
  const data = temporaryDirectory()
  const first = await start({ data, memoryLimitBytes: 128 * mib })
  const runApplication = async (client: Client, value: string): Promise<void> => {
    await client.admin().createTopic('orders', { partitions: 1, ifNotExists: true })
    await client.producer().send('orders', { value })
    await consumeUntil(client, 'billing', value)
    await client.producer({ transactionalId: 'writer' }).send('audit', { value })
    const jobs = client.jobs('mail')
    await jobs.add(value)
    await new Promise(resolve => void jobs.work(resolve))
    await client.stream('chat').append(value)
    await (await client.lease()).end()
  }
  await first.admin.createTopic('orders', { partitions: 1 })
  await first.admin.resetOffsets('billing', { topics: ['orders'], to: 'earliest' })
  await first.client.stream('chat').create()
  await runApplication(first.client, 'first')
  await fill(first.running, first.client)
  await first.close()

  const { running, client, admin } = await start({ data })
  await runApplication(client, 'second')
  await expect(admin.createTopic('new')).rejects.toMatchObject(rejection)
  for (const { name } of running.broker.topics())
    if (name.startsWith('filler')) await admin.deleteTopic(name)
  await admin.createTopic('new')
})

it('limits producer ids, lets them expire sooner, and still accepts deletions from a new client', async () => {
  const { running, client, admin } = await start()
  await admin.createTopic('orders', { partitions: 1 })
  const init = () => running.broker.propose({ type: 'initProducer' })
  await fill(running, client, 0.9)
  await expect(async () => {
    for (;;) await init()
  }).rejects.toMatchObject(rejection)
  const other = await connect(running.url)
  onTestFinished(() => other.close())
  await expect(other.producer().send('orders', { value: 'v' })).rejects.toMatchObject(rejection)
  expect((running.broker.heapGate as HeapGate).producerIdleMs(86_400_000)).toBe(900_000)
  await other.admin().deleteTopic('filler-1')
  await other.producer().send('orders', { value: 'v' })
})

it('limits what existing groups add', async () => {
  const { running, client, admin, connection } = await start()
  await admin.createTopic('orders', { partitions: 1000 })
  await admin.resetOffsets('existing', { topics: ['orders'], to: 'earliest' })
  await fill(running, client)
  const offsets = Array.from({ length: 450 }, (_, partition) => ({
    topic: 'orders',
    partition,
    offset: 0,
    metadata: 'm'.repeat(4000),
  }))
  await expect(
    connection.call('commitOffsets', { group: 'existing', offsets }),
  ).rejects.toMatchObject(rejection)
  const topics = Array.from({ length: 1000 }, (_, i) => `missing-${i}`)
  await expect(async () => {
    for (let i = 0; i < 10; i++)
      await connection.call('joinGroup', { group: 'existing', memberId: `m${i}`, topics })
  }).rejects.toMatchObject(rejection)
})

it('holds the limit against concurrent requests, and does not reject duplicates', async () => {
  const { running, connection } = await start()
  const create = (topic: string) =>
    connection.call('createTopic', { topic, partitions: 1000, ifNotExists: true })
  const command = {
    type: 'createTopic',
    topic: 'same',
    partitions: 1000,
    config: {},
    ifNotExists: true,
  } as const
  await Promise.all(Array.from({ length: 50 }, () => running.broker.propose(command)))
  const results = await Promise.allSettled(Array.from({ length: 50 }, (_, i) => create(`t${i}`)))
  expect(results).toContainEqual({ status: 'rejected', reason: expect.objectContaining(rejection) })
  expect(freeBytes(running)).toBeGreaterThanOrEqual(0)
  expect(freeBytes(running)).toBeLessThan(1010 * heapWeights.partition)
})

it('delivers no more records to a queue whose unfinished ones fill the state', async () => {
  const { running, client, admin, connection } = await start()
  await admin.createTopic('orders', { partitions: 1 })
  const member = { group: 'delayed', memberId: 'm' }
  await connection.call('openShareGroup', {
    group: member.group,
    topics: ['orders'],
    autoOffsetReset: 'earliest',
  })
  await fill(running, client)
  const count = 20_000
  await client
    .producer()
    .sendBatch(Array.from({ length: count }, () => ({ topic: 'orders', value: '' })))
  const share = () => [...(running.broker.shareGroup(member.group)?.partitions.values() ?? [])][0]
  const { broker } = running
  const topicId = broker.topicByName('orders')?.id ?? -1
  for (let first = 0; ; ) {
    await connection.call('shareFetch', { ...member, maxRecords: 2000, maxWaitMs: 0 })
    const end = share()?.end ?? 0
    if (end === first) break
    const delay = [topicId, 0, first, end - first, ackTypes.release, 3_600_000] as const
    await broker.propose({ type: 'acknowledgeRecords', ...member, acks: [delay] })
    first = end
  }
  expect(share()?.end).toBeGreaterThan(2000)
  expect(share()?.end).toBeLessThan(count)
})

it('applies the limit of the smallest node in a cluster', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  // The limit applies to the whole process, so the nodes that are to lack it start first.
  await Promise.all([nodes.start('n1'), nodes.start('n2')])
  await nodes.start('n3', { memoryLimitBytes: 64 * mib })
  const { broker } = nodes.running.get('n1') as RunningBroker
  await until(() => broker.heapGate.limit.node === 'n3')
  await using client = await nodes.connect('n1')
  await fill(nodes.running.get('n1') as RunningBroker, client)
  await expect(client.admin().createTopic('new')).rejects.toMatchObject({
    ...rejection,
    message: expect.stringContaining('node n3'),
  })
})

it('leaves the documented limits reachable with a heap of 2 GiB', () => {
  const { group, groupTopic, offset, partition, producer, queue, topic, transaction } = heapWeights
  const bytes =
    200_000 * (topic + partition) +
    100_000 * (group + groupTopic + 24 * offset) +
    100_000 * (producer + transaction) +
    10_000 * queue
  expect(bytes).toBeLessThan(0.8 * stateBytesMax(2048 * mib))
})
