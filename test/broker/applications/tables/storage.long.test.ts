// Tables on clusters and on remote storage, and while their batches move.

import { describe, expect, it, onTestFinished } from 'vitest'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import { produce } from '../../../../wire/kafka/messages/records.ts'
import { storageBrokers } from '../../../support/broker/cluster/storage-brokers.ts'
import { nodeNames, ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { sideOf } from '../../../support/broker/kafka/side-of.ts'
import { batchOf } from '../../../support/kafka/batches.ts'
import { codecs } from '../../../support/kafka/codecs.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'
import { brokerAndClient, clientOf, expectFold, fill, rowsOf } from './changelog.ts'

describe('a cluster', () => {
  it('accepts tables while a node is down, and applies them from entry heads on all', async () => {
    const source = await brokerAndClient()
    await source.client.admin().createTable('t')
    await fill(source.client, 't', 0, 50, 'x'.repeat(1000))
    const { path } = await connected(source.running.url, to =>
      createSnapshot(to, temporaryDirectory()),
    )
    const nodes = await ThreeNodes.prepare()
    onTestFinished(() => nodes.close())
    await Promise.all([nodes.start('n1'), nodes.start('n2')])
    const n1 = nodes.running.get('n1') ?? expect.unreachable()
    const client = await clientOf(n1)
    const side = sideOf({ broker: n1 })
    onTestFinished(() => side.close())
    await connected(n1.url, to => restoreSnapshot(to, path))
    await nodes.start('n3')
    const partitions = [{ index: 0, records: batchOf({ codec: codecs.gzip, count: 2000 }) }]
    await side.request(
      produce,
      { transactionalId: null, acks: -1, timeoutMs: 60_000, topics: [{ name: 't', partitions }] },
      9,
    )
    await fill(client, 't', 0, 10, null)
    const rows = await expectFold(client, 't')
    expect(rows).toHaveLength(2040)
    for (const node of nodeNames)
      expect(
        await rowsOf(await clientOf(nodes.running.get(node) ?? expect.unreachable()), 't'),
      ).toEqual(rows)
  })
})

describe('a table in a bucket', () => {
  it('reaches a broker without a volume and a read-only one, after its batches have moved', async () => {
    const { spec, start } = await storageBrokers()
    const first = await start({ reclaimBytesMin: 1 << 20 })
    const { broker } = first
    const client = await clientOf(first)
    await client.admin().createTable('t')
    await fill(client, 't', 0, 3)
    await fill(client, 't', 0, 1, null)
    await fill(client, 't', 1, 2, 'newer')
    const rows = ['k1=newer@4', 'k2=v@2']
    await broker.switchLog(spec())
    const before = broker.applied
    // The cleaner relocates the table's batches to free the space of the deleted topic.
    await fill(client, 'garbage', 0, 20, 'x'.repeat(200_000))
    await client.admin().deleteTopic('garbage')
    await until(() => (broker.enforceRetention(), broker.cleaning.relocatedBytes > 0))
    expect(await broker.trimLog(before, false)).toBeGreaterThanOrEqual(before)
    expect(await expectFold(client, 't')).toEqual(rows)

    const drill = await clientOf(await start({ readOnly: true }))
    expect(await expectFold(drill, 't')).toEqual(rows)
    await expect(fill(drill, 't', 0, 1)).rejects.toMatchObject({ code: 'READ_ONLY' })
    await client.close()
    await first.close()
    const second = await clientOf(await start())
    expect(await expectFold(second, 't')).toEqual(rows)
    expect(await second.table('t').put('k2', 'w', { ifRevision: 2 })).toEqual({ revision: 5 })
  })
})
