// A token function against a real broker: outages of its server, new grants, denials and banned users.

import { describe, expect, it, onTestFinished } from 'vitest'
import {
  type Client,
  type ClientOptions,
  type ClientStatus,
  connect,
  connectReader,
  connectWriter,
  type ScopeGrant,
} from '../../../client/index.ts'
import {
  type Application,
  application,
  chat,
  denied,
  rejected,
} from '../../support/broker/core/security/end-users.ts'
import { until } from '../../support/until.ts'
import { collectWarnings } from '../warnings.ts'

interface Page extends Application {
  readonly client: Client
  /** What the token server does. */
  readonly server: { calls: number; grants: ScopeGrant[]; respond?: (() => unknown) | undefined }
  readonly statuses: ClientStatus[]
}

/** A client of the user `ann`, who may use the topic `t`, but not yet `room` or the table `rows`. */
async function openPage(options: ClientOptions = {}): Promise<Page> {
  const app = await application()
  await app.admin.createTopic('room', { partitions: 3 })
  await app.admin.createTable('rows')
  const server: Page['server'] = { calls: 0, grants: [chat()] }
  const token = (): Promise<string> => {
    server.calls++
    return server.respond ? (server.respond() as never) : app.mint('ann', server.grants)
  }
  const client = await connect(app.broker.url, { token, retryBackoffMs: 1, ...options })
  onTestFinished(() => client.close({ timeoutMs: 0 }))
  const statuses: ClientStatus[] = []
  void (async () => {
    for await (const status of client.status()) statuses.push(status)
  })()
  return { ...app, client, server, statuses }
}

async function first<T>(items: AsyncIterable<T>): Promise<T | undefined> {
  for await (const item of items) return item
  return undefined
}

const readOne = (client: Pick<Client, 'read'>, topic: string): Promise<unknown> =>
  first(client.read(topic, { from: 'beginning' }))

describe('after a denial', () => {
  const group = { resource: 'group', pattern: 'literal', name: 'g', operations: ['read'] } as const
  const operations: Readonly<Record<string, (client: Client) => Promise<unknown>>> = {
    'a read': client => readOne(client, 'room'),
    'a send': client => client.producer().send('room', { value: 'v' }),
    'a transaction': client => client.transaction(tx => tx.send('room', { value: 'v' })),
    'a get': client => client.table('rows').get('k'),
    'a put': client => client.table('rows').put('k', 'v'),
    'a watch': client => first(client.table('rows').watch()),
    'a consumer': client =>
      first(client.consumer({ groupId: 'g', topics: 'room', autoOffsetReset: 'earliest' })),
    'a queue': client =>
      first(client.queue({ group: 'g', topics: 'room', autoOffsetReset: 'earliest' })),
  }

  // With `describe`, the client's first request succeeds, and a later one is denied.
  describe.each([
    ['no grant', []],
    ['describe', [{ ...chat('*'), operations: ['describe'] }]],
  ] as const)('with %s', (_, before) => {
    it.each(Object.entries(operations))('%s succeeds with a new token', async (__, operation) => {
      const { broker, client, server } = await openPage()
      await (await broker.connect()).producer().send('room', { value: 'v' })
      server.grants.push(...before)
      await client.refreshToken()
      server.grants.push(chat('room'), chat('rows'), group)
      await operation(client)
      expect(server.calls).toBe(3)
    })
  })

  it('pipelined batches are written once and in order', async () => {
    const { broker, client, server } = await openPage()
    server.grants = [{ ...chat(), operations: ['read'] }]
    await client.refreshToken()
    server.grants = [chat()]
    const producer = client.producer({ batchSize: 100 })
    const values = Array.from({ length: 50 }, (_, i) => `value ${i}`)
    await Promise.all(values.map(value => producer.send('t', { value })))
    const read: unknown[] = []
    const reader = (await broker.connect()).read('t', { from: 'beginning', until: 'end' })
    for await (const { value } of reader) read.push(value)
    expect([read, server.calls]).toEqual([values, 3])
  })

  it('concurrent operations share one refresh, and fail if they are still denied', async () => {
    const { client, server } = await openPage()
    const all = Array.from({ length: 10 }, () => [
      readOne(client, 'room'),
      client.producer().send('room', { value: 'v' }),
      client.table('rows').get('k'),
    ]).flat()
    await Promise.all(all.map(operation => expect(operation).rejects.toMatchObject(denied)))
    expect(server.calls).toBe(2)
  })

  it('the function is called at most once per second', async () => {
    const { client, server } = await openPage()
    const start = performance.now()
    for (let i = 0; i < 2; i++)
      await expect(client.table('rows').get('k')).rejects.toMatchObject(denied)
    expect(server.calls).toBe(3)
    expect(performance.now() - start).toBeGreaterThan(990)
  })

  it('the operation is not repeated with the same token', async () => {
    const { broker, client, mint, server } = await openPage()
    const token = await mint('ann')
    server.respond = () => token
    await client.refreshToken()
    await expect(client.admin().describeTopic('room')).rejects.toMatchObject(denied)
    await broker.running?.close()
    expect(broker.logged.filter(line => line.startsWith('denied'))).toHaveLength(1)
  })

  it('the denial is reported if the function fails, and the connection stays open', async () => {
    const { client, server } = await openPage()
    const warnings = collectWarnings()
    server.respond = () => Promise.reject(new Error('503'))
    await expect(readOne(client, 'room')).rejects.toMatchObject(denied)
    await client.producer().send('t', { value: 'v' })
    expect(warnings).toEqual([
      'cannot refresh the token after a denial: the token function failed: 503',
    ])
  })
})

