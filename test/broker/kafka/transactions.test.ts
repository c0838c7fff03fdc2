// kafkajs transactions, read by Kafka and native consumers.

import { Kafka, logLevel, type Producer } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { connect } from '../../../client/index.ts'

let broker: RunningBroker
let kafka: Kafka

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0, numPartitions: 1 })
  kafka = new Kafka({ brokers: [new URL(broker.url).host], logLevel: logLevel.NOTHING })
})

afterAll(() => broker.close())

async function producerOf(transactionalId: string): Promise<Producer> {
  const producer = kafka.producer({ transactionalId, maxInFlightRequests: 1, idempotent: true })
  await producer.connect()
  return producer
}

/** Reads the topic to its end with the native client. */
async function readNative(topic: string): Promise<string[]> {
  const client = await connect(broker.url)
  const values: string[] = []
  for await (const { value } of client.read(topic, { from: 'beginning', until: 'end' }))
    values.push(Buffer.from(value ?? []).toString())
  await client.close()
  return values
}

describe('a kafkajs transaction', () => {
  it('is visible once committed, and never if aborted', async () => {
    const producer = await producerOf('orders')
    for (const [value, commits] of [
      ['first', true],
      ['never', false],
      ['second', true],
      ['last, never', false],
    ] as const) {
      const transaction = await producer.transaction()
      await transaction.send({ topic: 'orders', messages: [{ value }, { value: `${value}!` }] })
      if (commits) await transaction.commit()
      else await transaction.abort()
    }
    expect(await readNative('orders')).toEqual(['first', 'first!', 'second', 'second!'])
    await producer.disconnect()
  })

  it('commits the offsets of a group with its records', async () => {
    const producer = await producerOf('copies')
    const admin = kafka.admin()
    await admin.connect()
    const consumerGroupId = 'copiers'
    const topics = [{ topic: 'orders', partitions: [{ partition: 0, offset: '3' }] }]
    const known = async (): Promise<unknown> =>
      (await admin.fetchOffsets({ groupId: consumerGroupId, topics: ['orders'] }))[0]?.partitions[0]
    for (const [commits, offset] of [
      [false, '-1'],
      [true, '3'],
    ] as const) {
      const transaction = await producer.transaction()
      await transaction.send({ topic: 'copies', messages: [{ value: offset }] })
      await transaction.sendOffsets({ consumerGroupId, topics })
      if (commits) await transaction.commit()
      else await transaction.abort()
      expect(await known()).toMatchObject({ offset })
    }
    expect(await readNative('copies')).toEqual(['3'])
    await Promise.all([producer.disconnect(), admin.disconnect()])
  })
})

describe('an open transaction', () => {
  it('is listed for operators, who can abort it', async () => {
    const producer = await producerOf('stuck')
    await producer.send({ topic: 'held', messages: [{ value: 'before' }] })
    const transaction = await producer.transaction()
    await transaction.send({ topic: 'held', messages: [{ value: 'never' }] })
    const client = await connect(broker.url)
    await client.producer().send('held', { value: 'after' })
    expect(await readNative('held')).toEqual(['before'])
    const { total, transactions } = await client.admin().listTransactions()
    expect(total).toBe(1)
    expect(transactions).toMatchObject([
      {
        transactionalId: 'stuck',
        places: [{ topic: 'held', partition: 0, offset: 1 }],
        groups: [],
      },
    ])
    const number = transactions[0]?.transaction ?? 0
    const page = await (await fetch(`${broker.url.replace('ws', 'http')}/metrics`)).text()
    expect(page).toContain('logloom_transactions_open 1')
    expect(page).toContain('logloom_transaction_oldest_age_seconds{transactional_id="stuck"}')
    expect(await client.admin().abortTransaction(number)).toBe(true)
    expect(await client.admin().abortTransaction(number)).toBe(false)
    expect(await readNative('held')).toEqual(['before', 'after'])
    await expect(transaction.commit()).rejects.toThrow()
    await Promise.all([client.close(), producer.disconnect()])
  })
})
