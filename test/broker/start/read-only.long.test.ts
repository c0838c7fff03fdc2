// A read-only broker serves a live bucket, or a copy of it, and never writes. A writable broker on a copy leaves the
// original alone.

import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createSnapshot } from '../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../broker/cli/snapshot/snapshot-restore.ts'
import type { RunningBroker } from '../../../broker/index.ts'
import {
  clusterSecret,
  copyPrefix,
  readAll,
  type StorageBrokers,
  send,
  storageBrokers,
  withClient,
} from '../../support/broker/cluster/storage-brokers.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { errorResponse, type FakeRequest, fakeS3Env } from '../../support/loglets/s3/fake-s3.ts'
import { httpUrl } from '../../support/metrics-page.ts'
import { until } from '../../support/until.ts'

const readOnly = true

/** A log with the records a and b, whose start is trimmed and whose last segment is striped. */
async function produceLog({ start, spec }: StorageBrokers, options = {}): Promise<RunningBroker> {
  const production = await start(options)
  await send(production, 'trimmed')
  await production.broker.trimLog(production.broker.applied, true)
  await send(production, 'a')
  await production.broker.switchLog(`striped:2:${spec()}`)
  await send(production, 'b')
  return production
}

/** Does not wait for the old loglets to be deleted, which takes seconds. */
async function moveToTier({ spec }: StorageBrokers, { broker }: RunningBroker): Promise<void> {
  const sealed = () => broker.describeLog().segments.slice(0, -1)
  for (const { index } of sealed()) broker.moveSegment(index, spec('tier')).catch(() => {})
  await until(() => sealed().every(segment => segment.spec === spec('tier')))
}

const isIn = (prefix: string, { key, query }: FakeRequest): boolean =>
  `${key}${query.get('prefix') ?? ''}`.startsWith(`${prefix}/`)

function consumeAsGroup(broker: Pick<RunningBroker, 'url'>, count: number): Promise<unknown[]> {
  return withClient(broker, async client => {
    const values: unknown[] = []
    const consumer = client.consumer({ groupId: 'g', topics: 't', autoOffsetReset: 'earliest' })
    for await (const record of consumer) {
      await record.commit()
      if (values.push(record.value) === count) break
    }
    return values
  })
}

