// An administrator of API keys, ACLs, quotas and SCRAM users. Listings must reflect each change at once, and every
// broker must enforce it once it has caught up.

import { hash } from 'node:crypto'
import { packPage, securityRow } from '../../../broker/core/snapshot/rows.ts'
import { formatApiKey } from '../../../wire/api-key.ts'
import { check, checkEqual, checkFields } from './checks.ts'
import { helloErrors, readErrors, repeat, ServiceClient } from './service-client.ts'
import type { ServiceCluster } from './service-cluster.ts'
import type { SimConnection } from './sim-connection.ts'

export const keySweepMs = 600_000
const topic = 'guarded'
const credentialExpired = 3005
const connectionLost = 1006

/** Creates a key, grants and revokes a permission, and revokes the key. */
export async function accessAdmin(cluster: ServiceCluster): Promise<void> {
  const { clock, rng, strict } = cluster
  const admin = new ServiceClient(cluster)
  await admin.command('createTopic', { topic })
  await repeat(cluster, 200, async () => {
    const [tokenId, secret] = [rng.hex(8), rng.hex(22).slice(1)]
    const principal = `User:${rng.hex(3)}`
    await admin.command('createToken', {
      tokenId,
      principal,
      hash: hash('sha256', secret, 'buffer'),
    })
    const user = new ServiceClient(cluster, {
      token: formatApiKey({ id: tokenId, secret }),
      isSticky: true,
    })
    await user.expectRejection('fetch', { topic, partition: 0, from: 0 }, 'AUTHORIZATION_FAILED')
    checkFields('listTokens', await admin.read('listTokens'), { tokens: [{ tokenId, principal }] })
    checkFields('health', await user.read('health'), {
      caller: { principal, clusterOperations: [] },
    })
    await grantAndRevoke(cluster, admin, user, principal)
    const connection = await user.connect()
    checkFields('revokeToken', await admin.command('revokeToken', { tokenId }), { principal })
    while (connection.isOpen) await clock.sleep(20)
    if (connection.closeCode === connectionLost) return
    checkEqual('the close code after a revocation', connection.closeCode, credentialExpired)
    const reopened = await strict.call('hello', ['AUTHENTICATION_FAILED', ...helloErrors], () =>
      user.open(connection.node),
    )
    check(reopened === undefined, 'a revoked key was accepted')
  })
}

async function grantAndRevoke(
  cluster: ServiceCluster,
  admin: ServiceClient,
  user: ServiceClient,
  principal: string,
): Promise<void> {
  const bindings = [{ principal, resource: 'topic', name: topic, operation: 'read' }]
  checkFields('createAcls', await admin.command('createAcls', { bindings }), { created: 1 })
  checkFields('listAcls', await admin.read('listAcls'), { bindings })
  const connection = await subscribe(user)
  checkFields('the visible topics', await user.read('listTopics'), { topics: [{ topic }] })
  const records = [{ topic, value: 'value' }]
  await user.expectRejection('publish', { records }, 'AUTHORIZATION_FAILED')
  checkFields('deleteAcls', await admin.command('deleteAcls', { filter: { principal } }), {
    deleted: bindings,
  })
  while (connection.isOpen && connection.pushes.length === 0) await cluster.clock.sleep(20)
  if (connection.isOpen) {
    checkFields('the pushes after deleteAcls', connection.pushes, [
      { op: 'end', error: { code: 'AUTHORIZATION_FAILED' } },
    ])
  }
  checkFields('the visible topics', await user.read('listTopics'), { topics: [] })
}

async function subscribe(user: ServiceClient): Promise<SimConnection> {
  const fields = { topic, partition: 0, from: 'end', credit: 1000 }
  for (;;) {
    const connection = await user.connect()
    // Permissions are checked against the broker's local state, which this request brings up to date.
    if ((await user.once(connection, 'snapshot', {}, readErrors)) === undefined) continue
    if (await user.once(connection, 'subscribe', fields, readErrors)) return connection
  }
}

/** Mints and revokes through changing brokers. Only their order decides whether a token works, not any clock. */
export function subjectAdmin(cluster: ServiceCluster): Promise<void> {
  const { clock, rng, strict } = cluster
  // An abandoned attempt could revoke the next token.
  const admin = new ServiceClient(cluster, { waitsForOutcome: true })
  const grants = [{ resource: 'topic', pattern: 'literal', name: topic, operations: ['read'] }]
  return repeat(cluster, 400, async () => {
    const subject = `user-${rng.int(2)}`
    const { token } = await admin.read('mintToken', { grants, subject, ttlMs: 86_400_000 })
    const user = new ServiceClient(cluster, { token })
    const connection = await user.connect()
    checkFields('revokeSubject', await admin.write('revokeSubject', { subject }), { subject })
    while (connection.isOpen) await clock.sleep(20)
    if (connection.closeCode === connectionLost) return
    checkEqual('the close code after a revocation', connection.closeCode, credentialExpired)
    const reopened = await strict.call('hello', ['AUTHENTICATION_FAILED', ...helloErrors], () =>
      user.open(connection.node),
    )
    check(reopened === undefined, 'a token of a revoked subject was accepted')
  })
}

/** Sets and removes a quota, a client quota and a SCRAM credential. */
export function quotaAdmin(cluster: ServiceCluster): Promise<void> {
  const { rng } = cluster
  const admin = new ServiceClient(cluster)
  const [principal, mechanism, entity] = ['User:limited', 'SCRAM-SHA-256', { clientId: 'limited' }]
  return repeat(cluster, 400, async () => {
    for (const isSet of [true, false]) {
      const quota = isSet ? { producerByteRate: 1 + rng.int(1e6) } : null
      await admin.command('setQuota', { principal, quota })
      checkFields('listQuotas', await admin.read('listQuotas'), {
        quotas: isSet ? [{ principal, quota }] : [],
      })
      await admin.command('setClientQuota', { entity, quota })
      checkFields('listClientQuotas', await admin.read('listClientQuotas'), {
        quotas: isSet ? [{ entity, quota }] : [],
      })
      const [iterations, salt] = [4096 + rng.int(100), Buffer.from(rng.hex(16))]
      const password = isSet ? { iterations, salt, saltedPassword: salt } : null
      await admin.command('setScramCredential', { principal, mechanism, password })
      checkFields('listScramCredentials', await admin.read('listScramCredentials'), {
        credentials: isSet ? [{ principal, mechanism, iterations }] : [],
      })
    }
  })
}

/** Restores keys that expired two days and an hour ago. Only the first must be removed. */
export async function verifyKeyExpiry(cluster: ServiceCluster): Promise<void> {
  const admin = new ServiceClient(cluster)
  const keys = [48, 1].map(hours => ({
    id: cluster.rng.hex(8),
    principal: 'User:expired',
    hash: new Uint8Array(32),
    description: '',
    createdAt: 1,
    expiresAt: Math.floor(cluster.clock.wall()) - hours * 3_600_000,
  }))
  const page = packPage(keys.map(key => securityRow({ kind: 'key', key })))
  await admin.write('restoreState', { restore: 'keys', kind: 'security', page })
  await cluster.converge()
  // Suspended processes reach the next sweep without the events in between.
  for (const { process } of cluster.nodes) process.pause()
  await cluster.clock.sleep(keySweepMs)
  for (const { process } of cluster.nodes) process.resume()
  while ((await admin.read('listTokens')).tokens.length > 1) await cluster.clock.sleep(100)
  checkFields('listTokens', await admin.read('listTokens'), { tokens: [{ tokenId: keys[1]?.id }] })
}
