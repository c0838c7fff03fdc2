// What a group or queue receives when its dead letters are replayed, and what other readers do not.

import { beforeEach, describe, expect, it } from 'vitest'
import { type Client, type GroupRecord, topic } from '../../../../client/index.ts'
import { useMemoryBroker } from '../../../client/memory-broker.ts'
import { collectWarnings } from '../../../client/warnings.ts'
import { until } from '../../../support/until.ts'
import { caughtUp, earliest, failAll, failureHeaders, lagOf, pending, readAll } from './helpers.ts'

const { broker, client: connect } = useMemoryBroker()
let client: Client
const replay = (options = {}) => client.admin().replayDeadLetters('dlq', options)
const consumerOf = (options = {}) =>
  client.consumer({
    groupId: 'g',
    topics: 'orders',
    ...earliest,
    autoCommitIntervalMs: 10,
    ...options,
  })

type Fields = Pick<
  GroupRecord<unknown>,
  'topic' | 'partition' | 'offset' | 'timestamp' | 'key' | 'value' | 'headers'
>
const fieldsOf = ({ topic, partition, offset, timestamp, key, value, headers }: Fields) => ({
  topic,
  partition,
  offset,
  timestamp,
  key,
  value,
  headers,
})
const sorted = (records: readonly Fields[]) =>
  records.map(fieldsOf).sort((a, b) => a.partition - b.partition || a.offset - b.offset)
const offsets = async () =>
  (await client.admin().describeGroup('g')).partitions.map(({ offset }) => offset)
const internalTopics = () =>
  [...Array(20).keys()]
    .flatMap(id => broker().broker.deliveredTopic(id)?.name ?? [])
    .filter(name => name.includes('/'))

let originals: ReturnType<typeof sorted>
beforeEach(async () => {
  client = await connect()
  await client.admin().createTopics(['orders', 'dlq'], { partitions: 2 })
  for (let n = 0; n < 6; n++) {
    const record = { key: `k${n % 3}`, value: `{"n":${n}}`, headers: { own: `${n}` } }
    await client
      .producer()
      .send('orders', { ...record, timestamp: Date.now() - n * 1e7 }, { partition: n % 2 })
  }
  originals = sorted(await readAll(client, 'orders'))
})

type Receive = (seen: Fields[]) => Promise<unknown>
const ways: Record<string, readonly ['group' | 'queue', Receive]> = {
  run: ['group', seen => consumerOf().run(record => seen.push(record), { concurrency: 4 })],
  'a pattern': [
    'group',
    seen => consumerOf({ topics: undefined, pattern: 'ord.*' }).run(record => seen.push(record)),
  ],
  'for await': [
    'group',
    async seen => {
      for await (const record of consumerOf()) seen.push(record)
    },
  ],
  batches: [
    'group',
    async seen => {
      for await (const batch of consumerOf({ autoCommit: false }).batches({ maxRecords: 2 })) {
        seen.push(...batch.records.map(record => ({ ...record, topic: batch.topic })))
        await batch.commit()
      }
    },
  ],
  'record.commit': [
    'group',
    seen => consumerOf({ autoCommit: false }).run(record => seen.push(record) && record.commit()),
  ],
  'numeric commits': [
    'group',
    async seen => {
      const consumer = consumerOf({ autoCommit: false })
      for await (const record of consumer) {
        seen.push(record)
        await consumer.commit({
          topic: record.topic,
          partition: record.partition,
          offset: record.offset + 1,
        })
      }
    },
  ],
  transactions: [
    'group',
    seen =>
      consumerOf({ autoCommit: false }).run(async record => {
        await client.transaction(tx => tx.commit(record))
        seen.push(record)
      }),
  ],
  'a queue': [
    'queue',
    seen => client.queue({ group: 'g', topics: 'orders' }).run(record => seen.push(record)),
  ],
  "a queue's transactions": [
    'queue',
    async seen => {
      for await (const record of client.queue({ group: 'g', topics: 'orders' })) {
        await client.transaction(tx => tx.ack(record))
        seen.push(record)
      }
    },
  ],
}

