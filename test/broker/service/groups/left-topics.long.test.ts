// Lag, findings and failures concern only the topics that a group or a queue reads, whichever protocol it uses.

import { Consumer, stringDeserializers } from '@platformatic/kafka'
import { Kafka, logLevel } from 'kafkajs'
import { describe, expect, it, onTestFinished } from 'vitest'
import {
  type RunningBroker,
  type StartBrokerOptions,
  startBroker,
} from '../../../../broker/index.ts'
import { type Client, connect } from '../../../../client/index.ts'
import { run } from '../../../support/broker/cli/cli-process.ts'
import { ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import { httpUrl, scrape, valueOf } from '../../../support/metrics-page.ts'
import { until } from '../../../support/until.ts'

interface Start {
  readonly broker: RunningBroker
  readonly client: Client
  readonly topics: string[]
  readonly group?: string
  readonly isLatest?: boolean
  readonly handle?: () => Promise<void>
}
type Stop = () => Promise<unknown>

const fast = { groupSweepIntervalMs: 20, groupInitialRebalanceDelayMs: 0 }
const none = async (): Promise<void> => {}

const members = {
  async sdk({ client, topics, group = 'g', isLatest, handle = none }: Start): Promise<Stop> {
    const autoOffsetReset = isLatest ? 'latest' : 'earliest'
    const options = { groupId: group, topics, autoOffsetReset, autoCommitIntervalMs: 10 } as const
    const consumer = client.consumer(options)
    await consumer.join()
    const running = consumer.run(handle)
    return () => Promise.all([consumer.close(), running])
  },
  async queue({ client, topics, group = 'g', isLatest, handle = none }: Start): Promise<Stop> {
    const queue = client.queue({ group, topics, autoOffsetReset: isLatest ? 'latest' : 'earliest' })
    const running = queue.run(handle)
    return () => Promise.all([queue.close(), running])
  },
  async classic({ broker, topics, group = 'g', isLatest, handle = none }: Start): Promise<Stop> {
    const kafka = new Kafka({ brokers: [`127.0.0.1:${broker.port}`], logLevel: logLevel.NOTHING })
    const consumer = kafka.consumer({ groupId: group, maxWaitTimeInMs: 50 })
    await consumer.subscribe({ topics, fromBeginning: !isLatest })
    await consumer.run({ eachMessage: handle })
    return () => consumer.disconnect()
  },
  async consumer({ broker, topics, group = 'g', isLatest, handle = none }: Start): Promise<Stop> {
    const consumer = new Consumer({
      clientId: group,
      groupId: group,
      groupProtocol: 'consumer',
      bootstrapBrokers: [`127.0.0.1:${broker.port}`],
      deserializers: stringDeserializers,
    })
    const fallbackMode = isLatest ? 'latest' : 'earliest'
    const options = { topics, mode: 'committed', autocommit: false, maxWaitTime: 50 } as const
    const stream = await consumer.consume({ ...options, fallbackMode })
    const running = (async () => {
      for await (const message of stream) await handle().then(() => message.commit())
    })()
    return async () => {
      await Promise.all([stream.close(), running])
      await consumer.close()
    }
  },
}
type Kind = keyof typeof members
const kinds = Object.keys(members) as Kind[]

async function setUp(options: StartBrokerOptions = {}) {
  const broker = await startBroker({ loglet: 'memory', port: 0, ...fast, ...options })
  onTestFinished(() => broker.close())
  return worldOf(broker)
}

async function worldOf(broker: RunningBroker) {
  const client = await connect(broker.url, { balance: false })
  onTestFinished(() => client.close())
  const admin = client.admin()
  const send = async (topic: string, values: string): Promise<void> => {
    for (const value of values) await client.producer().send(topic, { value })
  }
  const start = async (kind: Kind, topics: string[], more: Partial<Start> = {}): Promise<Stop> => {
    const stop = await members[kind]({ broker, client, topics, ...more })
    let stopping: Promise<unknown> | undefined
    const stopOnce = (): Promise<unknown> => (stopping ??= stop())
    onTestFinished(async () => void (await stopOnce()))
    return stopOnce
  }
  const partitions = async (kind: Kind) =>
    (await (kind === 'queue' ? admin.describeShareGroup('g') : admin.describeGroup('g'))).partitions
  const lag = async (group = 'g') => (await admin.listGroups()).find(g => g.group === group)?.lag
  const topicsOf = async (kind: Kind) => (await partitions(kind)).map(({ topic }) => topic)
  /** The group has read `old` and `current`, and now runs with `current` alone. */
  const leaveOld = async (kind: Kind): Promise<Stop> => {
    for (const topic of ['old', 'current']) await send(topic, 'a')
    let handled = 0
    const stop = await start(kind, ['old', 'current'], { handle: async () => void handled++ })
    await until(async () => handled === 2 && (await partitions(kind)).every(p => p.lag === 0))
    await stop()
    await send('old', 'bcd')
    expect(await lag()).toBe(3)
    const stopCurrent = await start(kind, ['current'])
    await until(async () => (await lag()) === 0)
    return stopCurrent
  }
  return { broker, client, admin, send, start, partitions, lag, topicsOf, leaveOld }
}

const lagSeries = (kind: Kind, topic: string, group = 'g'): string =>
  `logloom_${kind === 'queue' ? 'share' : 'consumer'}_group_lag_records{group="${group}",topic="${topic}"}`

describe.each(kinds)('a group of %s members', kind => {
  it('has no lag, finding or failure in a topic that it has left, and has the lag again if it returns', async () => {
    const { broker, admin, leaveOld, partitions, start, lag } = await setUp()
    const stop = await leaveOld(kind)
    await admin.deleteRecords('old', 0, 2)
    const page = await scrape(broker)
    expect(page).not.toMatch(/group_\w+\{group="g",topic="old"/)
    expect(page).not.toMatch(/group_expired_\w+\{group="g"\} [1-9]/)
    expect(valueOf(page, lagSeries(kind, 'current'))).toBe(0)
    const health = await fetch(httpUrl(broker, '/health'))
    expect(await health.text()).not.toContain('GROUP_RECORDS_EXPIRED')
    expect(await admin.listGroups({ topic: 'old' })).toEqual([])
    expect((await partitions(kind)).map(({ hasLeft }) => hasLeft)).toEqual([undefined, true])

    // It has only just left, as when its members stop one after another.
    await stop()
    await until(async () => (await lag()) === 2)
    await start(kind, ['current'])
    await until(async () => (await lag()) === 0)
    await admin.deleteTopic('old')
    expect(await admin.describeFailures('g')).toMatchObject({ failures: [] })
  })

  it('loses the offsets of that topic after the retention, and keeps its others', async () => {
    const { leaveOld, topicsOf } = await setUp({ offsetsRetentionMs: 3000 })
    await leaveOld(kind)
    await until(async () => !(await topicsOf(kind)).includes('old'))
    expect(await topicsOf(kind)).toEqual(['current'])
  })

  it('lets an operator delete those offsets, but not those that it uses', async () => {
    const { admin, leaveOld, topicsOf } = await setUp()
    await leaveOld(kind)
    await expect(admin.deleteOffsets('g', { topics: ['old', 'current'] })).rejects.toMatchObject({
      code: 'GROUP_NOT_EMPTY',
      details: { topic: 'current' },
    })
    const offsets = [{ topic: 'old', partition: 0, offset: 1 }]
    expect(await admin.deleteOffsets('g', { topics: ['old'], dryRun: true })).toEqual({ offsets })
    expect(await topicsOf(kind)).toEqual(['current', 'old'])
    expect(await admin.deleteOffsets('g', { topics: ['old'] })).toEqual({ offsets })
    expect(await topicsOf(kind)).toEqual(['current'])
    expect(await admin.deleteOffsets('g', { topics: ['old'] })).toEqual({ offsets: [] })
  })

  it('has lag while it hangs before its first commit, counted from where it has started', async () => {
    const { broker, send, start, lag, partitions } = await setUp()
    await send('t', 'abcdef')
    const hang = Promise.withResolvers<void>()
    try {
      await start(kind, ['t'], { handle: () => hang.promise })
      await start(kind, ['t'], { handle: () => hang.promise, group: 'late', isLatest: true })
      await until(async () => valueOf(await scrape(broker), lagSeries(kind, 't', 'late')) === 0)
      await until(async () => (await lag()) === 6)
      await send('t', 'gh')
      expect([await lag(), await lag('late')]).toEqual([8, 2])
      expect(valueOf(await scrape(broker), lagSeries(kind, 't'))).toBe(8)
      expect(await partitions(kind)).toMatchObject([{ lag: 8 }])
    } finally {
      hang.resolve()
    }
    await until(async () => (await lag()) === 0 && (await lag('late')) === 0)
  })
})

it('a queue whose workers read different topics on different brokers has lag in both', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  await nodes.startAll(() => ({ loglet: 'native', ...fast }))
  const [first, second, third] = await Promise.all([...nodes.running.values()].map(worldOf))
  if (!first || !second || !third) return expect.unreachable()
  const stop = await first.leaveOld('queue')
  const hang = Promise.withResolvers<void>()
  try {
    await second.start('queue', ['old'], { handle: () => hang.promise })
    await until(async () => (await third.lag()) === 3)
    const deleting = third.admin.deleteOffsets('g', { topics: ['current'] })
    await expect(deleting).rejects.toMatchObject({ code: 'GROUP_NOT_EMPTY' })
    await stop()
    await until(async () => (await third.partitions('queue'))[0]?.hasLeft === true)
  } finally {
    hang.resolve()
  }
})

it('each broker of a cluster knows the lag of a Kafka consumer that has not committed', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  await nodes.startAll(() => ({ loglet: 'native', ...fast }))
  const worlds = await Promise.all([...nodes.running.values()].map(worldOf))
  await worlds[0]?.admin.createTopic('t', { partitions: 6 })
  await worlds[0]?.send('t', 'abcdefghi')
  const hang = Promise.withResolvers<void>()
  try {
    await worlds[0]?.start('classic', ['t'], { handle: () => hang.promise })
    for (const { lag } of worlds) await until(async () => (await lag()) === 9)
    expect(await worlds[1]?.admin.fetchOffsets('g')).toMatchObject({ offsets: [] })
  } finally {
    hang.resolve()
  }
})

it('the CLI names the command that deletes the offsets, and HTTP has it too', async () => {
  const { broker, admin, leaveOld, topicsOf } = await setUp()
  const stop = await leaveOld('sdk')
  const cli = (line: string) => run([...line.split(' '), '--url', broker.url])
  const [, command = ''] = /run: logloom (.*)/.exec((await cli('group describe g')).stdout) ?? []
  expect((await cli(`${command} --dry-run`)).stdout).toMatch(/^would delete .* 1 partition/)
  expect((await cli(command)).stdout).toBe('deleted the offsets of group g for 1 partition\n')
  expect(await topicsOf('sdk')).toEqual(['current'])

  const remove = async (query: string): Promise<number> =>
    (await fetch(httpUrl(broker, `/groups/g/offsets${query}`), { method: 'DELETE' })).status
  expect([await remove(''), await remove('?topic=no'), await remove('?topic=current')]).toEqual([
    400, 404, 409,
  ])
  await stop()
  expect(await remove('?topic=current&dryRun=true')).toBe(200)
  expect(await topicsOf('sdk')).toEqual(['current'])
  expect(await remove('?topic=current')).toBe(200)
  expect((await admin.fetchOffsets('g')).offsets).toEqual([])
})
