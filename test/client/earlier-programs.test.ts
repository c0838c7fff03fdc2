// Calls that earlier releases accepted, and that their own tests do not make. `tsc` checks the types.

import { expect, expectTypeOf, it } from 'vitest'
import type { QueueRecord, TokenSource, Transaction } from '../../client/index.ts'
import { useMemoryBroker } from './memory-broker.ts'

const { client: connect } = useMemoryBroker()

it('forwards a row that has a TTL', async () => {
  const client = await connect()
  await client.admin().createTable('sessions')
  await client.table('sessions').put('ann', 'an hour', { ttlMs: 3_600_000 })
  for await (const row of client.table('sessions').list()) {
    await client.producer().send('archive', row)
    await client.producer().sendBatch([{ ...row, topic: 'archive' }])
    await client.transaction(tx => tx.send('archive', row))
  }
  const stored: string[] = []
  for await (const { key, value } of client.read('archive', { from: 'beginning', until: 'end' })) {
    stored.push(`${key}: ${value}`)
  }
  expect(stored).toEqual(Array(3).fill('ann: an hour'))
})

it('passes tx.ack to forEach', () => {
  expectTypeOf<Transaction['ack']>().toExtend<Parameters<QueueRecord<string>[]['forEach']>[0]>()
})

it('passes a token function that may return null', () => {
  expectTypeOf<() => Promise<string | null>>().toExtend<TokenSource>()
  expectTypeOf<() => null>().toExtend<TokenSource>()
  expectTypeOf<() => number>().not.toExtend<TokenSource>()
})