describe.each(Object.entries(ways))('with %s', (_, [kind, receive]) => {
  it.each(['before', 'after'])(
    'a member that starts %s the replay gets the original records',
    async when => {
      await failAll(client, kind, 'g', 6)
      for (const partition of [0, 1]) await client.admin().deleteRecords('orders', partition, 3)
      const seen: Fields[] = []
      if (when === 'before') {
        void receive(seen)
        await until(async () => (await replay({ key: 'k0' })).replayed > 0)
        await until(() => seen.length === 2)
      }
      const { replayed, warnings } = await replay()
      if (when === 'after') {
        expect([replayed, warnings.length, await lagOf(client, 'g')]).toEqual([6, 1, 6])
        void receive(seen)
      } else expect([replayed, warnings]).toEqual([4, []])
      await caughtUp(client, 'g')
      await until(() => seen.length >= 6)
      expect(sorted(seen)).toEqual(originals)
      if (kind === 'group') expect(await offsets()).toEqual([3, 3])
      expect(await replay()).toEqual({ replayed: 0, skipped: 0, warnings: [] })
    },
  )
})

it('shows nothing to other groups and readers, also if they share the dead-letter topic', async () => {
  await failAll(client, 'group', 'g', 6)
  await failAll(client, 'queue', 'q', 6)
  const others: string[] = []
  const other = client.consumer({ groupId: 'other', pattern: 'o.*', ...earliest })
  void other.run(record => others.push(`${record.value}`))
  const events: unknown[] = []
  const consumer = consumerOf()
  consumer.on('assigned', partitions => events.push(...partitions.map(each => each.topic)))
  void consumer.run(() => {})
  await until(() => events.length > 0)
  expect(await replay({ group: 'g' })).toMatchObject({ replayed: 6 })
  await caughtUp(client, 'g')
  await client.producer().send('orders', { value: 'last' })
  await until(() => others.includes('last'))
  expect(others).toHaveLength(7)
  expect(await readAll(client, 'orders')).toHaveLength(7)
  expect((await pending(client)).map(({ group }) => group)).toEqual(Array(6).fill('q'))
  const admin = client.admin()
  const visible = [
    events,
    consumer.assignment,
    await admin.listTopics(),
    await admin.fetchOffsets('g'),
    await admin.describeGroup('g'),
  ]
  expect(JSON.stringify(visible)).not.toContain('replay.')
})

it.each(['group', 'queue'] as const)(
  'a record that fails again in a %s becomes one new letter with the latest error',
  async kind => {
    await failAll(client, kind, 'g', 6)
    let round = 1
    const fail = (record: { readonly replayed?: true }): never => {
      throw new Error(`failure ${round} ${record.replayed}`)
    }
    if (kind === 'group') void consumerOf().run(fail, { deadLetter: 'dlq' })
    else
      void client
        .queue({
          group: 'g',
          topics: 'orders',
          deadLetter: 'dlq',
          deliveryCountLimit: 1,
          onError: () => {},
        })
        .run(fail)
    for (; round <= 3; round++) {
      expect(await replay()).toMatchObject({ replayed: 6 })
      await until(
        async () => (await pending(client, { error: `FAILURE ${round} true` })).length === 6,
      )
    }
    const letters = await readAll(client, 'dlq')
    expect(letters).toHaveLength(24)
    expect(new Set(letters.map(({ headers }) => headers.map(([name]) => name).join())).size).toBe(1)
    const origins = (await pending(client)).map(({ origin }) => JSON.stringify(origin)).sort()
    expect(origins).toEqual(
      originals.map(({ topic, partition, offset }) => JSON.stringify({ topic, partition, offset })),
    )
  },
)

it('selects by key, offsets, time and source, and rejects an option that would select too much', async () => {
  await failAll(client, 'group', 'g', 6)
  const all = await pending(client)
  const [{ partition, offset, timestamp }] = all as [(typeof all)[number]]
  const count = async (options: object) => (await pending(client, options)).length
  const selections = [
    { key: 'k1' },
    { partition, offsets: [offset] },
    { source: 'other' },
    { until: timestamp - 1000 },
    { since: new Date(timestamp - 60_000) },
  ]
  expect(await Promise.all(selections.map(count))).toEqual([2, 1, 0, 0, 6])
  for (const options of [{ offsets: [0] }, { grup: 'g' }, { key: undefined }, { since: 'today' }])
    await expect(replay(options)).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
  const results = await Promise.all([
    replay({ key: 'k1' }),
    replay(),
    replay(),
    replay({ partition }),
  ])
  expect(results.reduce((sum, { replayed }) => sum + replayed, 0)).toBe(6)
  const { partitions } = await client.admin().describeGroup('g')
  expect(partitions).toMatchObject([0, 1].map(() => ({ offset: 3, lag: 3, replaying: 3 })))
})

