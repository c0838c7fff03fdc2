// SCRAM users that Kafka's admin API creates.

import { pbkdf2Sync } from 'node:crypto'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { expect, it, onTestFinished } from 'vitest'
import { createSnapshot } from '../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../broker/cli/snapshot/snapshot-restore.ts'
import {
  alterUserScramCredentials,
  describeUserScramCredentials,
  saslAuthenticate,
  saslHandshake,
} from '../../../wire/kafka/messages/security.ts'
import {
  connectionTo,
  type SecureCluster,
  secureCluster,
} from '../../support/broker/kafka/secure-cluster.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import type { Side } from '../../support/kafka/side.ts'
import { withAdmin } from './start-kafka-broker.ts'

const salt = Buffer.from('f3k9x0q2m5v8t1aa7w4e6r0zb')

function upsertion(name: string, password = 'secret', iterations = 8192) {
  const saltedPassword = pbkdf2Sync(password, salt, iterations, 64, 'sha512')
  return { name, mechanism: 2, iterations, salt, saltedPassword }
}

async function alter(
  side: Side,
  upsertions: readonly ReturnType<typeof upsertion>[],
  deleted: readonly string[] = [],
): Promise<readonly number[]> {
  const deletions = deleted.map(name => ({ name, mechanism: 2 }))
  const { users } = await side.request(alterUserScramCredentials, { upsertions, deletions }, 0)
  return users.map(({ errorCode }) => errorCode)
}

function kafkaOf({ port }: SecureCluster, username: string, password: string): Kafka {
  return new Kafka({
    brokers: [`127.0.0.1:${port}`],
    sasl: { mechanism: 'scram-sha-512', username, password },
    logLevel: logLevel.NOTHING,
    retry: { retries: 0 },
    connectionTimeout: 60_000,
    authenticationTimeout: 60_000,
  })
}

const topicsOf = (cluster: SecureCluster, user: string, password: string): Promise<string[]> =>
  withAdmin(kafkaOf(cluster, user, password), admin => admin.listTopics())

const read = { resource: 'topic', name: 't', operation: 'read' } as const

it('authenticates as its principal, and keeps its connections until it is deleted', async () => {
  const cluster = await secureCluster()
  const { admin, broker, root } = cluster
  const name = 'CN=ann,O=x'
  await admin.createAcls([{ ...read, principal: `User:${name}` }])
  expect(await alter(root, [upsertion(name), upsertion('bob')])).toEqual([0, 0])
  expect(await topicsOf(cluster, 'bob', 'secret')).toEqual([])
  const session = kafkaOf(cluster, name, 'secret').admin()
  onTestFinished(() => session.disconnect())
  await session.connect()
  expect(await session.listTopics()).toEqual(['t'])
  const isConnected = async (): Promise<boolean> =>
    (await admin.listConnections()).connections.some(each => each.principal === `User:${name}`)

  await alter(root, [upsertion(name, 'changed')])
  await expect(topicsOf(cluster, name, 'secret')).rejects.toThrow('not accepted')
  expect(await isConnected()).toBe(true)
  expect(await topicsOf(cluster, name, 'changed')).toEqual(['t'])
  const { users } = await root.request(describeUserScramCredentials, { users: [{ name }] }, 0)
  expect(users).toMatchObject([{ name, credentials: [{ mechanism: 2, iterations: 8192 }] }])

  expect(await alter(root, [], [name])).toEqual([0])
  await expect.poll(isConnected, { timeout: 30_000 }).toBe(false)
  await expect(topicsOf(cluster, name, 'changed')).rejects.toThrow('not accepted')
  const subjects = broker.logged
    .filter(line => line.includes('setScramCredential'))
    .map(line => JSON.parse(JSON.parse(line.slice('audit '.length)).subject))
  const subject = { principal: `User:${name}`, mechanism: 'SCRAM-SHA-512' }
  expect([subjects[0], subjects.at(-1)]).toEqual(
    [false, true].map(deleted => ({ ...subject, deleted })),
  )
})

