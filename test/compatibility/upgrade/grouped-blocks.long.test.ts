// Blocks that are grouped by partition, and 0.13.0, which cannot read them.
//
// Areas: loglets/block

import { join } from 'node:path'
import { expect, it } from 'vitest'
import { isGroupedBlock } from '../../../loglets/block/format.ts'
import { isBlockKey } from '../../../loglets/block/keys.ts'
import { storageBrokers } from '../../support/broker/cluster/storage-brokers.ts'
import { createKeyed, fetchKeyed, writeKeyed } from '../../support/broker/start/keyed-topic.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { type FakeS3, fakeS3Env } from '../../support/loglets/s3/fake-s3.ts'
import { until } from '../../support/until.ts'
import { withRelease } from './releases.ts'

const oldLevel = 26
/** Large enough to be grouped. */
const load = { requests: 1, batchRecords: 100, inFlight: 1 }

const blocksOf = ({ objects }: FakeS3): readonly Buffer[] =>
  [...objects].flatMap(([key, object]) => (isBlockKey(key) ? [object] : []))

const countGrouped = (s3: FakeS3): number => blocksOf(s3).filter(isGroupedBlock).length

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
