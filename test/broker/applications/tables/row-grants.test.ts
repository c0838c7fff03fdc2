// Scoped tokens with `row` grants reach their rows, and nothing else of the table by any protocol.

import { Kafka, logLevel } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
// A broker imports it on the first request, and under load vitest needs longer for that than KafkaJS waits.
import '../../../../broker/kafka/adapter.ts'
import type { Grant } from '../../../../broker/core/security/grant.ts'
import { isWithin, parseGrant, readScope } from '../../../../broker/core/security/scope.ts'
import type { Client } from '../../../../client/index.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { type Frame, RawClient, rawBatch } from '../../../support/broker/gateway/raw-client.ts'

const grant = (text: string): Grant => parseGrant(text) as Grant
const denied = 'AUTHORIZATION_FAILED'
let broker: SecureBroker
let admin: Client

beforeAll(async () => {
  broker = await SecureBroker.start({ drainMs: 100 })
  admin = await broker.connect()
  for (const table of ['carts', 'carts2']) await admin.admin().createTable(table)
  await admin.table('carts').put('bob/secret', 'x')
})

afterAll(() => broker.close())

async function mint(grants: readonly (string | Grant)[], by: Client = admin): Promise<string> {
  const scope = grants.map(each => (typeof each === 'string' ? grant(each) : each))
  return (await by.admin().mintToken({ grants: scope })).token
}

/** Returns a function that gives `ok` or the error code of a request. */
async function callerWith(token: string): Promise<(op: string, fields: Frame) => Promise<string>> {
  const raw = await RawClient.dial(broker.url)
  onTestFinished(() => raw.ws.terminate())
  await raw.call('hello', { protocol: 1, client: 'page', auth: { token } })
  return async (op, fields) => {
    const { error } = await raw.request(op, { table: 'carts', ...fields })
    return (error as { code: string } | undefined)?.code ?? 'ok'
  }
}

const commitOf = (element: Frame): Frame => ({ tables: [{ table: 'carts', ...element }] })

it('the SDK can do all table calls within the prefix', async () => {
  const page = await broker.connect(await mint(['row:carts/ann/*:read,write']))
  const carts = page.table<number>('carts', { as: 'json' })
  const { revision } = await carts.put('ann/apples', 1)
  await carts.put('ann/apples', 2, { ifRevision: revision })
  await carts.update('ann/pears', (n = 0) => n + 5)
  await page.transaction(async tx => {
    let sum = 0
    for await (const { value } of tx.list(carts, { prefix: 'ann/' })) sum += value
    tx.put(carts, 'ann/total', sum)
  })
  await carts.delete('ann/apples')
  expect(await carts.get('ann/total')).toMatchObject({ value: 7 })
})

it('ranges, checks and writes must lie within one grant', async () => {
  const call = await callerWith(
    await mint(['row:carts/ann/*:read', 'row:carts/cy:read,write', 'row:carts/in/*:write']),
  )
  const range = { count: 0, newest: null }
  const cases: readonly (readonly [string, Frame, string])[] = [
    ['lookup', { prefix: 'ann/' }, 'ok'],
    ['lookup', { from: 'ann/a', to: 'ann0', reverse: true }, 'ok'],
    ['lookup', { key: 'cy' }, 'ok'],
    ['lookup', { from: 'cy', to: 'cy\0' }, 'ok'],
    ['watch', { prefix: 'ann/', credit: 0 }, 'ok'],
    ['watch', { prefix: 'ann', credit: 0 }, denied],
    ['lookup', {}, denied],
    ['lookup', { prefix: 'ann' }, denied],
    ['lookup', { prefix: 'cy' }, denied],
    ['lookup', { from: 'ann/' }, denied],
    ['lookup', { from: 'ann/', to: 'ann0\0' }, denied],
    ['lookup', { key: 'ann0' }, denied],
    ['lookup', { key: 'in/1' }, denied],
    ['lookup', { key: 'bob/secret' }, denied],
    ['lookup', { key: 'bob/absent' }, denied],
    ['lookup', { table: 'carts2', key: 'cy' }, denied],
    ['lookup', { table: 'missing', key: 'cy' }, denied],
    ['commit', commitOf({ writes: [{ key: 'in/1', value: 'v' }, { key: 'cy' }] }), 'ok'],
    ['commit', commitOf({ checks: [{ from: 'ann/z', to: 'ann0', ...range }] }), 'ok'],
    ['commit', commitOf({ writes: [{ key: 'cy' }, { key: 'ann/1' }] }), denied],
    ['commit', commitOf({ checks: [{ key: 'in/1' }], writes: [{ key: 'in/1' }] }), denied],
    ['commit', commitOf({ checks: [{ from: 'ann/', ...range }] }), denied],
    // The id of another table does not redirect a check, and an empty element does not probe for tables.
    ['commit', commitOf({ topicId: 2, checks: [{ key: 'cy' }] }), 'CONFLICT'],
    ['commit', commitOf({ table: 'missing' }), 'INVALID_REQUEST'],
    ['commit', commitOf({ table: 'carts2' }), 'INVALID_REQUEST'],
  ]
  for (const [op, fields, outcome] of cases)
    expect(await call(op, fields), JSON.stringify(fields)).toBe(outcome)
})

it('keys may contain colons, asterisks and other scripts', async () => {
  const star: Grant = { resource: 'row', pattern: 'literal', name: 'carts/*', operations: ['read'] }
  const call = await callerWith(
    await mint(['row:carts/user:7:*:read', 'row:carts/a*b:read', 'row:carts/é/😀*:read', star]),
  )
  for (const key of ['user:7:cart', 'a*b', 'é/😀!', '*'])
    expect(await call('lookup', { key }), key).toBe('ok')
  for (const key of ['user:70', 'axb', 'é/😁', '*x', 'bob/secret'])
    expect(await call('lookup', { key }), key).toBe(denied)
})

