// Checks the schemas against the encoders and decoders of kafkajs, which uses the older versions.

import { createRequire } from 'node:module'
import { expect, test } from 'vitest'
import {
  type RequestHeader,
  type RequestOf,
  type ResponseOf,
  readRequest,
  writeResponse,
} from '../../../../wire/kafka/codec/api.ts'
import type { fetch, produce } from '../../../../wire/kafka/messages/records.ts'
import { randomMessage } from '../../../support/broker/kafka/codec/random-message.ts'
import { type AnyApi, apiOf, versionsOf } from '../../../support/broker/kafka/codec/schemas.ts'
import { writable } from '../../../support/broker/kafka/codec/wire.ts'
import {
  harmlessFields,
  isStruct,
  type Struct,
  significantValues,
  wireOrder,
  withFields,
} from '../../../support/broker/kafka/codec/wire-order.ts'

interface Definition {
  readonly versions: readonly string[]
  protocol(choice: { version: number }): (request: unknown) => Theirs
}

interface Theirs {
  readonly request: {
    readonly apiKey: number
    encode(): Promise<{ readonly buffer: Buffer }>
  }
  readonly response: { decode(bytes: Buffer): Promise<unknown> }
}

interface Pair {
  readonly name: string
  readonly version: number
  readonly ours: AnyApi
  readonly ask: (request: unknown) => Theirs
}

const require = createRequire(import.meta.url)
const apiKeys = require('kafkajs/src/protocol/requests/apiKeys') as Readonly<Record<string, number>>
const { requests } = require('kafkajs/src/protocol/requests') as {
  readonly requests: Readonly<Record<string, Definition>>
}

const seeds = 5

const pairs = Object.entries(requests).flatMap(([name, definition]): readonly Pair[] => {
  const ours = apiOf(apiKeys[name] ?? -1)
  if (ours === undefined) return []
  return definition.versions
    .map(Number)
    .filter(version => versionsOf(ours).includes(version))
    .map(version => ({ name, version, ours, ask: definition.protocol({ version }) }))
})

test('every API that kafkajs uses has a schema', () => {
  const spoken = Object.keys(requests).filter(name => requests[name]?.versions.length !== 0)
  expect(new Set(pairs.map(({ name }) => name))).toEqual(new Set(spoken))
})

/** APIs whose kafkajs codecs transform values. */
const testedSeparately = new Set(['Produce', 'SaslAuthenticate'])
/** APIs for which kafkajs sorts the results. */
const sorted = new Set(['CreateTopics', 'CreatePartitions', 'DeleteTopics', 'DeleteRecords'])

for (const pair of pairs.filter(({ name }) => !testedSeparately.has(name)))
  test(`${pair.name} ${pair.version}: we parse its request`, async () => {
    const { name, ours, version } = pair
    const options = name === 'LeaveGroup' ? { elementsMax: 1 } : {}
    for (let seed = 0; seed < seeds; seed++) {
      const request = randomMessage(
        ours.request,
        version,
        isFlexible(pair),
        seed,
        options,
      ) as Struct
      const input = renamed((shapes[name] ?? (same => same))(request))
      expect(await readTheirs(pair, input), `seed ${seed}`).toEqual(request)
    }
  })

for (const pair of pairs.filter(({ name }) => name !== 'SaslAuthenticate'))
  test(`${pair.name} ${pair.version}: it parses our response`, async () => {
    const { name, ours, version } = pair
    const options = sorted.has(name) ? { elementsMax: 1 } : {}
    // kafkajs moves the throttle time to the end, and skips error messages in the two flexible versions.
    const fixed = {
      ...harmlessFields,
      throttleTimeMs: 0,
      ...(isFlexible(pair) && { errorMessage: null }),
    }
    for (let seed = 0; seed < seeds; seed++) {
      const message = randomMessage(ours.response, version, isFlexible(pair), seed, options)
      const response = withFields(message, fixed)
      const sent = significantValues(wireOrder(ours.response, version, response)).map(toTheirs)
      expect(
        significantValues(await parseOurs(pair, writable(ours, response))).map(toOurs),
        `seed ${seed}`,
      ).toEqual(sent)
    }
  })

for (const pair of pairs.filter(({ name }) => name === 'SaslAuthenticate'))
  test(`SaslAuthenticate ${pair.version}: tokens round-trip, length-prefixed in kafkajs`, async () => {
    const token = Buffer.from('\0user\0password')
    const authBytes = Buffer.concat([Buffer.from([0, 0, 0, token.length]), token])
    expect(await readTheirs(pair, { authBytes })).toEqual({ authBytes: token })
    expect(await parseOurs(pair, { errorCode: 0, authBytes: token })).toMatchObject({ authBytes })
  })

