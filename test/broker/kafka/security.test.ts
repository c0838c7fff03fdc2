import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  AclOperationTypes,
  AclPermissionTypes,
  AclResourceTypes,
  ResourcePatternTypes,
} from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { producersPerOwnerMax } from '../../../broker/core/state/producers/producers.ts'
import { connect } from '../../../client/index.ts'
import {
  consumerGroupDescribe,
  consumerGroupHeartbeat,
} from '../../../wire/kafka/messages/consumer-groups.ts'
import { leaveGroup } from '../../../wire/kafka/messages/groups.ts'
import { saslAuthenticate, saslHandshake } from '../../../wire/kafka/messages/security.ts'
import { createTopics } from '../../../wire/kafka/messages/topics.ts'
import { initProducerId } from '../../../wire/kafka/messages/transactions.ts'
import { ClassicMember, ConsumerMember } from '../../compatibility/kafka/compare/cases/migration.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { beatOf, groupProtocols, joinWith } from '../../support/kafka/members.ts'
import type { Side, Topic } from '../../support/kafka/side.ts'
import { makeTopic, write } from '../../support/kafka/steps.ts'
import { suiteDirectory, temporaryDirectory } from '../../support/test-directory.ts'
import { type KafkaTestBroker, startKafkaBroker, withAdmin } from './start-kafka-broker.ts'

async function authenticate(side: Side, token: string): Promise<void> {
  await side.request(saslHandshake, { mechanism: 'PLAIN' }, 1)
  const authBytes = Buffer.from(`\0token\0${token}`)
  expect(await side.request(saslAuthenticate, { authBytes }, 2)).toMatchObject({ errorCode: 0 })
}

describe('a Kafka client with authentication required', () => {
  let listener: KafkaTestBroker
  const folder = suiteDirectory()
  let adminToken: string
  let key: { readonly tokenId: string; readonly token: string }

  beforeAll(async () => {
    listener = await startKafkaBroker({ data: folder, loglet: 'file', authentication: 'required' })
    adminToken = readFileSync(join(folder, 'admin.token'), 'utf8').trim()
    const client = await connect(listener.broker.url, { token: adminToken })
    const admin = client.admin()
    key = await admin.createToken({ principal: 'User:alice' })
    const topic = { principal: 'User:alice', resource: 'topic', name: 'hers' } as const
    await admin.createAcls([
      { ...topic, operation: 'create' },
      { ...topic, operation: 'write' },
      { ...topic, resource: 'group', name: 'mixed-group', operation: 'read' },
      ...groupProtocols.map(
        protocol =>
          ({
            ...topic,
            resource: 'group',
            name: `${protocol}-group`,
            operation: 'describe',
          }) as const,
      ),
    ])
    await client.close()
  })

  afterAll(() => listener.close())

  async function authenticated(token: string, own: string, full?: Topic): Promise<Side> {
    const side = sideOf(listener, { own, ...(full && { full }) })
    onTestFinished(() => side.close())
    await authenticate(side, token)
    return side
  }

  const passwords = (): readonly (readonly [string, object])[] => [
    ['plain, user by name', { mechanism: 'plain', username: 'alice', password: key.token }],
    ['plain, user by key', { mechanism: 'plain', username: key.tokenId, password: key.token }],
    ['scram-sha-256', { mechanism: 'scram-sha-256', username: key.tokenId, password: key.token }],
    ['scram-sha-512', { mechanism: 'scram-sha-512', username: key.tokenId, password: key.token }],
    [
      'oauthbearer',
      { mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value: key.token }) },
    ],
  ]

  it('authenticates with an API key by each mechanism, and sees only authorized topics', async () => {
    for (const [name, sasl] of passwords()) {
      const kafka = listener.kafka({ sasl: sasl as never })
      const producer = kafka.producer()
      await producer.connect()
      const [sent] = await producer.send({ topic: 'hers', messages: [{ value: name }] })
      expect(sent?.errorCode, name).toBe(0)
      await expect(
        producer.send({ topic: 'others', messages: [{ value: name }] }),
        name,
      ).rejects.toThrow(/authoriz/i)
      await producer.disconnect()
      expect(await withAdmin(kafka, admin => admin.listTopics()), name).toEqual(['hers'])
    }
  })

  it.each(groupProtocols)(
    'needs permissions for a group with group.protocol=%s',
    async protocol => {
      const full = await makeTopic(await authenticated(adminToken, protocol), 'secret', 2)
      const member = await joinWith(await authenticated(adminToken, protocol, full), protocol)
      const { groupId } = member
      const alice = await authenticated(key.token, protocol)
      const responses = [
        await alice.request(leaveGroup, { groupId, members: [member] }, 5),
        await alice.request(consumerGroupHeartbeat, beatOf(member, member.generationOrEpoch), 1),
        await alice.request(consumerGroupHeartbeat, beatOf(member, -1), 1),
      ]
      expect(responses.map(({ errorCode }) => errorCode)).toEqual([30, 30, 30])
      const { groups } = await alice.request(consumerGroupDescribe, { groupIds: [groupId] }, 1)
      expect(groups).toMatchObject([{ errorCode: protocol === 'consumer' ? 29 : 69, members: [] }])
    },
  )

  it('gets no partitions of a hidden topic as a classic member of a consumer group', async () => {
    const full = await makeTopic(await authenticated(adminToken, 'mixed'), 'secret', 2)
    const consumer = new ConsumerMember(await authenticated(adminToken, 'mixed', full))
    const classic = new ClassicMember(await authenticated(key.token, 'mixed', full))
    await consumer.heartbeat()
    await classic.rebalance()
    await consumer.heartbeat()
    expect(consumer.owned).toEqual([0, 1])
  })

  it('is rejected with a wrong password, a wrong user, or no credentials', async () => {
    const wrong = [
      { mechanism: 'plain', username: 'alice', password: `${key.token}x` },
      { mechanism: 'plain', username: 'bob', password: key.token },
      { mechanism: 'scram-sha-256', username: key.tokenId, password: 'wrong' },
      { mechanism: 'scram-sha-256', username: 'nobody', password: key.token },
      undefined,
    ]
    for (const sasl of wrong) {
      const kafka = listener.kafka({ sasl: sasl as never, retry: { retries: 0 } })
      await expect(withAdmin(kafka, admin => admin.listTopics())).rejects.toThrow()
    }
  })
})

