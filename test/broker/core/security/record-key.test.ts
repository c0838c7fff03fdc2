// A write grant with a key allows only records with that key, on each write path.

import { describe, expect, it } from 'vitest'
import { kafkaError } from '../../../../broker/kafka/errors.ts'
import { type Client, ce, type ScopeGrant } from '../../../../client/index.ts'
import { compressBatch } from '../../../../wire/batches/batch.ts'
import { encodeBatch } from '../../../../wire/index.ts'
import { wireLimits } from '../../../../wire/limits.ts'
import { application, chat, denied } from '../../../support/broker/core/security/end-users.ts'
import { type Frame, rawBatch, withCrc } from '../../../support/broker/gateway/raw-client.ts'
import { codecs } from '../../../support/kafka/codecs.ts'
import { begin, end, transactional, write } from '../../../support/kafka/steps.ts'

const keyed = (name = 't', key = 'ann'): ScopeGrant => ({ ...chat(name), key })
const own = { key: 'ann', value: 'v' }
const forged = { key: 'bob', value: 'v' }

async function keysOf(client: Client, topic = 't'): Promise<unknown[]> {
  const keys: unknown[] = []
  for await (const { key } of client.read(topic, { from: 'beginning', until: 'end' }))
    keys.push(key)
  return keys
}

describe('the native protocol', () => {
  const requests: Readonly<Record<string, (records: (typeof own)[]) => [string, Frame]>> = {
    produce: records => ['produce', { topic: 't', partition: 0, batch: rawBatch(records) }],
    produceMany: records => [
      'produceMany',
      { topics: [{ topic: 't', to: [0] }], batches: rawBatch(records) },
    ],
    'publish of records': records => [
      'publish',
      { records: records.map(record => ({ topic: 't', ...record })) },
    ],
    'publish of batches': records => [
      'publish',
      { batches: records.map(each => ({ topic: 't', partition: 0, batch: rawBatch([each]) })) },
    ],
    commit: records => [
      'commit',
      { tables: [], batches: [{ topic: 't', partition: 0, batch: rawBatch(records) }] },
    ],
    commitJobs: records => [
      'commitJobs',
      { jobs: [], batches: [{ topic: 't', partition: 0, batch: rawBatch(records) }] },
    ],
  }

  it.each(Object.entries(requests))('checks each record of %s', async (_, request) => {
    const { broker, dial, mint } = await application()
    const ann = await dial(await mint('ann', [keyed()]))
    const errorOf = async (records: (typeof own)[]): Promise<unknown> => {
      const response = await ann.request(...request(records))
      return response['error'] ?? (response['results'] as Frame[] | undefined)?.[0]?.['error']
    }
    for (const key of ['bob', 'an', 'anna', '', undefined])
      expect(
        await errorOf([own, (key === undefined ? { value: 'v' } : { ...own, key }) as typeof own]),
        key,
      ).toMatchObject({
        ...denied,
        message:
          'User:app may not write topic t with this token, except records with the key "ann"',
      })
    expect(await errorOf([own, own])).toBeUndefined()
    expect(await keysOf(await broker.connect())).toEqual(['ann', 'ann'])
  })

  it("checks the SDK's compressed batches, CloudEvents and transactions", async () => {
    const { broker, mint } = await application()
    const client = await broker.connect(await mint('ann', [keyed()]))
    const producer = client.producer({ compressionType: 'gzip' })
    const padded = { value: 'v'.repeat(1000) }
    await producer.send('t', { ...own, ...padded })
    await expect(producer.send('t', { ...forged, ...padded })).rejects.toMatchObject(denied)
    await producer.send('t', { ...ce('said', '/chat', 'hi'), key: 'ann' })
    await expect(producer.send('t', ce('said', '/chat', 'hi'))).rejects.toMatchObject(denied)
    const send = (last: typeof own): Promise<unknown> =>
      client.transaction(tx => {
        for (const record of [own, last]) tx.send('t', record)
      })
    await send(own)
    await expect(send(forged)).rejects.toMatchObject(denied)
    expect(await keysOf(client)).toEqual(['ann', 'ann', 'ann', 'ann'])
  })

  it('checks a batch that decompresses to many megabytes, and rejects one above the limit', async () => {
    const { dial, mint } = await application()
    const ann = await dial(await mint('ann', [keyed()]))
    const large = { key: 'ann', value: new Uint8Array(4 << 20) }
    const compressed = async (last: typeof own): Promise<Frame> => {
      const batch = await compressBatch(encodeBatch([large, last], { now: 1 }), 'gzip')
      return { topic: 't', partition: 0, batch }
    }
    await ann.call('produce', await compressed(own))
    expect(await ann.errorOf('produce', await compressed(forged))).toMatchObject(denied)
    const request = await compressed(own)
    const batch = Buffer.from(request['batch'] as Uint8Array)
    for (const [rawLength, code] of [
      [wireLimits.batchRawBytesMax + 1, 'MESSAGE_TOO_LARGE'],
      [100, 'BATCH_CORRUPT'],
    ] as const) {
      batch.writeUInt32BE(rawLength, 24)
      expect(await ann.errorOf('produce', { ...request, batch: withCrc(batch) })).toMatchObject({
        code,
      })
    }
  })

  it('checks a batch even if the token is replaced while it waits', async () => {
    const { broker, dial, mint } = await application()
    const ann = await dial(await mint('ann', [keyed()]))
    const token = await mint('ann', [{ ...chat(), operations: ['read'] }])
    const batch = rawBatch([forged])
    const batches = [{ topic: 't', partition: 0, batch }]
    const responses = ann.inOneWrite(() => [
      ann.request('publish', { batches }),
      ann.request('produce', batches[0]),
      ann.request('authenticate', { auth: { token } }),
    ])
    expect(await Promise.all(responses)).toMatchObject([{ error: denied }, { error: denied }, {}])
    expect(await keysOf(await broker.connect())).toEqual([])
  })
})

