// Snapshots of a topic with small batches in many partitions.

import { readdirSync } from 'node:fs'
import { afterEach, expect, it, vi } from 'vitest'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import { connected, dump } from '../../../support/broker/core/snapshot/dump.ts'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { countSlices, writeInterleaved } from '../../../support/broker/interleaved-topic.ts'

const scene = useSnapshotFixture()
const records = 12_000

afterEach(() => void vi.restoreAllMocks())

it('restores all topics of a snapshot that has swept the log', async () => {
  const { url } = await scene.broker({ loglet: 'memory', tailCacheBytes: 0 })
  await writeInterleaved(url, 'before', 5, 10)
  await writeInterleaved(url, 'keyed', 100, records)
  await writeInterleaved(url, 'after', 5, 10)
  const slices = countSlices()
  const progress: number[] = []
  await connected(url, connection => {
    const onProgress = (completed: number, total: number): unknown =>
      progress.push(completed / total)
    return createSnapshot(connection, scene.snapshot, { onProgress })
  })
  expect(slices()).toBeLessThan(records / 50)
  expect(progress.at(-1)).toBe(1)
  expect(readdirSync(scene.directory)).toEqual(['one.snapshot'])
  const copy = await scene.broker({ loglet: 'memory' })
  await connected(copy.url, connection => restoreSnapshot(connection, scene.snapshot))
  expect(await connected(copy.url, dump)).toEqual(await connected(url, dump))
})