describe('refreshToken', () => {
  it('ends the subscriptions that the new token does not allow', async () => {
    const { admin, client, server } = await openPage()
    const reading = expect(readOne(client, 't')).rejects.toMatchObject(denied)
    await until(async () =>
      (await admin.listConnections()).connections.some(each => each.subscriptions > 0),
    )
    server.grants = [chat('room')]
    await client.refreshToken()
    await reading
  })

  it('rejects a token of another user, and a client without a token function', async () => {
    const { broker, client, key, mint, server } = await openPage()
    server.respond = () => mint('bob')
    await expect(client.refreshToken()).rejects.toMatchObject(rejected)
    for (const open of [connect, connectReader, connectWriter]) {
      const other = await open(broker.url, { token: key })
      await expect(other.refreshToken()).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
      await other.close()
    }
  })
})

describe('an outage of the token server', () => {
  const outages: Readonly<Record<string, () => unknown>> = {
    JSON: () => '{"message":"Service Unavailable"}',
    text: () => 'Unavailable',
    'a missing field': () => undefined,
    'no response': () => new Promise(() => {}),
  }

  it.each(Object.entries(outages))('with %s delays a reconnect', async (_, respond) => {
    const { backend, client, server } = await openPage({ requestTimeoutMs: 1000 })
    server.respond = () => {
      if (server.calls === 3) server.respond = undefined
      return respond()
    }
    await backend.revokeSubject('ann')
    await until(() => server.calls === 4 && client.currentStatus.type === 'open')
  })

  it('delays the first connection', async () => {
    const { broker, key } = await application()
    let calls = 0
    const token = (): string => (++calls <= 3 ? '{"message":"Service Unavailable"}' : key)
    await (await connect(broker.url, { token, retryBackoffMs: 1 })).close()
  })
})

describe('the client of a banned user', () => {
  it('closes if the function returns null', async () => {
    const { backend, client, server, statuses } = await openPage()
    const error = { code: 'AUTHENTICATION_REQUIRED' }
    const reading = expect(readOne(client, 't')).rejects.toMatchObject(error)
    server.respond = () => null
    await backend.revokeSubject('ann')
    await reading
    await until(() => statuses.at(-1)?.type === 'closed')
    expect([statuses.at(-1), server.calls]).toMatchObject([{ error }, 2])
  })

  it('closes if the function returns null for a refresh', async () => {
    const { client, server } = await openPage()
    server.respond = () => null
    const error = { code: 'AUTHENTICATION_REQUIRED' }
    await expect(client.refreshToken()).rejects.toMatchObject(error)
    expect(client.currentStatus).toMatchObject({ type: 'closed', error })
  })

  it('closes if the function keeps returning a revoked token', async () => {
    const { backend, client, mint, server } = await openPage()
    const token = await mint('ann')
    server.respond = () => token
    await backend.revokeSubject('ann')
    await until(() => client.currentStatus.type === 'closed')
    expect(client.currentStatus).toMatchObject({ error: rejected })
  })

  it('reports what the function throws in its status', async () => {
    const { backend, server, statuses } = await openPage()
    collectWarnings()
    const banned = new Error('403')
    server.respond = () => Promise.reject(banned)
    await backend.revokeSubject('ann')
    await until(() =>
      statuses.some(each => each.type === 'recovering' && each.error.cause === banned),
    )
  })
})
