// Snapshots of a topic with small batches in many partitions.

import { readdirSync } from 'node:fs'
import { afterEach, expect, it, vi } from 'vitest'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { connected, dump } from '../../../support/broker/core/snapshot/dump.ts'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { countSlices, writeInterleaved } from '../../../support/broker/interleaved-topic.ts'

const scene = useSnapshotFixture()
const records = 12_000

afterEach(() => void vi.restoreAllMocks())

it.each([
  { broker: 'sweeps the log', sweeps: Infinity },
  { broker: 'is too old to sweep', sweeps: 0 },
  { broker: 'is replaced by an older one', sweeps: 1 },
])('restores all topics if the broker $broker', async ({ sweeps }) => {
  const { url } = await scene.broker({ loglet: 'memory', tailCacheBytes: 0 })
  await writeInterleaved(url, 'before', 5, 10)
  await writeInterleaved(url, 'keyed', 100, records)
  await writeInterleaved(url, 'after', 5, 10)
  const slices = countSlices()
  const progress: number[] = []
  await connected(url, connection => {
    const call = connection.call.bind(connection)
    let left = sweeps
    vi.spyOn(connection, 'call').mockImplementation(async (op, ...rest) => {
      if (op === 'fetchMany' && left-- <= 0) throw new LogloomError('UNKNOWN_OP', 'unknown')
      return call(op, ...rest)
    })
    const onProgress = (completed: number, total: number): unknown =>
      progress.push(completed / total)
    return createSnapshot(connection, scene.snapshot, { onProgress })
  })
  expect(slices() < records / 50).toBe(sweeps === Infinity)
  expect(progress.at(-1)).toBe(1)
  expect(readdirSync(scene.directory)).toEqual(['one.snapshot'])
  const copy = await scene.broker({ loglet: 'memory' })
  await connected(copy.url, connection => restoreSnapshot(connection, scene.snapshot))
  expect(await connected(copy.url, dump)).toEqual(await connected(url, dump))
})
