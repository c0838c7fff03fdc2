// Checks the schemas against the independently written encoders and decoders of @platformatic/kafka.

import * as platformatic from '@platformatic/kafka'
import { expect, test } from 'vitest'
import {
  type RequestHeader,
  type RequestOf,
  type ResponseOf,
  readRequest,
  writeResponse,
} from '../../../../wire/kafka/codec/api.ts'
import type { metadata } from '../../../../wire/kafka/messages/cluster.ts'
import { type fetch, type produce, zeroUuid } from '../../../../wire/kafka/messages/records.ts'
import { randomMessage } from '../../../support/broker/kafka/codec/random-message.ts'
import { type AnyApi, apiOf } from '../../../support/broker/kafka/codec/schemas.ts'
import { writable } from '../../../support/broker/kafka/codec/wire.ts'
import {
  harmlessFields,
  positional,
  type Struct,
  significantValues,
  wireOrder,
  withFields,
} from '../../../support/broker/kafka/codec/wire-order.ts'

interface Theirs {
  readonly api: (connection: object) => void
  createRequest(...values: readonly unknown[]): { readonly buffer: Buffer }
  parseResponse(id: number, key: number, version: number, reader: platformatic.Reader): unknown
}

interface Pair {
  readonly name: string
  readonly header: RequestHeader
  readonly theirs: Theirs
  readonly ours: AnyApi
}

const seeds = 5

/**
 * Its encoders take the arguments of the newest version, and convert them. They are in wire order only from these
 * versions on; kafkajs.test.ts covers the older ones.
 */
const firstRequestVersions: Readonly<Record<string, number>> = {
  AddPartitionsToTxn: 3,
  CreateAcls: 1,
  CreateTopics: 1,
  DeleteAcls: 1,
  DeleteTopics: 6,
  DescribeAcls: 2,
  DescribeConfigs: 1,
  Fetch: 13,
  FindCoordinator: 4,
  JoinGroup: 5,
  LeaveGroup: 3,
  ListOffsets: 4,
  Metadata: 4,
  OffsetCommit: 7,
  OffsetFetch: 8,
  OffsetForLeaderEpoch: 3,
  SyncGroup: 4,
  TxnOffsetCommit: 3,
}

const skippedResponses = new Set([
  'heartbeatV0', // only an error code
  'leaveGroupV0', // only an error code
  'offsetCommitV1', // it has no decoder
])

/** Its decoders return the shape of the newest version, with these values for the fields that a version lacks. */
const placeholders = new Set<unknown>([-1n, -(2 ** 31), withDashes(zeroUuid)])

/** Fields that a version lacks, and that its decoder gives another value than a placeholder. */
const addedFields: Readonly<Record<string, string>> = {
  alterPartitionReassignmentsV0: 'allowReplicationFactorChange',
  describeClusterV0: 'endpointType',
  listClientMetricsResourcesV0: 'resourceType',
}
/** Fields that are last on the wire, but not in its result. */
const lastFields: Readonly<Record<string, string>> = {
  DescribeTopicPartitions: 'nextCursor',
  Metadata: 'clusterAuthorizedOperations',
}

/** Parameters that a version does not use: their position and count. */
const unused: Readonly<Record<string, readonly [at: number, count: number]>> = {
  alterPartitionReassignmentsV0: [1, 1],
  consumerGroupHeartbeatV0: [7, 1],
  syncGroupV4: [4, 2],
}
/** Encoders that take all fields in one object. */
const inOneObject = new Set(['describeAclsV2', 'describeAclsV3'])

const pairs = Object.entries(platformatic).flatMap(([name, theirs]) => {
  if (!isTheirs(theirs)) return []
  const header = headerOf(theirs)
  const ours = apiOf(header.key)
  return ours === undefined || header.version < ours.versions[0]
    ? []
    : [{ name, header, theirs, ours }]
})

test('most schemas have a counterpart', () => {
  expect(new Set(pairs.map(({ ours }) => ours.name)).size).toBeGreaterThan(45)
})

