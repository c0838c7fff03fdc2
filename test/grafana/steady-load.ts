// A healthy load at a steady rate, which gives data to each panel.

import { setTimeout as sleep } from 'node:timers/promises'
import { Kafka, logLevel } from 'kafkajs'
import { expect } from 'vitest'
import { connect } from '../../client/index.ts'

export interface SteadyLoad {
  /** The records per second that the topic `orders` has acknowledged in the last minute. */
  ackedPerSecond(): number
  /** Idempotent. */
  stop(): Promise<void>
}

/** A group, a queue and a reader each read `orders`. There are also jobs, a table and a Kafka transaction. */
export async function startLoad(urls: readonly string[], perSecond: number): Promise<SteadyLoad> {
  const client = await connect(urls)
  const admin = client.admin()
  await admin.createTopic({ topic: 'orders', partitions: 4 })
  await admin.createTopic('of-kafka')
  await admin.createTopic({ topic: 'audit', config: { 'logloom.verifiable': 'true' } })
  await admin.createTable('rows')
  const rows = client.table('rows')
  await rows.put('taken', 'first')
  await expect(rows.put('taken', 'again', { ifRevision: null })).rejects.toThrow('rows')
  const leaveKafka = await useKafka(urls)
  let stopped: Promise<void> | undefined
  const isRunning = (): boolean => stopped === undefined
  const ackedAt: number[] = []
  const producers = urls.map(async url => {
    await using own = await connect(url)
    const producer = own.producer()
    const start = performance.now()
    for (let sent = 0; isRunning(); await sleep(100)) {
      const due = ((performance.now() - start) / 1000) * (perSecond / urls.length)
      const sends: Promise<unknown>[] = []
      for (; sent < due; sent++)
        sends.push(producer.send('orders', { key: `k${sent % 50}`, value: 'x'.repeat(200) }))
      for (const _ of await Promise.all(sends)) ackedAt.push(performance.now())
    }
  })
  const from = { topics: 'orders', autoOffsetReset: 'earliest' } as const
  const group = client.consumer({ groupId: 'group', autoCommitIntervalMs: 1000, ...from })
  const queue = client.queue({ group: 'queue', onError: () => {}, ...from })
  const jobs = client.jobs('ticks')
  await jobs.repeat('tick', {}, { everyMs: 1000 })
  const reader = client.read('orders', { from: 'beginning' })
  const running = Promise.all([
    group.run(() => {}),
    queue.run(({ deliveryCount, offset, partition }) => {
      if (partition === 0 && offset === 0 && deliveryCount === 1) throw new Error('once more')
    }),
    jobs.work(() => {}),
    Array.fromAsync(reader, () => {}),
  ])
  const stop = async (): Promise<void> => {
    await Promise.all(producers)
    await Promise.all([group.close(), queue.close(), jobs.close(), reader.close(), leaveKafka()])
    await running
    await client.close()
  }
  return {
    ackedPerSecond: () => ackedAt.filter(at => at > performance.now() - 60_000).length / 60,
    stop: () => {
      stopped ??= stop()
      return stopped
    },
  }
}

/** Opens a Kafka transaction and leaves it open. @returns a function that aborts it */
async function useKafka(urls: readonly string[]): Promise<() => Promise<void>> {
  const brokers = urls.map(url => new URL(url).host)
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING })
  const settings = { transactionalId: 'open', transactionTimeout: 900_000 }
  const producer = kafka.producer({ ...settings, idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  const transaction = await producer.transaction()
  await transaction.send({ topic: 'of-kafka', messages: [{ value: 'not yet' }] })
  return async () => {
    await transaction.abort()
    await producer.disconnect()
  }
}