for (const pair of pairs.filter(({ name }) => name === 'Produce'))
  test(`Produce ${pair.version}: its records round-trip through a fetch response`, async () => {
    const messages = ['first', 'second'].map(text => ({ key: 'k', value: text, timestamp: 1 }))
    const input = {
      transactionalId: 'till',
      acks: -1,
      timeout: 30_000,
      topicData: [{ topic: 'orders', partitions: [{ partition: 3, messages }] }],
    }
    const request = (await readTheirs(pair, input)) as RequestOf<typeof produce>
    expect(request).toMatchObject({
      transactionalId: 'till',
      acks: -1,
      timeoutMs: 30_000,
      topics: [{ name: 'orders', partitions: [{ index: 3 }] }],
    })

    const records = request.topics[0]?.partitions[0]?.records ?? Buffer.alloc(0)
    const fetching = pairs.find(({ name, version }) => name === 'Fetch' && version === 11) as Pair
    const partition = { index: 3, errorCode: 0, highWatermark: 2, lastStableOffset: 2 }
    const response: ResponseOf<typeof fetch> = {
      topics: [{ name: 'orders', partitions: [{ ...partition, records: [records] }] }],
    }
    const values = messages.map(({ value }) => ({ value: Buffer.from(value) }))
    expect(await parseOurs(fetching, response)).toMatchObject({
      responses: [{ topicName: 'orders', partitions: [{ messages: values }] }],
    })
  })

function isFlexible({ version, ours }: Pair): boolean {
  return version >= ours.flexibleFrom
}

function headerOf({ version, ours }: Pair): RequestHeader {
  return { key: ours.key, version, correlationId: 7, clientId: null }
}

async function readTheirs(pair: Pair, input: unknown): Promise<unknown> {
  const { request } = pair.ask(input)
  // Its flexible request bodies start with the header's tagged fields.
  const head = Buffer.from([0, request.apiKey, 0, pair.version, 0, 0, 0, 7, 0xff, 0xff])
  return readRequest(
    pair.ours,
    headerOf(pair),
    Buffer.concat([head, (await request.encode()).buffer]),
  )
}

function parseOurs(pair: Pair, response: unknown): Promise<unknown> {
  const framed = Buffer.concat(writeResponse(pair.ours, headerOf(pair), response))
  return pair.ask({ topics: [], groupIds: [] }).response.decode(framed.subarray(8))
}

/** kafkajs represents int64 as strings, and once as a bigint. {@link randomMessage} never makes them small. */
function toTheirs(value: unknown): unknown {
  return typeof value === 'number' && Math.abs(value) >= 2 ** 32 ? `${value}` : value
}

function toOurs(value: unknown): unknown {
  return typeof value === 'bigint' ? `${value}` : value
}

/** The kafkajs names of fields, where they differ. */
const names: Readonly<Record<string, readonly string[]>> = {
  brokerIds: ['replicaNodes'],
  configEntries: ['configs'],
  coordinatorKey: ['key'],
  coordinatorType: ['keyType'],
  count: ['numPartitions'],
  creations: ['acls'],
  groupAssignment: ['assignments'],
  groupGenerationId: ['generationId', 'generationOrEpoch'],
  groupId: ['key'],
  groupInstanceId: ['instanceId'],
  groupProtocols: ['protocols'],
  maxWaitTime: ['maxWaitMs'],
  memberAssignment: ['assignment'],
  name: ['resourceName'],
  partition: ['index'],
  partitionAssignment: ['partitions'],
  rebalanceTimeout: ['rebalanceTimeoutMs'],
  replicaAssignment: ['assignments'],
  replicas: ['replicaNodes'],
  resourcePatternType: ['patternType'],
  retentionTime: ['retentionTimeMs'],
  sessionTimeout: ['sessionTimeoutMs'],
  timeout: ['timeoutMs'],
  topic: ['name'],
  topicPartitions: ['topics'],
  transactionResult: ['committed'],
  transactionTimeout: ['transactionTimeoutMs'],
  type: ['resourceType'],
}

/** Requests that its encoders expect in another shape. */
const shapes: Readonly<Record<string, (request: Struct) => unknown>> = {
  Metadata: request => ({ ...request, topics: inEach(request['topics'], ({ name }) => name) }),
  DeleteTopics: request => ({ ...request, topics: request['names'] }),
  DeleteGroups: request => request['groupIds'],
  LeaveGroup: request => ({ ...request, ...(request['members'] as readonly Struct[])[0] }),
  OffsetFetch: request => ({
    ...request,
    topics: inEach(request['topics'], topic => ({
      ...topic,
      partitions: (topic['partitions'] as readonly number[]).map(index => ({ index })),
    })),
  }),
  CreatePartitions: request => ({
    ...request,
    topics: inEach(request['topics'], topic => ({
      ...topic,
      assignments: inEach(topic['assignments'], ({ replicaNodes }) => replicaNodes),
    })),
  }),
}

function inEach(items: unknown, change: (item: Struct) => unknown): readonly unknown[] {
  return (items as readonly Struct[]).map(change)
}

function renamed(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(renamed)
  if (!isStruct(value)) return toTheirs(value)
  return new Proxy(value, {
    get: (target, name: string) => {
      const ours = [name, ...(names[name] ?? [])].find(each => each in target)
      return ours === undefined ? undefined : renamed(target[ours])
    },
  })
}