it('HTTP checks JSON, NDJSON and writes with an idempotency key', async () => {
  const { broker, mint } = await application()
  const authorization = `Bearer ${await mint('ann', [keyed()])}`
  for (const [key, status] of [
    ['bob', 403],
    ['ann', 200],
  ] as const) {
    const record = JSON.stringify({ key, value: 1 })
    for (const [query, headers, body] of [
      ['', {}, record],
      ['', { 'idempotency-key': 'k' }, record],
      ['?atomic=false', {}, `${record}\n`],
    ] as const) {
      const response = await fetch(`${broker.httpUrl}/topics/t/records${query}`, {
        method: 'POST',
        headers: { authorization, ...headers },
        body,
      })
      expect(response.status, await response.text()).toBe(status)
    }
  }
  expect(await keysOf(await broker.connect())).toEqual(['ann', 'ann', 'ann'])
})

it('Kafka checks batches of each codec, also in a transaction', async () => {
  const { broker, login, mint } = await application()
  // The records of a batch have the keys `key 0`, `key 1` and so on.
  const side = await login(await mint('ann', [keyed('t', 'key 0')]))
  const partition = { name: 't', index: 0, topicId: '' }
  const { topicAuthorizationFailed } = kafkaError
  for (const codec of [{ id: 0, pack: (bytes: Uint8Array) => bytes }, ...Object.values(codecs)]) {
    expect(await write(side, partition, { codec })).toBe(0)
    for (const options of [{ count: 2 }, { keyless: true }])
      expect(await write(side, partition, { codec, ...options })).toBe(topicAuthorizationFailed)
  }
  const producer = await transactional(side)
  await begin(side, producer, partition)
  const options = { ...producer, attributes: 0x10, baseSequence: 0 }
  const { transactionalId } = producer
  expect(await write(side, partition, { ...options, count: 2 }, transactionalId)).toBe(
    topicAuthorizationFailed,
  )
  expect(await write(side, partition, options, transactionalId)).toBe(0)
  await end(side, producer, true)
  expect(await keysOf(await broker.connect())).toEqual(
    Array(Object.keys(codecs).length + 2).fill('key 0'),
  )
})

