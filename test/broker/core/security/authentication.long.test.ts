// Every kind of valid and invalid token, on every listener (protocol.md 12.1).

import { chmodSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { WebSocket } from 'ws'
import { type Admin, connect } from '../../../../client/index.ts'
import { JwtIssuer } from '../../../support/broker/core/security/jwt-issuer.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { wrongTokens } from '../../../support/broker/core/security/wrong-tokens.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'

const base64 = (value: unknown): string =>
  Buffer.from(typeof value === 'string' ? value : JSON.stringify(value)).toString('base64url')

let issuer: JwtIssuer
let broker: SecureBroker

beforeAll(async () => {
  issuer = await JwtIssuer.start()
  broker = await SecureBroker.start({
    jwtJwksUrl: issuer.url,
    jwtIssuer: issuer.name,
    jwtAudience: [issuer.audience],
    jwtClockToleranceMs: 0,
  })
})

afterAll(async () => {
  await broker.close()
  await issuer.close()
})

/** Creates an API key for a principal. */
async function keyFor(
  principal: string,
  ttlMs?: number,
): Promise<{ token: string; tokenId: string }> {
  const admin = (await broker.connect()).admin()
  return admin.createToken({ principal, ...(ttlMs === undefined ? {} : { ttlMs }) })
}

async function helloWith(token: string | undefined): Promise<{ reply: unknown; code?: number }> {
  const client = await RawClient.dial(broker.url)
  const reply = await client.request('hello', {
    protocol: 1,
    client: 'test',
    ...(token === undefined ? {} : { auth: { token } }),
  })
  if (reply['error'] === undefined) {
    await client.close()
    return { reply }
  }
  return { reply: reply['error'], code: (await client.closed).code }
}

describe('a valid token', () => {
  const cases: readonly (readonly [string, () => Promise<string> | string, string])[] = [
    ['the admin token', () => broker.adminToken, 'User:admin'],
    ['an API key', async () => (await keyFor('User:alice')).token, 'User:alice'],
    ['a JWT', () => issuer.token({ subject: 'carol@example.org' }), 'User:carol@example.org'],
    [
      'a scoped token',
      async () => {
        const client = await broker.connect((await keyFor('User:bob')).token)
        const grants = [
          { resource: 'topic', pattern: 'literal', name: 'chat', operations: ['read'] },
        ] as const
        return (await client.admin().mintToken({ grants })).token
      },
      'User:bob',
    ],
  ]
  it.each(cases)('%s identifies its principal', async (_name, make, principal) => {
    const { reply } = await helloWith(await make())
    expect(reply).toMatchObject({ auth: { principal } })
  })

  it('can be passed as a subprotocol, and is not echoed', async () => {
    const { token } = await keyFor('User:alice')
    const ws = new WebSocket(broker.url, ['logloom', `logloom.auth.${base64(token)}`])
    await new Promise(resolve => ws.once('open', resolve))
    expect(ws.protocol).toBe('logloom')
    ws.terminate()
  })

  it("expires by the broker's wall clock", async () => {
    const { reply } = await helloWith(await issuer.token({ expiresIn: 60 }))
    const { expiresInMs } = (reply as { auth: { expiresInMs: number } }).auth
    expect(expiresInMs).toBeGreaterThan(50_000)
    expect(expiresInMs).toBeLessThanOrEqual(60_000)
  })
})

describe('without a valid token', () => {
  const admin = async (): Promise<Admin> => (await broker.connect()).admin()
  const names = wrongTokens(issuer, admin).map(({ name }) => name)
  const cases: readonly (readonly [
    string,
    () => Promise<string | undefined> | string | undefined,
  ])[] = [
    ['no token', () => undefined],
    ['an empty token', () => ''],
    ...names.map((name, i) => [name, () => wrongTokens(issuer, admin)[i]?.make()] as const),
  ]

  it.each(cases)('%s is rejected with the same message', async (_name, make) => {
    const token = await make()
    const { reply, code } = await helloWith(token)
    expect(code).toBe(1008)
    const isMissing = token === undefined || token === ''
    expect(reply).toMatchObject(
      isMissing
        ? { code: 'AUTHENTICATION_REQUIRED', retriable: false }
        : {
            code: 'AUTHENTICATION_FAILED',
            message: 'the token was not accepted',
            retriable: false,
          },
    )
  })

  it('the SDK fails with the error instead of retrying forever', async () => {
    await expect(connect(broker.url, { token: 'nonsense' })).rejects.toMatchObject({
      code: 'AUTHENTICATION_FAILED',
    })
    await expect(connect(broker.url)).rejects.toMatchObject({ code: 'AUTHENTICATION_REQUIRED' })
    const requests: number[] = []
    const token = (): string => {
      requests.push(1)
      return 'nonsense'
    }
    await expect(connect(broker.url, { token })).rejects.toMatchObject({
      code: 'AUTHENTICATION_FAILED',
    })
    expect(requests).toHaveLength(2)
  })

  it('a request before the hello is rejected', async () => {
    const client = await RawClient.dial(broker.url)
    expect(await client.errorOf('listTopics')).toMatchObject({ code: 'HELLO_REQUIRED' })
    expect((await client.closed).code).toBe(1008)
  })

  it('a large first frame is not even decoded', async () => {
    const client = await RawClient.dial(broker.url)
    client.send({ op: 'hello', id: 1, protocol: 1, client: 'x'.repeat(70_000) })
    expect((await client.closed).reason).toMatch(/^BAD_FRAME.*helloBytesMax/)
  })

  it('requests pipelined after the hello wait for its result', async () => {
    const client = await RawClient.dial(broker.url)
    const auth = { token: (await keyFor('User:alice')).token }
    const [hello, ping] = await Promise.all(
      client.inOneWrite(() => [
        client.request('hello', { protocol: 1, client: 't', auth }),
        client.request('ping'),
      ]),
    )
    expect([hello?.['error'], ping?.['error']]).toEqual([undefined, undefined])
    await client.close()
  })
})

describe('a URL with a token', () => {
  it.each([
    '/?token=abc',
    '/?access_token=abc',
    '/?a=1&api_key=x',
    '/?x=llk_abc',
    '/metrics?Authorization=Bearer',
    '/llt_abc',
  ])('%s is rejected', async path => {
    const url = broker.httpUrl + path
    const response = await fetch(url)
    expect(response.status).toBe(400)
    expect(await response.text()).toContain('TOKEN_IN_URL')
    await expect(connect(broker.url + path, { token: broker.adminToken })).rejects.toMatchObject({
      code: /\?(token|access_token|metrics)|Auth/.test(path) ? 'INVALID_REQUEST' : 'TOKEN_IN_URL',
    })
  })

  it("is not echoed in the SDK's error", async () => {
    const error = await connect('ws://alice:sesame@127.0.0.1:1').catch((e: unknown) => e)
    expect(String(error)).not.toContain('sesame')
  })
})

describe('HTTP', () => {
  const get = (path: string, token?: string): Promise<Response> =>
    fetch(broker.httpUrl + path, {
      headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
    })

  it('/metrics requires a token', async () => {
    const unauthenticated = await get('/metrics')
    expect([unauthenticated.status, unauthenticated.headers.get('www-authenticate')]).toEqual([
      401,
      'Bearer',
    ])
    expect((await get('/metrics', 'wrong')).status).toBe(401)
    const page = await get('/metrics', broker.adminToken)
    expect(page.status).toBe(200)
    expect(await page.text()).toMatch(/logloom_auth_failures_total\{mechanism="api-key"\} [1-9]/)
  })

  it('/health shows unauthenticated clients only the status', async () => {
    const status = { status: expect.stringMatching(/^(ok|degraded)$/) as string }
    expect(await (await get('/health')).json()).toEqual(status)
    expect(await (await get('/health', 'wrong')).json()).toEqual(status)
    expect(await (await get('/health', broker.adminToken)).json()).toHaveProperty('tail')
    expect(await (await get('/')).text()).not.toContain('tail')
  })

  it('the console files are public, but a cross-origin upgrade is rejected', async () => {
    expect((await get('/console/')).status).not.toBe(401)
    const upgrade = RawClient.dial(broker.url, { origin: 'https://evil.example' })
    await expect(upgrade).rejects.toThrow(/403/)
  })
})

describe('the admin token', () => {
  it('is a file that only its owner can read', () => {
    const { mode } = statSync(join(broker.root, 'data', 'admin.token'))
    expect(mode & 0o777).toBe(0o600)
    expect(broker.adminToken).toMatch(/^lla_[A-Za-z0-9_-]{43}$/)
  })

  it('is not read from a file that other users can read', async () => {
    const other = new SecureBroker()
    const file = join(other.root, 'token')
    writeFileSync(file, `lla_${'a'.repeat(43)}\n`)
    chmodSync(file, 0o644)
    await expect(other.start({ adminTokenFile: file })).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
      message: expect.stringContaining('644'),
    })
    chmodSync(file, 0o600)
    await other.start({ adminTokenFile: file })
    await other.close()
  })
})

