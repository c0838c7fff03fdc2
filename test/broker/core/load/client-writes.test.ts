// The writes of each protocol pass admission control and the load meter.

import { Kafka, logLevel } from 'kafkajs'
import { Client as PgClient } from 'pg'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Gateway } from '../../../../broker/gateway/gateway.ts'
// A broker imports it on the first request, and under load vitest needs longer for that than KafkaJS waits.
import '../../../../broker/kafka/adapter.ts'
import { connect } from '../../../../client/index.ts'
import { op } from '../../../support/broker/applications/zookeeper/requests.ts'
import { until } from '../../../support/until.ts'
import { startZooKeeperBroker } from '../../applications/zookeeper/start.ts'

/** A broker with the topic `orders` and the table `stock`. */
async function start() {
  const listen = vi.spyOn(Gateway.prototype, 'listen')
  onTestFinished(() => void vi.restoreAllMocks())
  const { broker, connect: zookeeper } = await startZooKeeperBroker({ sql: true })
  const { load, stats } = (listen.mock.contexts[0] as Gateway).context
  const client = await connect(broker.url)
  onTestFinished(() => client.close())
  await client.admin().createTopic('orders')
  await client.admin().createTable('stock')
  const take = vi.spyOn(stats.meter, 'take')
  return {
    client,
    zookeeper,
    port: broker.port,
    admission: load.admission,
    writeEnded: vi.spyOn(stats.meter, 'writeEnded'),
    meteredRecords: (): number =>
      take.mock.results.reduce((sum, { value }) => sum + value.records, stats.meter.records),
    /** Exceeds the soft memory limit until the result is called. */
    overload: (): (() => void) => {
      const bytes = load.budget.softBytes + 1
      load.budget.add('requests', bytes)
      return () => load.budget.add('requests', -bytes)
    },
  }
}

/** Connects, and returns a function that writes one record. */
type Writer = (setup: Awaited<ReturnType<typeof start>>) => Promise<() => Promise<unknown>>

const http =
  (method: string, path: string): Writer =>
  async ({ port }) =>
  () =>
    until(async () => {
      const response = await fetch(`http://127.0.0.1:${port}${path}`, {
        method,
        body: '{"value":1}',
      })
      const body = await response.text()
      if (!response.ok) expect(body).toContain('THROTTLED')
      return response.ok
    })

const writers: Readonly<Record<string, Writer>> = {
  'an SDK producer':
    async ({ client }) =>
    () =>
      client.producer().send('orders', { value: '1' }),
  'an SDK table':
    async ({ client }) =>
    () =>
      client.table('stock').put('tea', '1'),
  'HTTP, to a topic': http('POST', '/topics/orders/records'),
  'HTTP, to a table': http('PUT', '/tables/stock/rows/tea'),
  Kafka: async ({ port }) => {
    const producer = new Kafka({
      brokers: [`127.0.0.1:${port}`],
      logLevel: logLevel.NOTHING,
    }).producer()
    await producer.connect()
    onTestFinished(() => producer.disconnect())
    return () => producer.send({ topic: 'orders', messages: [{ value: '1' }] })
  },
  PostgreSQL: async ({ port }) => {
    const client = new PgClient({ host: '127.0.0.1', port, user: 'test', database: 'logloom' })
    await client.connect()
    onTestFinished(() => client.end())
    await client.query('create table items (id integer primary key)')
    return () => client.query('insert into items values (1)')
  },
  ZooKeeper: async ({ zookeeper }) => {
    const client = await zookeeper()
    return () => client.call(op.create('/a'))
  },
}

it.each(Object.entries(writers))(
  'sheds a write from %s under overload, and then admits and meters it',
  async (_, writer) => {
    const setup = await start()
    const { admission, overload, meteredRecords, writeEnded } = setup
    const write = await writer(setup)
    const recover = overload()
    const written = write()
    await until(() => admission.shed.memory > 0)
    expect(meteredRecords()).toBe(0)
    recover()
    await written
    expect(meteredRecords()).toBe(1)
    expect(writeEnded.mock.calls).toEqual([[expect.any(Number), expect.any(Number), 'applied']])
    expect(admission.admittedBytes).toBe(0)
  },
)

describe('a ZooKeeper session under lasting overload', () => {
  it('is opened, read, pinged, resumed and closed without admission', async () => {
    const { zookeeper, overload, admission } = await start()
    overload()
    const first = await zookeeper()
    await first.call(op.ping())
    await first.call(op.exists('/'))
    await (await zookeeper({ session: first.session })).call(op.closeSession())
    expect(admission.shed.memory).toBe(0)
  })

  it('gets its writes applied in order, without errors', async () => {
    const { zookeeper, overload, admission } = await start()
    const client = await zookeeper({ timeoutMs: 6000 })
    overload()
    const requests = [op.create('/a'), op.ping(), op.create('/a/b'), op.exists('/a/b')]
    expect(await client.pipeline(requests)).toMatchObject(requests.map(() => ({ error: 'Ok' })))
    expect(admission.shed.memory).toBeGreaterThan(0)
  })
})
