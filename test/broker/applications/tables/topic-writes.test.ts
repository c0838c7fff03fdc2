// A table as a topic: records from `produce`, `publish` and HTTP become rows, and topic administration keeps it a
// table.

import { describe, expect, it } from 'vitest'
import { tableConfig } from '../../../../broker/applications/tables/state/topic-rules.ts'
import { compressBatch, encodeBatch, type Frame, type RecordInput } from '../../../../wire/index.ts'
import { tableLimits } from '../../../../wire/tables.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { httpUrl } from '../../../support/metrics-page.ts'
import { until } from '../../../support/until.ts'
import { brokerAndClient, expectFold, fill, rowsOf } from './changelog.ts'

async function withTable(options: Parameters<typeof brokerAndClient>[0] = {}) {
  const started = await brokerAndClient(options)
  await started.client.admin().createTable('t')
  const call = (op: string, fields: Frame): Promise<Frame> =>
    connected(started.running.url, to => to.call(op, fields))
  return { ...started, call }
}

const batchOf = (records: readonly RecordInput[]): Uint8Array => encodeBatch(records, { now: 1 })
const gzip = (records: readonly RecordInput[]): Promise<Uint8Array> =>
  compressBatch(batchOf(records), 'gzip')
const target = { topic: 't', partition: 0 }
const large = (key: string): RecordInput => ({ key, value: 'x'.repeat(200_000) })

describe('records for a table', () => {
  it('become rows from produce, publish and HTTP, once for each idempotency key', async () => {
    const { call, client, running } = await withTable()
    const value = 'z'.repeat(200)
    await call('produce', {
      ...target,
      batch: await gzip([
        { key: 'a', value },
        { key: 'gone', value },
      ]),
    })
    await call('publish', { batches: [{ ...target, batch: await gzip([{ key: 'b', value }]) }] })
    await call('publish', {
      records: [
        { topic: 't', key: 'gone', value: null },
        { topic: 't', key: 'c', value: '' },
      ],
    })
    const post = {
      method: 'POST',
      body: '{"key":"d","value":"1"}\n',
      headers: { 'idempotency-key': 'once' },
    }
    for (let i = 0; i < 2; i++)
      expect((await fetch(httpUrl(running, '/topics/t/records'), post)).ok).toBe(true)
    expect(await expectFold(client, 't')).toEqual([`a=${value}@0`, `b=${value}@2`, 'c=@4', 'd=1@5'])
  })

  it('become rows as dead letters', async () => {
    const { client } = await withTable()
    await client.producer().send('orders', { key: 'o1', value: 'bad' })
    const consumer = client.consumer({
      groupId: 'g',
      topics: 'orders',
      autoOffsetReset: 'earliest',
    })
    const running = consumer.run(() => Promise.reject(new Error('failed')), { deadLetter: 't' })
    await expect.poll(() => rowsOf(client, 't')).toEqual(['o1=bad@0'])
    await consumer.close()
    await running
  })

  it('keep their order without a producer id if only some are compressed', async () => {
    const { client, running } = await withTable()
    const batches = [await gzip([large('k')]), batchOf([{ key: 'k', value: 'last' }])]
    await connected(running.url, to =>
      Promise.all(batches.map(batch => to.call('produce', { ...target, batch }))),
    )
    expect(await rowsOf(client, 't')).toEqual(['k=last@1'])
  })

  it('are rejected before they reach the log, with all records of their request', async () => {
    const { call, client, running } = await withTable()
    await client.admin().createTopic('plain')
    const { applied } = running.broker
    const rejects = (op: string, fields: Frame, code: string, text: string) =>
      expect(call(op, fields)).rejects.toMatchObject({
        code,
        message: expect.stringContaining(text),
      })
    const bomb = await gzip(['a', 'b', 'c', 'd', 'e', 'f'].map(large))
    await rejects('produce', { ...target, batch: bomb }, 'MESSAGE_TOO_LARGE', 'tableBatchBytesMax')
    const half = { ...target, batch: await gzip(['a', 'b', 'c'].map(large)) }
    await rejects('publish', { batches: [half, half] }, 'MESSAGE_TOO_LARGE', 'tableBatchBytesMax')
    const many = { ...target, batch: batchOf(Array.from({ length: 6000 }, () => ({ key: 'k' }))) }
    await rejects('publish', { batches: [many, many] }, 'LIMIT_EXCEEDED', 'tableBatchRecordsMax')
    const records = [
      { topic: 'plain', value: 'v' },
      { topic: 't', key: 'k'.repeat(2000) },
    ]
    await rejects('publish', { records }, 'MESSAGE_TOO_LARGE', 'rowKeyBytesMax')
    expect(running.broker.applied).toBe(applied)
  })

  it('are split by the SDK if a batch has too many, and only a bad record fails', async () => {
    const { client } = await withTable()
    const producer = client.producer({
      batchSize: 1 << 20,
      compressionType: 'gzip',
      lingerMs: 60_000,
    })
    const count = tableLimits.tableBatchRecordsMax + 1
    const sent = Array.from({ length: count }, (_, i) =>
      producer.send('t', { key: 'k', value: `${i}` }),
    )
    const bad = producer.send('t', { key: 'k'.repeat(2000) }).catch((error: unknown) => error)
    await Promise.all([...sent, producer.flush()])
    expect(await bad).toMatchObject({ code: 'MESSAGE_TOO_LARGE' })
    expect(await rowsOf(client, 't')).toEqual([`k=${count - 1}@${count - 1}`])
  })

  it('count against tablesBytesMax, unless they delete', async () => {
    const { client } = await withTable({ tablesBytesMax: 1 << 20 })
    await fill(client, 't', 0, 5, 'x'.repeat(200_000))
    await expect(fill(client, 't', 5, 6, 'x'.repeat(200_000))).rejects.toMatchObject({
      code: 'LIMIT_EXCEEDED',
    })
    await fill(client, 't', 0, 5, null)
    expect(await rowsOf(client, 't')).toEqual([])
  })

  it("are not deleted by the broker's retention", async () => {
    const { client, running } = await withTable({ logRetentionBytes: 0 })
    await fill(client, 't', 0, 2)
    await client.producer().send('plain', { value: 'v' })
    await until(() => {
      running.broker.enforceRetention()
      return running.broker.topicByName('plain')?.partitions[0]?.start === 1
    })
    expect(await expectFold(client, 't')).toHaveLength(2)
  })
})

