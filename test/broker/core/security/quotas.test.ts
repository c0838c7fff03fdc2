// Quotas set while a principal is connected apply to all its connections and to no other principal.

import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { type Client, connect } from '../../../../client/index.ts'
import { run } from '../../../support/broker/cli/cli-process.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { type Frame, RawClient } from '../../../support/broker/gateway/raw-client.ts'

let broker: SecureBroker
let admin: Client
const keys = new Map<string, string>()
const opened: RawClient[] = []

beforeAll(async () => {
  broker = await SecureBroker.start({ drainMs: 100 })
  admin = await broker.connect()
  for (const name of ['alice', 'bob']) {
    const { token } = await admin.admin().createToken({ principal: `User:${name}` })
    keys.set(name, token)
    for (const operation of ['write', 'read', 'create', 'describe'] as const)
      await admin.admin().createAcls([
        {
          principal: `User:${name}`,
          resource: 'topic',
          name: `${name}.`,
          pattern: 'prefixed',
          operation,
        },
      ])
  }
})

afterEach(async () => {
  for (const raw of opened.splice(0)) raw.ws.terminate()
  await admin.admin().setQuota('User:alice', null)
})

afterAll(() => broker.close())

async function authenticate(name: string, control?: true): Promise<RawClient> {
  const raw = await RawClient.dial(broker.url)
  opened.push(raw)
  const auth = { token: keys.get(name) }
  await raw.call('hello', { protocol: 1, client: 'quotas', auth, ...(control && { control }) })
  return raw
}

const publish = (by: RawClient, topic: string, value = 'v'): Promise<Frame> =>
  by.call('publish', { records: [{ topic, value }] })

describe("a principal's quota", () => {
  it('applies immediately across all its connections, and to no other principal', async () => {
    const [one, other, bob] = [
      await authenticate('alice'),
      await authenticate('alice'),
      await authenticate('bob'),
    ]
    expect(await publish(one, 'alice.t', 'x'.repeat(20_000))).not.toHaveProperty('throttleMs')
    await admin.admin().setQuota('User:alice', { producerByteRate: 20_000 })
    expect((await publish(one, 'alice.t', 'x'.repeat(30_000)))['throttleMs']).toBeGreaterThan(0)
    // One connection's usage throttles the other.
    expect((await publish(other, 'alice.t'))['throttleMs']).toBeGreaterThan(0)
    expect(await publish(bob, 'bob.t', 'x'.repeat(30_000))).not.toHaveProperty('throttleMs')
    // Removing the quota ends the throttling long before the debt is repaid.
    await admin.admin().setQuota('User:alice', null)
    await Promise.all([one.call('ping'), other.call('ping')])
  })

  it.each([
    ['writes', { writes: [{ key: 'k', value: 'x'.repeat(200_000) }] }],
    ['logged checks', { checks: Array.from({ length: 200 }, () => ({ key: 'x'.repeat(1000) })) }],
  ])('on bytes counts the %s of a commit', async (_, fields) => {
    await admin.admin().createTable('alice.table', { ifNotExists: true })
    const alice = await authenticate('alice')
    const { producerId: id } = await alice.call('initProducer')
    await admin.admin().setQuota('User:alice', { producerByteRate: 1000 })
    const tables = [{ table: 'alice.table', ...fields }]
    const response = await alice.call('commit', { tables, producer: { id, epoch: 0, sequence: 0 } })
    expect(response['throttleMs']).toBeGreaterThan(0)
  })

  it('on connections is reported by the CLI with a hint, not as an outage', async () => {
    await admin.admin().setQuota('User:alice', { connections: 1 })
    await authenticate('alice')
    const env = { LOGLOOM_TOKEN: keys.get('alice') ?? '' }
    const { stderr } = await run(['topic', 'list', '--url', broker.url], { env })
    expect(stderr).toMatch(/^logloom: QUOTA_EXCEEDED: User:alice is limited to 1 connection /)
    expect(stderr).toMatch(/hint: close a connection, or raise the quota/)
  })

  it('on connections rejects the excess hello with a retriable error', async () => {
    await admin.admin().setQuota('User:alice', { connections: 1 })
    const first = await authenticate('alice')
    const second = await RawClient.dial(broker.url)
    const hello = { protocol: 1, client: 'quotas', auth: { token: keys.get('alice') } }
    expect(await second.errorOf('hello', hello)).toMatchObject({
      code: 'QUOTA_EXCEEDED',
      retriable: true,
      quota: 'connections',
      principal: 'User:alice',
      limit: 1,
      actual: 2,
    })
    expect(await second.closed).toMatchObject({
      code: 1013,
      reason: expect.stringMatching(/^QUOTA_EXCEEDED/),
    })
    await authenticate('bob')
    await first.close()
    await expect
      .poll(() =>
        authenticate('alice').then(
          () => 'in',
          () => 'out',
        ),
      )
      .toBe('in')
  })

  it('on topics counts the topics that the principal created, and reports their owner', async () => {
    const [alice, bob] = [await authenticate('alice'), await authenticate('bob')]
    await publish(alice, 'alice.t')
    await admin.admin().setQuota('User:alice', { topics: 1 })
    const error = { code: 'QUOTA_EXCEEDED', quota: 'topics', limit: 1, actual: 2 }
    expect(
      await alice.errorOf('publish', { records: [{ topic: 'alice.u', value: 'v' }] }),
    ).toMatchObject(error)
    expect(await alice.errorOf('createTopic', { topic: 'alice.u' })).toMatchObject(error)
    await publish(bob, 'bob.u')
  })

  it('on topics shows operators the owner in a separate field', async () => {
    const alice = await authenticate('alice')
    await admin.admin().createTopic({ topic: 'alice.own', config: { 'retention.ms': '60000' } })
    await publish(alice, 'alice.made')
    const made = await admin.admin().describeTopic('alice.made')
    expect(made).toMatchObject({ owner: 'User:alice', config: {} })
    // The described config can be passed to createTopic.
    const { config } = await admin.admin().describeTopic('alice.own')
    expect(config).toEqual({ 'retention.ms': '60000' })
    await admin.admin().createTopic({ topic: 'alice.copy', config })
    expect(await admin.admin().alterTopic('alice.made', config)).toEqual({
      topic: 'alice.made',
      config,
    })
    expect(await alice.call('describeTopic', { topic: 'alice.made' })).not.toHaveProperty('owner')
  })
})

