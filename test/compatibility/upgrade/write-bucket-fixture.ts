// Writes a fixture for stored-buckets.long.test.ts: the bucket of a broker with `--storage`, left by kill -9. It holds
// the metastore, two checkpoints, a trim, a merged, a sealed and an open segment, and entries after the checkpoints.
//
// Usage: node dist/test/compatibility/upgrade/write-bucket-fixture.js BUILT-RELEASE test/fixtures/buckets/NAME.json.gz

import { writeFile } from 'node:fs/promises'
import { gzipSync } from 'node:zlib'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { bucket, type FakeS3, fakeS3Env, startFakeS3 } from '../../support/loglets/s3/fake-s3.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { dumpOf } from './backend-dump.ts'
import { contentsOf } from './contents.ts'
import type { BucketFixture } from './fixture.ts'
import { pastClock, writtenAt } from './fixture-clock.ts'
import { type Release, releaseIn } from './release.ts'

/** Enough for a merge. */
const smallBlocks = 260

async function fill({ client, openConnection }: Release, url: string, s3: FakeS3): Promise<void> {
  const sdk = await client.connect(url)
  const admin = sdk.admin()
  const producer = sdk.producer({ lingerMs: 0 })
  const send = async (count: number, value: string): Promise<void> => {
    for (let i = 0; i < count; i++)
      await producer.send('orders', { key: `key ${i % 7}`, value, timestamp: writtenAt + i })
  }
  // After the trim, only the checkpoints have these.
  await admin.createTopic('orders', { partitions: 2, config: { 'retention.ms': '-1' } })
  await admin.createToken({ principal: 'User:alice', description: 'a key' })
  await admin.createAcls([
    { principal: 'User:alice', resource: 'topic', name: 'orders', operation: 'read' },
  ])
  await admin.setQuota('User:alice', { connections: 5 })
  await send(5, 'trimmed')
  await admin.sealLog()
  await send(1, 'trimmed')
  const { tail } = await admin.describeLog()
  // Their merged block is large enough to be grouped by partition.
  await send(smallBlocks, 'merged '.repeat(10))
  await admin.sealLog()
  await until(() => s3.objects.get('log/metastore')?.includes('"isMerged":true'))
  await admin.trimLog(tail, { force: true })

  // Its block is large enough to end with the heads of its entries.
  await send(1, 'large '.repeat(150_000))
  await sdk.transaction(tx => {
    tx.send('orders', { key: 'key 0', value: 'committed', timestamp: writtenAt })
  })
  await admin.sealLog()
  await send(5, 'open')
  await sdk.close()
  const connection = await openConnection(url, {})
  const offsets = [{ topic: 'orders', partition: 0, offset: 9, metadata: 'here' }]
  await connection.call('commitOffsets', { group: 'readers', offsets })
  await connection.close()
}

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined)
  throw new Error('usage: write-bucket-fixture.js BUILT-RELEASE FILE')
const release = await releaseIn(folder)
const s3 = await startFakeS3()
const storage = `s3://${bucket}/log?endpoint=${s3.endpoint}`
const contents = await withDirectory(async data => {
  const env = { ...pastClock, ...fakeS3Env }
  const args = ['--storage', storage, '--retention-check-interval-ms', '100']
  const broker = await startBrokerProcess({ data, cli: release.cli, env, args })
  try {
    await fill(release, broker.url, s3)
    return await contentsOf(broker.url)
  } finally {
    await broker.kill('SIGKILL')
  }
})
await s3.close()
const fixture: BucketFixture = { objects: dumpOf(s3.objects), contents }
// An existing fixture is never overwritten.
await writeFile(target, gzipSync(JSON.stringify(fixture)), { flag: 'wx' })
