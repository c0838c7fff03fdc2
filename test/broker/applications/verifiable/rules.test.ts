// What verifiable topics reject: settings, loglets that may forget, and access to their internal topics.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { kafkaError } from '../../../../broker/kafka/errors.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import { metadata } from '../../../../wire/kafka/messages/cluster.ts'
import { alterConfigs, resourceTypes } from '../../../../wire/kafka/messages/configs.ts'
import { produce } from '../../../../wire/kafka/messages/records.ts'
import { verifiableConfigKey } from '../../../../wire/verifiable.ts'
import {
  config,
  expectError,
  expectTree,
  ledgerWith,
  numbered,
  startLedger,
  undecodableBatch,
} from '../../../support/broker/applications/verifiable/ledger.ts'
import { withSide } from '../../../support/broker/kafka/side-of.ts'
import { batchOf } from '../../../support/kafka/batches.ts'
import { httpUrl } from '../../../support/metrics-page.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const internal = 'audit/0.0'

describe('settings', () => {
  it('have no retention unless it is given', async () => {
    const { admin, running } = await ledgerWith(0)
    await admin.createTopic('limited', { config: { ...config, 'retention.ms': '1000' } })
    const configs = ['audit', 'limited'].map(name => running.broker.topicByName(name)?.config)
    expect(configs).toMatchObject([
      { 'retention.ms': '-1', 'retention.bytes': '-1' },
      { 'retention.ms': '1000' },
    ])
  })

  it('cannot turn verification on or off later, or compact the topic', async () => {
    const { admin, connection, running } = await ledgerWith(0)
    await admin.createTopic('plain')
    const compact = { 'cleanup.policy': 'compact,delete' }
    for (const [op, fields, text] of [
      ['createTopic', { topic: 'new', config: { ...config, ...compact } }, 'cannot be compacted'],
      ['createTable', { table: 'new', config }, 'a table cannot be verifiable'],
      ['createTopic', { topic: 'plain', config, ifNotExists: true }, 'cannot become verifiable'],
      ['alterTopic', { topic: 'plain', config }, 'cannot become verifiable'],
      ['alterTopic', { topic: 'plain', config, partitions: 2 }, 'cannot become verifiable'],
      ['alterTopic', { topic: 'audit', config: compact }, 'cannot be compacted'],
      ['alterTopic', { topic: 'audit', config: compact, partitions: 2 }, 'cannot be compacted'],
      ['alterTopic', { topic: 'audit', unset: [verifiableConfigKey] }, 'stays verifiable'],
      [
        'alterTopic',
        { topic: 'audit', config: { [verifiableConfigKey]: 'false' } },
        'use one of true',
      ],
    ] as const)
      await expectError(connection.call(op, fields), 'INVALID_CONFIG', text)
    const topicId = running.broker.topicByName('audit')?.id as number
    const decision = await running.broker.propose({ type: 'alterTopic', topicId, config: compact })
    expect(decision).toMatchObject({ code: 'INVALID_CONFIG' })
    await expectError(
      connection.call('fetchCheckpoint', { topic: 'plain', partition: 0 }),
      'NOT_VERIFIABLE',
    )
  })

  it("survive Kafka's AlterConfigs, which resets the others", async () => {
    const { admin, running } = await ledgerWith(0)
    const configs = [{ name: 'retention.ms', value: '1000' }]
    const resources = [{ resourceType: resourceTypes.topic, resourceName: 'audit', configs }]
    await withSide(running.url, side =>
      side.request(alterConfigs, { resources, validateOnly: false }, 2),
    )
    expect((await admin.describeTopic('audit')).config).toEqual({
      ...config,
      'retention.ms': '1000',
    })
  })
})