describe('a revoked API key', () => {
  it('immediately closes its connections and those of tokens minted with it', async () => {
    const { token, tokenId } = await keyFor('User:dora')
    const client = await RawClient.dial(broker.url)
    await client.call('hello', { protocol: 1, client: 't', auth: { token } })
    const minted = await client.call('mintToken', {
      grants: [{ resource: 'topic', pattern: 'literal', name: 'x', operations: ['read'] }],
    })
    const page = await RawClient.dial(broker.url)
    await page.call('hello', { protocol: 1, client: 't', auth: { token: minted['token'] } })
    await (await broker.connect()).admin().revokeToken(tokenId)
    expect([(await client.closed).code, (await page.closed).code]).toEqual([3005, 3005])
    expect((await helloWith(minted['token'] as string)).reply).toMatchObject({
      code: 'AUTHENTICATION_FAILED',
    })
  })
})

describe('a JWT with a scope', () => {
  it('is limited to its claim, and has no permissions without one', async () => {
    const other = await SecureBroker.start({
      jwtJwksUrl: issuer.url,
      jwtIssuer: issuer.name,
      jwtAudience: [issuer.audience],
      jwtScopeClaim: 'scope',
      superUsers: ['User:alice'],
    })
    const may = async (op: string, fields: object, scope?: string): Promise<unknown> => {
      const client = await RawClient.dial(other.url)
      const claims = scope === undefined ? {} : { scope }
      const auth = { token: await issuer.token({ claims }) }
      await client.call('hello', { protocol: 1, client: 't', auth })
      const reply = await client.request(op, { ...fields })
      await client.close()
      return (reply['error'] as { code?: string } | undefined)?.code
    }
    const write = { records: [{ topic: 'chat-1', value: 'x' }] }
    const scope = 'openid topic:chat-*:create,write email'
    expect(await may('publish', write, scope)).toBeUndefined()
    expect(await may('publish', { records: [{ topic: 'other', value: 'x' }] }, scope)).toBe(
      'AUTHORIZATION_FAILED',
    )
    expect(await may('publish', write)).toBe('AUTHORIZATION_FAILED')
    const grants = [{ resource: 'topic', pattern: 'literal', name: 'other', operations: ['write'] }]
    expect(await may('mintToken', { grants }, scope)).toBe('AUTHORIZATION_FAILED')
    await (await other.connect()).admin().createTable('carts')
    const lookup = (key: string): Promise<unknown> =>
      may('lookup', { table: 'carts', key }, 'row:carts/ann/*:read')
    expect([await lookup('ann/1'), await lookup('bob/1')]).toEqual([
      undefined,
      'AUTHORIZATION_FAILED',
    ])
    await other.close()
  })

  it('is named in an audit line with its issuer', async () => {
    const other = await SecureBroker.start({
      jwtJwksUrl: issuer.url,
      jwtIssuer: issuer.name,
      jwtAudience: [issuer.audience],
      superUsers: ['User:alice'],
    })
    const token = await issuer.token({ subject: 'alice' })
    await (await other.connect(token)).admin().createTopic({ topic: 'by-jwt' })
    expect(other.logged.find(line => line.includes('by-jwt'))).toContain(
      `"principal":"User:alice","mechanism":"jwt","issuer":"${issuer.name}"`,
    )
    expect(other.logged.join('\n')).not.toContain(token)
    await other.close()
  })
})