describe('topic administration', () => {
  it('creates a table with the setting, whatever the default partition count', async () => {
    const { client } = await brokerAndClient({ numPartitions: 4 })
    await client.admin().createTopic('t', { config: { 'logloom.table': 'true' } })
    await client
      .admin()
      .alterTopic('t', { ...tableConfig, 'retention.ms': '-1', 'delete.retention.ms': '5ms' })
    expect((await client.admin().describeTopic('t')).partitions).toHaveLength(1)
    expect(await client.table('t').put('k', 'v')).toEqual({ revision: 0 })
  })

  it('rejects what a table cannot have, both in the service and in apply', async () => {
    const { call, client, running } = await withTable()
    await client.admin().createTopic('plain')
    await fill(client, 't', 0, 1)
    const { broker } = running
    const idOf = (name: string): number => broker.topicByName(name)?.id ?? 0
    const create = { topic: 'new', partitions: 1, config: tableConfig, ifNotExists: false }
    const alter = { topic: 't', config: { 'delete.retention.ms': '1ms' } }
    const cases: readonly (readonly [code: string, op: string, fields: Frame])[] = [
      ['INVALID_PARTITIONS', 'createTopic', { ...create, partitions: 2 }],
      [
        'INVALID_CONFIG',
        'createTopic',
        { ...create, config: { ...tableConfig, 'retention.ms': '5ms' } },
      ],
      ['NOT_A_TABLE', 'createTopic', { ...create, topic: 'plain', ifNotExists: true }],
      [
        'INVALID_CONFIG',
        'alterTopic',
        { ...alter, config: { 'cleanup.policy': 'compact,delete' } },
      ],
      ['INVALID_CONFIG', 'alterTopic', { ...alter, config: { 'retention.bytes': '5B' } }],
      ['INVALID_CONFIG', 'alterTopic', { ...alter, config: { 'logloom.table': 'false' } }],
      ['INVALID_CONFIG', 'alterTopic', { topic: 'plain', config: tableConfig }],
      ['INVALID_CONFIG', 'addPartitions', { topic: 'plain', config: tableConfig, partitions: 2 }],
      ['INVALID_PARTITIONS', 'addPartitions', { ...alter, partitions: 2 }],
      ['POLICY_VIOLATION', 'deleteRecords', { ...target, before: 1 }],
    ]
    for (const [code, type, fields] of cases) {
      await expect(
        call(type === 'addPartitions' ? 'alterTopic' : type, fields),
      ).rejects.toMatchObject({ code })
      const { topic, ...others } = fields
      const command = type === 'createTopic' ? fields : { ...others, topicId: idOf(String(topic)) }
      expect(await broker.propose({ type, ...command } as never)).toMatchObject({ code })
    }
    for (const key of Object.keys(tableConfig)) {
      const decision = await broker.propose({
        type: 'alterTopic',
        topicId: idOf('t'),
        config: {},
        unset: [key],
      })
      expect(decision).toMatchObject({ code: 'INVALID_CONFIG', details: { key } })
    }
    expect(broker.topicByName('t')?.config).toEqual(tableConfig)
    expect(await expectFold(client, 't')).toEqual(['k0=v@0'])
  })
})
