// Producers fill a small tmpfs (needs root) or a bucket with a quota. Deleting a topic must restore writes.
//
// Areas: broker/core/engine/space, broker/core/maintenance
// CI: timing

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { RunningBroker } from '../../../broker/index.ts'
import { connectToAnyRelease } from '../../compatibility/upgrade/connect-any-release.ts'
import { withRelease } from '../../compatibility/upgrade/releases.ts'
import { ZooKeeperClient } from '../../support/broker/applications/zookeeper/client.ts'
import { op } from '../../support/broker/applications/zookeeper/requests.ts'
import { ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { read, startBucket } from '../../support/broker/start/bucket.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { canMount } from '../../support/can-mount.ts'
import { errorResponse } from '../../support/loglets/s3/fake-s3.ts'
import { until } from '../../support/until.ts'
import { mountDisk, post, start, statusOf, type Target } from './small-disk.ts'

/** Fills the log with `runaway`. @returns the values of `orders`, which lie between its records */
async function fill(target: Target): Promise<readonly string[]> {
  const kept: string[] = []
  for (const bytes of [300_000, 10_000, 10]) {
    let status: number
    do {
      const value = String(kept.length)
      if ((await post(target, 'orders', value)) < 300) kept.push(value)
      status = await post(target, 'runaway', 'x'.repeat(bytes))
    } while (status < 300)
    expect(status).toBe(507)
  }
  return kept
}

async function expectRecovery(running: RunningBroker, kept: readonly string[]): Promise<void> {
  await until(async () => (await statusOf(running, '/ready')) === 200)
  await using client = await connectToAnyRelease(running.url)
  await client.admin().deleteTopic('runaway')
  const { broker } = running
  await until(() => broker.health().status === 'ok' && broker.logBytes.total < 12 << 20, 120_000)
  expect(await post(running, 'next', 'x'.repeat(300_000))).toBeLessThan(300)
  expect(await read(running)).toEqual(kept)
}

describe.skipIf(!canMount)('a full log', () => {
  it('rejects new data, and serves consumers and deletions', async () => {
    const running = await start({ data: mountDisk(24), zookeeperPort: 0 })
    await using client = await connectToAnyRelease(running.url)
    await client.admin().createTable('stock')
    await client.table('stock').put('old', '1')
    const zk = await ZooKeeperClient.connect({ port: running.zookeeperPort as number })
    await zk.call(op.create('/old'))
    const kept = await fill(running)

    expect([await statusOf(running, '/health'), await statusOf(running, '/ready')]).toEqual([
      503, 200,
    ])
    expect(await statusOf(running, '/tables/stock/rows/new', { method: 'PUT', body: '1' })).toBe(
      507,
    )
    await client.table('stock').delete('old')
    await zk.call(op.delete('/old'))
    expect(await zk.pipeline([op.create('/new')])).toMatchObject([{ error: 'ConnectionLoss' }])
    const from = { topics: 'orders', autoOffsetReset: 'earliest' } as const
    for (const reader of [
      client.consumer({ groupId: 'g', ...from }),
      client.queue({ group: 'q', ...from }),
    ]) {
      let count = 0
      const reading = reader.run(() => void count++)
      await until(() => count === kept.length)
      await reader.close()
      await reading
    }
    await expectRecovery(running, kept)
  })

  it('drains a backlog of jobs whose dead letters exceed the headroom', async () => {
    const running = await start({ data: mountDisk(24), logRetentionMs: 1000 })
    await using client = await connectToAnyRelease(running.url)
    const jobs = client.jobs<number[]>('imports')
    await jobs.add([0], { id: 'first' })
    let added = 1
    while ((await post(running, 'imports', `[${added}${' '.repeat(100_000)}]`)) < 300) added++
    const handler = ({ value: [index = 0] }: { readonly value: number[] }): void => {
      if (index % 4 === 0) throw new Error('bad file')
    }
    void jobs.work(handler, { concurrency: 4, attempts: 2, backoffMs: 100, onError: () => {} })
    await until(async () => (await jobs.counts()).failed === Math.ceil(added / 4), 120_000)
    expect(await jobs.add([1])).toBe(true)
  })

  it('restarts and recovers after another program has taken the headroom', async () => {
    const data = mountDisk(32)
    const first = await start({ data })
    const kept = await fill(first)
    await first.close()
    expect(() => writeFileSync(join(data, 'other'), Buffer.alloc(32 << 20))).toThrow('ENOSPC')
    await expectRecovery(await start({ data }), kept)
  })

  it('restarts after a crash whose unsynced data is larger than the reserve', async () => {
    const data = mountDisk(16)
    const first = await startBrokerProcess({ data })
    onTestFinished(async () => void (await first.kill('SIGKILL')))
    const value = 'x'.repeat(900_000)
    expect(await post(first, 'orders', value)).toBeLessThan(300)
    await first.kill('SIGKILL')
    expect(() => writeFileSync(join(data, 'other'), Buffer.alloc(16 << 20))).toThrow('ENOSPC')
    expect(await read(await start({ data }))).toEqual([value])
  })

  it('in a bucket shows in the health of an idle broker', async () => {
    const bucket = await startBucket()
    const shared = { storage: bucket.spec, clusterSecret: 's'.repeat(32) }
    const busy = await start({ ...shared, node: 'busy', data: mountDisk(256) })
    const { broker: idle } = await start({ ...shared, node: 'idle', data: mountDisk(256) })
    bucket.before = ({ body }) =>
      body.length > 100_000 ? errorResponse(400, 'XMinioAdminBucketQuotaExceeded') : undefined
    expect(await post(busy, 'orders', 'x'.repeat(300_000))).toBe(507)
    await until(() => idle.health().problems.join().includes('STORAGE_FULL'))
    bucket.before = () => undefined
    await until(() => idle.health().status === 'ok')
  })

  it('recovers on a disk that 0.9.1 has filled to the last byte', async () => {
    const data = mountDisk(32)
    const kept = await withRelease('0.9.1', async ({ cli }) => {
      const old = await startBrokerProcess({ cli, data })
      try {
        return await fill(old)
      } finally {
        await old.kill('SIGKILL')
      }
    })
    await expectRecovery(await start({ data }), kept)
  })

  it.each(['native', 'striped:auto:native'])(
    'on %s outlasts one full node, and frees all',
    async loglet => {
      const disks = { n1: mountDisk(24), n2: mountDisk(40), n3: mountDisk(40) }
      const nodes = await ThreeNodes.prepare()
      onTestFinished(() => nodes.close())
      await nodes.startAll(node => ({ loglet, data: disks[node] }))
      const running = nodes.running.get('n1') as RunningBroker
      const kept = await fill(running)
      expect(running.broker.logBytes.total).toBeGreaterThan(28 << 20)
      await expectRecovery(running, kept)
    },
  )

  it('in a bucket starts and recovers by releasing ballast', async () => {
    const bucket = await startBucket()
    const size = (): number => [...bucket.objects.values()].reduce((sum, o) => sum + o.length, 0)
    let quota = 32 << 20
    bucket.before = ({ method, body }) =>
      method === 'PUT' && size() + body.length > quota
        ? errorResponse(400, 'XMinioAdminBucketQuotaExceeded')
        : undefined
    const first = await start({ storage: bucket.spec, data: mountDisk(256) })
    const kept = await fill(first)
    await first.close()
    quota = size()
    await expectRecovery(await start({ storage: bucket.spec, data: mountDisk(256) }), kept)
  })
})