describe('authenticate', () => {
  it('accepts a new token only for the same principal', async () => {
    const client = await RawClient.dial(broker.url)
    const auth = { token: await issuer.token({ subject: 'erin', expiresIn: 30 }) }
    await client.call('hello', { protocol: 1, client: 't', auth })
    const longer = { token: await issuer.token({ subject: 'erin', expiresIn: 300 }) }
    const reply = await client.call('authenticate', { auth: longer })
    expect(reply).toMatchObject({ principal: 'User:erin' })
    expect(reply['expiresInMs']).toBeGreaterThan(200_000)
    const other = { token: await issuer.token({ subject: 'mallory' }) }
    expect(await client.errorOf('authenticate', { auth: other })).toMatchObject({
      code: 'AUTHENTICATION_FAILED',
    })
    await client.call('ping')
    await client.close()
  })

  it('cannot be used to guess tokens', async () => {
    const client = await RawClient.dial(broker.url)
    await client.call('hello', { protocol: 1, client: 't', auth: { token: broker.adminToken } })
    for (let i = 0; i < 5; i++)
      client.send({ op: 'authenticate', id: 100 + i, auth: { token: 'x' } })
    expect((await client.closed).code).toBe(1008)
  })
})

describe('a token that expires', () => {
  it('closes its connection with 3005', async () => {
    const client = await RawClient.dial(broker.url)
    const auth = { token: await issuer.token({ expiresIn: 2 }) }
    await client.call('hello', { protocol: 1, client: 't', auth })
    expect((await client.closed).code).toBe(3005)
  })

  it('is refreshed by the SDK, and a subscription continues on the same connection', async () => {
    const requests = { times: 0 }
    const token = (): Promise<string> => {
      requests.times++
      return issuer.token({ subject: 'fay', expiresIn: 6 })
    }
    const right = { principal: 'User:fay', resource: 'topic', name: 'renewed' } as const
    await (await broker.connect())
      .admin()
      .createAcls((['create', 'read', 'write'] as const).map(op => ({ ...right, operation: op })))
    const client = await connect(broker.url, { token })
    const states: string[] = []
    void (async () => {
      for await (const status of client.status()) states.push(status.type)
    })()
    const producer = client.producer({ lingerMs: 0 })
    const values: unknown[] = []
    const reading = (async () => {
      await client.admin().createTopic({ topic: 'renewed' }, { ifNotExists: true })
      for await (const { value } of client.read('renewed', { from: 'beginning' })) {
        values.push(value)
        if (requests.times >= 3) return
      }
    })()
    while (requests.times < 3) await producer.send('renewed', { value: 'x' })
    await producer.send('renewed', { value: 'last' })
    await reading
    expect(states.filter(state => state === 'recovering')).toEqual([])
    await client.close()
  })

  it('and cannot be refreshed closes the client with the error', async () => {
    const token = await issuer.token({ expiresIn: 2 })
    const client = await connect(broker.url, { token })
    for await (const status of client.status())
      if (status.type === 'closed') expect(status.error?.code).toBe('AUTHENTICATION_FAILED')
    await client.close()
  })
})

