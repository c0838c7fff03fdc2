// Client quotas through Kafka's admin API. The raw client's id is `compare`.

import { expect, it } from 'vitest'
import { fetch, produce } from '../../../wire/kafka/messages/records.ts'
import { alterClientQuotas, describeClientQuotas } from '../../../wire/kafka/messages/security.ts'
import { secureCluster } from '../../support/broker/kafka/secure-cluster.ts'
import { batchOf } from '../../support/kafka/batches.ts'
import type { Side } from '../../support/kafka/side.ts'

type Entity = Readonly<Record<string, string | null>>

/** A value of null removes the limit. */
async function alter(
  side: Side,
  of: Entity,
  limits: Readonly<Record<string, number | null>>,
): Promise<number | undefined> {
  const entity = Object.entries(of).map(([entityType, entityName]) => ({ entityType, entityName }))
  const values = Object.entries(limits).map(([key, value]) => ({
    key,
    value: value ?? 0,
    remove: value === null,
  }))
  const request = { entries: [{ entity, values }], validateOnly: false }
  return (await side.request(alterClientQuotas, request, 1)).entries[0]?.errorCode
}

async function described(
  side: Side,
  types: readonly string[] = [],
  strict = false,
): Promise<unknown> {
  const components = types.map(entityType => ({ entityType, matchType: 2, match: null }))
  const { entries } = await side.request(describeClientQuotas, { components, strict }, 1)
  const found = entries?.map(({ entity, values }) => [
    Object.fromEntries(entity.map(each => [each.entityType, each.entityName])),
    Object.fromEntries(values.map(each => [each.key, each.value])),
  ])
  return new Set(found)
}

async function produceMs(side: Side): Promise<number> {
  const topics = [{ name: 't', partitions: [{ index: 0, records: batchOf({ count: 500 }) }] }]
  return (
    await side.request(produce, { transactionalId: null, acks: -1, timeoutMs: 60_000, topics }, 9)
  ).throttleTimeMs
}

/** A batch of 500 records takes longer than this at one byte per second. */
const longMs = 1_000_000

it('describes each entity as it was set, and keeps the limits that Kafka lacks', async () => {
  const { admin, root } = await secureCluster()
  await admin.setQuota('User:ann', { connections: 5 })
  const all = [
    [{ 'client-id': null }, { producer_byte_rate: 1 << 20 }],
    [
      { user: 'ann' },
      { consumer_byte_rate: 2000, request_percentage: 12.5, controller_mutation_rate: 3 },
    ],
    [{ user: null, 'client-id': 'etl job' }, { consumer_byte_rate: 3000 }],
    [{ ip: '10.0.0.1' }, { connection_creation_rate: 4 }],
  ] as const
  for (const [entity, limits] of all) expect(await alter(root, entity, limits)).toBe(0)
  expect(await described(root)).toEqual(new Set(all))
  expect(await described(root, ['user'])).toEqual(new Set([all[1], all[2]]))
  expect(await described(root, ['user'], true)).toEqual(new Set([all[1]]))
  expect(
    await alter(root, { user: 'ann' }, { producer_byte_rate: 5, connection_creation_rate: 1 }),
  ).toBe(42)
  expect(await alter(root, { ip: 'app.example' }, { connection_creation_rate: 1 })).toBe(42)
  for (const [entity, limits] of all)
    await alter(root, entity, Object.fromEntries(Object.keys(limits).map(key => [key, null])))
  expect(await admin.listClientQuotas()).toEqual([])
  expect(await admin.listQuotas()).toEqual([{ principal: 'User:ann', quota: { connections: 5 } }])
})

it('throttles a client id across connections, and stops reading until the quota is removed', async () => {
  const { admin, broker, login, root } = await secureCluster()
  await alter(root, { 'client-id': 'another' }, { producer_byte_rate: 1 })
  const [first, second] = [await login(broker.adminToken), await login(broker.adminToken)]
  expect(await produceMs(first)).toBe(0)
  await alter(root, { 'client-id': 'compare' }, { producer_byte_rate: 1, consumer_byte_rate: 1 })
  const ms = await produceMs(first)
  expect(ms).toBeGreaterThan(longMs)
  expect(await produceMs(second)).toBeGreaterThan(ms + longMs)
  const topics = [{ name: 't', partitions: [{ index: 0, fetchOffset: 0, maxBytes: 1 << 20 }] }]
  const request = {
    maxWaitMs: 60_000,
    minBytes: 1,
    maxBytes: 1 << 20,
    isolationLevel: 0,
    sessionEpoch: -1,
    topics,
  }
  expect((await root.request(fetch, request, 12)).throttleTimeMs).toBeGreaterThan(longMs)
  const paused = async (): Promise<number> =>
    (await admin.listConnections()).connections.filter(each => each.paused).length
  expect(await paused()).toBe(3)
  await admin.setClientQuota({ clientId: 'compare' }, null)
  await expect.poll(paused, { timeout: 30_000 }).toBe(0)
  expect(await produceMs(first)).toBe(0)
})

it("never lifts a user's quota", async () => {
  const { root } = await secureCluster()
  await alter(root, { user: 'admin', 'client-id': 'compare' }, { producer_byte_rate: 1 << 30 })
  await alter(root, { user: null }, { producer_byte_rate: 1 })
  expect(await produceMs(root)).toBeGreaterThan(longMs)
})