describe('an authenticated producer', () => {
  it('continues with its id after the id has expired', async () => {
    const folder = temporaryDirectory()
    const listener = await startKafkaBroker({ data: folder, authentication: 'required' })
    const token = readFileSync(join(folder, 'admin.token'), 'utf8').trim()
    const sides = Array.from({ length: 4 }, () => sideOf(listener))
    const [side] = sides as [Side]
    try {
      for (const each of sides) await authenticate(each, token)
      const topic = { name: 'orders', numPartitions: 2, replicationFactor: 1 }
      const topics = [{ ...topic, assignments: [], configs: [] }]
      await side.request(createTopics, { topics, timeoutMs: 5000, validateOnly: false }, 7)
      const init = { transactionalId: null, transactionTimeoutMs: 1000 }
      const { producerId } = await side.request(initProducerId, init, 4)
      expect(await write(side, { name: 'orders', index: 0 }, { producerId })).toBe(0)
      // A principal that requests too many ids loses its oldest ones.
      const others = sides.map(async each => {
        for (let i = 0; i < producersPerOwnerMax / sides.length; i++)
          await each.prepare(initProducerId, init, 4)
      })
      await Promise.all(others)
      const next = { producerId, baseSequence: 1 }
      const targets = [0, 1].map(index => write(side, { name: 'orders', index }, next))
      expect(await Promise.all(targets)).toEqual([0, 0])
      const never = { producerId: 987_654_321 }
      expect(await write(side, { name: 'orders', index: 0 }, never)).toBe(59)
    } finally {
      for (const each of sides) each.close()
      await listener.close()
    }
  })
})

describe('Kafka ACLs', () => {
  let listener: KafkaTestBroker
  beforeAll(async () => {
    listener = await startKafkaBroker()
  })
  afterAll(() => listener.close())

  const acl = {
    resourceType: AclResourceTypes.TOPIC,
    resourceName: 'orders',
    resourcePatternType: ResourcePatternTypes.LITERAL,
    principal: 'User:alice',
    host: '*',
    operation: AclOperationTypes.ALL,
    permissionType: AclPermissionTypes.ALLOW,
  }
  const anyAcl = {
    resourceType: AclResourceTypes.ANY,
    resourcePatternType: ResourcePatternTypes.ANY,
    operation: AclOperationTypes.ANY,
    permissionType: AclPermissionTypes.ANY,
  }

  it('apply to native clients, and `all` is reported as one entry', async () => {
    const listed = await withAdmin(listener.kafka(), async admin => {
      await admin.createAcls({
        acl: [acl, { ...acl, operation: AclOperationTypes.READ, principal: 'User:bob' }],
      })
      return (await admin.describeAcls(anyAcl)).resources
    })
    expect(listed).toHaveLength(1)
    expect(listed[0]?.acls.map(({ operation, principal }) => [principal, operation])).toEqual([
      ['User:alice', AclOperationTypes.ALL],
      ['User:bob', AclOperationTypes.READ],
    ])
    const client = await connect(listener.broker.url)
    const own = await client.admin().listAcls({ filter: { principal: 'User:alice' } })
    await client.close()
    expect(own.map(({ operation }) => operation).sort()).toEqual([
      'alter',
      'create',
      'delete',
      'describe',
      'read',
      'write',
    ])
    const left = await withAdmin(listener.kafka(), async admin => {
      await admin.deleteAcls({ filters: [{ ...anyAcl, principal: 'User:alice' }] })
      return (await admin.describeAcls(anyAcl)).resources
    })
    expect(left[0]?.acls.map(({ principal }) => principal)).toEqual(['User:bob'])
  })
})
