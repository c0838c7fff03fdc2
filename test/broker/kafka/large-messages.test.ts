// Requests that are large in bytes or elements are parsed and serialized in time slices, with the same results as small
// ones.

import { expect, it } from 'vitest'
import {
  isLargeResponse,
  type RequestHeader,
  readLargeRequest,
  readRequest,
  writeLargeResponse,
  writeResponse,
} from '../../../wire/kafka/codec/api.ts'
import { kafkaElementsMax } from '../../../wire/kafka/codec/reader.ts'
import { metadata } from '../../../wire/kafka/messages/cluster.ts'
import { fetch } from '../../../wire/kafka/messages/records.ts'
import { requestBytes } from '../../support/broker/kafka/codec/wire.ts'
import { startKafkaBroker, withAdmin } from './start-kafka-broker.ts'

const header = (api: { readonly key: number }, version: number): RequestHeader => ({
  key: api.key,
  version,
  correlationId: 7,
  clientId: null,
})

it.each([1, 9, 12])(
  'a long topic list is parsed and serialized identically in time slices (version %i)',
  async version => {
    const topics = Array.from({ length: 5000 }, (_, i) => ({ name: `t${i}` }))
    const head = header(metadata, version)
    const bytes = requestBytes(metadata, head, { topics })
    const read = readLargeRequest(metadata, head, bytes)
    expect(read).toBeInstanceOf(Promise)
    expect(await read).toEqual(readRequest(metadata, head, bytes))

    const partitions = [0, 1].map(index => ({
      errorCode: 0,
      index,
      leaderId: 1,
      replicaNodes: [1],
      isrNodes: [1],
    }))
    const response = {
      brokers: [],
      topics: topics.map(each => ({ ...each, errorCode: 0, partitions })),
    }
    expect(isLargeResponse(response)).toBe(true)
    const whole = Buffer.concat(writeResponse(metadata, head, response))
    expect(whole.equals(Buffer.concat(await writeLargeResponse(metadata, head, response)))).toBe(
      true,
    )
  },
)

it('a request with few elements is parsed synchronously, however many bytes it has', () => {
  const head = header(fetch, 11)
  const request = {
    maxWaitMs: 1,
    minBytes: 1,
    maxBytes: 1,
    isolationLevel: 0,
    topics: [],
    forgottenTopics: [],
  }
  const bytes = requestBytes(fetch, head, request)
  expect(readLargeRequest(fetch, head, bytes)).toEqual(readRequest(fetch, head, bytes))
})

it('rejects a request with too many elements', async () => {
  const head = header(metadata, 1)
  const topics = Array.from({ length: kafkaElementsMax + 1 }, () => ({ name: 't' }))
  const bytes = requestBytes(metadata, head, { topics })
  await expect(async () => readLargeRequest(metadata, head, bytes)).rejects.toThrow(
    'kafkaElementsMax',
  )
})

it('accepts concurrent Produce requests of many megabytes', async () => {
  const listener = await startKafkaBroker()
  const partitions = 12
  try {
    await withAdmin(listener.kafka(), admin =>
      admin.createTopics({ topics: [{ topic: 'large', numPartitions: partitions }] }),
    )
    const messages = Array.from({ length: partitions }, (_, partition) => ({
      partition,
      value: Buffer.alloc(500_000, partition),
    }))
    const offsets = await Promise.all(
      [0, 1, 2].map(async () => {
        const producer = listener.kafka().producer()
        await producer.connect()
        const sent = await producer.send({ topic: 'large', messages })
        await producer.disconnect()
        return sent.map(({ baseOffset }) => Number(baseOffset))
      }),
    )
    expect(offsets.flat().sort((a, b) => a - b)).toEqual(
      [0, 1, 2].flatMap(offset => Array<number>(partitions).fill(offset)),
    )
  } finally {
    await listener.close()
  }
})
