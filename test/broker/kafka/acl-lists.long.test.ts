// ACL lists as Kafka's tools write them: they come back unchanged, and are enforced on each protocol.

import { describe, expect, it } from 'vitest'
import type { KafkaAcl } from '../../../broker/kafka/acls.ts'
import { findCoordinator } from '../../../wire/kafka/messages/cluster.ts'
import { describeConfigs, incrementalAlterConfigs } from '../../../wire/kafka/messages/configs.ts'
import { createAcls, deleteAcls, describeAcls } from '../../../wire/kafka/messages/security.ts'
import {
  addOffsetsToTxn,
  addPartitionsToTxn,
  describeTransactions,
  endTxn,
  initProducerId,
  listTransactions,
  txnOffsetCommit,
} from '../../../wire/kafka/messages/transactions.ts'
import { connectionTo, secureCluster } from '../../support/broker/kafka/secure-cluster.ts'
import type { Side } from '../../support/kafka/side.ts'
import { type Producer, write } from '../../support/kafka/steps.ts'

const acl = (more: Partial<KafkaAcl> = {}): KafkaAcl => ({
  resourceType: 2,
  resourceName: 't',
  patternType: 3,
  principal: 'User:alice',
  host: '*',
  operation: 3,
  permissionType: 3,
  ...more,
})

async function create(side: Side, ...acls: readonly KafkaAcl[]): Promise<readonly number[]> {
  return (await side.request(createAcls, { acls }, 3)).results.map(each => each.errorCode)
}

async function listed(side: Side): Promise<readonly KafkaAcl[]> {
  const any = { resourceType: 1, patternType: 1, operation: 1, permissionType: 1 }
  const filter = { ...any, resourceName: null, principal: null, host: null }
  const { resources } = await side.request(describeAcls, filter, 3)
  return resources.flatMap(({ acls, ...resource }) => acls.map(each => ({ ...resource, ...each })))
}

const denied = { code: 'AUTHORIZATION_FAILED' }

describe('a list of Kafka ACLs', () => {
  it('comes back as it was created, and each entry can be deleted alone', async () => {
    const { root } = await secureCluster()
    const resources = ['t', 'a group', 'kafka-cluster', 'tx 1', 'token', 'User:bob']
    const acls = resources.flatMap((resourceName, i) =>
      Array.from({ length: 14 }, (_, n) =>
        acl({ resourceType: 2 + i, resourceName, operation: 2 + n }),
      ),
    )
    acls.push(acl({ resourceName: 'orders*', host: '0:0:0:0:0:0:0:1', principal: 'User:*' }))
    expect(new Set(await create(root, ...acls, ...acls))).toEqual(new Set([0]))
    expect(await listed(root)).toEqual(acls)
    const isGone = ({ resourceType, operation }: KafkaAcl): boolean =>
      operation === 2 + (resourceType % 3)
    await root.request(deleteAcls, { filters: acls.filter(isGone) }, 3)
    expect(await listed(root)).toEqual(acls.filter(each => !isGone(each)))
  })

  it('is listed without duplicates by the SDK, which can revoke all of it', async () => {
    const { admin, root } = await secureCluster()
    await create(root, acl({ operation: 2 }), acl(), acl({ host: '10.0.0.1' }))
    const reads = await admin.listAcls({ filter: { operation: 'read' } })
    const read = {
      principal: 'User:alice',
      permission: 'allow',
      resource: 'topic',
      pattern: 'literal',
      name: 't',
      operation: 'read',
    } as const
    expect(reads).toEqual([read, { ...read, host: '10.0.0.1' }])
    expect(await admin.deleteAcls(read)).toEqual([read])
    expect(await admin.deleteAcls({ principal: 'User:alice' })).toHaveLength(6)
    expect(await listed(root)).toEqual([])
  })

  it('rejects host names and other principal types, which cannot be enforced', async () => {
    const { root } = await secureCluster()
    expect(
      await create(root, acl({ host: 'app.example' }), acl({ principal: 'Group:ops' })),
    ).toEqual([42, 42])
    expect(await listed(root)).toEqual([])
  })
})