it('decodes with the typed topic, and replays what onInvalid has dead-lettered', async () => {
  const broken = topic('orders', {
    serialize: () => new Uint8Array(),
    deserialize: (): never => {
      throw new Error('bad codec')
    },
  })
  const first = consumerOf({ topics: broken, onInvalid: { deadLetter: 'dlq' } })
  void first.run(() => {})
  await caughtUp(client, 'g')
  await until(async () => (await pending(client)).length === 6)
  await replay()
  await until(async () => (await pending(client)).length === 6)
  await first.close()
  await replay()
  const seen: number[] = []
  const fixed = topic<{ n: number }>('orders')
  void client
    .consumer({ groupId: 'g', topics: fixed })
    .run(({ value }) => seen.push(value?.n ?? -1))
  await expect.poll(() => seen.toSorted((a, b) => a - b)).toEqual([0, 1, 2, 3, 4, 5])
})

it('holds replays back during a pause, and while a handler of their partition runs', async () => {
  await failAll(client, 'group', 'g', 6)
  const [consumer, seen] = [consumerOf(), [] as string[]]
  let finish = (): void => {}
  void consumer.run(
    async ({ value, partition }) => {
      seen.push(`${partition}`)
      if (value === 'slow')
        await new Promise<void>(resolve => {
          finish = resolve
        })
    },
    { concurrency: 8 },
  )
  await client.producer().send('orders', { key: 'k0', value: 'slow' }, { partition: 0 })
  await until(() => seen.length === 1)
  consumer.pause('orders', 1)
  await replay()
  // This delivery follows those of the replays.
  await client.producer().send('marker', { value: 'x' })
  await readAll(client, 'marker')
  expect(seen).toEqual(['0'])
  finish()
  await expect.poll(() => seen.join('')).toBe('0000')
  consumer.resume('orders')
  await expect.poll(() => seen.join('')).toBe('0000111')
})

it('replays the letters of 0.23.0 by their last headers, and reports those without an origin', async () => {
  await client.admin().resetOffsets('g', { topics: ['orders'], to: 'end' })
  const headers = [
    ['own', 'x'] as const,
    ...failureHeaders('old', 9, 0, 'first'),
    ...failureHeaders('g', 1, 1, 'second'),
  ]
  const letters = [{ headers }, {}, { headers: failureHeaders('gone', 0) }]
  for (const letter of letters)
    await client.producer().send('dlq', { value: 'v', ...letter }, { partition: 0 })
  expect((await readAll(client, 'dlq'))[0]?.header('__dlq.errors.message')).toBe('second')
  const seen: Fields[] = []
  const consumer = consumerOf()
  void consumer.run(record => seen.push(record))
  await consumer.join()
  expect(await replay()).toEqual({
    replayed: 1,
    skipped: 2,
    warnings: [
      expect.stringContaining('dlq[0] 1 does not name its origin'),
      expect.stringContaining('group gone does not exist'),
    ],
  })
  await expect
    .poll(() => seen)
    .toMatchObject([{ partition: 1, offset: 1, headers: [['own', expect.anything()]] }])
  await expect(replay()).rejects.toMatchObject({ code: 'INVALID_RECORD' })
})

it('lets a later commit cover the replays, and an earlier one not undo that', async () => {
  await failAll(client, 'group', 'g', 6)
  await replay()
  const seen: GroupRecord<unknown>[] = []
  void consumerOf({ autoCommit: false }).run(record => seen.push(record))
  await until(() => seen.length === 6)
  for (const partition of [0, 1])
    await client.producer().send('orders', { value: 'new' }, { partition })
  await until(() => seen.length === 8)
  for (const record of seen.toReversed()) await record.commit()
  expect([await lagOf(client, 'g'), await offsets()]).toEqual([0, [4, 4]])
})

it('follows partitions that were added after the first replay', async () => {
  await failAll(client, 'group', 'g', 6)
  const seen: number[] = []
  void consumerOf().run(({ partition }) => seen.push(partition))
  await replay()
  await client.admin().createPartitions('orders', 4)
  await client.producer().send('dlq', { value: 'v', headers: failureHeaders('g', 0, 3) })
  await replay()
  await caughtUp(client, 'g')
  expect(seen.toSorted((a, b) => a - b)).toEqual([0, 0, 0, 1, 1, 1, 3])
})