it('a grant needs the permission of its principal, and ends with it', async () => {
  const principal = 'User:alice'
  const alice = await broker.connect((await admin.admin().createToken({ principal })).token)
  const call = await callerWith(await mint(['row:carts/*:read,write'], alice))
  const outcomes = async (): Promise<string[]> => [
    await call('lookup', {}),
    await call('commit', commitOf({ writes: [{ key: 'k' }] })),
  ]
  expect(await outcomes()).toEqual([denied, denied])
  await admin
    .admin()
    .createAcls([{ principal, resource: 'topic', name: 'carts', operation: 'read' }])
  expect(await outcomes()).toEqual(['ok', denied])
  await admin.admin().deleteAcls({ principal })
  expect(await outcomes()).toEqual([denied, denied])
})

it('the creation of a table is audited', () => {
  const lines = broker.logged.filter(line => line.includes('"op":"createTable"'))
  expect(lines).toEqual([
    expect.stringMatching(/carts\\".*"outcome":"ok"/),
    expect.stringContaining('carts2'),
  ])
})

describe('a token for all rows cannot use the topic', () => {
  const all = ['row:carts/*:read,write', 'group:g:read']

  it('over WebSocket', async () => {
    const token = await mint(all)
    const call = await callerWith(token)
    const batch = { topic: 'carts', partition: 0, batch: rawBatch([{ key: 'k', value: 'v' }]) }
    const fields = {
      ...batch,
      from: 0,
      at: 'end',
      credit: 1,
      group: 'g',
      memberId: 'm',
      topics: ['carts'],
      tables: [],
      batches: [batch],
    }
    for (const op of [
      'fetch',
      'subscribe',
      'describeTopic',
      'listOffsets',
      'produce',
      'publish',
      'commit',
      'joinGroup',
      'openShareGroup',
      'deleteTopic',
    ])
      expect(await call(op, fields), op).toBe(denied)
    expect(await call('mintToken', { grants: [grant('topic:carts:read')] })).toBe(denied)
    const page = (await broker.connect(token)).admin()
    expect([await page.listTables(), await page.listTopics()]).toEqual([[], []])
  })

  it('over HTTP, with the token or with its session cookie', async () => {
    const authorization = `Bearer ${await mint(all)}`
    const session = await fetch(`${broker.httpUrl}/session`, {
      method: 'POST',
      headers: { authorization },
    })
    const cookie = session.headers.get('set-cookie')?.split(';')[0] ?? ''
    const records = `${broker.httpUrl}/topics/carts/records`
    const responses = [
      await fetch(records, { headers: { authorization } }),
      await fetch(records, { headers: { cookie } }),
      await fetch(records, {
        method: 'POST',
        body: '{"key":"k","value":1}',
        headers: { authorization },
      }),
    ]
    expect(responses.map(({ status }) => status)).toEqual([403, 403, 403])
    const call = await callerWith(cookie.slice(cookie.indexOf('=') + 1))
    expect([
      await call('lookup', {}),
      await call('commit', commitOf({ writes: [{ key: 'k' }] })),
    ]).toEqual(['ok', denied])
  })

  it('over the Kafka protocol', async () => {
    const kafka = new Kafka({
      brokers: [new URL(broker.url).host],
      logLevel: logLevel.NOTHING,
      connectionTimeout: 30_000,
      sasl: { mechanism: 'plain', username: 'token', password: await mint(all) },
    })
    const producer = kafka.producer()
    await producer.connect()
    onTestFinished(() => producer.disconnect())
    await expect(
      producer.send({ topic: 'carts', messages: [{ key: 'k', value: 'v' }] }),
    ).rejects.toThrow(/authoriz/i)
  })
})

describe('a row grant', () => {
  it.each([
    ['row:t/a/b:read', 'row:t/a/*:read', true],
    ['row:t/a/b*:write', 'row:t/*:read,write', true],
    ['row:t/a*:read', 'topic:t:read', true],
    ['row:t/a*:read', 'topic:*:read', true],
    ['row:t/a*:read', 'row:t/a:read', false],
    ['row:t/a*:read', 'row:t/a/*:read', false],
    ['row:t/a:write', 'topic:t:read', false],
    ['row:t2/a:read', 'topic:t:read', false],
    ['topic:t:read', 'row:t/*:read', false],
    ['topic:t:describe', 'row:t/*:read', false],
  ])('%s within %s: %s', (inner, outer, expected) => {
    expect(isWithin([grant(inner)], [grant(outer)])).toBe(expected)
  })

  it.each([
    'row:*:read',
    'row:t*:read',
    'row:t:read',
    'row:t/:read',
    'row:*/k:read',
    'row:t/k:describe',
    'row:t/\ud83d*:read',
  ])('%j is ignored in a JWT', text => expect(parseGrant(text)).toBeUndefined())

  it('names a key of up to rowKeyBytesMax bytes', () => {
    const scopeOf = (key: string) => () =>
      readScope({ grants: [{ ...grant('row:t/k:read'), name: `t/${key}` }] })
    expect(scopeOf('é'.repeat(512))).not.toThrow()
    expect(scopeOf('é'.repeat(513))).toThrow(/rowKeyBytesMax/)
  })

  it('is not a resource of ACLs', async () => {
    const call = await callerWith(broker.adminToken)
    const bindings = [{ principal: 'User:a', resource: 'row', name: 'carts/k', operation: 'read' }]
    expect(await call('createAcls', { bindings })).toBe('INVALID_REQUEST')
  })
})
