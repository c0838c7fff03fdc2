// Responses that clients depend on to make progress. test/compatibility/kafka/compare checks all responses against
// Kafka.

import { expect, it } from 'vitest'
import { apis } from '../../../broker/kafka/apis.ts'
import { kafkaCodeOf } from '../../../broker/kafka/errors.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { describeCluster } from '../../../wire/kafka/messages/brokers.ts'
import { apiVersions } from '../../../wire/kafka/messages/cluster.ts'
import { describeConfigs } from '../../../wire/kafka/messages/configs.ts'
import { produce } from '../../../wire/kafka/messages/records.ts'
import { alterClientQuotas, createAcls } from '../../../wire/kafka/messages/security.ts'
import { deleteRecords } from '../../../wire/kafka/messages/topics.ts'
import { initProducerId } from '../../../wire/kafka/messages/transactions.ts'
import { batchOf } from '../../support/kafka/batches.ts'
import { write } from '../../support/kafka/steps.ts'
import { useClient } from './use-client.ts'

const client = useClient()

it('older clients are not sent features with minimum version 0, which they reject', async () => {
  const older = await client().request(apiVersions, {}, 3)
  expect(older.supportedFeatures).toEqual([])
  expect(older.finalizedFeatures).toHaveLength(2)
  expect((await client().request(apiVersions, {}, 4)).supportedFeatures).toHaveLength(2)
})

it('tools can read the broker version from its configs', async () => {
  const configNames = ['inter.broker.protocol.version']
  const broker = { resourceType: 4, resourceName: '1', configNames }
  const response = await client().request(
    describeConfigs,
    { resources: [broker], includeSynonyms: false },
    4,
  )
  expect(response.resources[0]?.configs.map(({ value }) => value)).toEqual(['4.0'])
})

it('ACLs that could not be restored from a snapshot are rejected', async () => {
  const rule = {
    resourceType: 2,
    resourceName: 'orders',
    patternType: 3,
    principal: 'User:alice',
    host: '*',
    operation: 3,
    permissionType: 3,
  }
  const acls = [
    rule,
    { ...rule, principal: 'alice' },
    { ...rule, resourceName: '' },
    { ...rule, resourceType: 4, operation: 5 },
    { ...rule, resourceType: 4, operation: 5, resourceName: 'kafka-cluster' },
  ]
  const { results } = await client().request(createAcls, { acls }, 3)
  expect(results.map(({ errorCode }) => errorCode)).toEqual([0, 42, 42, 42, 0])
})

it('a quota of zero is rejected, not rounded up to one byte per second', async () => {
  const entity = [{ entityType: 'user', entityName: 'alice' }]
  const entries = [0, -1, Number.NaN, 5000].map(value => ({
    entity,
    values: [{ key: 'producer_byte_rate', value, remove: false }],
  }))
  const response = await client().request(alterClientQuotas, { entries, validateOnly: false }, 1)
  expect(response.entries.map(({ errorCode }) => errorCode)).toEqual([42, 42, 42, 0])
})

it('a rejected producer gets the log start offset, which it needs for recovery', async () => {
  const send = async (produceRequest: Parameters<typeof batchOf>[0]) => {
    const partitions = [{ index: 0, records: batchOf(produceRequest) }]
    const topics = [{ name: 'orders', partitions }]
    const request = { transactionalId: null, acks: -1, timeoutMs: 5000, topics }
    return (await client().request(produce, request, 9)).topics[0]?.partitions[0]
  }
  const init = { transactionalId: null, transactionTimeoutMs: 1000 }
  const { producerId } = await client().request(initProducerId, init, 4)
  await send({ producerId, count: 3 })
  const cut = [{ name: 'orders', partitions: [{ index: 0, offset: 2 }] }]
  await client().request(deleteRecords, { topics: cut, timeoutMs: 5000 }, 2)
  expect(await send({ producerId: 987_654_321 })).toMatchObject({
    errorCode: 59,
    logStartOffset: 2,
  })
  const gap = { producerId, baseSequence: 7 }
  expect(await send(gap)).toMatchObject({ errorCode: 45, logStartOffset: 2 })
})

it('a batch with malformed records is rejected, since some consumers would get stuck on it', async () => {
  const target = { name: 'orders', index: 0 }
  const broken = [
    (batch: Buffer) => void batch.fill(0xff, 61),
    (batch: Buffer) => void batch.fill(0, 61),
    (batch: Buffer) => void batch.writeInt8(batch.readInt8(61) + 2, 61),
  ]
  for (const change of broken) expect(await write(client(), target, { count: 2, change })).toBe(87)
  expect(await write(client(), target, { count: 2000 })).toBe(0)
})

it('on shutdown, transactional producers get a coordinator error, not a leader error', () => {
  const topics = [{ name: 'orders', partitions: [0] }]
  const code = kafkaCodeOf(new LogloomError('SHUTTING_DOWN', 'the broker stops'))
  const names = [
    'InitProducerId',
    'AddPartitionsToTxn',
    'AddOffsetsToTxn',
    'EndTxn',
    'TxnOffsetCommit',
  ]
  const codes = names.map(name => {
    const served = [...apis.values()].find(({ api }) => api.name === name)
    return /"errorCode":(\d+)/.exec(
      JSON.stringify(served?.errorResponse({ topics } as never, code)),
    )?.[1]
  })
  expect(codes).toEqual(names.map(() => '15'))
})

it('an empty list of config names selects all configs', async () => {
  const resource = { resourceType: 2, resourceName: 'orders', configNames: [] }
  const response = await client().request(
    describeConfigs,
    { resources: [resource], includeSynonyms: false },
    4,
  )
  expect(response.resources[0]?.configs.length).toBeGreaterThan(30)
})

it('a request for controller endpoints gets MISMATCHED_ENDPOINT_TYPE', async () => {
  const request = { includeClusterAuthorizedOperations: false, endpointType: 2 }
  expect(await client().request(describeCluster, request, 1)).toMatchObject({ errorCode: 114 })
})
