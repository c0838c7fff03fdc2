// `revokeSubject` ends a user's connections and earlier tokens on each protocol, and nobody else's.

import { once } from 'node:events'
import { copyFile } from 'node:fs/promises'
import { connect as connectTcp } from 'node:net'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import {
  type Application,
  application,
  chat,
  denied,
  rejected,
} from '../../../support/broker/core/security/end-users.ts'
import { JwtIssuer } from '../../../support/broker/core/security/jwt-issuer.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { connectionTo } from '../../../support/broker/kafka/secure-cluster.ts'
import { until } from '../../../support/until.ts'
import { EventReader } from '../../gateway/event-reader.ts'

const grants = [chat()]
const expired = { code: 3005 }
const bearer = (token: string) => ({ authorization: `Bearer ${token}` })

describe('revoking a minted subject', () => {
  it('ends its connections and earlier tokens, and accepts later ones', async () => {
    const { backend, broker, dial, mint, tokenOf } = await application()
    const other = (await broker.connect(await tokenOf('other'))).admin()
    const bystanders = [
      await dial(await mint('bob')),
      await dial((await other.mintToken({ subject: 'ann', grants })).token),
    ]
    for (let round = 0; round < 2; round++) {
      const token = await mint('ann')
      const ann = await dial(token)
      const child = String((await ann.call('mintToken', { grants }))['token'])
      expect(await backend.revokeSubject('ann')).toEqual({ subject: 'ann', minter: 'User:app' })
      expect(await ann.closed).toMatchObject(expired)
      await expect(dial(round === 0 ? token : child)).rejects.toMatchObject(rejected)
    }
    for (const raw of bystanders) await raw.call('ping')
    expect(broker.logged.find(line => line.includes('revokeSubject'))).toMatch(/"audit":true.*ann/)
  })

  it('ends its Kafka and CloudEvents connections', async () => {
    const { admin, backend, broker, login, mint } = await application()
    const token = await mint('ann')
    await login(token)
    const events = new EventReader(`${broker.url}/topics/t/events`, { headers: bearer(token) })
    const count = async (): Promise<number> =>
      (await admin.listConnections()).connections.filter(each => each.subject === 'ann').length
    await until(async () => (await count()) === 2)
    await backend.revokeSubject('ann')
    expect((await events.closed)[0]).toBe(expired.code)
    await until(async () => (await count()) === 0)
  })

  it('ends its idle event streams and long polls, and its session cookie', async () => {
    const { admin, backend, broker, mint } = await application()
    await admin.createTable('rows')
    const headers = bearer(await mint('ann', [chat(), chat('rows')]))
    const session = await fetch(`${broker.httpUrl}/session`, { method: 'POST', headers })
    const cookie = session.headers.get('set-cookie')?.split(';')[0] ?? ''
    const records = `${broker.httpUrl}/topics/t/records`
    const accept = 'text/event-stream'
    const poll = fetch(`${records}?from=0&wait=30000`, { headers }).then(
      ({ status }) => status,
      () => 'disconnected',
    )
    const streams = [
      await fetch(records, { headers: { ...headers, accept } }),
      await fetch(records, { headers: { cookie, accept } }),
      await fetch(`${broker.httpUrl}/tables/rows/rows`, { headers: { cookie, accept } }),
    ]
    expect(streams.map(each => each.headers.get('content-type'))).toEqual(
      streams.map(() => expect.stringContaining(accept)),
    )
    await backend.revokeSubject('ann')
    for (const stream of streams) await expect(stream.text()).rejects.toThrow('terminated')
    expect(['disconnected', 401]).toContain(await poll)
    expect((await fetch(records, { headers: { cookie } })).status).toBe(401)
  })

  it('is for its minter and for administrators', async () => {
    const { admin, backend, broker, dial, mint, tokenOf } = await application()
    const ann = await dial(await mint('ann'))
    const { token: scoped } = await backend.mintToken({ grants })
    for (const token of [await tokenOf('other'), await mint('bob'), scoped]) {
      const caller = (await broker.connect(token)).admin()
      for (const minter of ['User:app', 'jwt'])
        await expect(caller.revokeSubject('ann', { minter })).rejects.toMatchObject(denied)
    }
    await admin.revokeSubject('ann')
    await ann.call('ping')
    await admin.revokeSubject('ann', { minter: 'User:app' })
    expect(await ann.closed).toMatchObject(expired)
  })

  it('rejects invalid arguments', async () => {
    const { admin } = await application()
    for (const [subject, options] of [
      ['', {}],
      ['ann', { minter: 'app' }],
      ['ann', { minter: 'User:*' }],
      ['ann', { principal: 'User:app' }],
      ['ann', { jwtLifetimeMs: 1000 }],
      ['ann', { minter: 'jwt', jwtLifetimeMs: 0 }],
    ] as const)
      await expect(admin.revokeSubject(subject, options as never)).rejects.toMatchObject({
        code: 'INVALID_REQUEST',
      })
  })

  it('survives a restore, whose log has other positions', async () => {
    const { backend, broker, key, mint } = await application()
    const before = await mint('ann')
    await backend.revokeSubject('ann')
    const after = await mint('ann')
    const [file, tokenKeyFile] = [join(broker.root, 'one.snapshot'), join(broker.root, 'copy.key')]
    await createSnapshot(await connectionTo(broker), file)
    await copyFile(join(broker.root, 'data/token.key'), tokenKeyFile)
    const restored = await SecureBroker.start({ tokenKeyFile, drainMs: 0 })
    onTestFinished(() => restored.close())
    await restoreSnapshot(await connectionTo(restored), file, { security: true })
    await expect(restored.connect(before)).rejects.toMatchObject(rejected)
    await restored.connect(after)
    await (await restored.connect(key)).admin().revokeSubject('ann')
    await expect(restored.connect(after)).rejects.toMatchObject(rejected)
  })
})