describe('loglets that acknowledge before they sync', () => {
  const unsynced = [
    'memory',
    'file,sync=1000ms',
    'striped:2:memory',
    'striped:2:striped:2:file,sync=500ms',
  ]

  it.each(unsynced.slice(0, 3))('cannot hold a new verifiable topic: %s', async loglet => {
    const { admin } = await startLedger({ loglet })
    await expectError(
      admin.createTopic('audit', { config }),
      'INVALID_CONFIG',
      'need a durable log',
    )
  })

  it('are rejected by a switch, a trial and a move while such a topic exists', async () => {
    const { admin, connection } = await ledgerWith(1)
    await admin.switchLog('striped:2:file')
    for (const spec of [...unsynced, 'kafka://127.0.0.1:1/log'])
      for (const op of ['switchLog', 'checkSwitch', 'moveSegment'])
        await expectError(
          connection.call(op, { spec, index: 0 }),
          'INVALID_SPEC',
          'verifiable topic audit',
        )
    await expectError(admin.switchLog('nonsense'), 'INVALID_SPEC', 'nonsense')
    await admin.deleteTopic('audit')
    await admin.switchLog('memory')
  })

  it('stop hashing and signing if a switch has raced with the creation', async () => {
    const ledger = await ledgerWith(1)
    const { broker } = ledger.running
    await broker.switchLog('file,sync=1000ms')
    await ledger.write(numbered(1, 2))
    const { applied } = broker
    await ledger.hash()
    expect(broker.applied).toBe(applied)
    await expectError(ledger.signed(), 'INVALID_CONFIG', 'need a durable log')
    expect(ledger.problems()).toContain('not hashed or signed')
    await ledger.admin.switchLog('file')
    await ledger.hash()
    expectTree(await ledger.signed(), numbered(0, 2))
  })
})

it('an undecodable batch is rejected through both protocols, but only by a verifiable topic', async () => {
  const ledger = await ledgerWith(0)
  const { admin, connection, running } = ledger
  await admin.createTopic('plain')
  const plain = { topic: 'plain', partition: 0, batch: undecodableBatch() }
  const audit = { ...plain, topic: 'audit' }
  await connection.call('produce', plain)
  await connection.call('publish', { batches: [plain] })
  await expectError(connection.call('produce', audit), 'BATCH_CORRUPT')
  await expectError(connection.call('publish', { batches: [audit] }), 'BATCH_CORRUPT')
  await withSide(running.url, async side => {
    // Marked as gzip, but not compressed.
    const records = batchOf({ codec: { id: 1, pack: bytes => bytes } })
    const topics = ['plain', 'audit'].map(name => ({ name, partitions: [{ index: 0, records }] }))
    const request = { transactionalId: null, acks: -1, timeoutMs: 60_000, topics }
    const produced = await side.request(produce, request, 9)
    const codes = produced.topics.map(({ partitions }) => partitions[0]?.errorCode)
    expect(codes).toEqual([0, kafkaError.corruptMessage])
  })
  await ledger.write(numbered(0, 2))
  await ledger.hash()
  expectTree(await ledger.signed(), numbered(0, 2))
})

