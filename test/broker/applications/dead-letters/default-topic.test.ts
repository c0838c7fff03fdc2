// A queue without `deadLetter` keeps its failed records, and deleting a group loses none of its replays.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../../broker/index.ts'
import { type Client, connect, type QueueOptions } from '../../../../client/index.ts'
import { useMemoryBroker } from '../../../client/memory-broker.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'
import { caughtUp, earliest, failAll, pending, readAll } from './helpers.ts'

const memory = useMemoryBroker()
const letters = (client: Client) => pending(client, {}, '__dlq.orders')

/** Fails the next `count` records of `orders` on their only attempt. @returns their outcomes */
async function failNext(client: Client, count: number, options: Partial<QueueOptions> = {}) {
  const outcomes: string[] = []
  const queue = client.queue({
    group: 'q',
    topics: 'orders',
    deliveryCountLimit: 1,
    onError: (_, { outcome }) => outcomes.push(outcome),
    ...earliest,
    ...options,
  })
  const running = queue.run(() => Promise.reject(new Error('down')))
  await Promise.race([running, until(() => outcomes.length === count)])
  await queue.close()
  return outcomes
}

async function write(client: Client, count: number): Promise<string[]> {
  const values = Array.from({ length: count }, (_, n) => `${n}`)
  await client.producer().sendBatch(values.map(value => ({ topic: 'orders', key: value, value })))
  return values
}

describe('the default dead-letter topic', () => {
  it('gets each failed record once, and a replay delivers the original', async () => {
    const client = await memory.client()
    await client.admin().createTopic('orders', { partitions: 3 })
    const values = await write(client, 300)
    expect(new Set(await failNext(client, 300))).toEqual(new Set(['deadLetter']))
    expect((await letters(client)).map(({ error }) => error)).toEqual(values.map(() => 'down'))

    expect(await client.admin().replayDeadLetters('__dlq.orders')).toMatchObject({ replayed: 300 })
    const handled: string[] = []
    void client
      .queue({ group: 'q', topics: 'orders' })
      .run(({ value }) => void handled.push(`${value}`))
    await caughtUp(client, 'q')
    expect(handled.sort()).toEqual(values.sort())
    expect(await letters(client)).toEqual([])
  })

  it('names the original of a replayed record that fails again', async () => {
    const client = await memory.client()
    await client.producer().send('orders', { value: 'other' })
    await client.admin().deleteRecords('orders', 0, 1)
    await client.producer().send('orders', { value: 'tea', headers: { a: 'b' }, timestamp: 1234 })
    await failNext(client, 1)
    await client.admin().replayDeadLetters('__dlq.orders')
    await failNext(client, 1)
    const [first, second] = await readAll(client, '__dlq.orders')
    expect(second?.headers.map(([name]) => name)).toEqual(first?.headers.map(([name]) => name))
    expect(second?.header('__dlq.errors.timestamp')).toBe('1234')
    expect(await letters(client)).toMatchObject([{ origin: { topic: 'orders', offset: 1 } }])
  })

  it('holds a record of the largest size', async () => {
    const client = await memory.client()
    const value = new Uint8Array((1 << 20) - 100).map((_, i) => (i * 2654435761) >>> 13)
    await client.producer().send('orders', { value })
    expect(await failNext(client, 1, { as: 'bytes' })).toEqual(['deadLetter'])
  })

  it('is not created with deadLetter: false', async () => {
    const client = await memory.client()
    await write(client, 1)
    expect(await failNext(client, 1, { deadLetter: false })).toEqual(['dropped'])
    expect((await client.admin().listTopics()).map(({ topic }) => topic)).toEqual(['orders'])
  })

  it.each([
    ['orders.*', ['orders', 'orders']],
    ['.*orders', ['orders', 'orders']],
    ['(__dlq.)?orders', ['__dlq.orders', 'orders', 'orders']],
  ])('is read by the pattern %s only if that names it', async (pattern, expected) => {
    const client = await memory.client()
    await write(client, 1)
    const consumer = client.consumer({ groupId: 'all', pattern, ...earliest })
    const topics: string[] = []
    void consumer.run(({ topic }) => void topics.push(topic))
    await until(() => topics.length === 1)
    await failNext(client, 1)
    await write(client, 1)
    await until(() => topics.length >= expected.length)
    await consumer.close()
    expect(topics.toSorted()).toEqual(expected)
    const groups = await client.admin().listGroups()
    expect(groups.find(({ group }) => group === 'all')?.lag).toBe(0)
  })

  it('stops the worker if it is a table, and leaves the record in the queue', async () => {
    const client = await memory.client()
    await client.admin().createTable('__dlq.orders')
    await write(client, 1)
    await expect(failNext(client, Infinity)).rejects.toMatchObject({ code: 'INVALID_CONFIG' })
    expect((await client.admin().listGroups())[0]?.lag).toBe(1)
  })

  it('serves a worker that may only read, and has no readers that may not read its source', async () => {
    const data = temporaryDirectory()
    const settings = { authentication: 'required', autoCreateTopicsEnable: false } as const
    const broker = await startBroker({ loglet: 'memory', port: 0, data, ...settings })
    onTestFinished(() => broker.close())
    const login = async (token: string | undefined): Promise<Client> => {
      const client = await connect(broker.url, { token })
      onTestFinished(() => client.close())
      return client
    }
    const root = await login((await readFile(join(data, 'admin.token'), 'utf8')).trim())
    const reader = async (topics: readonly string[], groups: readonly string[] = []) => {
      const grant = (resource: 'topic' | 'group') => (name: string) =>
        ({ resource, name, pattern: 'literal', operations: ['read'] }) as const
      const grants = [...topics.map(grant('topic')), ...groups.map(grant('group'))]
      return login((await root.admin().mintToken({ grants })).token)
    }
    await root.admin().createTopic('orders')
    await write(root, 1)
    const worker = await reader(['orders'], ['q'])
    expect(await failNext(worker, 1)).toEqual(['deadLetter'])

    const denied = { code: 'AUTHORIZATION_FAILED' }
    await expect(letters(worker)).rejects.toMatchObject(denied)
    await expect(readAll(await reader(['__dlq.orders']), '__dlq.orders')).rejects.toMatchObject(
      denied,
    )
    expect(await letters(await reader(['__dlq.orders', 'orders']))).toHaveLength(1)
  })
})

it.each(['group', 'queue'] as const)(
  'deleting a %s makes the replays that it has not processed pending again',
  async kind => {
    const client = await memory.client()
    await write(client, 5)
    await failAll(client, kind, 'g', 5)
    await client.admin().replayDeadLetters('dlq')
    const member =
      kind === 'group'
        ? client.consumer({ groupId: 'g', topics: 'orders' })
        : client.queue({ group: 'g', topics: 'orders' })
    for await (const record of member) {
      await ('ack' in record ? record.ack() : record.commit())
      if (record.offset === 1) break
    }
    await member.whenClosed()
    await client.admin().deleteGroup('g')
    const left = await pending(client)
    expect(left.map(({ origin }) => origin?.offset)).toEqual([2, 3, 4])
  },
)
