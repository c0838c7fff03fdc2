// Revoking a permission ends operations in progress. Also covers checks that go beyond a name (patterns, topic
// creation, transactional IDs) and the audit log.

import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import type { NewAclBinding } from '../../../../client/index.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { type Frame, RawClient, rawBatch } from '../../../support/broker/gateway/raw-client.ts'

let broker: SecureBroker
let admin: RawClient
let key = ''
let tokenId = ''
const opened: RawClient[] = []

beforeAll(async () => {
  broker = await SecureBroker.start({ drainMs: 100 })
  admin = await authenticate(broker.adminToken)
  const made = await (await broker.connect()).admin().createToken({ principal: 'User:alice' })
  key = made.token
  tokenId = made.tokenId
})

afterEach(async () => {
  for (const raw of opened.splice(1)) raw.ws.terminate()
  await admin.call('deleteAcls', { filter: {} })
})

afterAll(async () => {
  admin.ws.terminate()
  await broker.close()
})

async function authenticate(token = key): Promise<RawClient> {
  const raw = await RawClient.dial(broker.url)
  opened.push(raw)
  await raw.call('hello', { protocol: 1, client: 'rights', auth: { token } })
  return raw
}

const rule = (
  resource: 'topic' | 'group' | 'cluster',
  name: string,
  operation: string,
  more: Frame = {},
): NewAclBinding =>
  ({ principal: 'User:alice', resource, name, operation, ...more }) as NewAclBinding

async function allow(...bindings: readonly NewAclBinding[]): Promise<void> {
  await admin.call('createAcls', { bindings })
}

const denied = { code: 'AUTHORIZATION_FAILED', retriable: false, principal: 'User:alice' }
const of = (operation: string, resource: string, name: string): Frame => ({
  ...denied,
  operation,
  resource,
  name,
})

/** Ways to revoke a permission. */
const revocations = [
  ['the binding goes', () => admin.call('deleteAcls', { filter: { operation: 'read' } })],
  [
    'a deny comes',
    () =>
      allow(
        rule('topic', 'live', 'read', { permission: 'deny', principal: 'User:*' }),
        rule('group', 'live', 'read', { permission: 'deny' }),
      ),
  ],
] as const

describe.each(revocations)('revoking a permission: %s', (_, revoke) => {
  it('ends a subscription but not the connection', async () => {
    await admin.call('createTopic', { topic: 'live', ifNotExists: true })
    await allow(rule('topic', 'live', 'read'))
    const alice = await authenticate()
    const { sub } = await alice.call('subscribe', {
      topic: 'live',
      partition: 0,
      from: 'end',
      credit: 1e6,
    })
    await revoke()
    const pushes = await alice.untilPushed(all => all.some(({ op }) => op === 'end'))
    expect(pushes.at(-1)).toMatchObject({ op: 'end', sub, error: of('read', 'topic', 'live') })
    await alice.call('ping')
  })

  it('ends a long-polling fetch', async () => {
    await admin.call('createTopic', { topic: 'live', ifNotExists: true })
    await allow(rule('topic', 'live', 'read'))
    const alice = await authenticate()
    const fields = { topic: 'live', partition: 0, from: 'end', maxWaitMs: 30_000 }
    const waiting = alice.errorOf('fetch', fields)
    await alice.call('ping')
    await revoke()
    expect(await waiting).toMatchObject(of('read', 'topic', 'live'))
  })

  it('ends a long-polling share fetch', async () => {
    await admin.call('createTopic', { topic: 'live', ifNotExists: true })
    await admin.call('openShareGroup', { group: 'work', topics: ['live'] })
    await allow(rule('topic', 'live', 'read'), rule('group', 'work', 'read'))
    const alice = await authenticate()
    const waiting = alice.errorOf('shareFetch', { group: 'work', memberId: 'm', maxWaitMs: 30_000 })
    await alice.call('ping')
    await revoke()
    expect(await waiting).toMatchObject({ ...denied, operation: 'read' })
  })

  it('removes a member from its group and reassigns its partitions', async () => {
    await admin.call('createTopic', { topic: 'live', ifNotExists: true })
    await allow(rule('topic', 'live', 'read'), rule('group', 'live', 'read'))
    const alice = await authenticate()
    await alice.call('joinGroup', { group: 'live', memberId: 'a', topics: ['live'] })
    await admin.call('joinGroup', { group: 'live', memberId: 'b', topics: ['live'] })
    const seen = admin.pushes.length
    await revoke()
    const isOut = ({ op, error }: Frame): boolean => op === 'assignment' && error !== undefined
    const pushes = await alice.untilPushed(all => all.some(isOut))
    expect(pushes.find(isOut)).toMatchObject({ group: 'live', memberId: 'a', error: denied })
    const isHeir = ({ assigned }: Frame): boolean => (assigned as Frame[] | undefined)?.length === 1
    await admin.untilPushed(all => all.slice(seen).some(isHeir))
    const again = { group: 'live', memberId: 'a', topics: ['live'] }
    expect(await alice.errorOf('joinGroup', again)).toMatchObject(denied)
    await admin.call('leaveGroup', { group: 'live', memberId: 'b' })
  })
})