/** These encoders choose some values themselves. */
const testedSeparately = new Set(['Produce', 'Fetch', 'Metadata'])
const requests = pairs.filter(
  ({ header, ours }) => header.version >= (firstRequestVersions[ours.name] ?? 0),
)
/** These encoders validate their arguments, so they get no random ones. */
const validated = new Set(['deleteTopicsV6', 'listGroupsV5'])

for (const pair of requests.filter(
  ({ name, ours }) => !testedSeparately.has(ours.name) && !validated.has(name),
))
  test(`${pair.name}: we parse its request`, () => {
    const { name, header, ours } = pair
    for (let seed = 0; seed < seeds; seed++) {
      const request = randomMessage(ours.request, header.version, isFlexible(pair), seed)
      const order = wireOrder(ours.request, header.version, request)
      const values = order.values.map(value => positional(value, toTheirs))
      const [at, count] = unused[name] ?? [0, 0]
      values.splice(at, 0, ...Array.from({ length: count }))
      const whole = positional(order, toTheirs)
      const given = inOneObject.has(name)
        ? [whole]
        : name === 'addPartitionsToTxnV3'
          ? [[whole]]
          : values
      expect(readTheirs(pair, given), `seed ${seed}`).toEqual(request)
    }
  })

for (const pair of pairs.filter(({ name }) => !skippedResponses.has(name)))
  test(`${pair.name}: it parses our response`, () => {
    const { header, ours } = pair
    for (let seed = 0; seed < seeds; seed++) {
      const message = randomMessage(ours.response, header.version, isFlexible(pair), seed)
      const response = withFields(message, { ...harmlessFields, acknowledgeErrorCode: 0 })
      const sent = significantValues(wireOrder(ours.response, header.version, response)).map(
        toTheirs,
      )
      expect(sent.length).toBeGreaterThan(0)
      const parsed = significantValues(inWireShape(pair, parseOurs(pair, writable(ours, response))))
      const received = parsed.filter(value => !placeholders.has(value))
      expect(received, `seed ${seed}`).toEqual(sent)
    }
  })

test('deleteTopicsV6: we parse its request', () => {
  const topic = { name: 'orders', topicId: '0123456789abcdef'.repeat(2) }
  const given = [[{ ...topic, topicId: withDashes(topic.topicId) }], 100]
  expect(readTheirs(pairOf('deleteTopicsV6'), given)).toMatchObject({
    topics: [topic],
    timeoutMs: 100,
  })
})

test('listGroupsV5: we parse its request', () => {
  const filters = [['Stable', 'Empty'], ['share']]
  expect(Object.values(readTheirs(pairOf('listGroupsV5'), filters) as object)).toEqual(filters)
})

for (const pair of requests.filter(({ ours }) => ours.name === 'Metadata'))
  test(`${pair.name}: we parse its request`, () => {
    const names = ['orders', 'größen']
    const request = readTheirs(pair, [names, true, true]) as RequestOf<typeof metadata>
    expect(request).toEqual({
      topics: names.map(name => ({ topicId: zeroUuid, name })),
      allowAutoTopicCreation: true,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: pair.header.version >= 8,
    })
    expect(readTheirs(pair, [null, false])).toMatchObject({
      topics: null,
      allowAutoTopicCreation: false,
    })
  })

for (const pair of requests.filter(({ ours }) => ours.name === 'Fetch'))
  test(`${pair.name}: we parse its request`, () => {
    const topicId = '0123456789abcdef'.repeat(2)
    const partition = {
      partition: 3,
      currentLeaderEpoch: 4,
      fetchOffset: 5_000_000_000n,
      lastFetchedEpoch: 6,
      partitionMaxBytes: 7,
    }
    const topics = [{ topicId: withDashes(topicId), partitions: [partition] }]
    const forgotten = [{ topic: withDashes(topicId), partitions: [8, 9] }]
    const request = readTheirs(pair, [100, 1, 2 ** 20, 1, 10, 11, topics, forgotten, 'rack'])
    expect(request).toMatchObject({
      replicaId: -1,
      maxWaitMs: 100,
      minBytes: 1,
      maxBytes: 2 ** 20,
      isolationLevel: 1,
      sessionId: 10,
      sessionEpoch: 11,
      rackId: 'rack',
      forgottenTopics: [{ topicId, partitions: [8, 9] }],
      topics: [
        {
          topicId,
          partitions: [
            {
              index: 3,
              currentLeaderEpoch: 4,
              fetchOffset: 5_000_000_000,
              lastFetchedEpoch: 6,
              logStartOffset: -1,
              maxBytes: 7,
            },
          ],
        },
      ],
    })
  })