describe('the internal topic', () => {
  it('is not listed, and cannot be changed through any protocol', async () => {
    const ledger = await ledgerWith(3)
    const { connection, running } = ledger
    const before = await ledger.signed()
    const topic = internal
    expect(
      running.broker.topicById(running.broker.internalTopic(topic)?.id as number),
    ).toBeUndefined()
    for (const [op, fields] of [
      ['produce', { partition: 0, batch: undecodableBatch() }],
      ['publish', { records: [{ topic, value: 'v' }] }],
      ['commit', { tables: [{ table: topic, writes: [{ key: 'k', value: 'v' }] }] }],
      ['createTopic', { topic: 'audit/0.1' }],
      ['alterTopic', { config: { 'retention.ms': '1ms' } }],
      ['deleteRecords', { partition: 0, before: 1 }],
      ['deleteTopic', {}],
      ['describeTopic', {}],
      ['fetch', { partition: 0, from: 0 }],
    ] as const) {
      const request = ['publish', 'commit'].includes(op) ? fields : { topic, ...fields }
      await expectError(connection.call(op, request), 'INVALID_TOPIC_NAME')
    }
    const url = httpUrl(running, `/topics/${encodeURIComponent(topic)}`)
    const post = await fetch(`${url}/records`, { method: 'POST', body: '{"value":"v"}' })
    expect([post.status, (await fetch(url, { method: 'DELETE' })).status]).toEqual([400, 400])
    await withSide(running.url, async side => {
      const topics = [{ name: topic, partitions: [{ index: 0, records: batchOf() }] }]
      const produced = await side.request(
        produce,
        { transactionalId: null, acks: -1, timeoutMs: 60_000, topics },
        9,
      )
      expect(produced.topics[0]?.partitions[0]?.errorCode).toBe(kafkaError.invalidTopic)
      const listed = await side.request(metadata, { topics: null }, 1)
      expect(listed.topics.map(({ name }) => name)).toEqual(['audit'])
    })
    // SQL sees the topics of this listing, and writes with `commit`.
    expect((await ledger.admin.listTopics()).map(each => each.topic)).toEqual(['audit'])
    expect(await ledger.signed()).toEqual(before)
  })

  it('and its tiles can be read only with read access to the source', async () => {
    const adminTokenFile = join(temporaryDirectory(), 'token')
    const token = `lla_${'a'.repeat(43)}`
    writeFileSync(adminTokenFile, token, { mode: 0o600 })
    const { client, connection, running } = await ledgerWith(3, {
      authentication: 'required',
      adminTokenFile,
      token,
    })
    const asOf = await client.snapshot()
    for (const [name, pattern, operation, isAllowed] of [
      ['audit', 'literal', 'read', true],
      ['audit', 'literal', 'write', false],
      ['audit.', 'prefixed', 'read', false],
    ] as const) {
      const grants = [{ resource: 'topic', pattern, name, operations: [operation] }]
      const scoped = (await connection.call('mintToken', { grants }))['token'] as string
      const headers = { authorization: `Bearer ${scoped}` }
      for (const path of ['checkpoint', 'tile/0/000.p/3', 'tile/entries/000.p/3']) {
        const { status } = await fetch(httpUrl(running, `/topics/audit/partitions/0/${path}`), {
          headers,
        })
        expect(status).toBe(isAllowed ? 200 : 403)
      }
      const reader = await openConnection(running.url, { token: scoped })
      onTestFinished(() => reader.close())
      const read = reader.call('fetch', { topic: internal, partition: 0, from: 0, asOf })
      if (isAllowed) expect(await read).toMatchObject({ next: 3 })
      else await expectError(read, 'AUTHORIZATION_FAILED')
    }
  })
})

it('tiles are private, revalidated, and served only within the tree', async () => {
  const { running } = await ledgerWith(300)
  const get = (path: string, headers = {}): Promise<Response> =>
    fetch(httpUrl(running, `/topics/audit/partitions/${path}`), { headers })
  const { headers } = await get('0/tile/0/000')
  expect(headers.get('cache-control')).toBe('private, no-cache')
  expect((await get('0/tile/0/000', { 'if-none-match': headers.get('etag') })).status).toBe(304)
  expect((await get('0/checkpoint')).headers.get('content-type')).toBe('text/plain; charset=utf-8')
  for (const [path, status] of Object.entries({
    '0/tile/0/001.p/44': 200,
    '0/tile/0/001.p/7': 200,
    '0/tile/1/000.p/1': 200,
    '0/tile/0/001.p/45': 404,
    '0/tile/entries/001': 404,
    '0/tile/63/000.p/1': 404,
    '1/checkpoint': 404,
    '0/tile/0/1': 400,
    'x/checkpoint': 400,
  }))
    expect([path, (await get(path)).status]).toEqual([path, status])
})
