// With `storage`, the operator supplies all secrets, and credentials survive the loss of every directory.

import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { expect, it } from 'vitest'
import {
  clusterSecret,
  readAll,
  storageBrokers,
  withClient,
} from '../../support/broker/cluster/storage-brokers.ts'

const adminToken = `lla_${'a'.repeat(64)}`
const authentication = 'required'

it.each([
  ['a single broker', {}, {}],
  ['a cluster', { clusterSecret }, { clusterSecret }],
  ['a single broker that becomes a cluster', {}, { clusterSecret }],
])(
  'keys, minted tokens and SCRAM logins of %s work on an empty directory',
  async (_, before, after) => {
    const { start, secretFile, s3 } = await storageBrokers()
    const adminTokenFile = await secretFile('admin.token', adminToken)
    const first = await start({ authentication, adminTokenFile, ...before })
    const grants = [
      { resource: 'topic', name: 't', pattern: 'literal', operations: ['read'] },
    ] as const
    const { key, minted } = await withClient(
      first,
      async client => {
        const admin = client.admin()
        await client.producer().send('t', { value: 'kept' })
        const principal = 'User:alice'
        await admin.createAcls([{ principal, resource: 'topic', name: 't', operation: 'read' }])
        return {
          key: await admin.createToken({ principal }),
          minted: await admin.mintToken({ grants }),
        }
      },
      adminToken,
    )
    await first.close()

    const second = await start({ authentication, adminTokenFile, ...after })
    for (const token of [adminToken, key.token, minted.token])
      expect(await readAll(second, token)).toEqual(['kept'])
    const sasl = { mechanism: 'scram-sha-256', username: key.tokenId, password: key.token } as const
    const brokers = [`127.0.0.1:${second.port}`]
    // The first request waits while the broker imports its Kafka adapter.
    const connectionTimeout = 50_000
    const kafka = new Kafka({
      brokers,
      sasl,
      connectionTimeout,
      logLevel: logLevel.NOTHING,
    }).admin()
    expect(await kafka.listTopics()).toEqual(['t'])
    await kafka.disconnect()

    const sent = Buffer.concat(s3.requests.map(({ body }) => body))
    expect(sent.includes('kept')).toBe(true)
    for (const secret of [adminToken, clusterSecret, key.token.slice(-32), minted.token])
      expect(sent.includes(secret.slice(-24))).toBe(false)
    for (const { data } of [first, second])
      expect(readdirSync(data).filter(name => name.includes('token'))).toEqual([])
  },
)

it('generates no admin token, and says how to create one', async () => {
  const { start, root, s3 } = await storageBrokers()
  const missing = join(root, 'admin.token')
  for (const adminTokenFile of ['', missing])
    await expect(start({ authentication, adminTokenFile })).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
      hint: expect.stringContaining('openssl rand'),
    })
  expect([existsSync(missing), s3.requests.length]).toEqual([false, 0])
})
