// Kafka clients create tables, write rows and read the changelog.

import kafkajs from 'kafkajs'
import { describe, expect, it, onTestFinished } from 'vitest'
import { readStoredHeader, wrapInPlace } from '../../../../broker/core/batches/stored-batch.ts'
import { kafkaError } from '../../../../broker/kafka/errors.ts'
import { attribute } from '../../../../wire/kafka/kafka-batch.ts'
import { incrementalAlterConfigs, resourceTypes } from '../../../../wire/kafka/messages/configs.ts'
import { produce } from '../../../../wire/kafka/messages/records.ts'
import { addPartitionsToTxn, initProducerId } from '../../../../wire/kafka/messages/transactions.ts'
import { zstdFrame } from '../../../support/broker/core/batches/encoders.ts'
import { sideOf } from '../../../support/broker/kafka/side-of.ts'
import { batchOf } from '../../../support/kafka/batches.ts'
import { codecs } from '../../../support/kafka/codecs.ts'
import { startKafkaBroker, withAdmin } from '../../kafka/start-kafka-broker.ts'
import { clientOf, expectFold, rowsOf } from './changelog.ts'

const { CompressionTypes, ConfigResourceTypes, Partitioners } = kafkajs

/** The table `t`, created as Kafka's tools do it, and the plain topic `plain`. */
async function withTable() {
  const listener = await startKafkaBroker({ numPartitions: 3, groupInitialRebalanceDelayMs: 0 })
  const side = sideOf(listener)
  onTestFinished(() => (side.close(), listener.close()))
  const kafka = listener.kafka()
  const topics = [
    { topic: 't', configEntries: [{ name: 'logloom.table', value: 'true' }] },
    { topic: 'plain' },
  ]
  await withAdmin(kafka, admin => admin.createTopics({ topics }))
  const send = async (
    batches: readonly Uint8Array[],
    version = 9,
    transactionalId: string | null = null,
  ) => {
    const partitions = batches.map(records => ({ index: 0, records }))
    const request = {
      transactionalId,
      acks: -1,
      timeoutMs: 60_000,
      topics: [{ name: 't', partitions }],
    }
    return (await side.request(produce, request, version)).topics[0]?.partitions ?? []
  }
  const init = (transactionalId: string | null) =>
    side.request(
      initProducerId,
      { transactionalId, transactionTimeoutMs: 600_000, producerId: -1, producerEpoch: -1 },
      4,
    )
  return { ...listener, kafka, side, send, init, client: await clientOf(listener.broker) }
}