it('a narrower token ends the operations that it does not allow', async () => {
  await admin.call('createTopic', { topic: 'live', ifNotExists: true })
  await allow(rule('topic', '*', 'read'))
  const alice = await authenticate()
  await alice.call('subscribe', { topic: 'live', partition: 0, from: 'end', credit: 1e6 })
  const { token } = await alice.call('mintToken', {
    grants: [{ resource: 'topic', pattern: 'literal', name: 'other', operations: ['read'] }],
  })
  await alice.call('authenticate', { auth: { token } })
  const pushes = await alice.untilPushed(all => all.some(({ op }) => op === 'end'))
  expect(pushes.find(({ op }) => op === 'end')).toMatchObject({
    error: {
      ...of('read', 'topic', 'live'),
      message: expect.stringContaining('with this token'),
    },
  })
})

describe('a subscription by pattern', () => {
  const join = { group: 'p', memberId: 'm', topics: [], pattern: 'orders-.*' }

  it.each([
    ['all of the beginning', [rule('topic', 'orders-', 'read', { pattern: 'prefixed' })], true],
    ['a wider beginning', [rule('topic', 'ord', 'read', { pattern: 'prefixed' })], true],
    ['everything', [rule('topic', '*', 'read')], true],
    ['one topic that matches', [rule('topic', 'orders-eu', 'read')], false],
    ['a narrower beginning', [rule('topic', 'orders-e', 'read', { pattern: 'prefixed' })], false],
    ['another right', [rule('topic', 'orders-', 'write', { pattern: 'prefixed' })], false],
    [
      'all but one',
      [
        rule('topic', 'orders-', 'read', { pattern: 'prefixed' }),
        rule('topic', 'orders-secret', 'read', { permission: 'deny' }),
      ],
      false,
    ],
  ])('with permission to read %s', async (_, bindings, isAllowed) => {
    await allow(rule('group', 'p', 'read'), ...bindings)
    const alice = await authenticate()
    if (isAllowed) expect(await alice.call('joinGroup', join)).toMatchObject({ group: 'p' })
    else
      expect(await alice.errorOf('joinGroup', join)).toMatchObject(of('read', 'topic', 'orders-*'))
    await alice.request('leaveGroup', { group: 'p', memberId: 'm' })
  })
})

describe('a resource that the principal may not describe', () => {
  it('is indistinguishable from a missing one in every operation', async () => {
    await admin.call('createTopic', { topic: 'there', ifNotExists: true })
    const alice = await authenticate()
    const batch = rawBatch([{ value: 'v' }])
    const requests: readonly (readonly [string, (topic: string) => Frame])[] = [
      ['describeTopic', topic => ({ topic })],
      ['listOffsets', topic => ({ topic, at: 'end' })],
      ['fetch', topic => ({ topic, partition: 7, from: 'end' })],
      ['subscribe', topic => ({ topic, partition: 7, from: 'end', credit: 1 })],
      ['produce', topic => ({ topic, partition: 7, batch })],
      ['publish', topic => ({ records: [{ topic, partition: 7, value: 'v' }] })],
      ['deleteTopic', topic => ({ topic })],
      ['alterTopic', topic => ({ topic, partitions: 1 })],
      ['joinGroup', topic => ({ group: 'g', memberId: 'm', topics: [topic] })],
      ['createTopic', topic => ({ topic })],
    ]
    for (const [op, fields] of requests) {
      const [there, missing] = [
        await alice.errorOf(op, fields('there')),
        await alice.errorOf(op, fields('ereht')),
      ]
      expect(JSON.stringify(missing).replaceAll('ereht', 'there'), op).toBe(JSON.stringify(there))
    }
  })

  it('is not named in group responses', async () => {
    for (const topic of ['open', 'hidden'])
      await admin.call('createTopic', { topic, ifNotExists: true })
    const offsets = ['open', 'hidden'].map(topic => ({ topic, partition: 0, offset: 0 }))
    await admin.call('commitOffsets', { group: 'mixed', offsets })
    await admin.call('openShareGroup', { group: 'both', topics: ['open', 'hidden'] })
    await allow(
      rule('topic', 'open', 'read'),
      rule('group', '*', 'read'),
      rule('group', '*', 'alter'),
    )
    const alice = await authenticate()
    const responses = [
      await alice.call('describeGroup', { group: 'mixed' }),
      await alice.call('describeGroup', { group: 'both' }),
      await alice.call('fetchOffsets', { group: 'mixed' }),
      await alice.request('resetOffsets', { group: 'mixed', to: 'end' }),
      await alice.request('resetOffsets', { group: 'both', to: 'end' }),
    ]
    for (const response of responses) expect(JSON.stringify(response)).not.toContain('hidden')
    expect(JSON.stringify(responses[2])).toContain('open')
    expect(responses[3]).toMatchObject({ error: denied })
    const someOf = (topic: string): Promise<Frame> =>
      alice.request('resetOffsets', {
        group: 'mixed',
        to: 'end',
        topics: [{ topic, partitions: [0] }],
      })
    expect(await someOf('open')).toMatchObject({ offsets: [{ topic: 'open', partition: 0 }] })
    expect(await someOf('hidden')).toMatchObject({ error: denied })
    await admin.call('publish', {
      records: ['open', 'hidden'].map(topic => ({ topic, value: 'v' })),
    })
    const taken = await alice.call('shareFetch', { group: 'both', memberId: 'm', maxWaitMs: 1000 })
    expect((taken['records'] as Frame[]).map(({ topic }) => topic)).toEqual(['open'])
  })
})

