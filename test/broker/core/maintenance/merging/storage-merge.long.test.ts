// Merging on a broker with `storage`, while it is fenced and while others read the segment.

import { join } from 'node:path'
import { expect, it } from 'vitest'
import { createSnapshot } from '../../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../../broker/cli/snapshot/snapshot-restore.ts'
import type { Connection } from '../../../../../client/connection/connection.ts'
import { isBlockKey } from '../../../../../loglets/block/keys.ts'
import {
  readAll,
  type StorageBroker,
  storageBrokers,
  withClient,
} from '../../../../support/broker/cluster/storage-brokers.ts'
import { connected } from '../../../../support/broker/core/snapshot/dump.ts'
import { errorResponse, type FakeS3 } from '../../../../support/loglets/s3/fake-s3.ts'
import { until } from '../../../../support/until.ts'

const values = Array.from({ length: 260 }, (_, i) => String(i))
const merging = { retentionCheckIntervalMs: 50, tailCacheBytes: 0 }

/** Writes one block for each value to the first segment. */
function fragment(broker: StorageBroker): Promise<void> {
  return withClient(broker, async client => {
    const producer = client.producer({ lingerMs: 0 })
    for (const value of values) await producer.send('t', { value }, { partition: 0 })
  })
}

/** The blocks of the first segment, and of all its copies. */
function blocksOf({ objects }: FakeS3): readonly string[] {
  return [...objects.keys()].filter(key => key.startsWith('log/000000-') && isBlockKey(key))
}

/** One block of entries and the seal are left. */
function untilMerged(s3: FakeS3): Promise<unknown> {
  return until(() => blocksOf(s3).length === 2)
}

it('the successor of a broker that was fenced during a merge deletes its copy, and merges', async () => {
  const { s3, start } = await storageBrokers()
  const old = await start(merging)
  await fragment(old)
  const original = `log/${blocksOf(s3)[0]?.split('/')[1]}/`
  let copy: string | undefined
  // The copy gets its entries, but the broker never learns of it.
  s3.after = ({ method, key }) => {
    const isCopy = key.startsWith('log/000000-') && !key.startsWith(original)
    if (method === 'PUT' && isCopy && isBlockKey(key)) copy ??= key
    return key === copy ? errorResponse(503, 'SlowDown') : undefined
  }
  await old.broker.sealLog()
  await until(() => copy)
  const successor = await start(merging)
  s3.after = () => undefined
  expect(await until(() => old.fatal[0])).toMatchObject({ code: 'NODE_FENCED' })
  await untilMerged(s3)
  expect(blocksOf(s3)).not.toContain(copy)
  expect(await readAll(successor)).toEqual(values)
  await successor.close()
  expect(await readAll(await start())).toEqual(values)
})

it.each(['writing', 'read-only'])(
  'a snapshot of a %s broker is complete if a merge replaces the segment after it began',
  async mode => {
    const { s3, start, spec, root } = await storageBrokers()
    const writer = await start(merging)
    await fragment(writer)
    const source = mode === 'writing' ? writer : await start({ readOnly: true, tailCacheBytes: 0 })
    const path = join(root, 'log.snapshot')
    await connected(source.url, async connection => {
      const call = connection.call.bind(connection)
      let merged: Promise<unknown> | undefined
      const callAfterMerge: Connection['call'] = async (method, ...rest) => {
        if (method === 'fetch')
          await (merged ??= writer.broker.sealLog().then(() => untilMerged(s3)))
        return call(method, ...rest)
      }
      await createSnapshot(Object.assign(connection, { call: callAfterMerge }), path)
      expect(merged).toBeDefined()
    })
    const restored = await start({ storage: spec('restored') })
    await connected(restored.url, connection => restoreSnapshot(connection, path))
    expect(await readAll(restored)).toEqual(values)
  },
)
