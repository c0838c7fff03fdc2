// Views of one log position while a Kafka transaction is open: a snapshot, and a read with `asOf`.

import { expect, it, onTestFinished } from 'vitest'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import { type Client, connect, type ReadOptions } from '../../../../client/index.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { startKafkaBroker } from '../../kafka/start-kafka-broker.ts'

async function start() {
  const { broker, kafka } = await startKafkaBroker()
  const client = await connect(broker.url)
  onTestFinished(async () => {
    await client.close()
    await broker.close()
  })
  return { url: broker.url, kafka: kafka(), client }
}

/** Two workers. The slow one's transaction is still open when the fast one commits a later record in `debits`. */
async function startWorkers() {
  const { url, kafka, client } = await start()
  await client.admin().createTopics(['orders', 'debits', 'credits'])
  for (const value of ['first', 'second']) await client.producer().send('orders', { value })
  const work = async (name: string, offset: string) => {
    const producer = kafka.producer({ transactionalId: name })
    await producer.connect()
    onTestFinished(() => producer.disconnect())
    const transaction = await producer.transaction()
    for (const topic of ['debits', 'credits'])
      await transaction.send({
        topic,
        messages: [{ value: `${name} ${topic}`, timestamp: offset }],
      })
    const topics = [{ topic: 'orders', partitions: [{ partition: 0, offset }] }]
    await transaction.sendOffsets({ consumerGroupId: name, topics })
    return transaction
  }
  const slow = await work('slow', '1')
  await (await work('quick', '2')).commit()
  await client.producer().send('debits', { value: 'plain' })
  return { url, client, slow }
}

async function valuesOf(client: Client, options: Omit<ReadOptions, 'as'>): Promise<unknown[]> {
  const values = []
  for await (const { value } of client.read(['debits', 'credits'], options)) values.push(value)
  return values.sort((a, b) => String(a).localeCompare(String(b)))
}

const committed = ['plain', 'quick credits', 'quick debits']

it('a snapshot has the committed transactions with their offsets, and nothing of the open one', async () => {
  const { url } = await startWorkers()
  const directory = temporaryDirectory()
  const { path, openForMs } = await connected(url, to => createSnapshot(to, directory))
  expect(openForMs).toBe(0)
  const copy = await start()
  await connected(copy.url, to => restoreSnapshot(to, path))
  expect(await valuesOf(copy.client, { from: 'beginning', until: 'end' })).toEqual(committed)
  const offsetsOf = (group: string) => connected(copy.url, to => to.call('fetchOffsets', { group }))
  expect(await offsetsOf('quick')).toMatchObject({ offsets: [{ topic: 'orders', offset: 2 }] })
  expect(await offsetsOf('slow')).toMatchObject({ offsets: [] })
})

it.each(['commit', 'abort'] as const)(
  'a read as of the position shows the same before and after a later %s',
  async end => {
    const { client, slow } = await startWorkers()
    const asOf = await client.snapshot()
    const view = async () => ({
      values: await valuesOf(client, { asOf }),
      end: await client.admin().listOffsets('debits', 'end', { asOf }),
      fromTime: await client.admin().listOffsets('debits', { timestamp: 1 }, { asOf }),
    })
    const expected = {
      values: committed,
      end: [{ partition: 0, offset: 3 }],
      fromTime: [{ partition: 0, offset: 1 }],
    }
    expect(await view()).toEqual(expected)
    await slow[end]()
    expect(await view()).toEqual(expected)
  },
)
