// Streams under grants, ACLs and quotas, with the SDK and over HTTP.

import { afterEach, beforeEach, expect, it } from 'vitest'
import type { Client, ScopeGrant } from '../../../../client/index.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { readAll } from './helpers.ts'

const denied = { code: 'AUTHORIZATION_FAILED' }
let broker: SecureBroker
let admin: Client

beforeEach(async () => {
  broker = await SecureBroker.start({ drainMs: 100 })
  admin = await broker.connect()
  for (const name of ['ann/1', 'anna/1']) {
    await admin.stream(name).create()
    await admin.stream(name).append('secret')
  }
})

afterEach(() => broker.close())

async function tokenFor(name: string, ...operations: ScopeGrant['operations']): Promise<string> {
  const grants = [{ resource: 'topic', pattern: 'prefixed', name, operations }] as const
  return (await admin.admin().mintToken({ grants })).token
}

function request(token: string, method: string, path: string, init: RequestInit = {}) {
  const headers = { authorization: `Bearer ${token}`, ...(init.headers as object) }
  return fetch(new URL(`/v1/stream/${path}`, broker.httpUrl), { ...init, method, headers })
}

it('lets a prefix grant read its own streams, and hides whether others exist', async () => {
  const token = await tokenFor('/ann/', 'read')
  const ann = await broker.connect(token)
  expect(await readAll(ann.stream('ann/1'), { limit: 1 })).toEqual({ values: ['secret'] })
  expect(await (await request(token, 'GET', 'ann/1')).text()).toBe('secret')
  for (const name of ['anna/1', 'anna/2']) {
    expect(await readAll(ann.stream(name))).toMatchObject({ values: [], error: denied })
    await expect(ann.stream(name).describe()).rejects.toMatchObject(denied)
    for (const method of ['GET', 'HEAD'])
      expect((await request(token, method, name)).status).toBe(403)
  }
  for (const path of ['ann/%2E%2E/anna/1', 'ann/..%2Fanna/1'])
    expect((await request(token, 'GET', path)).status).toBeOneOf([400, 403])
  const listed: string[] = []
  for await (const { stream } of ann.admin().listStreams()) listed.push(stream)
  expect(listed).toEqual(['ann/1'])
  const own = ann.stream('ann/1')
  const attempts = [own.append('x'), own.close(), own.delete(), ann.stream('ann/2').create()]
  await Promise.all(attempts.map(attempt => expect(attempt).rejects.toMatchObject(denied)))
  for (const method of ['PUT', 'POST', 'DELETE'])
    expect(
      (await request(token, method, 'ann/1', method === 'DELETE' ? {} : { body: 'x' })).status,
    ).toBe(403)
})

it('lets alter close a stream, but not write to it', async () => {
  const token = await tokenFor('/ann/', 'alter')
  const stream = (await broker.connect(token)).stream('ann/1')
  const init = { body: 'forged', headers: { 'stream-closed': 'true' } }
  expect((await request(token, 'POST', 'ann/1', init)).status).toBe(403)
  await expect(stream.append('forged')).rejects.toMatchObject(denied)
  await expect(stream.fail('forged')).rejects.toMatchObject(denied)
  await stream.close()
  expect(await readAll(admin.stream('ann/1'))).toEqual({ values: ['secret'] })
})

it('lets a grant with a key append only with that key, and not close', async () => {
  const grant = { resource: 'topic', pattern: 'literal', name: '/ann/1', key: 'bob' } as const
  const { token } = await admin.admin().mintToken({ grants: [{ ...grant, operations: ['write'] }] })
  const stream = (await broker.connect(token)).stream('ann/1')
  await expect(stream.append('forged', { key: 'ann' })).rejects.toMatchObject(denied)
  await expect(stream.append('forged')).rejects.toMatchObject(denied)
  await expect(stream.close()).rejects.toMatchObject(denied)
  expect((await request(token, 'POST', 'ann/1', { body: 'forged' })).status).toBe(403)
  await stream.append('hello', { key: 'bob' })
  const records: unknown[] = []
  for await (const { key, value } of admin.stream('ann/1').read({ until: 'end' }))
    records.push([key, value])
  expect(records).toEqual([
    [null, 'secret'],
    ['bob', 'hello'],
  ])
})

it('ends the live reads of a revoked user', async () => {
  const grants = [
    { resource: 'topic', pattern: 'prefixed', name: '/ann/', operations: ['read'] },
  ] as const
  const { token } = await admin.admin().mintToken({ subject: 'ann', grants })
  const events = await request(token, 'GET', 'ann/1?offset=-1&live=sse')
  const values = (await broker.connect(token)).stream('ann/1').readable().getReader()
  await values.read()
  await admin.admin().revokeSubject('ann')
  await expect(events.text()).rejects.toThrow('terminated')
  await expect(values.read()).rejects.toMatchObject({ code: 'AUTHENTICATION_FAILED' })
})

it('needs write for the initial content', async () => {
  const token = await tokenFor('/ann/', 'create')
  expect((await request(token, 'PUT', 'ann/2', { body: 'x' })).status).toBe(403)
  expect((await request(token, 'PUT', 'ann/2')).status).toBe(201)
})

it('applies ACLs, counts streams as topics in a quota, and keeps the producers of principals apart', async () => {
  const principal = 'User:app'
  const binding = {
    principal,
    permission: 'allow',
    resource: 'topic',
    pattern: 'prefixed',
  } as const
  const operations = ['create', 'write', 'delete'] as const
  await admin
    .admin()
    .createAcls(operations.map(operation => ({ ...binding, name: '/app/', operation })))
  await admin.admin().setQuota(principal, { topics: 1 })
  const { token } = await admin.admin().createToken({ principal })
  const app = await broker.connect(token)
  await app.stream('app/1').create()
  await expect(app.stream('app/2').create()).rejects.toMatchObject({ code: 'QUOTA_EXCEEDED' })
  const append = async (as: string, epoch: number): Promise<number> => {
    const headers = { 'producer-id': 'p', 'producer-epoch': `${epoch}`, 'producer-seq': '0' }
    return (await request(as, 'POST', 'app/1', { headers, body: 'x' })).status
  }
  expect([await append(broker.adminToken, 5), await append(token, 0)]).toEqual([200, 200])
  await app.stream('app/1').delete()
  expect(await app.stream('app/2').create()).toBe(true)
})

it('is never cached by a shared cache, and needs a token', async () => {
  for (const query of ['', '?offset=now', '?offset=-1&live=long-poll', '?offset=-1&live=sse']) {
    const response = await request(broker.adminToken, 'GET', `ann/1${query}`)
    await response.body?.cancel()
    expect(response.headers.get('cache-control')).toMatch(/^(private|no-store)/)
  }
  expect((await fetch(new URL('/v1/stream/ann/1', broker.httpUrl))).status).toBe(401)
})