for (const pair of requests.filter(({ ours }) => ours.name === 'Produce'))
  test(`${pair.name}: its records round-trip through a fetch response`, () => {
    const messages = ['first', 'second'].map((text, i) => ({
      topic: 'orders',
      partition: 3,
      key: Buffer.from(`${i}`),
      value: Buffer.from(text),
    }))
    const options = { transactionalId: 'till', producerId: 1n, producerEpoch: 0 }
    const request = readTheirs(pair, [-1, 30_000, messages, options]) as RequestOf<typeof produce>
    const { transactionalId, acks, timeoutMs, topics } = request
    expect({ transactionalId, acks, timeoutMs }).toEqual({
      transactionalId: 'till',
      acks: -1,
      timeoutMs: 30_000,
    })
    expect(topics).toMatchObject([{ name: 'orders', partitions: [{ index: 3 }] }])

    const records = topics[0]?.partitions[0]?.records ?? Buffer.alloc(0)
    const response: ResponseOf<typeof fetch> = {
      topics: [
        {
          partitions: [
            { index: 3, errorCode: 0, highWatermark: 2, lastStableOffset: 2, records: [records] },
          ],
        },
      ],
    }
    expect(parseOurs(pairOf('fetchV17'), response)).toMatchObject({
      responses: [
        {
          partitions: [
            { records: [{ records: messages.map(({ key, value }) => ({ key, value })) }] },
          ],
        },
      ],
    })
  })

function pairOf(name: string): Pair {
  return pairs.find(pair => pair.name === name) as Pair
}

function inWireShape({ name, ours }: Pair, response: unknown): unknown {
  const [added, last = ''] = [addedFields[name], lastFields[ours.name]]
  const { [last]: moved, ...rest } = response as Struct
  return [added === undefined ? rest : withFields(rest, { [added]: null }), moved]
}

function isTheirs(value: unknown): value is Theirs {
  return typeof value === 'object' && value !== null && 'createRequest' in value
}

/** Only the send function knows the API key and version. */
function headerOf({ api }: Theirs): RequestHeader {
  let header: RequestHeader | undefined
  api({
    send: (key: number, version: number) => {
      header = { key, version, correlationId: 7, clientId: null }
    },
  })
  if (header === undefined) throw new Error('nothing was sent')
  return header
}

function isFlexible({ header, ours }: Pair): boolean {
  return header.version >= ours.flexibleFrom
}

function readTheirs(pair: Pair, values: readonly unknown[]): unknown {
  const { header, theirs, ours } = pair
  const head = [0, header.key, 0, header.version, 0, 0, 0, header.correlationId, 0xff, 0xff]
  if (isFlexible(pair)) head.push(0)
  const body = theirs.createRequest(...values).buffer
  return readRequest(ours, header, Buffer.concat([Buffer.from(head), body]))
}

function parseOurs(pair: Pair, response: unknown): unknown {
  const { header, theirs, ours } = pair
  const framed = Buffer.concat(writeResponse(ours, header, response))
  const body = framed.subarray(isFlexible(pair) && ours.name !== 'ApiVersions' ? 9 : 8)
  const reader = platformatic.Reader.from(body)
  return theirs.parseResponse(header.correlationId, header.key, header.version, reader)
}

/** In {@link randomMessage}, int64 values are never small, and no string looks like a UUID. */
function toTheirs(value: unknown): unknown {
  if (typeof value === 'number' && Number.isInteger(value) && Math.abs(value) >= 2 ** 32)
    return BigInt(value)
  if (typeof value === 'string' && /^[0-9a-f]{32}$/.test(value)) return withDashes(value)
  return value
}

function withDashes(id: string): string {
  return id.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
}
