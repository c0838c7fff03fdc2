// What a month does to unfinished work: the default retention times spare it, and times that someone has set do not.
//
// Areas: broker/applications/dead-letters, broker/applications/jobs, client/consumer, client/queue

import { Kafka, logLevel } from 'kafkajs'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { type StartBrokerOptions, startBroker } from '../../../../broker/index.ts'
import { type Client, connect } from '../../../../client/index.ts'
import { collectWarnings } from '../../../client/warnings.ts'
import { until } from '../../../support/until.ts'
import { earliest, failAll, pending, readAll } from '../../applications/dead-letters/helpers.ts'

const dayMs = 86_400_000
const forever = { config: { 'retention.ms': '-1' } }

afterEach(() => vi.restoreAllMocks())

async function start(settings: StartBrokerOptions = {}) {
  let aheadMs = 0
  const [wall, monotonic] = [Date.now, performance.now.bind(performance)]
  vi.spyOn(Date, 'now').mockImplementation(() => wall() + aheadMs)
  vi.spyOn(performance, 'now').mockImplementation(() => monotonic() + aheadMs)
  const often = { groupSweepIntervalMs: 20, retentionCheckIntervalMs: 50 }
  const broker = await startBroker({ loglet: 'memory', port: 0, ...often, ...settings })
  let client = await connect(broker.url)
  onTestFinished(async () => {
    await client.close()
    await broker.close()
  })
  /** Both clocks move, so the broker sees no jump. Resolves with a new client once retention and expiry have run. */
  const passMonth = async (): Promise<Client> => {
    await client.producer().send('marker', { value: 'old' })
    await client.admin().resetOffsets('marker', { to: 'end', topics: ['marker'] })
    await client.close()
    aheadMs += 30 * dayMs
    client = await connect(broker.url)
    await until(
      async () => (await client.admin().describeTopic('marker')).partitions[0]?.bytes === 0,
    )
    await until(async () => !(await groupNames(client)).includes('marker'))
    return client
  }
  return { broker, client, passMonth }
}

const groupNames = async (client: Client) =>
  (await client.admin().listGroups()).map(({ group }) => group)

async function keptWork(client: Client): Promise<readonly string[]> {
  const { findings } = await client.admin().health()
  return findings.filter(({ code }) => code === 'UNFINISHED_WORK_KEPT').map(({ text }) => text)
}

/** Lets a consumer group and a queue each handle `count` records of the topic. @returns what they got */
async function handle(client: Client, topic: string, count: number, options = {}) {
  const members = [
    client.consumer({ groupId: `${topic}-group`, topics: topic, ...options }),
    client.queue({ group: `${topic}-queue`, topics: topic, ...options }),
  ]
  const values: unknown[] = []
  const running = members.map(member => member.run(({ value }) => void values.push(value)))
  await until(
    async () =>
      values.length === 2 * count &&
      (await groupNames(client)).includes(`${topic}-queue`) &&
      (await groupNames(client)).includes(`${topic}-group`),
  )
  await Promise.all([...members.map(member => member.close()), ...running])
  return values
}

describe('an idle group or queue', () => {
  it('stays while it can continue, also if it was caught up, and health names it', async () => {
    const { client, passMonth } = await start()
    for (const topic of ['behind', 'caught-up']) {
      await client.admin().createTopic(topic, forever)
      await client.producer().send(topic, { value: 'first' })
      await handle(client, topic, 1, earliest)
    }
    await client.producer().send('behind', { value: 'unread' })

    const later = await passMonth()
    expect(await keptWork(later)).toEqual(
      ['behind-group', 'caught-up-group', 'behind-queue', 'caught-up-queue'].map(name =>
        expect.stringContaining(`logloom group delete ${name}`),
      ),
    )
    await later.producer().send('caught-up', { value: 'unread' })
    for (const topic of ['behind', 'caught-up'])
      expect(await handle(later, topic, 1)).toEqual(['unread', 'unread'])
    expect(await keptWork(later)).toEqual([])
  })

  it('stays for a topic that was created again while it was stopped', async () => {
    const { client, passMonth } = await start()
    await client.producer().send('ledger', { value: 'first' })
    await handle(client, 'ledger', 1, earliest)
    await client.admin().deleteTopic('ledger')
    await client.admin().createTopic('ledger', forever)
    await client.producer().send('ledger', { value: 'unread' })
    expect(await handle(await passMonth(), 'ledger', 1)).toEqual(['unread', 'unread'])
  })

  it('expires if it has made no progress, or retention has deleted its next record', async () => {
    const { client, passMonth } = await start()
    await client.admin().createTopic('untouched', forever)
    await handle(client, 'untouched', 0)
    await client.admin().createTopic('ordinary', { partitions: 2 })
    await client.producer().send('ordinary', { value: 'first' }, { partition: 0 })
    await handle(client, 'ordinary', 1, earliest)
    await client.producer().send('untouched', { value: 'unread' })
    await client.producer().send('ordinary', { value: 'unread' }, { partition: 0 })

    const later = await passMonth()
    await expect.poll(() => groupNames(later)).toEqual([])
    expect(await readAll(later, 'ordinary')).toEqual([])
  })

  it('expires if someone has set offsetsRetentionMs, even to its default', async () => {
    const { client, passMonth } = await start({ offsetsRetentionMs: 7 * dayMs })
    await client.admin().createTopic('ledger', forever)
    await client.producer().send('ledger', { value: 'first' })
    await handle(client, 'ledger', 1, earliest)
    const later = await passMonth()
    await expect.poll(() => groupNames(later)).toEqual([])
  })

  it("expires once Kafka's clients have taken it over", async () => {
    collectWarnings()
    const { broker, client, passMonth } = await start({ groupInitialRebalanceDelayMs: 0 })
    await client.admin().createTopic('ledger', forever)
    await client.producer().send('ledger', { value: 'first' })
    await handle(client, 'ledger', 1, earliest)
    const kafka = new Kafka({ brokers: [new URL(broker.url).host], logLevel: logLevel.NOTHING })
    const consumer = kafka.consumer({ groupId: 'ledger-group', maxWaitTimeInMs: 50 })
    await consumer.subscribe({ topic: 'ledger' })
    await consumer.run({ eachMessage: async () => {} })
    await consumer.disconnect()
    const later = await passMonth()
    await expect.poll(() => groupNames(later)).toEqual(['ledger-queue'])
  })
})

