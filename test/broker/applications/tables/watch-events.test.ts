// Watches as server-sent events.

import { expect, it, onTestFinished } from 'vitest'
import { cutPower, storedBroker } from '../../../support/broker/data-copies.ts'
import { until } from '../../../support/until.ts'
import {
  compactAll,
  eagerCleaner,
  openClient,
  startSecuredWorld,
  startWorld,
  type World,
} from './watch-helpers.ts'

interface Stream {
  readonly status: number
  readonly events: unknown[]
  /** The id of each event. */
  readonly ids: string[]
  isEnded: boolean
}

async function open(
  { broker }: Pick<World, 'broker'>,
  query: string,
  headers: Record<string, string> = {},
): Promise<Stream> {
  const abort = new AbortController()
  onTestFinished(() => abort.abort())
  const { body, status } = await fetch(`http://127.0.0.1:${broker.port}/tables/t/rows?${query}`, {
    headers: { accept: 'text/event-stream', ...headers },
    signal: abort.signal,
  })
  const stream: Stream = { status, events: [], ids: [], isEnded: false }
  const read = async (): Promise<void> => {
    let rest = ''
    let id = ''
    for await (const text of body?.pipeThrough(new TextDecoderStream()) ?? []) {
      const blocks = (rest + text).split('\n\n')
      rest = blocks.pop() ?? ''
      for (const block of blocks) {
        id = /^id: (.*)$/m.exec(block)?.[1] ?? id
        const data = /^data: (.*)$/m.exec(block)?.[1]
        if (data === undefined) continue
        stream.events.push(JSON.parse(data))
        stream.ids.push(id)
      }
    }
    stream.isEnded = true
  }
  // An aborted stream never counts as ended.
  read().catch(() => {})
  return stream
}

const eventAt = (stream: Stream, index: number): Promise<unknown> =>
  until(() => stream.events[index])
const after = (stream: Stream, index: number): Record<string, string> => ({
  'last-event-id': stream.ids[index] as string,
})

it('sends a snapshot, then one event for each transaction, and resumes at Last-Event-ID', async () => {
  const world = await startWorld()
  const { client, table } = world
  await table.put('a/1', '{"n":\n1}')
  const stream = await open(world, 'prefix=a/&as=json')
  expect(await eventAt(stream, 0)).toEqual({
    reset: true,
    changes: [{ key: 'a/1', value: { n: 1 }, revision: 0 }],
  })
  await table.put('b', '')
  await client.transaction(tx => {
    tx.delete(table, 'a/1')
    tx.put(table, 'a/2\n\ndata: 1', 'null')
  })
  const changes = [
    { key: 'a/1', revision: 2, deleted: true },
    { key: 'a/2\n\ndata: 1', value: null, revision: 3 },
  ]
  expect(await eventAt(stream, 1)).toEqual({ changes })
  expect(await eventAt(await open(world, 'prefix=a/&as=json', after(stream, 0)), 0)).toEqual({
    changes,
  })
})

it('starts over after an id that is incomplete, compacted, or from a deleted table', async () => {
  const world = await startWorld(eagerCleaner)
  const { client, table } = world
  await Promise.all(Array.from({ length: 1001 }, (_, i) => table.put(`${i}`, '')))
  const stream = await open(world, '')
  await eventAt(stream, 1)
  expect(stream.events.map(event => Object.keys(event as object))).toEqual([
    ['reset', 'changes', 'more'],
    ['changes'],
  ])
  const resumed = async (index: number): Promise<unknown> =>
    eventAt(await open(world, '', after(stream, index)), 0)
  expect(await resumed(0)).toHaveProperty('reset', true)
  await table.delete('0')
  await compactAll(world)
  expect(await resumed(1)).toHaveProperty('reset', true)
  await client.admin().deleteTopic('t')
  await until(() => stream.isEnded)
  expect(stream.events.at(-1)).toMatchObject({ error: { code: 'UNKNOWN_TOPIC' } })
  expect((await open(world, '')).status).toBe(404)
  await client.admin().createTable('t')
  expect(await resumed(1)).toEqual({ reset: true, changes: [] })
})

it('starts over after a power cut, which may have lost changes', async () => {
  const broker = await storedBroker()
  const client = await openClient(broker.url)
  await client.admin().createTable('t')
  await client.table('t').put('a', '1')
  const stream = await open({ broker }, '')
  await eventAt(stream, 0)
  const restarted = await storedBroker({ data: await cutPower(broker) })
  const resumed = await open({ broker: restarted }, '', after(stream, 0))
  expect(await eventAt(resumed, 0)).toEqual(stream.events[0])
})

it('rejects parameters that a watch does not have, and ends at shutdown', async () => {
  const world = await startWorld()
  for (const query of ['from=a', 'limit=1', 'key=a&prefix=a', 'key='])
    expect([query, (await open(world, query)).status]).toEqual([query, 400])
  const stream = await open(world, 'key=a')
  await eventAt(stream, 0)
  await world.broker.close()
  await until(() => stream.isEnded)
})

it('limits a row token to its prefix, and ends when the ACL is deleted or the key is revoked', async () => {
  const world = await startSecuredWorld()
  const admin = world.client.admin()
  const acl = { principal: 'User:shop', resource: 'topic', name: 't', operation: 'read' } as const
  const key = await admin.createToken({ principal: acl.principal })
  const shop = await openClient(world.broker.url, { token: key.token })
  const { token } = await shop.admin().mintToken({
    grants: [{ resource: 'row', pattern: 'prefixed', name: 't/ann/', operations: ['read'] }],
  })
  const headers = { authorization: `Bearer ${token}` }
  const endings = [
    ['AUTHORIZATION_FAILED', () => admin.deleteAcls({ principal: acl.principal })],
    ['AUTHENTICATION_FAILED', () => admin.revokeToken(key.tokenId)],
  ] as const
  for (const [code, withdraw] of endings) {
    await admin.createAcls([acl])
    expect((await open(world, 'prefix=an', headers)).status).toBe(403)
    const stream = await open(world, 'prefix=ann/', headers)
    await eventAt(stream, 0)
    await withdraw()
    await until(() => stream.isEnded)
    expect(stream.events).toMatchObject([{ reset: true }, { error: { code } }])
  }
})
