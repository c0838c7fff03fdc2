// After its first join, a group gets each record, whatever its subscriptions, commits and restarts.

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { Client, ConsumerOptions } from '../../../client/index.ts'
import { testSeed } from '../../support/seed.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { collectWarnings } from '../warnings.ts'

const memory = useMemoryBroker()

/** Runs a member until it has handled a marker in each partition of `topics`. @returns the other values */
async function drain(
  client: Client,
  options: ConsumerOptions,
  topics: readonly string[],
  commits = false,
): Promise<readonly string[]> {
  const consumer = client.consumer(options)
  const marker = `marker ${crypto.randomUUID()}`
  const values: string[] = []
  const running = consumer.run(async record => {
    values.push(record.value as string)
    if (commits) await record.commit()
  })
  await consumer.join()
  let markers = 0
  for (const topic of topics) {
    const { partitions } = await client.admin().describeTopic(topic)
    for (const { partition } of partitions)
      await client.producer().send(topic, { value: marker }, { partition })
    markers += partitions.length
  }
  await until(() => values.filter(value => value === marker).length === markers)
  await consumer.close()
  await running
  return values.filter(value => !value.startsWith('marker'))
}

const names = ['a1', 'a2', 'b1'] as const
const subscriptions = [
  { topics: ['a1'] },
  { topics: ['a2', 'b1'] },
  { pattern: 'a.' },
  { pattern: '.1' },
] as const
const topic = fc.constantFrom(...names)
const step = fc.oneof(
  fc.record({ type: fc.constant('write'), topic, partition: fc.nat(1) }),
  fc.record({ type: fc.constant('write'), topic, partition: fc.nat(1) }),
  fc.record({ type: fc.constant('delete'), topic }),
  fc.record({
    type: fc.constant('run'),
    subscription: fc.constantFrom(...subscriptions),
    commit: fc.constantFrom('auto', 'manual', 'never'),
  }),
)

it('delivers exactly the records that were written after the group subscribed to their topic', async () => {
  collectWarnings()
  const client = await memory.client()
  let run = 0
  await fc.assert(
    fc.property(fc.array(step, { minLength: 8, maxLength: 16 }), async steps => {
      const prefix = `r${run++}-`
      /** The model: by existing topic, the values that the group must get and has not committed. */
      const owed = new Map<string, string[]>()
      const subscribed = new Set<string>()
      for (const [i, each] of steps.entries()) {
        if (each.type === 'write') {
          const name = prefix + each.topic
          await client.admin().createTopic(name, { partitions: 2, ifNotExists: true })
          await client.producer().send(name, { value: `${i}` }, { partition: each.partition })
          const values = owed.get(each.topic) ?? []
          owed.set(each.topic, subscribed.has(each.topic) ? [...values, `${i}`] : values)
        } else if (each.type === 'delete') {
          if (owed.delete(each.topic)) await client.admin().deleteTopic(prefix + each.topic)
        } else {
          const { commit, subscription } = each
          const covered = names.filter(name =>
            'pattern' in subscription
              ? new RegExp(subscription.pattern).test(name)
              : (subscription.topics as readonly string[]).includes(name),
          )
          const selection =
            'pattern' in subscription
              ? { pattern: prefix + subscription.pattern }
              : { topics: covered.map(name => prefix + name) }
          const existing = covered.filter(name => owed.has(name))
          const options = { groupId: prefix, autoCommit: commit === 'auto', ...selection }
          const topics = existing.map(name => prefix + name)
          const values = await drain(client, options, topics, commit === 'manual')
          expect(values.toSorted()).toEqual(existing.flatMap(name => owed.get(name) ?? []).sort())
          for (const name of covered) subscribed.add(name)
          if (commit !== 'never') for (const name of existing) owed.set(name, [])
        }
      }
    }),
    { seed: testSeed, numRuns: 25 },
  )
})

