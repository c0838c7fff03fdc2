// A restore that stops halfway, for as long as a test needs. It has filled its hidden topic, and waits for an open Kafka
// transaction in the topic that it is to replace.

import { Kafka, logLevel } from 'kafkajs'
import { expect } from 'vitest'
import type { Admin, Client, RestoreOptions } from '../../../../../client/index.ts'
import { until } from '../../../until.ts'

export interface HeldRestore {
  /** The id of the deletion. */
  readonly before: number
  /** Aborts the transaction, so that the restore continues. */
  readonly release: (admin?: Admin) => Promise<void>
}

/** The topic `held` has had the record `old`. It was deleted and created again, and now has `new`. */
export async function holdRestore(
  { url }: { readonly url: string },
  client: Client,
): Promise<HeldRestore> {
  const topic = 'held'
  const own = client.admin()
  await client.producer().send(topic, { value: 'old' })
  await own.deleteTopic(topic)
  await client.producer().send(topic, { value: 'new' })
  const kafka = new Kafka({ brokers: [new URL(url).host], logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ transactionalId: topic, transactionTimeout: 900_000 })
  await producer.connect()
  await (await producer.transaction()).send({ topic, messages: [{ value: 'aborted' }] })
  await producer.disconnect()
  const { events } = await own.describeHistory({ topic, limit: 1 })
  const { transactions } = await own.listTransactions()
  return {
    before: events[0]?.id ?? 0,
    async release(admin = own) {
      expect(await admin.abortTransaction(transactions[0]?.transaction ?? 0)).toBe(true)
    },
  }
}

/** Resolves to the id of the restore, once the held one has begun to append the newer records. */
export async function untilHeld(admin: Admin): Promise<number> {
  const { id } = await until(async () =>
    (await admin.listRestores()).find(({ progress }) => progress?.stage === 'appending'),
  )
  return id
}

/** Starts a restore without following it. */
export async function startRestore(admin: Admin, options: RestoreOptions): Promise<void> {
  const started = new AbortController()
  const reason = new Error('started')
  const onProgress = (): void => started.abort(reason)
  await expect(admin.restore({ ...options, onProgress, signal: started.signal })).rejects.toBe(
    reason,
  )
}
