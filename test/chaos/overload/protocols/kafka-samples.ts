// Generates valid Kafka requests. The schema gives the fields and their types, and a field's name gives its value.

import { readHeader, readRequest } from '../../../../wire/kafka/codec/api.ts'
import { KafkaFormatError } from '../../../../wire/kafka/codec/reader.ts'
import { zeroUuid } from '../../../../wire/kafka/messages/records.ts'
import { randomMessage } from '../../../support/broker/kafka/codec/random-message.ts'
import type { AnyApi } from '../../../support/broker/kafka/codec/schemas.ts'
import { kafkaRequest } from '../../../support/kafka/kafka-request.ts'
import { kafkaRecords } from '../costly-values.ts'
import { type Names, namesFor, payloadBytes, transactionalId } from '../names.ts'
import type { Fields, FixtureIds } from '../protocol.ts'
import { withSmallForm } from '../shapes.ts'

export interface KafkaSample {
  /** Appended to the operation's name. */
  readonly suffix: string
  readonly sample: Fields
  readonly optional: Fields
}

const records = withSmallForm(
  kafkaRecords(1, Buffer.alloc(payloadBytes, 'x')),
  kafkaRecords(1, Buffer.from('x')),
)

/** A request that names resources. If a list is nullable, also one with null, which means all of them. */
export function kafkaSamples(
  api: AnyApi,
  version: number,
  ids: FixtureIds | undefined,
): readonly KafkaSample[] {
  const isFlexible = version >= api.flexibleFrom
  const random = randomMessage(api.request, version, isFlexible, 1, { elementsMax: 1 })
  const filled = fill(random, '', sampleValues(api.name, ids)) as Fields
  const isValid = (fields: Fields): boolean => isReadable(api, version, fields)
  const sample = { ...filled }
  const optional: Record<string, unknown> = {}
  for (const [field, value] of Object.entries(filled)) {
    if (!restricts(api.name, field)) continue
    const empty = [null, []].find(each => isValid({ ...sample, [field]: each }))
    if (empty === undefined || (empty !== null && !Array.isArray(value))) continue
    optional[field] = value
    sample[field] = empty
  }
  const all = { ...sample, topics: null }
  const hasAll = Array.isArray(sample['topics']) && sample['topics'].length > 0 && isValid(all)
  return [
    { suffix: '', sample, optional },
    ...(hasAll ? [{ suffix: ' (all topics)', sample: all, optional: {} }] : []),
  ]
}

/** Whether a value in this field would get the request rejected early, or would make its response smaller. */
function restricts(api: string, field: string): boolean {
  if (field === 'transactionalId') return api === 'Produce'
  // A static member joins with its first request.
  if (field === 'instanceId') return api !== 'JoinGroup'
  if (field === 'topics') return api === 'ConsumerGroupHeartbeat'
  return /^(cursor|states|types|producerIds|forgottenTopics)$|Regex$|Pattern$/.test(field)
}

function isReadable(api: AnyApi, version: number, fields: Fields): boolean {
  try {
    const bytes = kafkaRequest(api, version, fields).subarray(4)
    readRequest(api, readHeader(bytes), bytes)
    return true
  } catch (error) {
    // The writer does not check types.
    if (error instanceof KafkaFormatError || error instanceof TypeError) return false
    throw error
  }
}

/** Replaces the random values. A list's name applies to its elements too. */
function fill(random: unknown, path: string, values: Fields): unknown {
  const value = values[path.split('.').slice(-2).join('.')] ?? values[path.split('.').at(-1) ?? '']
  if (Array.isArray(random)) {
    return Array.isArray(value) ? value : random.map(element => fill(element, path, values))
  }
  if (random instanceof Uint8Array) return value ?? Buffer.from('x')
  if (typeof random === 'string') return value ?? (random.length === 32 ? zeroUuid : 'x')
  if (typeof random === 'number') return value ?? 0
  if (typeof random === 'boolean') return value ?? false
  if (random === null) return null
  const fields = Object.entries(random as Fields)
  return Object.fromEntries(
    fields.map(([field, inner]) => [field, fill(inner, `${path}.${field}`, values)]),
  )
}

/** By the field's name, or by `PARENT.FIELD`. */
function sampleValues(api: string, ids: FixtureIds | undefined): Fields {
  const names = namesFor(api)
  const group = groupFor(api, names)
  const topic = api === 'CreateTopics' ? 'created' : names.topic
  return {
    name: topic,
    names: topic,
    resourceName: topic,
    subscribedTopicNames: topic,
    topicId: ids?.topics[topic],
    groupId: group,
    groupIds: group,
    key: group,
    keys: group,
    memberId: /^Share|Heartbeat$/.test(api) ? 'member' : '',
    memberEpoch: api === 'OffsetFetch' ? -1 : 0,
    generationOrEpoch: -1,
    protocolType: 'consumer',
    serverAssignor: 'uniform',
    sessionTimeoutMs: 6000,
    rebalanceTimeoutMs: 100,
    timeoutMs: 30_000,
    transactionTimeoutMs: 1000,
    producerId: -1,
    producerEpoch: -1,
    transactionalIds: transactionalId,
    // The other APIs would fence that producer.
    ...(/^(Add|Txn)/.test(api) && { transactionalId, ...ids?.producer }),
    deletions: [],
    acks: -1,
    records,
    replicaId: -1,
    replicaEpoch: -1,
    currentLeaderEpoch: -1,
    lastFetchedEpoch: -1,
    sessionEpoch: api === 'Fetch' ? -1 : 0,
    maxBytes: 50 << 20,
    maxRecords: 500,
    batchSize: 500,
    partitionsMax: 2000,
    durationMs: -1,
    numPartitions: 2,
    replicationFactor: 1,
    'topics.assignments': [],
    configNames: [],

    'partitions.batches': api === 'ShareFetch' ? [] : undefined,

    includeSynonyms: true,
    includeDocumentation: true,
    'configs.name': 'retention.ms',
    'configs.value': '86400000',
    resourceType: 2,
    resourceTypes: 2,
    endpointType: 1,
    patternType: 3,
    'acls.operation': 3,
    'filters.operation': 3,
    '.operation': 3,
    permissionType: 3,
    principal: 'User:other',
    host: '*',
    entityType: 'client-id',
    // A quota must not apply to the clients of this test.
    entityName: 'other',
    'values.key': 'producer_byte_rate',
    'values.value': 1000,
    mechanism: api === 'SaslHandshake' ? 'PLAIN' : 1,
    iterations: 4096,
    saltedPassword: Buffer.alloc(32),
  }
}

/** Members get groups of their own, because the other APIs reject a group that has members. */
function groupFor(api: string, { group, queue }: Names): string {
  const kind = /^(Join|Consumer|Share)Group/.exec(api)?.[1]
  if (kind !== undefined) return `members-${kind}`
  return api.includes('Share') ? queue : group
}