describe('permissions on settings', () => {
  const resource = { resourceType: 2, resourceName: 't' }
  const configs = [{ name: 'retention.ms', operation: 0, value: '86400000' }]
  async function codes(side: Side): Promise<readonly (number | undefined)[]> {
    const responses = [
      await side.request(describeConfigs, { resources: [{ ...resource, configNames: null }] }, 4),
      await side.request(
        incrementalAlterConfigs,
        { resources: [{ ...resource, configs }], validateOnly: false },
        1,
      ),
    ]
    return responses.map(({ resources }) => resources[0]?.errorCode)
  }

  it('grant nothing else, and their denial also applies to the SDK', async () => {
    const { broker, login, root, tokenOf } = await secureCluster()
    const token = await tokenOf('alice')
    const [kafka, sdk] = [await login(token), (await broker.connect(token)).admin()]
    expect(await codes(kafka)).toEqual([29, 29])
    await create(
      root,
      acl({ operation: 11 }),
      acl({ operation: 11, resourceType: 4, resourceName: 'kafka-cluster' }),
    )
    expect(await codes(kafka)).toEqual([0, 0])
    await expect(sdk.createPartitions('t', 2)).rejects.toMatchObject(denied)
    expect(await create(kafka, acl())).toEqual([31])
    await sdk.setQuota('User:bob', { connections: 9 })
    await create(
      root,
      acl({ operation: 7 }),
      ...[10, 11].map(operation => acl({ operation, permissionType: 2 })),
    )
    expect(await codes(kafka)).toEqual([29, 29])
    await expect(sdk.alterTopic('t', { 'retention.ms': '1' })).rejects.toMatchObject(denied)
    expect(JSON.stringify(await sdk.describeTopic('t'))).not.toContain('retention')
    const grown = await (await connectionTo(broker, token)).call('alterTopic', {
      topic: 't',
      partitions: 2,
    })
    expect([grown['partitions'], grown['config']]).toEqual([2, {}])
  })

  it.each([
    [false, [0, 0]],
    [true, [29, 29]],
  ])('with strictAcls=%s, Alter gives %j', async (strictAcls, expected) => {
    const { login, root, tokenOf } = await secureCluster({ strictAcls })
    await create(root, acl({ operation: 7 }))
    expect(await codes(await login(await tokenOf('alice')))).toEqual(expected)
  })
})

it('enforces host rules on each protocol, on minted tokens and on open subscriptions', async () => {
  const { broker, login, root, tokenOf } = await secureCluster()
  const key = await tokenOf('alice')
  const client = await broker.connect(key)
  const grants = [
    { resource: 'topic', pattern: 'literal', name: 't', operations: ['write'] },
  ] as const
  const { token: minted } = await client.admin().mintToken({ grants })
  const kafka = await login(key)
  const writes = async (): Promise<readonly unknown[]> => [
    (await write(kafka, { name: 't', index: 0 })) === 0,
    await client
      .producer()
      .send('t', { value: 'v' })
      .then(
        () => true,
        () => false,
      ),
    ...(await Promise.all(
      [key, minted].map(async token => {
        const headers = { authorization: `Bearer ${token}`, 'x-forwarded-for': '10.0.0.1' }
        const response = await fetch(`${broker.httpUrl}/topics/t/records`, {
          method: 'POST',
          headers: { ...headers, 'content-type': 'application/json' },
          body: '{"value":"v"}',
        })
        await response.text()
        return response.ok
      }),
    )),
  ]
  await create(root, acl({ operation: 2, host: '10.0.0.1' }))
  expect(await writes()).toEqual([false, false, false, false])
  await create(root, acl({ operation: 2, host: '127.0.0.0/8' }))
  expect(await writes()).toEqual([true, true, true, true])
  await create(root, acl({ resourceType: 3, resourceName: 'g' }))
  const consumer = client.consumer({ groupId: 'g', topics: 't', autoOffsetReset: 'earliest' })
  const records = consumer[Symbol.asyncIterator]()
  for (let i = 0; i < 4; i++) await records.next()
  const ended = expect(records.next()).rejects.toMatchObject(denied)
  await create(root, acl({ operation: 2, host: '::ffff:127.0.0.1', permissionType: 2 }))
  await ended
  expect(await writes()).toEqual([false, false, false, false])
})

it('rejects host rules behind a proxy, where stored ones deny all addresses and allow none', async () => {
  const { broker, login, root, tokenOf } = await secureCluster({ tlsTerminatedUpstream: true })
  const alice = await login(await tokenOf('alice'))
  const store = (permission: 'allow' | 'deny', host: string): unknown => {
    const on = { resource: 'topic', pattern: 'literal', name: 't', operation: 'write' } as const
    const bindings = [{ ...on, principal: 'User:alice', permission, host }]
    return broker.running?.broker.propose({ type: 'createAcls', bindings })
  }
  await store('allow', '127.0.0.1')
  expect(await write(alice, { name: 't', index: 0 })).toBe(29)
  expect(await create(root, acl({ operation: 4 }), acl({ host: '10.0.0.1' }))).toEqual([0, 42])
  expect(await write(alice, { name: 't', index: 0 })).toBe(0)
  await store('deny', '10.0.0.1')
  expect(await write(alice, { name: 't', index: 0 })).toBe(29)
})