describe('Kafka clients', () => {
  it('write rows and read the changelog', async () => {
    const { client, kafka } = await withTable()
    const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
    const consumer = kafka.consumer({ groupId: 'g', maxWaitTimeInMs: 20 })
    await Promise.all([producer.connect(), consumer.subscribe({ topic: 't', fromBeginning: true })])
    const expiresAt = Date.now() + 3_600_000
    const messages = [
      { key: 'a', value: '1', headers: { 'logloom.expires': String(expiresAt) } },
      { key: 'b', value: '2' },
      { key: 'b', value: null },
    ]
    await producer.send({ topic: 't', messages, compression: CompressionTypes.GZIP })
    await client.table('t').put('c', '3')
    expect(await expectFold(client, 't')).toEqual(['a=1@0', 'c=3@3'])
    expect(await client.table('t').get('a')).toMatchObject({ expiresAt })
    const read: string[] = []
    await consumer.run({
      eachMessage: async ({ message: { key, value } }) =>
        void read.push(`${String(key)}=${String(value)}`),
    })
    await expect.poll(() => read).toEqual(['a=1', 'b=2', 'b=null', 'c=3'])
    await Promise.all([producer.disconnect(), consumer.disconnect()])
  })

  it('keep their order and idempotence with each codec', async () => {
    const { client, init, send } = await withTable()
    const { producerId } = await init(null)
    const batches = [...Object.values(codecs).map(codec => ({ codec })), {}].map((options, i) =>
      batchOf({ ...options, count: 2, producerId, baseSequence: 2 * i }),
    )
    const offsets = [0, 2, 4, 6, 8].map(baseOffset => ({ errorCode: 0, baseOffset }))
    expect(await send(batches)).toMatchObject(offsets)
    expect(await send(batches)).toMatchObject(offsets)
    expect(await expectFold(client, 't')).toEqual(['key 0=value 0@8', 'key 1=value 1@9'])
  })

  it('keep the order of pipelined requests while an earlier one is decompressed', async () => {
    const { send, side } = await withTable()
    await side.raw()
    const batches = [batchOf({ codec: codecs.gzip, count: 2000 }), batchOf()]
    const results = await Promise.all(batches.map(batch => send([batch])))
    expect(results.flat()).toMatchObject([{ baseOffset: 0 }, { baseOffset: 2000 }])
  })

  it('get an error for each bad batch, and the other batches are written', async () => {
    const { client, send } = await withTable()
    const blocks = Array.from({ length: 400 }, () => ({ byte: 0, times: 128 << 10 }))
    const results = await send([
      batchOf({ codec: codecs.lz4, keyless: true }),
      batchOf({ codec: { id: codecs.zstd.id, pack: () => zstdFrame(blocks, 128 << 10) } }),
      batchOf({ codec: { id: codecs.gzip.id, pack: () => codecs.gzip.pack(Buffer.alloc(9, 1)) } }),
      batchOf({ codec: codecs.gzip, count: 10_001 }),
      batchOf(),
    ])
    expect(results).toMatchObject([
      { errorCode: kafkaError.invalidRecord, errorMessage: expect.stringContaining('key') },
      {
        errorCode: kafkaError.messageTooLarge,
        errorMessage: expect.stringContaining('tableBatchBytesMax'),
      },
      { errorCode: kafkaError.corruptMessage },
      {
        errorCode: kafkaError.messageTooLarge,
        errorMessage: expect.stringContaining('tableBatchRecordsMax'),
      },
      { errorCode: 0, baseOffset: 0 },
    ])
    expect(await rowsOf(client, 't')).toEqual(['key 0=value 0@0'])
  })

  it('cannot write a table in a transaction', async () => {
    const {
      broker: { broker },
      init,
      send,
      side,
    } = await withTable()
    const { producerId, producerEpoch } = await init('tx')
    const producer = { transactionalId: 'tx', producerId, producerEpoch }
    const topics = ['plain', 't'].map(name => ({ name, partitions: [0] }))
    const added = await side.request(addPartitionsToTxn, { ...producer, topics }, 3)
    expect(added.topics.map(({ partitions }) => partitions[0]?.errorCode)).toEqual([
      kafkaError.operationNotAttempted,
      kafkaError.invalidRecord,
    ])
    // From version 12, a batch adds its partition itself.
    const batch = batchOf({ producerId, producerEpoch, attributes: attribute.transactional })
    expect(await send([batch], 12, 'tx')).toMatchObject([
      {
        errorCode: kafkaError.invalidRecord,
        errorMessage: expect.stringContaining('Kafka transaction'),
      },
    ])

    const topicId = broker.topicByName('t')?.id ?? 0
    const transactionalId = broker.producer(producerId)?.transactionalId ?? ''
    const add = { ...producer, transactionalId, partitions: [[topicId, 0]], groups: [] } as const
    expect(await broker.propose({ type: 'addToTransaction', ...add })).toMatchObject({
      code: 'INVALID_RECORD',
    })
    const stored = wrapInPlace(Buffer.concat([Buffer.alloc(8), batch]), 8, batch.length)
    const join = {
      topicId,
      partition: 0,
      batch: stored,
      header: readStoredHeader(stored),
      joins: true,
    } as const
    expect(await broker.propose({ type: 'produce', ...join })).toMatchObject({
      code: 'INVALID_RECORD',
    })
    expect(broker.transactions.openCount).toBe(0)
  })

  it('see the setting as read-only, and cannot remove it', async () => {
    const {
      broker: { broker },
      kafka,
      side,
    } = await withTable()
    const resource = (name: string) => ({ type: ConfigResourceTypes.TOPIC, name })
    await withAdmin(kafka, async admin => {
      const configEntries = [{ name: 'delete.retention.ms', value: '5' }]
      await admin.alterConfigs({
        validateOnly: false,
        resources: [{ ...resource('t'), configEntries }],
      })
      const described = await admin.describeConfigs({
        includeSynonyms: false,
        resources: ['t', 'plain'].map(resource),
      })
      expect(
        described.resources.map(each =>
          each.configEntries.find(({ configName }) => configName === 'logloom.table'),
        ),
      ).toMatchObject([{ configValue: 'true', readOnly: true }, undefined])
    })
    const alter = async (name: string, operation: number, value: string | null) => {
      const resources = [
        {
          resourceType: resourceTypes.topic,
          resourceName: 't',
          configs: [{ name, operation, value }],
        },
      ]
      const response = await side.request(
        incrementalAlterConfigs,
        { resources, validateOnly: true },
        1,
      )
      return response.resources[0]?.errorCode
    }
    const [set, remove, append] = [0, 1, 2]
    expect(await alter('logloom.table', set, 'true')).toBe(0)
    expect(await alter('logloom.table', remove, null)).toBe(kafkaError.invalidConfig)
    expect(await alter('cleanup.policy', append, 'delete')).toBe(kafkaError.invalidConfig)
    expect(broker.topicByName('t')?.config).toEqual({
      'logloom.table': 'true',
      'cleanup.policy': 'compact',
      'delete.retention.ms': '5',
    })
  })
})

it('keeps the SQL columns of a topic when AlterConfigs replaces its settings', async () => {
  const { broker: running, kafka } = await withTable()
  const alter = (name: string, value: string) => {
    const resource = { type: ConfigResourceTypes.TOPIC, name: 'plain' }
    const resources = [{ ...resource, configEntries: [{ name, value }] }]
    return withAdmin(kafka, admin => admin.alterConfigs({ validateOnly: false, resources }))
  }
  await alter('logloom.sql.columns', 'n int')
  await alter('retention.ms', '5')
  await expect(alter('logloom.sql.columns', 'n'.repeat(32_001))).rejects.toThrow()
  expect(running.broker.topicByName('plain')?.config).toEqual({
    'logloom.sql.columns': 'n int',
    'retention.ms': '5',
  })
})