describe('a control connection', () => {
  it.each([
    ['publish', { records: [{ topic: 'alice.t', value: 'v' }] }],
    ['fetch', { topic: 'alice.t', partition: 0, offset: 0 }],
    ['initProducer', { transactionalId: 'id' }],
    ['commitJobs', { jobs: [{ type: 'add', topic: 'alice.t', value: new Uint8Array(1) }] }],
    ['commitJobs', { jobs: [], tables: [{ table: 'alice.table', writes: [] }] }],
    ['commitJobs', { jobs: [null] }],
  ])('rejects %s with %j', async (op, fields) => {
    expect(await (await authenticate('alice', true)).errorOf(op, fields)).toMatchObject({
      code: 'INVALID_REQUEST',
      message: expect.stringContaining('only renewals and acks'),
    })
  })

  it('has its own count toward the connection quota', async () => {
    await admin.admin().setQuota('User:alice', { connections: 1 })
    await authenticate('alice', true)
    await authenticate('alice')
    await expect(authenticate('alice', true)).rejects.toThrow(/limited to 1 connection/)
  })

  it('keeps the lock of a throttled client whose token is refreshed', async () => {
    await admin.admin().createTable('alice.locks', { ifNotExists: true })
    const minter = await broker.connect(keys.get('alice'))
    const operations = ['read', 'write', 'create'] as const
    const grants = [{ resource: 'topic', pattern: 'prefixed', name: 'alice.', operations }] as const
    const token = async (): Promise<string> => (await minter.admin().mintToken({ grants })).token
    await using client = await connect(broker.url, { token })
    await client.producer().send('alice.t', { value: '' })
    await client.table('alice.locks').lock(
      'export',
      async ({ signal }) => {
        await client.refreshToken()
        await admin.admin().setQuota('User:alice', { producerByteRate: 100_000 })
        const producer = client.producer({ compressionType: 'none' })
        // The second send waits for the throttle of the first, which outlasts the lease.
        for (const bytes of [800_000, 1])
          await producer.send('alice.t', { value: new Uint8Array(bytes) })
        expect(signal.aborted).toBe(false)
      },
      { ttlMs: 5000 },
    )
  })
})