describe.each(['group', 'queue'] as const)('the replay topic of a %s', kind => {
  beforeEach(async () => {
    await failAll(client, kind, 'g', 6)
    await replay()
    expect(internalTopics()).toHaveLength(1)
  })

  it('is deleted with the group, whose records become letters again', async () => {
    await client.admin().deleteGroup('g')
    expect(internalTopics()).toEqual([])
    expect(await pending(client)).toHaveLength(6)
  })

  it('is deleted with its source, and members continue with a new topic of that name', async () => {
    const seen: Fields[] = []
    void ways[kind === 'group' ? 'run' : 'a queue']?.[1](seen)
    await caughtUp(client, 'g')
    await client.admin().deleteTopic('orders')
    expect(internalTopics()).toEqual([])
    await (await connect()).producer().send('orders', { value: 'new' })
    await until(() => seen.at(-1)?.value === 'new')
  })

  it('survives a reset of the group', async () => {
    await client.admin().resetOffsets('g', { to: 'end' })
    expect(await lagOf(client, 'g')).toBe(6)
  })
})

it('points to retry for failed jobs', async () => {
  const jobs = client.jobs<string>('mail')
  await jobs.add('x')
  void jobs.work(job => job.reject('no'), { onError: () => {} })
  await until(async () => (await jobs.counts()).failed === 1)
  await expect(client.admin().replayDeadLetters('mail.failed')).rejects.toMatchObject({
    hint: expect.stringContaining('logloom job retry mail'),
  })
})

it.each(['run', 'a loop', 'deadLetter'])(
  'commits a replay only after an unawaited write of %s',
  async way => {
    await failAll(client, 'group', 'g', 6)
    await client.admin().createTopic('out')
    const letter = (await pending(client)).find(({ origin }) => origin?.offset === 2)
    await replay({ partition: letter?.partition, offsets: [letter?.offset] })
    const producer = client.producer({ lingerMs: 60_000 })
    const consumer = consumerOf({ onError: () => {} })
    const write = (): void => void producer.enqueue('out', { value: 'result' })
    const fail = (): never => expect.unreachable()
    const loop = async (): Promise<void> => {
      for await (const _ of consumer) write()
    }
    if (way === 'a loop') void loop()
    else void (way === 'run' ? consumer.run(write) : consumer.run(fail, { deadLetter: write }))
    await caughtUp(client, 'g')
    expect(await readAll(client, 'out')).toHaveLength(1)
  },
)

it.each([
  ['group', 'consumer'],
  ['queue', 'share'],
] as const)('counts the pending replays of a %s in its lag metric', async (kind, type) => {
  await failAll(client, kind, 'g', 6)
  await replay()
  const metrics = await (await fetch(`http://127.0.0.1:${broker().port}/metrics`)).text()
  expect(metrics).toContain(`logloom_${type}_group_lag_records{group="g",topic="orders"} 6\n`)
})

it.each(['a handler', 'a timer'])(
  "keeps unhandled replays if %s commits the group's own offset",
  async caller => {
    await failAll(client, 'group', 'g', 6)
    await replay()
    const consumer = consumerOf({ autoCommit: false, onError: () => {} })
    const commit = () =>
      consumer.commit([0, 1].map(partition => ({ topic: 'orders', partition, offset: 3 })))
    let isRunning = false
    const committed = caller === 'a timer' ? until(() => isRunning).then(commit) : undefined
    const running = consumer.run(async () => {
      isRunning = true
      await (committed ?? commit())
      throw new Error('down')
    })
    await expect(running).rejects.toThrow('down')
    expect(await lagOf(client, 'g')).toBe(6)
  },
)

it('skips a replayed record that stops its consumer, with the command of the warning', async () => {
  const warnings = collectWarnings()
  await failAll(client, 'group', 'g', 6)
  await replay()
  await expect(consumerOf().run(() => Promise.reject(new Error('still bad')))).rejects.toThrow(
    'still bad',
  )
  const [, topic = '', partition, to] =
    /reset g --topic (orders\/replay\.\d+) --partition (\d) --to (\d)/.exec(warnings.join()) ?? []
  const target = { topics: [topic], partitions: [Number(partition)] }
  await client.admin().resetOffsets('g', { ...target, to: Number(to) })
  expect([await lagOf(client, 'g'), await offsets()]).toEqual([5, [3, 3]])
  expect(await client.admin().resetOffsets('g', { ...target, to: 0 })).toMatchObject({
    offsets: [{ topic, to: 1 }],
  })
  await expect(client.admin().resetOffsets('other', { ...target, to: 2 })).rejects.toMatchObject({
    code: 'UNKNOWN_TOPIC',
  })
  await expect(replay({ error: '' })).rejects.toThrow('replayDeadLetters: error is empty')
})
