import { expect, it, vi } from 'vitest'
import { tableState } from '../../../../broker/applications/tables/state/table-machine.ts'
import { storageBrokers } from '../../../support/broker/cluster/storage-brokers.ts'
import { keysOf, range } from '../../../support/client/table/setup.ts'
import { until } from '../../../support/until.ts'
import { putExpired } from './put-expired.ts'
import { openClient, partitionOf, startWorld, watchAsText } from './watch-helpers.ts'

it('a range over 100,000 rows of an ended lease answers, and each gets one tombstone', async () => {
  const world = await startWorld()
  const client = await openClient(world.broker.url, { requestTimeoutMs: 300_000 })
  const lease = await client.lease({ ttlMs: 3_600_000 })
  const producer = client.producer()
  const record = { topic: 't', value: '', headers: { 'logloom.lease': lease.id } }
  for (const batch of range(20))
    await producer.sendBatch(range(5000).map(i => ({ ...record, key: `${batch}/${i}` })))
  await world.table.put('last', '')
  await lease.end()
  expect(await keysOf(client.table('t').list({ limit: 1 }))).toEqual(['last'])
  expect(partitionOf(world).next).toBe(200_001)
})

it('a read-only broker hides expired rows from reads and checks, and grants no leases', async () => {
  const { start } = await storageBrokers()
  const { broker, url } = await start({ drainMs: 100 })
  // A suspect clock keeps the writing broker from deleting the rows.
  vi.spyOn(broker, 'doubtMs', 'get').mockReturnValue(1)
  const writer = await openClient(url)
  await writer.admin().createTable('t')
  await putExpired(writer, [...range(2500).map(i => `b${i}`), 'd'])
  for (const key of ['a', 'c']) await writer.table('t').put(key, '')
  const readOnly = await start({ readOnly: true, drainMs: 100 })
  expect(readOnly.broker.machineOf(tableState).total.rows).toBe(2503)
  const client = await openClient(readOnly.url)
  const table = client.table('t')
  expect(await table.get('d')).toBeUndefined()
  expect(await keysOf(table.list())).toEqual(['a', 'c'])
  expect(await keysOf(table.list({ reverse: true, limit: 2 }))).toEqual(['c', 'a'])
  expect(await keysOf(table.list({ prefix: 'b', limit: 1 }))).toEqual([])
  await client.transaction(async tx => {
    expect([await tx.get(table, 'd'), await keysOf(tx.list(table))]).toEqual([
      undefined,
      ['a', 'c'],
    ])
  })
  await expect(client.lease()).rejects.toMatchObject({ code: 'READ_ONLY' })
})

it('a watch on a read-only broker loses the rows that expire', async () => {
  const { start } = await storageBrokers()
  const { url } = await start({ drainMs: 100 })
  const writer = await openClient(url)
  await writer.admin().createTable('t')
  await writer.table('t').put('kept', '')
  await writer.table('t').put('offer', '', { ttlMs: 3_600_000 })
  const readOnly = await start({ readOnly: true, drainMs: 100 })
  const table = (await openClient(readOnly.url)).table('t')
  const expiresAt = (await table.get('offer'))?.expiresAt as number
  const now = vi
    .spyOn(readOnly.broker.clockGuard, 'expiryTime', 'get')
    .mockReturnValue(expiresAt - 1)
  const next = watchAsText(table)
  expect((await next())?.rows).toEqual(['kept=', 'offer='])
  now.mockReturnValue(expiresAt)
  await until(async () => (await next())?.changes.includes('-offer'))
})
