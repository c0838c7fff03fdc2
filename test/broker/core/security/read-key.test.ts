// A grant with a read key reveals no other key. The ACL matrix shows that each native operation which reads records
// denies such a token without a filter; this file covers filters and the other protocols.

import { expect, it } from 'vitest'
import { kafkaError } from '../../../../broker/kafka/errors.ts'
import type { Client, ReadFilter, ScopeGrant } from '../../../../client/index.ts'
import { application, chat, denied } from '../../../support/broker/core/security/end-users.ts'
import { eventsOf, openEventStream } from '../../../support/broker/gateway/event-stream.ts'
import type { Frame } from '../../../support/broker/gateway/raw-client.ts'
import { readBack } from '../../../support/kafka/steps.ts'
import { EventReader } from '../../gateway/event-reader.ts'

const reading: ScopeGrant = { ...chat(), operations: ['read'] }
const ownKey: ScopeGrant = { ...reading, readKey: 'ann' }
const ownPrefix: ScopeGrant = { ...reading, readKeyPrefix: 'ann/' }
const keys = ['bob', 'ann', 'anna', 'ann/1', 'ann/2', 'an']

/** The keys share one batch, and each has itself as its value. */
async function withRecords(): ReturnType<typeof application> {
  const app = await application({ sql: true })
  const records = keys.map(key => ({ topic: 't', key, value: key, headers: { h: 'x' } }))
  await (await app.broker.connect()).producer().sendBatch(records)
  return app
}

async function keysOf(client: Client, filter: ReadFilter): Promise<unknown[]> {
  const found: unknown[] = []
  for await (const { key } of client.read('t', { ...filter, from: 0, until: 'end' }))
    found.push(key)
  return found
}

it.each([
  [ownKey, { key: 'ann' }, ['ann']],
  [ownKey, { key: 'ann', headers: { h: 'x' } }, ['ann']],
  [ownPrefix, { keyPrefix: 'ann/' }, ['ann/1', 'ann/2']],
  [ownPrefix, { keyPrefix: 'ann/2' }, ['ann/2']],
  [ownPrefix, { key: 'ann/1' }, ['ann/1']],
])('%j allows the filter %j, and no wider one', async (grant, filter, expected) => {
  const { broker, mint } = await withRecords()
  const client = await broker.connect(await mint('ann', [grant]))
  expect(await keysOf(client, filter)).toEqual(expected)
  const wider = [{}, { key: 'bob' }, { key: 'anna' }, { keyPrefix: 'ann' }, { keyPrefix: '' }]
  for (const other of [...wider, { headers: { h: 'x' } }])
    await expect(keysOf(client, other), JSON.stringify(other)).rejects.toMatchObject({
      ...denied,
      message: expect.stringMatching(/, except with (key "ann"|keyPrefix "ann\/")/),
    })
})