describe('a read-only broker', () => {
  it('serves each protocol as of its start, rejects writes, and only sends GET', async () => {
    const brokers = await storageBrokers()
    const { s3, root, spec } = brokers
    const production = await produceLog(brokers)
    const isDrill = ({ headers }: FakeRequest): boolean =>
      headers.authorization?.includes('Credential=drill/') === true
    s3.before = request =>
      isDrill(request) && request.method !== 'GET' ? errorResponse(403, 'AccessDenied') : undefined
    const drill = await startBrokerProcess({
      data: join(root, 'drill'),
      args: ['--storage', spec(), '--read-only', '--canary-interval-ms', '100'],
      env: { ...fakeS3Env, AWS_ACCESS_KEY_ID: 'drill' },
    })
    onTestFinished(() => drill.kill('SIGKILL').then(() => {}))
    await send(production, 'c')

    expect(await readAll(drill)).toEqual(['a', 'b'])
    expect(await consumeAsGroup(drill, 2)).toEqual(['a', 'b'])
    const records = httpUrl(drill, '/topics/t/records')
    expect(await (await fetch(`${records}?from=1&max=2`)).text()).toMatch(/"a".*"b"/s)
    const kafka = new Kafka({ brokers: [new URL(drill.url).host], logLevel: logLevel.NOTHING })
    const consumer = kafka.consumer({ groupId: 'k', maxWaitTimeInMs: 50 })
    const consumed: string[] = []
    await consumer.subscribe({ topic: 't', fromBeginning: true })
    await consumer.run({
      eachMessage: async ({ message }) => void consumed.push(String(message.value)),
    })
    await until(() => consumed.length === 2)
    await consumer.disconnect()
    expect(consumed).toEqual(['a', 'b'])

    const rejected = { code: 'READ_ONLY', retriable: false }
    await expect(send(drill, 'no')).rejects.toMatchObject(rejected)
    const posted = await fetch(records, { method: 'POST', body: '{"value":"no"}' })
    expect([posted.status, await posted.json()]).toMatchObject([403, { error: rejected }])
    const producer = kafka.producer({ idempotent: true })
    await producer.connect()
    const sent = producer.send({ topic: 't', messages: [{ value: 'no' }] })
    await expect(sent).rejects.toMatchObject({ type: 'POLICY_VIOLATION', retriable: false })
    await producer.disconnect()
    await withClient(drill, async client => {
      const queued: unknown[] = []
      for await (const job of client.queue({
        group: 'q',
        topics: 't',
        autoOffsetReset: 'earliest',
      })) {
        await job.ack()
        if (queued.push(job.value) === 2) break
      }
      expect(queued).toEqual(['a', 'b'])
      const admin = client.admin()
      const writes = [
        () => client.transaction(tx => tx.send('t', { value: 'no' })),
        () => admin.createTopic('other'),
        () => admin.deleteTopic('t'),
        () => admin.deleteGroup('g'),
        () => admin.sealLog(),
        () => admin.pauseMirror(),
        () => admin.switchLog(spec()),
        () => admin.moveSegment(1, spec('other')),
        () => admin.trimLog(1),
      ]
      for (const write of writes)
        await expect(write(), String(write)).rejects.toMatchObject(rejected)
      expect(await admin.verifyLog()).toMatchObject({ ok: true })
      const problems = [expect.stringMatching(/^read-only: serves s3:/)]
      expect(await admin.health()).toMatchObject({ status: 'ok', problems })
    })

    const snapshot = join(root, 'drill.snapshot')
    await connected(drill.url, connection => createSnapshot(connection, snapshot))
    const restored = await brokers.start({ storage: spec('restored') })
    await connected(restored.url, connection => restoreSnapshot(connection, snapshot))
    expect(await readAll(restored)).toEqual(['a', 'b'])

    expect(await drill.kill('SIGTERM')).toBe(0)
    expect(new Set(s3.requests.filter(isDrill).map(({ method }) => method))).toEqual(
      new Set(['GET']),
    )
    expect(drill.stderr()).not.toMatch(/"level":[45]0(?!.*environment variable)/)
    await send(production, 'd')
    expect(await consumeAsGroup(production, 4)).toEqual(['a', 'b', 'c', 'd'])
  })

  it('follows moved segments, and reports a trim', async () => {
    const brokers = await storageBrokers()
    const { start, s3 } = brokers
    const production = await produceLog(brokers)
    // Nothing is replayed, so no record is cached.
    await production.broker.storeCheckpoint()
    const uncached = { readOnly, tierCacheBytes: 0 }
    const [moved, trimmed] = [await start(uncached), await start(uncached)]
    const ids = production.broker.describeLog().segments.map(({ id }) => id)
    /** Deletes the old loglets without their grace period. */
    const deleteOldLoglets = (): void => {
      for (const key of s3.objects.keys())
        if (ids.some(id => key.includes(id))) s3.objects.delete(key)
    }
    await send(production, 'c')
    const { opened } = await production.broker.sealLog()
    await moveToTier(brokers, production)
    deleteOldLoglets()
    expect(await readAll(moved)).toEqual(['a', 'b'])

    production.broker.trimLog(opened.start, true).catch(() => {})
    await until(() => production.broker.describeLog().segments.length === 1)
    const message = expect.stringContaining('since this read-only broker started')
    await expect(readAll(trimmed)).rejects.toMatchObject({ code: 'LOG_LOST', message })
    await expect(trimmed.broker.verifyLog()).rejects.toMatchObject({ code: 'LOG_LOST', message })
    expect(trimmed.broker.health().status).toBe('degraded')
  })

  it('shares no data directory with a broker that writes', async () => {
    const brokers = await storageBrokers()
    const { start } = brokers
    const production = await start()
    await send(production, 'a')
    const first = await start({ readOnly })
    await consumeAsGroup(first, 1)
    await Promise.all([first.close(), production.close()])
    const foreign = { code: 'DATA_DIR_FOREIGN' }
    await expect(start({ data: first.data })).rejects.toMatchObject(foreign)
    await expect(start({ data: first.data, storage: '' })).rejects.toMatchObject(foreign)
    await expect(start({ data: production.data, readOnly })).rejects.toMatchObject(foreign)
    const second = await start({ data: first.data, readOnly })
    expect(second.broker.group('g')).toBeUndefined()
  })

  it('needs an existing log in a bucket', async () => {
    const { start, s3 } = await storageBrokers()
    await expect(start({ readOnly })).rejects.toThrow('has no metastore')
    await expect(start({ readOnly, storage: '' })).rejects.toThrow('readOnly needs storage')
    expect(s3.objects.size).toBe(0)
  })
})

describe('a copy of a bucket', () => {
  it('is read and continued without any request for the original', async () => {
    const brokers = await storageBrokers()
    const { start, spec, s3 } = brokers
    const member = { clusterSecret, node: 'n1' }
    const production = await produceLog(brokers, member)
    copyPrefix(brokers, 'copy')
    await production.close()
    s3.requests.length = 0

    const storage = spec('copy')
    expect(await readAll(await start({ storage, readOnly }))).toEqual(['a', 'b'])
    const withOldCache = start({ ...member, storage, data: production.data })
    await expect(withOldCache).rejects.toMatchObject({ code: 'DATA_DIR_FOREIGN' })
    expect(s3.requests.filter(({ method }) => method !== 'GET')).toEqual([])
    const copy = await start({ ...member, storage })
    await send(copy, 'copy')
    expect(await readAll(copy)).toEqual(['a', 'b', 'copy'])
    await copy.broker.sealLog()
    await copy.broker.trimLog(copy.broker.describeLog().trim + 1, true)
    await copy.close()
    expect(s3.requests.filter(request => isIn('log', request))).toEqual([])
    expect(await readAll(await start())).toEqual(['a', 'b'])
  })

  it('is only read if it shares tiered segments with the original', async () => {
    const brokers = await storageBrokers()
    const { start, spec } = brokers
    const production = await start()
    await send(production, 'a')
    await production.broker.sealLog()
    await moveToTier(brokers, production)
    copyPrefix(brokers, 'copy')
    await expect(start({ storage: spec('copy') })).rejects.toThrow(
      /would delete .* s3:\/\/logs\/tier/,
    )
    expect(await readAll(await start({ storage: spec('copy'), readOnly }))).toEqual(['a'])
  })
})