describe('a missing topic', () => {
  it('is not auto-created with only write permission, and the error names the missing permission', async () => {
    await allow(rule('topic', 'new-', 'write', { pattern: 'prefixed' }))
    const alice = await authenticate()
    const records = [{ topic: 'new-a', value: 'v' }]
    expect(await alice.errorOf('publish', { records })).toMatchObject(
      of('create', 'topic', 'new-a'),
    )
    await allow(rule('cluster', 'logloom', 'create'))
    await alice.call('publish', { records })
    await allow(rule('topic', 'new-b', 'create', { permission: 'deny' }))
    expect(await alice.errorOf('createTopic', { topic: 'new-b' })).toMatchObject(denied)
  })
})

it('transactional IDs are scoped to their principal', async () => {
  const bob = await (await broker.connect()).admin().createToken({ principal: 'User:bob' })
  const [alice, other] = [await authenticate(), await authenticate(bob.token)]
  const first = await alice.call('initProducer', { transactionalId: 'tx' })
  const foreign = await other.call('initProducer', { transactionalId: 'tx' })
  const again = await (await authenticate()).call('initProducer', { transactionalId: 'tx' })
  expect(foreign['producerId']).not.toBe(first['producerId'])
  expect(again).toMatchObject({ producerId: first['producerId'], producerEpoch: 1 })
})