it('no byte of another record is in a response or a push, in any format', async () => {
  const { dial, mint } = await withRecords()
  const ann = await dial(await mint('ann', [ownKey]))
  const received: Buffer[] = []
  ann.ws.on('message', data => received.push(data as Buffer))
  const { position } = await ann.call('snapshot')
  const options = [{}, { format: 'records' }, { stored: true }, { asOf: position }]
  for (const option of options) {
    const fields = { topic: 't', partition: 0, from: 0, filter: { key: 'ann' }, ...option }
    expect((await ann.call('fetch', fields))['items']).toHaveLength(1)
    await ann.call('subscribe', { ...fields, credit: 1 << 20 })
  }
  await ann.untilPushed(pushes => pushes.length === options.length)
  expect(Buffer.concat(received).toString('latin1')).not.toMatch(/bob|anna|ann\//)
})

it('operations that apply no filter are denied, even if the request has one', async () => {
  const { dial, mint } = await withRecords()
  const group: ScopeGrant = { ...reading, resource: 'group', name: 'g' }
  const ann = await dial(await mint('ann', [{ ...ownKey, name: '*' }, group]))
  const fields = { topic: 't', table: 't', topics: ['t'], group: 'g', filter: { key: 'ann' } }
  const sweep = { ...fields, asOf: 0, partitions: [] }
  expect(await ann.errorOf('fetchMany', sweep)).toMatchObject(denied)
  for (const op of ['searchRecords', 'openShareGroup', 'openSnapshot'])
    expect(await ann.errorOf(op, { ...fields, text: 'bob' }), op).toMatchObject(denied)
  expect(await ann.errorOf('sql', { text: 'FROM t' })).toMatchObject(denied)
  const { position } = await ann.call('snapshot')
  for (const topic of ['t/tree', '/t'])
    for (const op of ['fetch', 'subscribe'])
      expect(
        await ann.errorOf(op, {
          ...fields,
          topic,
          partition: 0,
          from: 0,
          credit: 1,
          asOf: position,
        }),
      ).toMatchObject({
        code: expect.stringMatching(/^INVALID_(TOPIC_NAME|REQUEST)$/),
      })
})

it('HTTP enforces it, also for a session cookie; Kafka, CloudEvents and SQL deny it', async () => {
  const { broker, login, mint } = await withRecords()
  const token = await mint('ann', [{ ...ownKey, operations: ['read', 'write'], key: 'ann' }])
  const bearer = { authorization: `Bearer ${token}` }
  const session = await fetch(`${broker.httpUrl}/session`, { method: 'POST', headers: bearer })
  const cookie = session.headers.get('set-cookie')?.split(';')[0] ?? ''
  const records = `${broker.httpUrl}/topics/t/records`
  for (const headers of [bearer, { cookie }]) {
    const page = await fetch(`${records}?key=ann&from=-9`, { headers })
    expect(await page.json()).toMatchObject({ records: [{ key: 'ann' }] })
    const stream = await openEventStream(`${records}?key=ann&from=-9`, headers)
    expect(await eventsOf(stream, 1)).toEqual(['ann'])
    for (const query of ['', 'key=bob', 'key=bob&from=-1', 'keyPrefix=ann', 'header.h=x'])
      for (const accept of ['application/json', 'text/event-stream']) {
        const { status } = await fetch(`${records}?${query}`, { headers: { ...headers, accept } })
        expect(status, query).toBe(403)
      }
    for (const path of ['tables/t/rows', 'tables/t/rows/bob'])
      expect((await fetch(`${broker.httpUrl}/${path}`, { headers })).status, path).toBe(403)
  }
  const sql = await fetch(`${broker.httpUrl}/sql`, {
    method: 'POST',
    headers: bearer,
    body: JSON.stringify({ sql: 'FROM t' }),
  })
  expect(sql.status).toBe(403)
  const { topics } = await readBack(await login(token), { name: 't', index: 0, topicId: '' })
  expect(topics[0]?.partitions[0]?.errorCode).toBe(kafkaError.topicAuthorizationFailed)
  const events = new EventReader(`${broker.url}/topics/t/events?from=beginning`, {
    headers: bearer,
  })
  await events.closed
  expect(events.events).toMatchObject([{ data: denied }])
})

it("ends a subscription when its token is replaced, or its principal's permission is removed", async () => {
  const { admin, dial, mint } = await withRecords()
  const [first, second] = [
    await dial(await mint('ann', [ownKey])),
    await dial(await mint('ann', [ownKey])),
  ]
  const fields = { topic: 't', partition: 0, from: 'end', credit: 1, filter: { key: 'ann' } }
  for (const ann of [first, second]) await ann.call('subscribe', fields)
  await first.call('authenticate', { auth: { token: await mint('ann', [ownPrefix]) } })
  const ended = [{ op: 'end', error: denied }]
  expect(await first.untilPushed(pushes => pushes.length > 0)).toMatchObject(ended)
  await admin.deleteAcls({ operation: 'read' })
  expect(await second.untilPushed(pushes => pushes.length > 0)).toMatchObject(ended)
})

it('a token that is minted from it cannot be wider', async () => {
  const { dial, mint } = await withRecords()
  const ann = await dial(await mint('ann', [ownPrefix]))
  const row = { resource: 'row', pattern: 'literal', name: 't/bob', operations: ['read'] }
  for (const grant of [reading, ownKey, { ...reading, readKeyPrefix: 'ann' }, row])
    expect(await ann.errorOf('mintToken', { grants: [grant] })).toMatchObject(denied)
  const narrower = { grants: [{ ...reading, readKey: 'ann/1' }] }
  expect(await ann.call('mintToken', narrower)).toMatchObject({ tokenVersion: 3 })
})

it('`key` still limits only writes', async () => {
  const { broker, mint } = await withRecords()
  const client = await broker.connect(await mint('ann', [{ ...chat(), key: 'ann' }]))
  expect(await keysOf(client, {})).toEqual(keys)
})

it('the SDK and the broker reject unknown fields, and read keys that would have no effect', async () => {
  const { backend, dial, key } = await application()
  const raw = await dial(key)
  const grants: readonly Frame[] = [
    ...['keys', 'Key', 'readkey', 'keyPrefix'].map(field => ({ ...chat(), [field]: 'ann' })),
    ...['', 'k'.repeat(1025), 7, null, undefined].map(readKey => ({ ...reading, readKey })),
    { ...ownKey, ...ownPrefix },
    { ...ownKey, operations: ['write'] },
    { ...ownKey, resource: 'group' },
  ]
  const invalid = { code: 'INVALID_REQUEST' }
  for (const grant of grants) {
    await expect(backend.mintToken({ grants: [grant as never] })).rejects.toMatchObject(invalid)
    if (!Object.values(grant).includes(undefined))
      expect(await raw.errorOf('mintToken', { grants: [grant] })).toMatchObject(invalid)
  }
})
