// Calls that cross the reconnect to a restored log, in a fixed order that the recovery test leaves to chance.

import { cpSync } from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { type Client, connect, type Transaction } from '../../../client/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { storedBroker } from '../../support/broker/data-copies.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

interface Restorable {
  readonly client: Client
  /** Replaces `lost` with `new` at its offset and revision, once. Resolves just before the client reconnects. */
  readonly restore: () => Promise<void>
}

async function write(client: Client, value: string): Promise<void> {
  await client.table('rows').put('b', value)
  await client.producer().send('t', { value })
}

async function startRestorable(): Promise<Restorable> {
  const first = await storedBroker({ loglet: 'file', settings: { port: await freePort() } })
  await withClient(first, async client => {
    await client.admin().createTable('rows')
    await client.table('rows').put('a', 'kept')
    await write(client, 'kept')
  })
  await first.close()
  const backup = temporaryDirectory()
  cpSync(first.data, backup, { recursive: true })
  const settings = { port: Number(new URL(first.url).port) }
  const original = await storedBroker({ data: first.data, loglet: 'file', settings })
  const proxy = await TcpProxy.start(settings.port)
  onTestFinished(() => proxy.close())
  const client = await connect(proxy.url, { retryBackoffMaxMs: 100 })
  onTestFinished(() => client.close({ timeoutMs: 1000 }))
  await write(client, 'lost')
  let restored: Promise<void> | undefined
  const restore = async (): Promise<void> => {
    proxy.cut()
    await original.close()
    const copy = await storedBroker({ data: backup, loglet: 'file', settings })
    await withClient(copy, other => write(other, 'new'))
    proxy.restore()
  }
  return { client, restore: () => (restored ??= restore()) }
}

type Ending = (tx: Transaction, client: Client, value: string) => unknown

const endings: Readonly<Record<string, Ending>> = {
  'writes nothing': () => {},
  'throws because of it': (_tx, _client, value) => expect(value).toBe('new'),
  'waits for the metadata of a topic': tx => tx.send('unknown', { value: 'v' }),
  'waits behind other transactions': async (tx, client, value) => {
    const table = client.table('rows')
    for (let i = 0; i < 8; i++) {
      const other = client.transaction(each => each.put(table, `k${i}`, 'v'), {
        transactionalId: 'id',
      })
      void Promise.allSettled([other])
    }
    await setImmediate()
    tx.put(table, 'b', value)
  },
}

it.each(Object.entries(endings))(
  'a transaction with a lost read runs again if it %s',
  async (_, end) => {
    const { client, restore } = await startRestorable()
    const read: string[] = []
    await client.transaction(
      async tx => {
        const { value = '' } = (await tx.get(client.table('rows'), 'b')) ?? {}
        read.push(value)
        await restore()
        await end(tx, client, value)
      },
      { transactionalId: 'id' },
    )
    expect(read).toEqual(['lost', 'new'])
  },
)

it('a row that a list has buffered is outdated', async () => {
  const { client, restore } = await startRestorable()
  const table = client.table('rows')
  const rows = table.list()
  await rows.next()
  await restore()
  await table.get('a')
  const { value: row } = await rows.next()
  expect(row).toMatchObject({ value: 'lost' })
  const put = table.put('b', 'v', { ifRevision: row?.revision ?? null })
  await expect(put).rejects.toMatchObject({ code: 'CONFLICT' })
})

it('a read from a lost resume token fails, also if it starts before the reconnect', async () => {
  const { client, restore } = await startRestorable()
  const tail = client.read('t', { from: { last: 1 }, limit: 1 })
  const last = await tail[Symbol.asyncIterator]().next()
  await restore()
  const reader = client.read('t', { from: last.value.resumeToken, partition: 0 })
  await Promise.all([
    expect(reader[Symbol.asyncIterator]().next()).rejects.toMatchObject({
      code: 'HISTORY_CHANGED',
    }),
    client.producer().send('t', { value: 'later' }),
  ])
})

it('a queue whose group is lost gets the records that precede its reconnect', async () => {
  const { client, restore } = await startRestorable()
  const received: unknown[] = []
  const queue = client.queue({ topics: 't', group: 'g', autoOffsetReset: 'latest' })
  const running = queue.run(({ value }) => void received.push(value))
  await until(async () => (await client.admin().listGroups()).length > 0)
  await client.producer().send('t', { value: 'first' })
  await until(() => received.includes('first'))
  await restore()
  await until(() => received.includes('new'))
  await queue.close()
  await running
})
