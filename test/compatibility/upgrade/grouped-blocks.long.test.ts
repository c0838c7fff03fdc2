// Blocks that are grouped by partition, and 0.13.0, which cannot read them.
//
// Areas: loglets/block

import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { BlockLogletProvider } from '../../../loglets/block/block-provider.ts'
import { isGroupedBlock } from '../../../loglets/block/format.ts'
import { isBlockKey } from '../../../loglets/block/keys.ts'
import { position } from '../../../loglets/contract.ts'
import { storageBrokers, withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { startBucket } from '../../support/broker/start/bucket.ts'
import { createKeyed, fetchKeyed, writeKeyed } from '../../support/broker/start/keyed-topic.ts'
import { cliPath, startBrokerProcess } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { id, paramsOf } from '../../support/loglets/block/follower.ts'
import { MeteredCluster } from '../../support/loglets/block/metered-cluster.ts'
import { splitAnywhere } from '../../support/loglets/block/split-anywhere.ts'
import { type FakeS3, fakeS3Env } from '../../support/loglets/s3/fake-s3.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { importFrom } from './release.ts'
import { buildRelease, withRelease } from './releases.ts'

const oldLevel = 26
/** Large enough to be grouped. */
const load = { requests: 1, batchRecords: 100, inFlight: 1 }

const blocksOf = ({ objects }: FakeS3): readonly Buffer[] =>
  [...objects].flatMap(([key, object]) => (isBlockKey(key) ? [object] : []))

const countGrouped = (s3: FakeS3): number => blocksOf(s3).filter(isGroupedBlock).length

it('a cluster on S3 writes no grouped block until its last node is upgraded', () =>
  withRelease('0.13.0', ({ cli }) =>
    withDirectory(async directory => {
      const s3 = await startBucket()
      const cluster = await ClusterOfProcesses.start(directory, 3, {
        cli,
        args: ['--loglet', s3.spec],
      })
      const [first = ''] = cluster.urls
      const restart = async (node: number, build: string): Promise<void> => {
        await cluster.kill(node, 'SIGTERM')
        await cluster.startNode(node, build)
        await until(() => cluster.isHealthy())
      }
      let records = 0
      const writeAndRead = async (): Promise<void> => {
        // The node that seals becomes the sequencer, which writes the blocks.
        await withClient({ url: first }, client => client.admin().switchLog(s3.spec))
        await writeKeyed(first, load)
        records += load.batchRecords
        for (const url of cluster.urls)
          await until(async () => (await fetchKeyed(url, 5)).records === records)
      }
      try {
        await until(() => cluster.isHealthy())
        await createKeyed(first, oldLevel)
        await writeAndRead()
        for (const node of [0, 1]) await restart(node, cliPath)
        await writeAndRead()
        await withClient({ url: first }, client =>
          client.admin().moveSegment(1, `${s3.spec}&flush=10ms`),
        )
        await restart(0, cli)
        await writeAndRead()
        expect(countGrouped(s3)).toBe(0)

        for (const node of [0, 2]) await restart(node, cliPath)
        await until(async () => {
          await writeAndRead()
          return countGrouped(s3) > 0
        })
      } finally {
        await cluster.close()
      }
    }),
  ))

it('the blocks of 0.13.0 are grouped when they are merged, and that release then rejects the bucket', () =>
  withRelease('0.13.0', async ({ cli }) => {
    const { s3, root, spec, start } = await storageBrokers()
    const startOld = (name: string) =>
      startBrokerProcess({
        cli,
        data: join(root, name),
        env: fakeS3Env,
        args: ['--storage', spec()],
      })
    const old = await startOld('first')
    try {
      await createKeyed(old.url, oldLevel)
      await writeKeyed(old.url, load)
      await writeKeyed(old.url, { requests: 260, batchRecords: 1, inFlight: 1 })
    } finally {
      await old.kill('SIGTERM')
    }
    const upgraded = await start({ retentionCheckIntervalMs: 50, tailCacheBytes: 0 })
    const before = await fetchKeyed(upgraded.url, 5)
    expect([before.records, countGrouped(s3)]).toEqual([360, 0])
    await withClient(upgraded, client =>
      until(async () => (await client.admin().describeBroker()).featureLevel !== oldLevel),
    )
    await upgraded.broker.sealLog()
    await until(() => blocksOf(s3).length < 100)
    expect(countGrouped(s3)).toBe(1)
    expect(await fetchKeyed(upgraded.url, 5)).toEqual(before)
    expect(await upgraded.broker.verifyLog()).toMatchObject({ ok: true })
    await upgraded.close()
    const objects = new Map(s3.objects)
    await expect(startOld('second')).rejects.toThrow('was written by another program')
    expect(s3.objects).toEqual(objects)
  }))

it.each([false, true])(
  '0.13.0 fails at a grouped block instead of reporting a loss (sealed: %s)',
  async isSealed => {
    const { BlockLogletProvider: Provider } = (await importFrom(
      buildRelease('0.13.0'),
      'loglets/block/block-provider.js',
    )) as { BlockLogletProvider: typeof BlockLogletProvider }
    await MeteredCluster.run(async cluster => {
      const { provider } = cluster.addNode('n1', { splitter: () => splitAnywhere })
      const writer = await provider.create(id, paramsOf())
      await writer.append([new Uint8Array(100_000)])
      if (isSealed) await writer.seal()
      await cluster.clock.sleep(1000)
      const old = cluster.addNode('n2', { Provider, isMember: false })
      const reader = await old.provider.open(id, paramsOf())
      await expect(reader.readNext(position(0), position(1), 1)).rejects.toMatchObject({
        code: 'LOGLET_UNAVAILABLE',
        message: expect.stringContaining('was written by another program'),
      })
    })
  },
)