describe('revoking the subject of JWTs', () => {
  async function withIssuer(
    jwtClockToleranceMs: number,
  ): Promise<Application & { jwt: (iat?: number, subject?: string) => Promise<string> }> {
    const issuer = await JwtIssuer.start()
    onTestFinished(() => issuer.close())
    const app = await application({
      jwtJwksUrl: issuer.url,
      jwtIssuer: issuer.name,
      jwtAudience: [issuer.audience],
      jwtClockToleranceMs,
      sql: true,
      sqlPrincipals: ['User:ann'],
    })
    return { ...app, jwt: (iat, subject = 'ann') => issuer.token({ subject, claims: { iat } }) }
  }
  const second = (aheadMs = 0): number => Math.floor((Date.now() + aheadMs) / 1000)

  it('rejects earlier JWTs and their minted tokens, and accepts later ones', async () => {
    const { admin, dial, jwt, tokenOf } = await withIssuer(1000)
    const token = await jwt(second())
    const ann = await dial(token)
    const child = String((await ann.call('mintToken', { grants }))['token'])
    const open = [ann, await dial(child)]
    const bystanders = [await dial(await jwt(undefined, 'bob')), await dial(await tokenOf('ann'))]
    const ofFastClock = await jwt(second(1000))
    await admin.revokeSubject('ann', { minter: 'jwt' })
    const later = await dial(await jwt(second()))
    await dial(String((await later.call('mintToken', { grants }))['token']))
    for (const raw of open) expect(await raw.closed).toMatchObject(expired)
    for (const old of [token, child, ofFastClock, await jwt()])
      await expect(dial(old)).rejects.toMatchObject(rejected)
    for (const raw of bystanders) await raw.call('ping')
  })

  it('ends a PostgreSQL session', async () => {
    const { admin, jwt, port } = await withIssuer(0)
    const socket = connectTcp(port, '127.0.0.1')
    onTestFinished(() => void socket.destroy())
    const withLength = (body: string): Buffer => {
      const bytes = Buffer.from(`\0\0\0\0${body}`)
      bytes.writeUInt32BE(bytes.length)
      return bytes
    }
    socket.write(withLength('\0\x03\0\0user\0ann\0\0'))
    await once(socket, 'data')
    const closed = once(socket.resume(), 'close')
    socket.write(Buffer.concat([Buffer.from('p'), withLength(`${await jwt()}\0`)]))
    await until(async () =>
      (await admin.listConnections()).connections.some(each => each.principal === 'User:ann'),
    )
    await admin.revokeSubject('ann', { minter: 'jwt' })
    await closed
  })

  it('is kept until the JWTs have expired, if their lifetime is given, and otherwise forever', async () => {
    const { admin, broker } = await withIssuer(0)
    const [{ issuedBefore = 0 }] = await Promise.all([
      admin.revokeSubject('ann', { minter: 'jwt', jwtLifetimeMs: 30 * 86_400_000 }),
      admin.revokeSubject('bob', { minter: 'jwt' }),
    ])
    const security = broker.running?.broker.security
    expect(security?.revocation('jwt', 'ann')?.expiresAt).toBeGreaterThan(
      issuedBefore + 30 * 86_400_000,
    )
    expect(security?.revocation('jwt', 'bob')).not.toHaveProperty('expiresAt')
  })

  it('does not let the holder of a JWT mint subjects', async () => {
    const { dial, jwt } = await withIssuer(0)
    const ann = await dial(await jwt())
    expect(await ann.errorOf('mintToken', { grants, subject: 'more' })).toMatchObject(denied)
    expect(await ann.errorOf('revokeSubject', { subject: 'more' })).toMatchObject(denied)
  })
})