describe('a transactional id', () => {
  const transactionalId = 'pay ments'
  const rule = (more: Partial<KafkaAcl> = {}): KafkaAcl =>
    acl({ resourceType: 5, resourceName: 'pay', patternType: 4, operation: 4, ...more })
  const init = async (
    side: Side,
    id = transactionalId,
  ): Promise<Producer & { errorCode: number }> => {
    const request = { transactionalId: id, transactionTimeoutMs: 600_000 }
    return { ...(await side.request(initProducerId, request, 4)), transactionalId: id }
  }
  const add = async (side: Side, producer: Producer): Promise<number | undefined> => {
    const topics = [{ name: 't', partitions: [0] }]
    const response = await side.request(addPartitionsToTxn, { ...producer, topics }, 3)
    return response.topics[0]?.partitions[0]?.errorCode
  }
  async function setUp() {
    const cluster = await secureCluster()
    const everyone = { principal: 'User:*', operation: 2, resourceName: '*' }
    await create(cluster.root, acl(everyone), acl({ ...everyone, resourceType: 3 }))
    const token = await cluster.tokenOf('alice')
    const [alice, bob] = [
      await cluster.login(token),
      await cluster.login(await cluster.tokenOf('bob')),
    ]
    return { ...cluster, token, alice, bob }
  }

  it('stays private to each principal until a rule allows writing it', async () => {
    const { alice, bob, root } = await setUp()
    await create(
      root,
      rule({ principal: 'User:carol', permissionType: 2 }),
      rule({ resourceName: 'other' }),
    )
    const [hers, his] = [await init(alice), await init(bob)]
    expect([await add(alice, hers), await add(bob, his)]).toEqual([0, 0])
    expect(await add(bob, hers)).toBe(49)
  })

  it('is denied in each API to a principal that the rule omits', async () => {
    const { bob, root } = await setUp()
    const producer = await init(bob)
    await add(bob, producer)
    await create(root, rule())
    const { producerId, producerEpoch } = producer
    const topics = [{ name: 't', partitions: [{ index: 0, offset: 1, metadata: null }] }]
    const commit = await bob.request(txnOffsetCommit, { ...producer, groupId: 'g', topics }, 2)
    const described = await bob.request(
      describeTransactions,
      { transactionalIds: [transactionalId] },
      0,
    )
    expect([
      (await init(bob)).errorCode,
      await add(bob, producer),
      await write(
        bob,
        { name: 't', index: 0 },
        { producerId, producerEpoch, baseSequence: 0, attributes: 16 },
        'another',
      ),
      (await bob.request(addOffsetsToTxn, { ...producer, groupId: 'g' }, 3)).errorCode,
      commit.topics[0]?.partitions[0]?.errorCode,
      (await bob.request(endTxn, { ...producer, committed: true }, 3)).errorCode,
      (await bob.request(findCoordinator, { key: transactionalId, keyType: 1 }, 3)).errorCode,
      described.transactions[0]?.errorCode,
    ]).toEqual(Array(8).fill(53))
    const all = { states: [], producerIds: [] }
    expect((await bob.request(listTransactions, all, 0)).transactions).toEqual([])
  })

  it('keeps its running producer when a rule arrives, and is then shared as in Kafka', async () => {
    const { alice, bob, root } = await setUp()
    const first = await init(alice)
    await create(root, rule(), rule({ principal: 'User:bob' }))
    expect(await add(alice, first)).toBe(0)
    const second = await init(alice)
    expect([await add(alice, first), await add(alice, second)]).toEqual([90, 0])
    const { producerId, producerEpoch } = second
    const batch = { producerId, producerEpoch, baseSequence: 0, attributes: 16 }
    expect(await write(alice, { name: 't', index: 0 }, batch, transactionalId)).toBe(0)
    const described = await root.request(
      describeTransactions,
      { transactionalIds: [transactionalId] },
      0,
    )
    expect(described.transactions).toMatchObject([{ state: 'Ongoing', producerId }])
    const third = await init(bob)
    expect([await add(alice, second), await add(bob, third)]).toEqual([90, 0])
    // Without the rules, nobody inherits the shared producer.
    await root.request(deleteAcls, { filters: [rule(), rule({ principal: 'User:bob' })] }, 3)
    const stolen = { ...batch, producerEpoch: third.producerEpoch }
    expect(await write(alice, { name: 't', index: 0 }, stolen, transactionalId)).toBe(59)
  })

  it('is checked for the SDK, where a scoped token cannot fence its principal', async () => {
    const { alice, broker, root, token, tokenOf } = await setUp()
    await create(root, rule())
    const initAs = async (credential: string): Promise<unknown> =>
      (await connectionTo(broker, credential)).call('initProducer', { transactionalId: 'pay' })
    await expect(initAs(await tokenOf('bob'))).rejects.toMatchObject(denied)
    const producer = await init(alice, 'pay')
    const grants = [
      { resource: 'topic', pattern: 'literal', name: 't', operations: ['write'] },
    ] as const
    await initAs((await (await broker.connect(token)).admin().mintToken({ grants })).token)
    expect(await add(alice, producer)).toBe(0)
    await initAs(token)
    expect(await add(alice, producer)).toBe(90)
  })
})