it("is rejected with Kafka's error codes", async () => {
  const { admin, root } = await secureCluster()
  const { tokenId } = await admin.createToken({ principal: 'User:alice' })
  const good = upsertion('twice')
  const changes = [
    { name: '' },
    { name: '*' },
    { name: tokenId },
    { name: 'few', iterations: 4095 },
    { name: 'many', iterations: 16_385 },
    { name: 'salt', salt: Buffer.alloc(257) },
    { name: 'sha-1', mechanism: 0 },
    {},
    {},
  ]
  const upsertions = changes.map(change => ({ ...good, ...change }))
  expect(await alter(root, upsertions, ['unknown'])).toEqual([91, 93, 93, 93, 93, 93, 93, 33, 92])
  expect(await admin.listScramCredentials()).toEqual([])
})

it('can be created only by an administrator, who gains nothing by it', async () => {
  const cluster = await secureCluster({ superUsers: ['User:boss'] })
  const { admin, login, root, tokenOf } = cluster
  const ops = await login(await tokenOf('ops'))
  expect(await alter(ops, [upsertion('ann')])).toEqual([31])
  await admin.createAcls([{ principal: 'User:ops', resource: 'cluster', operation: 'alter' }])
  expect(await alter(ops, [upsertion('boss'), upsertion('admin')])).toEqual([31, 0])
  expect(await topicsOf(cluster, 'admin', 'secret')).toEqual([])
  const grants = [
    { resource: 'cluster', pattern: 'literal', name: 'logloom', operations: ['alter'] },
  ] as const
  const scoped = await login((await admin.mintToken({ grants })).token)
  expect(await alter(scoped, [upsertion('ann')])).toEqual([31])
  expect(await alter(root, [upsertion('boss')])).toEqual([0])
})

it('gives an unknown user a challenge that looks real, and survives a restart like a real one', async () => {
  const { broker, root } = await secureCluster({ loglet: 'file' })
  await alter(root, [upsertion('ann')])
  const challenges = (): Promise<readonly string[]> =>
    Promise.all(
      ['ann', 'nobody', 'nobody-else'].map(async user => {
        const side = sideOf({ broker: { port: broker.running?.port ?? 0 } })
        await side.request(saslHandshake, { mechanism: 'SCRAM-SHA-512' }, 1)
        const { authBytes } = await side.request(
          saslAuthenticate,
          { authBytes: Buffer.from(`n,,n=${user},r=abc`) },
          2,
        )
        side.close()
        const [, sent = '', iterations] =
          /,s=(.*),i=(\d+)$/.exec(Buffer.from(authBytes).toString()) ?? []
        return `${atob(sent)} ${iterations}`
      }),
    )
  const before = await challenges()
  expect(before).toEqual(Array(3).fill(expect.stringMatching(/^[0-9a-z]{18,26} 8192$/)))
  expect(new Set(before).size).toBe(3)
  root.close()
  await broker.running?.close()
  await broker.start({ loglet: 'file' })
  expect(await challenges()).toEqual(before)
})

it('is restored from a snapshot, together with host rules and client quotas', async () => {
  const [from, to] = [await secureCluster(), await secureCluster()]
  await alter(from.root, [upsertion('ann')])
  await from.admin.createAcls([{ ...read, principal: 'User:ann', host: '127.0.0.1' }])
  await from.admin.setClientQuota(
    { clientId: null },
    { producerByteRate: 9, requestPercentage: 0.5 },
  )
  await to.admin.deleteTopic('t')
  const file = join(from.broker.root, 'one.snapshot')
  await createSnapshot(await connectionTo(from.broker), file)
  await restoreSnapshot(await connectionTo(to.broker), file, { security: true })
  const contents = ({ admin }: SecureCluster): Promise<unknown> =>
    Promise.all([admin.listAcls(), admin.listClientQuotas(), admin.listScramCredentials()])
  expect(await contents(to)).toEqual(await contents(from))
  expect(await topicsOf(to, 'ann', 'secret')).toEqual(['t'])
})
