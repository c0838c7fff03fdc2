// Clients that close the connection as soon as they have sent their last request.

import { once } from 'node:events'
import { connect } from 'node:net'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { fetch, listOffsets, produce } from '../../../wire/kafka/messages/records.ts'
import { createTopics } from '../../../wire/kafka/messages/topics.ts'
import type { AnyApi } from '../../support/broker/kafka/codec/schemas.ts'
import { requestBytes } from '../../support/broker/kafka/codec/wire.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { batchOf } from '../../support/kafka/batches.ts'
import { type KafkaTestBroker, startKafkaBroker } from './start-kafka-broker.ts'

let listener: KafkaTestBroker

beforeAll(async () => {
  listener = await startKafkaBroker()
})

afterAll(() => listener.close())

function framed(api: unknown, version: number, request: unknown): Buffer {
  const { key } = api as AnyApi
  const header = { key, version, correlationId: 1, clientId: 'test' }
  const body = requestBytes(api as AnyApi, header, request)
  const size = Buffer.alloc(4)
  size.writeInt32BE(body.length)
  return Buffer.concat([size, body])
}

it('acks=0 batches are stored even though their client has disconnected', async () => {
  const count = 200
  const client = sideOf(listener)
  const topic = { name: 'logs', numPartitions: 1, replicationFactor: 1 }
  const topics = [{ ...topic, assignments: [], configs: [] }]
  await client.request(createTopics, { topics, timeoutMs: 5000, validateOnly: false }, 7)
  const target = { index: 0, fetchOffset: 0, maxBytes: 1 << 20 }
  const reading = {
    maxWaitMs: 200,
    minBytes: 1 << 20,
    maxBytes: 1 << 20,
    isolationLevel: 0,
    sessionEpoch: -1,
    topics: [{ name: 'logs', partitions: [target] }],
  }
  const partitions = [{ index: 0, records: batchOf() }]
  const writing = {
    transactionalId: null,
    acks: 0,
    timeoutMs: 5000,
    topics: [{ name: 'logs', partitions }],
  }
  const batch = framed(produce, 9, writing)
  const leaving = connect(listener.broker.port, '127.0.0.1')
  // The batches wait behind a fetch that has nothing to return yet.
  leaving.end(Buffer.concat([framed(fetch, 12, reading), ...Array<Buffer>(count).fill(batch)]))
  leaving.resume()
  await once(leaving, 'close')
  const request = [{ index: 0, timestamp: -1 }]
  const latest = { replicaId: -1, topics: [{ name: 'logs', partitions: request }] }
  const response = await client.request(listOffsets, latest, 7)
  expect(response.topics[0]?.partitions[0]?.offset).toBe(count)
  client.close()
})
