// The ZooKeeper port with authentication and TLS.

import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { type StartBrokerOptions, startBroker } from '../../../../broker/index.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import {
  type ConnectOptions,
  fourLetterCommand,
  ZooKeeperClient,
} from '../../../support/broker/applications/zookeeper/client.ts'
import { createModes, op, perms } from '../../../support/broker/applications/zookeeper/requests.ts'
import { TestCa, writeCertificate } from '../../../support/broker/core/security/certificates.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'

async function start(options: StartBrokerOptions = {}) {
  const secure = await SecureBroker.start({
    zookeeperPort: 0,
    zookeeperPrincipals: ['User:alice'],
    ...options,
  })
  onTestFinished(() => secure.close())
  const port = secure.running?.zookeeperPort as number
  const admin = (await secure.connect()).admin()
  const keyOf = (name: string) => admin.createToken({ principal: `User:${name}` })
  const connect = (more: Partial<ConnectOptions> = {}) => ZooKeeperClient.connect({ port, ...more })
  const signIn = async (token: string, more?: Partial<ConnectOptions>) => {
    const zk = await connect(more)
    await zk.call(op.auth('digest', `name:${token}`))
    return zk
  }
  return { secure, port, admin, keyOf, connect, signIn }
}

const authFailed = { code: 'AuthFailed' }

it('serves only pings before authentication, and writes nothing to the log', async () => {
  const { secure, connect, signIn } = await start()
  const before = (await (await signIn(secure.adminToken)).call(op.create2('/a'))).stat.czxid
  for (const request of [op.getChildren('/'), op.create('/b'), op.sync(), op.whoAmI()]) {
    const zk = await connect()
    expect(await zk.send(op.ping())).toMatchObject({ error: 'Ok', zxid: 0n })
    await zk.call(op.auth('digest', 'user:no token'))
    expect(await zk.send<unknown>(request)).toMatchObject({
      error: 'NoAuth',
      zxid: 0n,
    })
    await zk.send(op.setWatches(0n, { data: ['/a'] }))
    await zk.closed
    await expect(connect({ session: zk.session })).rejects.toMatchObject({ code: 'SessionExpired' })
  }
  // Only the one further session has taken a zxid.
  const after = (await (await signIn(secure.adminToken)).call(op.create2('/b'))).stat.czxid
  expect(after).toBe(before + 2n)
  expect(secure.logged.join()).toContain('addauth digest NAME:KEY')
})

it('admits administrators and listed principals, but no other key and no scoped token', async () => {
  const { secure, admin, keyOf, signIn } = await start()
  const alice = await keyOf('alice')
  expect(await (await signIn(alice.token)).call(op.getChildren('/'))).toEqual(['zookeeper'])
  await expect(signIn((await keyOf('bob')).token)).rejects.toMatchObject(authFailed)
  expect(secure.logged.join()).toContain(
    'User:bob may not use the ZooKeeper port: add it to zookeeperP',
  )
  await expect(signIn(`${alice.token}x`)).rejects.toMatchObject(authFailed)
  const grants = [
    { resource: 'cluster', pattern: 'literal', name: 'logloom', operations: ['alter'] },
  ] as const
  for (const issuer of [admin, (await secure.connect(alice.token)).admin()]) {
    const { token } = await issuer.mintToken({ grants })
    await expect(signIn(token)).rejects.toMatchObject(authFailed)
  }
})

it('closes a connection when its key is revoked, or its principal is no administrator any more', async () => {
  const { admin, keyOf, signIn } = await start()
  const binding = {
    principal: 'User:carol',
    permission: 'allow',
    resource: 'cluster',
    pattern: 'literal',
    name: 'logloom',
    operation: 'alter',
  } as const
  await admin.createAcls([binding])
  const [alice, carol] = [await keyOf('alice'), await keyOf('carol')]
  const [listed, administrator] = [await signIn(alice.token), await signIn(carol.token)]
  await admin.revokeToken(alice.tokenId)
  await listed.closed
  await expect(signIn(alice.token, { session: listed.session })).rejects.toMatchObject(authFailed)
  await administrator.call(op.exists('/'))
  await admin.deleteAcls(binding)
  await administrator.closed
})