describe("the issuer's keys", () => {
  it('are refetched for an unknown key ID, with a rate limit', async () => {
    const before = issuer.asked
    const other = await JwtIssuer.start()
    for (let i = 0; i < 4; i++) await helloWith(await other.token())
    await other.close()
    expect(issuer.asked - before).toBeLessThanOrEqual(1)
  })

  it('cause a retriable rejection while they are unavailable', async () => {
    const down = await JwtIssuer.start()
    down.isDown = true
    const other = await SecureBroker.start({
      jwtJwksUrl: down.url,
      jwtIssuer: down.name,
      jwtAudience: [down.audience],
    })
    const client = await RawClient.dial(other.url)
    const auth = { token: await down.token() }
    expect(await client.errorOf('hello', { protocol: 1, client: 't', auth })).toMatchObject({
      code: 'AUTHENTICATION_FAILED',
      retriable: true,
    })
    // The SDK keeps retrying, and connects once the issuer responds.
    const connecting = connect(other.url, { token: () => down.token() })
    down.isDown = false
    await (await connecting).close()
    await other.close()
    await down.close()
  })
})

describe('logs', () => {
  it('give the reason for each failure and contain no tokens', async () => {
    const secrets = [broker.adminToken, (await keyFor('User:alice')).token, await issuer.token()]
    for (const secret of secrets) await helloWith(`${secret.slice(0, -2)}xx`)
    const text = (): string => broker.logged.join('\n')
    await expect.poll(text).toContain('authentication failed')
    for (const secret of secrets) expect(text()).not.toContain(secret.slice(-30, -2))
  })
})
