// The types of topics with a schema. `tsc` checks these; the functions are never called.

import * as v from 'valibot'
import { expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import {
  type Client,
  type JsonTopic,
  type Table,
  type Topic,
  type TopicCodec,
  topic,
} from '../../../client/index.ts'

const schema = z.object({ id: z.string().default('a'), size: z.string().transform(Number) })
type Order = z.output<typeof schema>
const orders = topic('orders', schema)
const order: Order = { id: 'a', size: 1 }

it('writes take the input type or the output type', () => {
  expectTypeOf(async (client: Client) => {
    const producer = client.producer()
    const table = client.table(orders)
    const value = { size: '1' }
    await producer.send(orders, { value })
    await producer.send(orders, { value: order })
    await producer.send<Order>(orders, { value: order })
    producer.enqueue(orders, { value })
    await producer.sendBatch([
      { topic: orders, value },
      { topic: orders, value: order },
      { topic: 'plain', value: 1 },
    ])
    await table.put('k', value)
    await table.update('k', () => value)
    await client.transaction(tx => {
      tx.send(orders, { value })
      tx.put(table, 'k', value)
    })
    await producer.send(topic('t', v.object({ n: v.optional(v.number(), 1) })), { value: {} })
    // @ts-expect-error
    await producer.send(orders, { value: { size: true } })
    // @ts-expect-error
    await producer.sendBatch([{ topic: orders, value: { size: true } }])
    // @ts-expect-error
    await table.put('k', {})
    // @ts-expect-error
    await producer.send(topic('t', schema as z.ZodType<Order>), { value: 1 })
  }).toBeFunction()
})

it('the schema in the option store must return the output type', () => {
  const store = schema.extend({ size: z.number() })
  expectTypeOf(topic('orders', schema, { store })).toEqualTypeOf<typeof orders>()
  // @ts-expect-error
  topic('orders', schema, { store: schema.extend({ size: z.string() }) })
})

it('reads return the output type', () => {
  expectTypeOf(async (client: Client) => {
    for await (const { value } of client.read(orders))
      expectTypeOf(value).toEqualTypeOf<Order | null>()
    for await (const { value } of client.consumer({ groupId: 'g', topics: [orders] }))
      expectTypeOf(value).toEqualTypeOf<Order | null>()
    for await (const { value } of client.queue({ group: 'g', topics: orders }))
      expectTypeOf(value).toEqualTypeOf<Order | null>()
    await client.transaction(async tx => {
      const row = await tx.get(client.table(orders), 'k')
      expectTypeOf(row?.value).toEqualTypeOf<Order | undefined>()
    })
  }).toBeFunction()
})

it('types with one argument still accept a topic with a schema', () => {
  expectTypeOf((client: Client) => {
    const annotated: Topic<Order> = topic('orders', schema)
    const codec: TopicCodec<Order> = orders
    const table: Table<Order> = client.table(orders)
    const decode = <T>(typed: JsonTopic<T>): T => typed.deserialize(new Uint8Array())
    const define = <T>(given: z.ZodType<T>): Topic<T> => topic('t', given)
    expectTypeOf(decode(orders)).toEqualTypeOf<Order>()
    expectTypeOf(topic<Order>('orders', schema)).toEqualTypeOf<JsonTopic<Order>>()
    const byHand = <T>(deserialize: (bytes: Uint8Array) => T): Topic<T> => ({
      name: 't',
      serialize: String,
      deserialize,
    })
    return [annotated, codec, table, define, byHand]
  }).toBeFunction()
})
