// Kafka's protocol. The operations are the broker's APIs, each in its oldest and its newest version.

import { apis as handlers } from '../../../../broker/kafka/apis.ts'
import { readResponse } from '../../../../wire/kafka/codec/api.ts'
import { produce } from '../../../../wire/kafka/messages/records.ts'
import { saslAuthenticate, saslHandshake } from '../../../../wire/kafka/messages/security.ts'
import type { AnyApi } from '../../../support/broker/kafka/codec/schemas.ts'
import { kafkaRequest } from '../../../support/kafka/kafka-request.ts'
import { Connection, type Decoder, keptBytesMax, type Outcome, served } from '../connection.ts'
import { kafkaRecords } from '../costly-values.ts'
import { scratch } from '../names.ts'
import type { Fields, FixtureIds, Operation, Protocol } from '../protocol.ts'
import { nestingMarker } from '../shapes.ts'
import { kafkaSamples } from './kafka-samples.ts'

const unknownServerError = -1
/** The newest Produce version that names topics. */
const produceVersion = 12
const stringBytesMax = 32_767
/** These wait for the log once per element, so their longest lists would take minutes. */
const waitsPerElement = /^(\w+Acls|Alter(Client|User)\w+|\w*AlterConfigs|DeleteGroups|ListOffsets)$/

export const kafka: Protocol = {
  name: 'kafka',
  elementsMax: 99_000,
  listLengths: [],
  requestBytes: [2_000_000, 33_000_000],
  closesSilently: true,

  async open({ port, token, requiresToken }) {
    const connection = new Connection(port, decodeKafka)
    if (token === undefined || !requiresToken) return connection
    await connection.expect(kafkaRequest(saslHandshake, 1, { mechanism: 'PLAIN' }))
    const authBytes = Buffer.from(`\0token\0${token}`)
    const { body } = await connection.expect(kafkaRequest(saslAuthenticate, 1, { authBytes }))
    const { errorCode, errorMessage } = readResponse(saslAuthenticate, 1, body as Buffer)
    if (errorCode !== 0) throw new Error(`SASL failed with ${errorCode}: ${errorMessage}`)
    return connection
  },

  async operations({ ids }) {
    return [...handlers.values()].flatMap(handler => {
      const api = handler.api as unknown as AnyApi
      const [first, last] = handler.versions
      const versions = new Set([Math.max(first, api.versions[0]), last])
      return [...versions].flatMap(version => describe(api, version, ids, version < last))
    })
  },

  upload: bytes => produceRequest(scratch.topic, Buffer.alloc(bytes, 'x')),
}

export function produceRequest(name: string, value: Buffer): Buffer {
  const topics = [{ name, partitions: [{ index: 0, records: kafkaRecords(1, value) }] }]
  const request = { transactionalId: null, acks: -1, timeoutMs: 30_000, topics }
  return kafkaRequest(produce, produceVersion, request)
}

/** The error code in the response to {@link produceRequest}. */
export function produceError(response: Buffer): number | undefined {
  return readResponse(produce, produceVersion, response).topics[0]?.partitions[0]?.errorCode
}

function* decodeKafka(connection: Connection): Decoder {
  for (;;) connection.settle({ ...served, body: yield (yield 4).readInt32BE() })
}

function describe(
  api: AnyApi,
  version: number,
  ids: FixtureIds | undefined,
  isOld: boolean,
): readonly Operation[] {
  const encode = (fields: Fields): Buffer | undefined =>
    canEncode(fields, version >= api.flexibleFrom) ? kafkaRequest(api, version, fields) : undefined
  const inspect = (response: Buffer): Outcome =>
    response.length < keptBytesMax ? outcomeOf(readResponse(api, version, response)) : served
  const growsState = /^Create(Topics|Acls)$/.test(api.name)
  const limit = waitsPerElement.test(api.name) && { elementsMax: 1500 }
  const isLogin = /^(ApiVersions|Sasl)/.test(api.name)
  return kafkaSamples(api, version, ids).map(({ suffix, ...fields }) => {
    const name = `${api.name} v${version}${suffix}`
    const isAlias = isOld || suffix !== ''
    return { name, ...fields, isLogin, isAlias, growsState, encode, inspect, ...limit }
  })
}

/** The format has no nesting, its older versions have short strings, and a topic id has a fixed length. */
function canEncode(value: unknown, isFlexible: boolean, field = ''): boolean {
  if (typeof value === 'string') {
    if (/(topic|directory)Id$/i.test(field)) return value.length === 32
    return value !== nestingMarker && (isFlexible || value.length <= stringBytesMax)
  }
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return true
  if (Array.isArray(value)) return value.length === 0 || canEncode(value[0], isFlexible)
  return Object.entries(value).every(([key, inner]) => canEncode(inner, isFlexible, key))
}

function outcomeOf(response: unknown): Outcome {
  const errors = errorsIn(response)
  const failure = errors.find(({ errorCode }) => errorCode === unknownServerError)
  const error = failure ?? errors[0]
  if (error === undefined) return served
  const text = `error code ${String(error['errorCode'])}: ${String(error['errorMessage'])}`
  return { kind: failure === undefined ? 'rejected' : 'failed', text }
}

/** The parts of a response that have an error code. */
function errorsIn(value: unknown): readonly Fields[] {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return []
  const inner = Object.values(value).flatMap(errorsIn)
  return ((value as Fields)['errorCode'] ?? 0) === 0 ? inner : [value as Fields, ...inner]
}
