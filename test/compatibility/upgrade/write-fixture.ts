// Writes the fixtures for stored-data.ts: a release's data directories and snapshot with all kinds of state, and
// the content that the release reported. Run it once for each new format; existing fixtures never change.
//
// The release runs at a fixed date, long before a test opens the files.
// Usage: npm run build:all && node dist/test/compatibility/upgrade/write-fixture.js BUILT-RELEASE
// test/fixtures/format-N

import { execFileSync } from 'node:child_process'
import { mkdir, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { sqlColumnsKey } from '../../../wire/sql.ts'
import { type BrokerProcess, startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { contentsOf } from './contents.ts'
import type { Expected } from './fixture.ts'
import { forgetMachine, pastClock, tarOptions, writtenAt } from './fixture-clock.ts'
import { kafkaStateOf, writeKafkaState } from './kafka-state.ts'
import { type Release, releaseIn } from './release.ts'

type Connection = Awaited<ReturnType<Release['openConnection']>>
type Sdk = Awaited<ReturnType<Release['client']['connect']>>

/** Small files, so that there are several. */
const small = 'file,segment.bytes=65536'
const quick = ['--log-cleaner-backoff-ms', '20', '--retention-check-interval-ms', '20']
const quickCleaning = [...quick, '--log-cleaner-tail-bytes', '0']
const quickTrim = [...quick, '--reclaim-bytes-min', '10000']
/** Where the topics start that are created after the loss. */
const firstOffset = 2 ** 32
const hourMs = 3_600_000
const centuryMs = 100 * 365 * 24 * hourMs

async function main(folder: string, target: string): Promise<void> {
  const release = await releaseIn(folder)
  // Fails rather than overwrite an existing fixture.
  await mkdir(target)
  await withDirectory(async directory => {
    const data = join(directory, 'data')
    const start = async (...args: string[]): Promise<BrokerProcess> => {
      const started = await startBrokerProcess({ data, cli: release.cli, env: pastClock, args })
      process.once('exit', () => started.child.kill('SIGKILL'))
      return started
    }
    const pack = async (name: string): Promise<void> => {
      await forgetMachine(data)
      const archive = resolve(target, `${name}.tar.gz`)
      execFileSync('tar', [...tarOptions, '-czf', archive, '-C', data, '.'], {})
    }

    let broker = await start('--loglet', `striped:2:${small}`)
    await loseRange(release, broker.url)
    await broker.kill('SIGTERM')

    broker = await start(...quickCleaning)
    const identities = await fill(release, broker.url)
    await broker.kill('SIGTERM')

    broker = await start()
    const snapshot = resolve(target, 'whole.snapshot')
    execFileSync(process.execPath, [
      release.cli,
      'snapshot',
      'create',
      snapshot,
      '--force',
      '--url',
      broker.url,
    ])
    const closed: Expected = { ...identities, contents: await contentsOf(broker.url) }
    await broker.kill('SIGTERM')
    await pack('closed')
    await write(target, 'closed', closed)

    broker = await start(...quickTrim)
    await trimLog(release, broker.url)
    await broker.kill('SIGTERM')
    // Stop persisting the state, so that the next start has to replay the entries that follow.
    broker = await start('--state-commit-interval-ms', String(hourMs))
    const connection = await release.openConnection(broker.url, {})
    const member = await writeMore(release, connection, identities)
    const killed: Expected = { ...identities, ...member, contents: await contentsOf(broker.url) }
    await broker.kill('SIGKILL')
    await connection.close()
    await pack('killed')
    await write(target, 'killed', killed)
  })
}

async function write(target: string, name: string, expected: Expected): Promise<void> {
  await writeFile(resolve(target, `${name}.json`), `${JSON.stringify(expected, undefined, 1)}\n`)
}

/** Loses records that were only in memory when the broker stopped, which leaves a gap and offsets above 2^32. */
async function loseRange({ client }: Release, url: string): Promise<void> {
  const sdk = await client.connect(url)
  const producer = sdk.producer()
  await producer.send('lost', { value: 'before', timestamp: writtenAt })
  await sdk.admin().switchLog('memory')
  await producer.send('lost', { value: 'only in memory', timestamp: writtenAt })
  await sdk.close()
}

async function fill(release: Release, url: string): Promise<Omit<Expected, 'contents'>> {
  const sdk = await release.client.connect(url)
  const admin = sdk.admin()
  await sdk.producer().send('lost', { value: 'after', timestamp: writtenAt })
  await admin.switchLog(`striped:2:${small}`)
  await admin.createTopic('empty', { partitions: 3 })
  const config = {
    'retention.ms': '-1',
    'max.message.bytes': '100000',
    'logloom.key.index': 'true',
  }
  await admin.createTopic('orders', { partitions: 4, config })
  await admin.createTopic('trimmed', { partitions: 1, config: { 'retention.bytes': '1000000' } })
  for (const [compressionType, spec] of [
    ['none', small],
    ['gzip', `striped:2:${small}`],
  ] as const) {
    const producer = sdk.producer({ compressionType, lingerMs: 1 })
    const sent = Array.from({ length: 60 }, (_, i) =>
      producer.send('orders', {
        key: i % 4 === 0 ? null : `customer ${i % 7}`,
        value: i % 10 === 0 ? null : `${compressionType} ${i} `.repeat(1 + (i % 5)),
        headers: [
          ['trace', String(i)],
          ['tag', 'first'],
          ['tag', 'second'],
        ],
        timestamp: writtenAt + i,
      }),
    )
    await Promise.all(sent)
    for (let i = 0; i < 20; i++)
      await producer.send('trimmed', { value: `${i} `.repeat(3000), timestamp: writtenAt + i })
    await admin.switchLog(spec)
  }
  await admin.deleteRecords('trimmed', 0, firstOffset + 25)
  await admin.createTopic('deleted')
  await sdk.producer().send('deleted', { value: 'gone', timestamp: writtenAt })
  await admin.deleteTopic('deleted')
  await admin.createPartitions('orders', 6)
  // This segment is closed before it is archived, so its data is synced.
  await admin.switchLog(`striped:2:${small},sync=1000ms`)
  await fillTable(sdk)
  await fillDeclaredTable(sdk)
  await compact(sdk, url)
  const connection = await release.openConnection(url, {})
  await commit(connection)
  await work(release, connection)
  const producer = await transact(release, connection)
  await writeAsKafka(url)
  await connection.close()
  const { token } = await admin.createToken({ principal: 'User:alice', description: 'a key' })
  await admin.createToken({ principal: 'User:bob', expiresAt: writtenAt + 50 * 365 * 24 * hourMs })
  await admin.createAcls([
    { principal: 'User:alice', resource: 'topic', name: 'orders', operation: 'read' },
    { principal: 'User:*', resource: 'topic', pattern: 'prefixed', name: 'tr', operation: 'write' },
    {
      principal: 'User:bob',
      permission: 'deny',
      resource: 'group',
      name: 'readers',
      operation: 'read',
    },
  ])
  await admin.setQuota('User:alice', { producerByteRate: 1_000_000, connections: 5 })
  await admin.setQuota('User:*', { requestRate: 10_000 })
  await sdk.close()
  await writeKafkaState(url)
  return { apiKey: token, producer, kafkaState: await kafkaStateOf(url) }
}

/** Rows of each stored form: small, large, empty, overwritten, deleted and expiring. */
async function fillTable(sdk: Sdk): Promise<void> {
  await sdk.admin().createTable('stock', { config: { 'min.compaction.lag.ms': String(centuryMs) } })
  const stock = sdk.table('stock')
  for (let i = 0; i < 12; i++) await stock.put(`fruit/${i % 8}`, `version ${i}`)
  await stock.put('large', 'value '.repeat(500))
  await stock.put('é'.repeat(512), '')
  await stock.put('offer', 'expires', { ttlMs: centuryMs / 2 })
  await stock.delete('fruit/3')
  await sdk.transaction(async tx => {
    tx.put(stock, 'fruit/0', `after ${(await tx.get(stock, 'fruit/0'))?.value}`)
    tx.send('shipments', { value: 'with a row', timestamp: writtenAt })
  })
}

/** As `CREATE TABLE` and `INSERT` store it. The column list is longer than any other setting may be. */
async function fillDeclaredTable(sdk: Sdk): Promise<void> {
  const columns = `id bigint primary key, price decimal(10, 2), note text default '${'n'.repeat(1000)}'`
  const config = { [sqlColumnsKey]: columns, 'min.compaction.lag.ms': String(centuryMs) }
  await sdk.admin().createTable('prices', { config })
  await sdk.table('prices').put('1', '{"id":1,"price":"9.90","note":null}')
}

/** A compacted topic with only the newest record of each key, including tombstones. */
async function compact(sdk: Sdk, url: string) {
  await sdk.admin().createTopic('profiles', { partitions: 1 })
  const producer = sdk.producer({ lingerMs: 5 })
  for (let n = 0; n < 40; n += 4) {
    const records = [n, n + 1, n + 2, n + 3].map(i => {
      const value = i % 9 === 0 ? null : `version ${i}`
      return { topic: 'profiles', key: `user ${i % 11}`, value, timestamp: writtenAt + i }
    })
    await producer.sendBatch(records)
  }
  await sdk.admin().alterTopic('profiles', {
    'cleanup.policy': 'compact',
    'min.cleanable.dirty.ratio': '0',
    'delete.retention.ms': String(50 * 365 * 24 * hourMs),
  })
  for (;;) {
    const { dumped } = await contentsOf(url)
    const items = dumped.topics['profiles']?.dumped[0]?.items ?? []
    if (items.some(item => item.includes('compacted'))) return
  }
}

/** Trims the log: live data is relocated to the tail, and the trimmed commands survive only in a checkpoint. */
async function trimLog({ client }: Release, url: string): Promise<void> {
  const sdk = await client.connect(url)
  await sdk.admin().deleteRecords('trimmed', 0, firstOffset + 38)
  // A lost range cannot be relocated, and blocks trimming until it is deleted.
  await sdk.admin().deleteRecords('lost', 0, 2)
  while ((await sdk.admin().describeLog()).trim === 0)
    await sdk.producer().send('trimmed', { value: 'next', timestamp: writtenAt })
  await sdk.admin().switchLog(small)
  await sdk.close()
}

async function commit(connection: Connection): Promise<void> {
  const offsets = [0, 1, 2, 3].map(partition => {
    return {
      topic: 'orders',
      partition,
      offset: firstOffset + 3 + partition,
      metadata: `here ${partition}`,
    }
  })
  await connection.call('commitOffsets', { group: 'readers', offsets })
}

/** A queue whose first ten records cover all record states; see `deliveries` in fixture.ts. */
async function work({ wire }: Release, connection: Connection): Promise<void> {
  const records = Array.from({ length: 10 }, (_, i) => ({ value: `job ${i}` }))
  await connection.call('createTopic', { topic: 'jobs', partitions: 1 })
  const batch = wire.encodeBatch(records, { now: writtenAt })
  await connection.call('produce', { topic: 'jobs', partition: 0, batch })
  const group = { group: 'workers', memberId: 'm1' }
  const opened = { topics: ['jobs'], autoOffsetReset: 'earliest', deliveryCountLimit: 7 }
  await connection.call('openShareGroup', { group: 'workers', ...opened })
  const take = (maxRecords: number) =>
    connection.call('shareFetch', { ...group, maxRecords, recordLockDurationMs: 600_000 })
  const say = (type: string, offset: number, count = 1, more = {}) => {
    const ack = { topic: 'jobs', partition: 0, offset: firstOffset + offset, count, type, ...more }
    return connection.call('shareAcknowledge', { ...group, records: [ack] })
  }
  await take(7)
  await say('accept', 0, 2)
  await say('reject', 2)
  await say('release', 3)
  await take(1)
  await say('release', 3)
  await say('release', 4, 1, { delayMs: hourMs })
}

/** A named producer, and the last batch on each of its lanes. */
async function transact({ wire }: Release, connection: Connection): Promise<Expected['producer']> {
  const transactionalId = 'payments'
  const { producerId, producerEpoch } = await connection.call('initProducer', { transactionalId })
  const id = Number(producerId)
  const epoch = Number(producerEpoch)
  const produce = async (baseSequence: number, count: number) => {
    const records = Array.from({ length: count }, (_, i) => ({ value: `paid ${baseSequence + i}` }))
    const producer = { producerId: id, producerEpoch: epoch, baseSequence }
    const batch = wire.encodeBatch(records, { now: writtenAt, producer })
    const { offset } = await connection.call('produce', { topic: 'paid', partition: 0, batch })
    return { batch: Buffer.from(batch).toString('base64'), offset: Number(offset) }
  }
  await produce(0, 3)
  const last = await produce(3, 2)
  const { offset } = last
  const commit = { group: 'payers', offsets: [{ topic: 'paid', partition: 0, offset }] }
  const records = [{ topic: 'orders', partition: 5, value: 'with the offsets of payers' }]
  await connection.call('publish', { records, commit, producer: { id, epoch, sequence: 0 } })
  return { transactionalId, id, epoch, nextSequence: 5, last }
}

/** Writes with a Kafka client: batches in Kafka's format, one committed transaction and one uncommitted. */
async function writeAsKafka(url: string): Promise<void> {
  const kafka = new Kafka({ brokers: [new URL(url).host], logLevel: logLevel.NOTHING })
  const topic = 'of-kafka'
  const admin = kafka.admin()
  await admin.connect()
  await admin.createTopics({ topics: [{ topic, numPartitions: 2 }] })
  const messages = (text: string, count: number) =>
    Array.from({ length: count }, (_, i) => ({
      key: i % 3 === 0 ? null : `key ${i}`,
      value: i % 5 === 0 ? null : `${text} ${i}`,
      headers: { trace: String(i), tag: ['first', 'second'] },
      partition: i % 2,
      timestamp: String(writtenAt + i),
    }))
  const plain = kafka.producer()
  await plain.connect()
  await plain.send({ topic, messages: messages('plain', 20) })
  await plain.send({
    topic: 'stock',
    messages: [{ key: 'of-kafka', value: 'a put', timestamp: String(writtenAt) }],
  })
  await plain.disconnect()
  const named = kafka.producer({
    transactionalId: 'of-kafka',
    idempotent: true,
    maxInFlightRequests: 1,
  })
  await named.connect()
  for (const end of ['commit', 'abort'] as const) {
    const transaction = await named.transaction()
    await transaction.send({ topic, messages: messages(end, 6) })
    const offsets = [{ partition: 0, offset: end === 'commit' ? '4' : '6' }]
    await transaction.sendOffsets({
      consumerGroupId: 'readers',
      topics: [{ topic, partitions: offsets }],
    })
    await transaction[end]()
  }
  await named.disconnect()
  await admin.disconnect()
}

/**
 * State that only a killed broker leaves: entries after the persisted state, a group member, and a lease.
 */
async function writeMore(
  { wire }: Release,
  connection: Connection,
  { producer }: Omit<Expected, 'contents'>,
): Promise<Pick<Expected, 'producer' | 'member' | 'lease'>> {
  const { id, epoch, nextSequence } = producer
  const records = [{ key: 'k', value: 'the last one' }]
  const identity = { producerId: id, producerEpoch: epoch, baseSequence: nextSequence }
  const batch = wire.encodeBatch(records, { now: writtenAt, producer: identity })
  const { offset } = await connection.call('produce', { topic: 'paid', partition: 0, batch })
  const last = { batch: Buffer.from(batch).toString('base64'), offset: Number(offset) }
  const member = { group: 'live', memberId: 'm1', groupInstanceId: 'one', assignor: 'range' }
  const joined = await connection.call('joinGroup', { ...member, topics: ['orders'] })
  const assigned = joined['assigned'] as { partition: number; generation: number }[]
  const offsets = assigned.map(({ partition, generation }) => {
    return { topic: 'orders', partition, generation, offset: Math.min(partition, 1) }
  })
  await connection.call('commitOffsets', { group: 'live', memberId: 'm1', sequence: 1, offsets })
  const lease = String((await connection.call('grantLease', { ttlMs: hourMs }))['lease'])
  const writes = [{ key: 'leased', value: 'while the lease lasts', lease }]
  await connection.call('commit', { tables: [{ table: 'stock', writes }] })
  return { producer: { ...producer, nextSequence: nextSequence + 1, last }, member, lease }
}

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined)
  throw new Error('usage: write-fixture.js BUILT-RELEASE FOLDER-OF-THE-FIXTURE')
await main(folder, target)
