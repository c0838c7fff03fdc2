// Calls that earlier releases accepted, and that their own tests do not make. `tsc` checks the types.

import { expect, expectTypeOf, it } from 'vitest'
import type { QueueRecord, TokenSource, Transaction } from '../../client/index.ts'
import type { AcceptorOptions } from '../../loglets/index.ts'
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

it('uses the result of a TokenSource as a string, although it may return null', () => {
  const resolve = async (source: TokenSource) => (typeof source === 'string' ? source : source())
  expectTypeOf(resolve).returns.resolves.toEqualTypeOf<string>()
  expectTypeOf<() => Promise<string | null>>().toExtend<TokenSource>()
  expectTypeOf<() => null>().toExtend<TokenSource>()
  expectTypeOf<() => number>().not.toExtend<TokenSource>()
})

it('creates an Acceptor without a clock', () => {
  expectTypeOf<Omit<AcceptorOptions, 'clock'>>().toExtend<AcceptorOptions>()
})