describe('dead letters', () => {
  const writeOrders = (client: Client) =>
    Promise.all(['a', 'b', 'c'].map(key => client.producer().send('orders', { key, value: key })))

  it.each(['group', 'queue'] as const)('of a %s stay until they are replayed', async kind => {
    const { client, passMonth } = await start()
    await writeOrders(client)
    await failAll(client, kind, 'g', 3)
    await client.admin().replayDeadLetters('dlq', { partition: 0, offsets: [0] })

    const later = await passMonth()
    expect(await pending(later)).toHaveLength(2)
    expect(await keptWork(later)).toContainEqual(
      expect.stringContaining('logloom dead-letter replay dlq --all'),
    )
    expect(await later.admin().replayDeadLetters('dlq')).toMatchObject({ replayed: 2 })
    await expect.poll(() => readAll(later, 'dlq')).toEqual([])
  })

  it.each([
    ['the topic', {}, { 'retention.ms': `${7 * dayMs}` }],
    ['the broker', { logRetentionMs: 7 * dayMs }, {}],
  ])('expire by a retention that someone has set for %s', async (_, settings, config) => {
    const { client, passMonth } = await start(settings)
    await client.admin().createTopic('dlq', { config })
    await writeOrders(client)
    await failAll(client, 'group', 'g', 3)
    const later = await passMonth()
    await expect.poll(() => readAll(later, 'dlq')).toEqual([])
  })

  it('that were written without opening the topic stay once a consumer has started', async () => {
    const { client, passMonth } = await start()
    await client.producer().send('dlq', { value: 'not a letter' })
    const origin = { topic: 'orders', partition: 0, offset: 0, group: 'g' }
    const headers = Object.entries(origin).map(
      ([name, value]) => [`__dlq.errors.${name}`, `${value}`] as const,
    )
    await client.producer().send('dlq', { value: 'letter', headers })
    await client.admin().createTopic('orders')
    void client.consumer({ groupId: 'g', topics: 'orders' }).run(() => {}, { deadLetter: 'dlq' })
    await until(
      async () => 'logloom.dead.letters' in (await client.admin().describeTopic('dlq')).config,
    )

    const later = await passMonth()
    await expect
      .poll(async () => (await readAll(later, 'dlq')).map(({ value }) => value))
      .toEqual(['letter'])
  })
})

it('jobs stay in a topic that existed, unless it has its own retention, or other records and no worker', async () => {
  collectWarnings()
  const { client, passMonth } = await start()
  await client.admin().createTopic('emails', { partitions: 2 })
  await client.admin().createTopic('pings', { config: { 'retention.ms': `${dayMs}` } })
  await client.producer().send('chat', { value: 'hello' })
  for (const name of ['emails', 'pings', 'chat'])
    await client.jobs(name).add('ann', { id: 'first' })

  const later = await passMonth()
  expect((await later.jobs('emails').get('first'))?.state).toBe('waiting')
  for (const name of ['pings', 'chat']) await expect.poll(() => readAll(later, name)).toEqual([])
  expect(await keptWork(later)).toEqual([expect.stringContaining('logloom topic alter emails')])
})

it('keeps the tombstones that a stopped group has not read, unless the topic sets their time', async () => {
  const { client: first, passMonth } = await start({
    logCleanerBackoffMs: 20,
    logCleanerTailBytes: 0,
  })
  const config = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01' }
  const topics = ['kept', 'timed']
  await first.admin().createTopic('kept', { config })
  await first.admin().createTopic('timed', { config: { ...config, 'delete.retention.ms': '1d' } })
  const send = (key: string, value: string | null) =>
    Promise.all(topics.map(topic => first.producer().send(topic, { key, value })))
  await send('ann', 'here')
  const consumer = first.consumer({ groupId: 'cache', topics, ...earliest })
  let handled = 0
  const running = consumer.run(() => handled++)
  await until(() => handled === 2)
  await consumer.close()
  await running
  await send('ann', null)
  await send('bob', 'last')
  let client = first
  const valuesOf = async (topic: string) => (await readAll(client, topic)).map(({ value }) => value)
  // The first sweep of a partition only moves its horizon.
  const passUntilSwept = async (topic: string): Promise<void> => {
    while ((await valuesOf(topic)).length > 1) client = await passMonth()
  }
  await passUntilSwept('timed')
  client = await passMonth()
  expect(await valuesOf('kept')).toEqual([null, 'last'])
  expect(await keptWork(client)).toContainEqual(
    expect.stringContaining('kept keeps its tombstones, because group cache'),
  )
  await client.admin().deleteGroup('cache')
  await passUntilSwept('kept')
})
