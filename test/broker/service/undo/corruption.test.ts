// A flipped bit prevents only the undo of the topic that it is in.

import { expect, it, onTestFinished } from 'vitest'
import { type Client, connect } from '../../../../client/index.ts'
import { corrupt, storedBroker } from '../../../support/broker/data-copies.ts'
import { undoLatest, valuesOf } from '../../../support/broker/service/undo/undo-scene.ts'
import { until } from '../../../support/until.ts'

const options = { loglet: 'file', settings: { historyMs: 3_600_000 } }
const orders = ['first order', 'second order', 'third order']

/** The broker has not found the flipped bit. `before` runs after the only restore point was written. */
async function flipBit(
  text: string,
  before: (client: Client) => Promise<unknown>,
): Promise<Client> {
  const first = await storedBroker(options)
  await using writer = await connect(first.url)
  await until(async () => (await writer.admin().describeHistory()).oldest !== undefined)
  for (const value of orders) {
    await writer.producer().send('orders', { value })
    await writer.producer().send('clicks', { value: value.replace('order', 'click') })
  }
  await before(writer)
  await writer.close()
  await first.close()
  corrupt(first.data, text)
  const client = await connect((await storedBroker({ ...options, data: first.data })).url)
  onTestFinished(() => client.close())
  expect((await client.admin().health()).findings).toEqual([])
  return client
}

const mistakes: Record<string, (client: Client) => Promise<unknown>> = {
  deletion: client => client.admin().deleteTopic('orders'),
  trim: client => client.admin().deleteRecords('orders', 0, 3),
}

it.each(Object.entries(mistakes))(
  'a %s is undone past a corrupt entry of another topic',
  async (_, mistake) => {
    const client = await flipBit('second click', mistake)
    await undoLatest(client.admin())
    expect(await valuesOf(client, 'orders')).toEqual(orders)
  },
)

it.each(Object.entries(mistakes))(
  'the undo of a %s names its topic if an entry of that is corrupt',
  async (_, mistake) => {
    const client = await flipBit('second order', mistake)
    const admin = client.admin()
    const topics = await admin.listTopics()
    for (const dryRun of [true, false])
      await expect(undoLatest(admin, { dryRun })).rejects.toMatchObject({
        code: 'HISTORY_UNAVAILABLE',
        message: expect.stringContaining('orders'),
      })
    expect(await admin.listTopics()).toEqual(topics)
    expect((await admin.describeHistory()).events[0]?.obstacle).toContain('the log is corrupt')
  },
)

it('known corruption gets a new restore point, from which any later moment is restorable', async () => {
  const client = await flipBit('second click', async () => {})
  const admin = client.admin()
  const { oldest } = await admin.describeHistory()
  expect(await admin.verifyLog()).toMatchObject({ ok: false })
  await until(async () => {
    const now = (await admin.describeHistory()).oldest
    return now !== undefined && now.position > (oldest?.position ?? Infinity)
  })
  await client.producer().send('orders', { value: 'tea' })
  const asOf = await client.snapshot()
  await admin.deleteTopic('orders')
  await admin.restore({ asOf, topics: ['orders'], rename: { orders: 'copy' } })
  await undoLatest(admin)
  for (const name of ['copy', 'orders'])
    expect(await valuesOf(client, name)).toEqual([...orders, 'tea'])
})