it('a table accepts writes to that row only', async () => {
  const { admin, broker, mint } = await application()
  await admin.createTable('presence')
  const token = await mint('ann', [keyed('presence')])
  const client = await broker.connect(token)
  const table = client.table('presence')
  await table.put('ann', 'here')
  await expect(table.put('bob', 'gone')).rejects.toMatchObject(denied)
  await expect(table.delete('bob')).rejects.toMatchObject(denied)
  await expect(client.producer().send('presence', forged)).rejects.toMatchObject(denied)
  for (const [key, condition, status] of [
    ['bob', {}, 403],
    ['bob', { 'if-none-match': '*' }, 403],
    ['ann', {}, 200],
  ] as const) {
    const headers = { authorization: `Bearer ${token}`, ...condition }
    const url = `${broker.httpUrl}/tables/presence/rows/${key}`
    expect((await fetch(url, { method: 'PUT', headers, body: '1' })).status).toBe(status)
  }
  await table.delete('ann')
  expect(await keysOf(client, 'presence')).toEqual(['ann', 'ann', 'ann'])
})

it('jobs are denied, since the broker builds their records', async () => {
  const { broker, dial, key, mint } = await application()
  await (await broker.connect(key)).jobs('work').add(0)
  const ann = await dial(await mint('ann', [keyed('*')]))
  const job = { topic: 'work', id: 'ann', value: Buffer.from('1') }
  for (const action of [
    { type: 'add', ...job },
    { type: 'add', ...job, delayMs: 1000 },
    { type: 'cancel', ...job },
  ])
    expect(await ann.errorOf('commitJobs', { jobs: [action] })).toMatchObject(denied)
  for (const op of ['retryJobs', 'discardJobs', 'clearJobs', 'removeFinishedJobs'])
    expect(await ann.errorOf(op, { topic: 'work', all: true })).toMatchObject(denied)
  expect(await ann.errorOf('openJobs', { topic: 'work', worker: true })).toMatchObject(denied)
})

it("a queue worker cannot write another's record as a dead letter", async () => {
  const { admin, broker, mint } = await application()
  await admin.createTopic('dead')
  const root = await broker.connect()
  await root.producer().send('t', forged)
  const group = { resource: 'group', pattern: 'literal', name: 'g', operations: ['read'] } as const
  const client = await broker.connect(await mint('ann', [keyed('*'), group]))
  const queue = client.queue({
    group: 'g',
    topics: 't',
    autoOffsetReset: 'earliest',
    deliveryCountLimit: 1,
    deadLetter: 'dead',
    onError: () => {},
  })
  const running = queue.run(() => Promise.reject(new Error('failed')))
  await expect(running).rejects.toMatchObject(denied)
  expect(await keysOf(root, 'dead')).toEqual([])
})

describe('a grant with a key', () => {
  it("needs its principal's permission too", async () => {
    const { admin, dial, mint } = await application()
    const ann = await dial(await mint('ann', [keyed()]))
    await admin.deleteAcls({ operation: 'write' })
    expect(await ann.errorOf('publish', { records: [{ topic: 't', ...own }] })).toMatchObject(
      denied,
    )
  })

  it('passes its key on to minted tokens, which cannot widen it', async () => {
    const { dial, mint } = await application()
    const ann = await dial(await mint('ann', [keyed()]))
    const row = { resource: 'row', pattern: 'prefixed', name: 't/', operations: ['write'] }
    for (const grant of [keyed('t', 'bob'), keyed('*'), row])
      expect(await ann.errorOf('mintToken', { grants: [grant] })).toMatchObject(denied)
    const child = await dial(String((await ann.call('mintToken', { grants: [chat()] }))['token']))
    const publish = (record: Frame): Frame => ({ records: [{ topic: 't', ...record }] })
    expect(await child.errorOf('publish', publish(forged))).toMatchObject(denied)
    await child.call('publish', publish(own))
  })

  it('is rejected if the key is invalid or would have no effect', async () => {
    const { backend } = await application()
    for (const grant of [
      ...['', 'k'.repeat(1025), '\ud800', 7, null, undefined].map(key => ({ ...chat(), key })),
      { ...keyed(), operations: ['read'] },
      { ...keyed(), resource: 'group' },
      { ...keyed(), resource: 'row', name: 't/ann' },
    ])
      await expect(backend.mintToken({ grants: [grant as ScopeGrant] })).rejects.toMatchObject({
        code: 'INVALID_REQUEST',
      })
  })
})
