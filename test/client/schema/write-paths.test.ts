// Each way to write to a topic with a schema, against a broker.

import { expect, it } from 'vitest'
import { z } from 'zod'
import { type Client, type Topic, topic } from '../../../client/index.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { client: connect } = useMemoryBroker()

const schema = z.object({ cents: z.number().transform(x => x * 100), note: z.any().optional() })
type Write = (
  client: Client,
  to: Topic<unknown, z.input<typeof schema>>,
  value: z.input<typeof schema>,
) => Promise<unknown>
const orders = topic('orders', schema, { store: schema.extend({ cents: z.number() }) })

const recordWrites: Readonly<Record<string, Write>> = {
  send: (client, to, value) => client.producer().send(to, { value }),
  enqueue: (client, to, value) =>
    client.producer({ onRejected: () => {} }).enqueue(to, { value }).acked,
  sendBatch: (client, to, value) => client.producer().sendBatch([{ topic: to, value }]),
  'atomic sendBatch': (client, to, value) =>
    client.producer().sendBatch([{ topic: to, value }], { atomic: true }),
  'tx.send': (client, to, value) => client.transaction(tx => tx.send(to, { value })),
}
const rowWrites: Readonly<Record<string, Write>> = {
  'table.put': (client, to, value) => client.table(to).put('k', value),
  'table.update': (client, to, value) => client.table(to).update('k', () => value),
  'tx.put': (client, to, value) => client.transaction(tx => tx.put(client.table(to), 'k', value)),
}

it.each(Object.entries({ ...recordWrites, ...rowWrites }))(
  '%s transforms once, or names the field',
  async (name, write) => {
    const client = await connect()
    if (name in rowWrites) await client.admin().createTable('orders')
    await write(client, orders, { cents: 5 })
    await expect(write(client, orders, { cents: 5, note: new Map() })).rejects.toMatchObject({
      code: 'INVALID_REQUEST',
      details: { field: 'value.note' },
    })
    await expect(write(client, topic('orders', schema), { cents: 5 })).rejects.toThrow(
      'option store',
    )
    const values: unknown[] = []
    const range = { from: 'beginning', until: 'end' } as const
    for await (const { value } of client.read(orders, range)) values.push(value)
    for await (const { value } of client.read('orders', range)) values.push(value)
    expect(values).toEqual([{ cents: 500 }, '{"cents":500}'])
  },
)

it('table.update returns the validated value', async () => {
  const client = await connect()
  await client.admin().createTable('orders')
  expect((await client.table(orders).update('k', () => ({ cents: 5 })))?.value).toEqual({
    cents: 500,
  })
})

it('a read names the field that the schema rejects', async () => {
  const client = await connect()
  await client.admin().createTable('orders')
  await client.table('orders').put('k', '{}')
  const error = {
    message: expect.stringContaining('value.cents'),
    details: { issues: [{ path: ['cents'] }] },
  }
  await expect(client.table(orders).get('k')).rejects.toMatchObject(error)
  await expect(client.read(orders, { from: 0 }).batches().next()).rejects.toMatchObject(error)
})

it('a read-modify-write does not transform a stored field again', async () => {
  const client = await connect()
  await client.admin().createTable('orders')
  const table = client.table(orders)
  await table.put('k', { cents: 5 })
  const annotate = (order = { cents: 0 }) => ({ ...order, note: 'paid' })
  await expect(table.update('k', annotate)).rejects.toThrow(/twice: value\.cents/)
  await expect(
    client.transaction(async tx => tx.put(table, 'k', annotate((await tx.get(table, 'k'))?.value))),
  ).rejects.toThrow(/twice: value\.cents/)
  await client.table(topic('orders', schema.extend({ cents: z.number() }))).update('k', annotate)
  const updated = await table.update('k', order => ({ ...order, cents: 6 }))
  expect(updated?.value).toEqual({ cents: 600, note: 'paid' })
})

it('a transaction replaces a row that the schema cannot read', async () => {
  const client = await connect()
  await client.admin().createTable('orders')
  await client.table('orders').put('k', '5')
  await client.transaction(async tx => {
    const row = await tx.get(client.table('orders'), 'k')
    tx.put(client.table(orders), 'k', { cents: Number(row?.value) })
  })
  expect((await client.table(orders).get('k'))?.value).toEqual({ cents: 500 })
})