describe('a consumer group', () => {
  it('has stored its start when join resolves, so its lag is right before any commit', async () => {
    const client = await memory.client()
    await client.producer().send('orders', { value: 'before' })
    const consumer = client.consumer({ groupId: 'g', topics: 'orders', autoCommit: false })
    await consumer.join()
    await consumer.close()
    await client.producer().send('orders', { value: 'after' })
    expect((await client.admin().describeGroup('g')).partitions).toMatchObject([
      { offset: 1, lag: 1 },
    ])
  })

  it('stops if records of a topic that was created while it was down are gone', async () => {
    collectWarnings()
    const client = await memory.client()
    const options = { groupId: 'g', pattern: 'tenant-.*' }
    await drain(client, options, [])
    for (const value of ['gone', 'left']) await client.producer().send('tenant-a', { value })
    await client.admin().deleteRecords('tenant-a', 0, 1)
    await expect(client.consumer(options).run(() => {})).rejects.toMatchObject({
      code: 'OFFSET_TRIMMED',
    })
  })

  it('that never commits reads what is left from the beginning', async () => {
    const client = await memory.client()
    const options = {
      groupId: 'g',
      topics: 't',
      autoCommit: false,
      autoOffsetReset: 'earliest',
    } as const
    for (const value of ['gone', 'left']) await client.producer().send('t', { value })
    expect(await drain(client, options, ['t'])).toEqual(['gone', 'left'])
    await client.admin().deleteRecords('t', 0, 1)
    expect(await drain(client, options, ['t'])).toEqual(['left'])
  })

  it('that does not commit fails, instead of never reading the partitions that were added', async () => {
    const client = await memory.client()
    await client.producer().send('t', { value: 'old' })
    await client.admin().createPartitions('t', 2)
    const consumer = client.consumer({
      groupId: 'g',
      topics: 't',
      autoOffsetReset: 'earliest',
      autoCommit: false,
      autoCommitIntervalMs: 10,
      rebalanceTimeoutMs: 50,
    })
    await expect(consumer.run(() => {})).rejects.toMatchObject({
      code: 'TIMEOUT',
      details: { topic: 't' },
    })
  })

  it('fails at each start with autoOffsetReset: error', async () => {
    const client = await memory.client()
    await client.producer().send('t', { value: 'old' })
    for (let start = 0; start < 2; start++) {
      const consumer = client.consumer({ groupId: 'g', topics: 't', autoOffsetReset: 'error' })
      await expect(consumer.run(() => {})).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
    }
  })

  it('has no lag in its own dead-letter topic, although its pattern matches it', async () => {
    const client = await memory.client()
    const consumer = client.consumer({ groupId: 'g', pattern: 'orders.*', onError: () => {} })
    const running = consumer.run(() => Promise.reject(new Error('down')), {
      deadLetter: 'orders.dlq',
    })
    await consumer.join()
    await client.producer().send('orders', { value: 'tea' })
    for await (const _ of client.read('orders.dlq', { from: 'beginning', limit: 1 }));
    await consumer.close()
    await running
    const { offsets } = await client.admin().fetchOffsets('g')
    expect(offsets.map(({ topic }) => topic)).toEqual(['orders'])
  })
})

it.each(['created', 'deleted and created again'])(
  'a queue gets the records of a topic that was %s while no worker ran',
  async kind => {
    collectWarnings()
    const client = await memory.client()
    const admin = client.admin()
    if (kind !== 'created') await admin.createTopic('t')
    const first = client.queue({ group: 'q', topics: 't' })
    const running = first.run(() => {})
    await until(async () => (await admin.listGroups()).length === 1)
    await first.close()
    await running
    if (kind !== 'created') await admin.deleteTopic('t')
    await client.producer().send('t', { value: 'wanted' })
    for await (const record of client.queue({ group: 'q', topics: 't' })) {
      expect(record.value).toBe('wanted')
      break
    }
  },
)