describe('the audit log', () => {
  const lines = (text: string): readonly Frame[] =>
    broker.logged
      .filter(line => line.includes(text))
      .map(line => JSON.parse(line.slice(line.indexOf('{'))) as Frame)

  it('has one line per change with principal, address, operation and outcome, and no secrets', async () => {
    await allow(rule('topic', 'audited', 'create'), rule('topic', 'audited', 'delete'))
    const alice = await authenticate()
    await alice.call('createTopic', { topic: 'audited' })
    await alice.errorOf('createTopic', { topic: 'audited' })
    await alice.call('deleteTopic', { topic: 'audited' })
    const who = {
      audit: true,
      principal: 'User:alice',
      mechanism: 'api-key',
      tokenId,
      address: expect.any(String),
      client: 'rights',
    }
    const subject = '{"topic":"audited"}'
    expect(lines('"audited\\"').filter(({ principal }) => principal === 'User:alice')).toEqual([
      { ...who, op: 'createTopic', subject, outcome: 'ok' },
      { ...who, op: 'createTopic', subject, outcome: 'TOPIC_EXISTS' },
      { ...who, op: 'deleteTopic', subject, outcome: 'ok' },
    ])
    const secret = key.slice(-43)
    expect(broker.logged.join('\n')).not.toContain(secret)
    expect(lines('createToken').length).toBeGreaterThan(0)
    for (const line of lines('createToken')) expect(line['subject']).not.toContain('hash')
  })

  it('has the selection of a restore, and the id of a cancelled one', async () => {
    const selection = { asOf: { event: 2 ** 40 }, topics: ['a'], rename: { a: 'b' }, dryRun: true }
    await admin.errorOf('startRestore', selection)
    await admin.errorOf('cancelRestore', { restoreId: 7 })
    await admin.call('listRestores', {})
    expect(
      lines('Restore').map(({ op, subject, outcome }) => [
        op,
        JSON.parse(subject as string),
        outcome,
      ]),
    ).toEqual([
      ['startRestore', selection, 'HISTORY_UNAVAILABLE'],
      ['cancelRestore', { restoreId: 7 }, 'INVALID_REQUEST'],
    ])
  })

  it.each(['retryJobs', 'discardJobs'])('has the selection of %s', async op => {
    await admin.call('openJobs', { topic: 'mails', worker: true })
    const selections = [{ jobId: 'a' }, { from: 1, to: 3 }, { all: true }]
    for (const selection of selections) await admin.call(op, { topic: 'mails', ...selection })
    expect(
      lines(op).map(({ subject, outcome }) => [JSON.parse(subject as string), outcome]),
    ).toEqual([
      [{ topic: 'mails', jobId: 'a' }, 'ok'],
      [{ topic: 'mails', from: 1, to: 3 }, 'ok'],
      [{ topic: 'mails' }, 'ok'],
    ])
  })

  it.each(['clearJobs', 'removeFinishedJobs'])('has the queue of %s', async op => {
    await admin.call('openJobs', { topic: 'mails' })
    await admin.call(op, { topic: 'mails', all: true })
    expect(lines(op)).toMatchObject([{ subject: expect.stringContaining('mails'), outcome: 'ok' }])
  })

  it('does not report closing a connection that does not exist', async () => {
    const close = (connection: unknown): Promise<Frame> =>
      admin.call('closeConnection', { connection })
    expect(await close(99_999)).toMatchObject({ closed: false })
    const victim = await authenticate()
    const { connections } = await admin.call('listConnections')
    const { id } =
      (connections as Frame[]).filter(each => each['principal'] === 'User:alice').pop() ?? {}
    expect(await close(id)).toMatchObject({ closed: true })
    await victim.closed
    expect(lines('closeConnection').map(({ subject, outcome }) => [subject, outcome])).toEqual([
      ['{"connection":99999}', 'not-found'],
      [`{"connection":${String(id)}}`, 'ok'],
    ])
  })

  it('does not name an API key whose creation was rejected', async () => {
    const hash = new Uint8Array(32)
    const named = { tokenId: 'never0never0neve', principal: 'alice', hash }
    await admin.errorOf('createToken', named)
    const good = { tokenId: 'twice0twice0twic', principal: 'User:alice', hash }
    await admin.errorOf('createToken', { ...good, expiresAt: 1 })
    await admin.call('createToken', good)
    await admin.errorOf('createToken', good)
    const reported = lines('createToken').slice(-4)
    expect(reported.map(({ subject, outcome }) => [JSON.parse(String(subject)), outcome])).toEqual([
      [{ principal: 'alice' }, 'INVALID_REQUEST'],
      [{ principal: 'User:alice', expiresAt: 1 }, 'INVALID_REQUEST'],
      [{ tokenId: good.tokenId, principal: 'User:alice' }, 'ok'],
      [{ tokenId: good.tokenId, principal: 'User:alice' }, 'TOKEN_EXISTS'],
    ])
  })

  it('identifies the credential of a denied client', async () => {
    const alice = await authenticate()
    const { token } = await alice.call('mintToken', {
      grants: [{ resource: 'topic', pattern: 'literal', name: 'x', operations: ['read'] }],
    })
    const page = await authenticate(String(token))
    await page.errorOf('deleteTopic', { topic: 'kept' })
    expect(lines('"kept"')).toEqual([
      expect.objectContaining({
        audit: true,
        principal: 'User:alice',
        mechanism: 'scoped-token',
        tokenId,
      }),
    ])
    expect(broker.logged.join('\n')).not.toContain(token)
  })

  it('identifies the credential of an administrator', async () => {
    await admin.call('createTopic', { topic: 'by-admin' })
    expect(lines('by-admin')).toEqual([
      expect.objectContaining({
        audit: true,
        principal: 'User:admin',
        mechanism: 'admin-token',
        tokenId: expect.stringMatching(/^admin-[0-9a-f]{16}$/),
      }),
    ])
    expect(broker.logged.join('\n')).not.toContain(broker.adminToken)
  })

  it('logs a repeated denial once, and counts every occurrence', async () => {
    const count = async (): Promise<number> => {
      const page = await fetch(`${broker.httpUrl}/metrics`, {
        headers: { authorization: `Bearer ${broker.adminToken}` },
      })
      const found =
        /logloom_authorization_denied_total\{operation="alter",resource="cluster"\} (\d+)/
      return Number(found.exec(await page.text())?.[1])
    }
    const before = await count()
    const alice = await authenticate()
    for (let i = 0; i < 50; i++) await alice.errorOf('sealLog')
    expect(await count()).toBe(before + 50)
    const reported = lines('sealLog')
    expect(reported).toHaveLength(1)
    expect(reported[0]).toMatchObject({
      audit: true,
      outcome: 'AUTHORIZATION_FAILED',
      principal: 'User:alice',
      op: 'sealLog',
    })
  })

  it('metrics require permission on the cluster', async () => {
    const get = (): Promise<Response> =>
      fetch(`${broker.httpUrl}/metrics`, { headers: { authorization: `Bearer ${key}` } })
    expect((await get()).status).toBe(403)
    await allow(rule('cluster', 'logloom', 'describe'))
    expect((await get()).status).toBe(200)
  })
})