it('moves a session only once its new connection has authenticated', async () => {
  const { keyOf, connect, signIn } = await start()
  const { token } = await keyOf('alice')
  const first = await signIn(token)
  await first.call(op.create('/lock', '', { mode: createModes.ephemeral }))
  const second = await connect({ session: first.session })
  await first.call(op.setData('/lock', 'still mine'))
  // As the Java client does, without waiting for the responses.
  const responses = await second.pipeline([
    op.auth('digest', 'user:password'),
    op.auth('digest', `name:${token}`),
    op.setWatches(0n, { exists: Array.from({ length: 2000 }, (_, i) => `/missing-node-${i}`) }),
    op.getEphemerals(),
  ])
  expect(responses.map(({ error }) => error)).toEqual(['Ok', 'Ok', 'Ok', 'Ok'])
  expect(responses[3]?.value).toEqual(['/lock'])
  await first.closed
})

it('applies the ACLs of nodes to all but administrators, and stores no secret', async () => {
  const { secure, keyOf, signIn } = await start({ loglet: 'file' })
  const [one, other] = [await keyOf('alice'), await keyOf('alice')]
  const zk = await signIn(one.token)
  for (const secret of [other.token, `${other.token}:`]) await zk.call(op.auth('digest', secret))
  await zk.call(
    op.create('/own', 'the data', { acl: [{ perms: perms.all, scheme: 'auth', id: '' }] }),
  )
  expect((await (await signIn(other.token)).send(op.getData('/own'))).error).toBe('NoAuth')
  const { acl } = await (await signIn(secure.adminToken)).call(op.getAcl('/own'))
  expect(acl[0]?.id).toBe(`name:${createHash('sha1').update(`name:${one.token}`).digest('base64')}`)
  await secure.running?.close()
  const stored = readdirSync(join(secure.root, 'data'), { recursive: true, withFileTypes: true })
    .filter(entry => entry.isFile())
    .map(entry => readFileSync(join(entry.parentPath, entry.name)))
  const isStored = (text: string | Uint8Array): boolean =>
    stored.some(bytes => bytes.includes(Buffer.from(text)))
  expect(isStored('the data')).toBe(true)
  expect([one.token, other.token, zk.session.password].filter(isStored)).toEqual([])
  expect(secure.logged.join()).not.toContain(one.token)
})

it('does not let a client end the lease of a session', async () => {
  const { secure, signIn } = await start()
  const zk = await signIn(secure.adminToken)
  const lease = `zookeeper/${zk.session.id.toString(16)}`
  const raw = await openConnection(secure.url, { token: secure.adminToken })
  await expect(raw.call('endLease', { lease })).rejects.toMatchObject({
    code: 'AUTHORIZATION_FAILED',
  })
  await raw.close()
})

it('reveals no statistics through four-letter commands', async () => {
  const { port } = await start()
  expect(await fourLetterCommand({ port }, 'ruok')).toBe('imok')
  expect(await fourLetterCommand({ port }, 'isro')).toBe('rw')
  for (const command of ['srvr', 'stat', 'mntr', 'envi'])
    expect(await fourLetterCommand({ port }, command)).toContain('authentication is required')
})

it("accepts only TLS if the broker has a certificate, and follows the main port's rule for public addresses", async () => {
  const secure = new SecureBroker()
  onTestFinished(() => secure.close())
  const ca = new TestCa()
  const files = writeCertificate(secure.root, 'broker', ca.issue({ names: ['127.0.0.1'] }))
  await secure.start({ zookeeperPort: 0, tlsCertFile: files.certFile, tlsKeyFile: files.keyFile })
  const port = secure.running?.zookeeperPort as number
  const zk = await ZooKeeperClient.connect({ port, tls: { ca: ca.cert } })
  await zk.call(op.auth('digest', `admin:${secure.adminToken}`))
  expect(await zk.call(op.create('/a'))).toBe('/a')
  await expect(ZooKeeperClient.connect({ port })).rejects.toMatchObject({ code: 'ConnectionLoss' })
  await expect(
    startBroker({ loglet: 'memory', host: '0.0.0.0', port: 0, zookeeperPort: 0 }),
  ).rejects.toMatchObject({ code: 'INSECURE_PUBLIC_BIND' })
})
