// Tables in snapshots: a restore rebuilds the rows from the changelog, with their revisions.

import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { tableState } from '../../../../broker/applications/tables/state/table-machine.ts'
import { tableConfig } from '../../../../broker/applications/tables/state/topic-rules.ts'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import {
  dropRestore,
  type RestoreOptions,
  restoreSnapshot,
} from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import { emptyTotals } from '../../../../broker/core/snapshot/check-archive.ts'
import { packPage, type TopicRow, topicRow } from '../../../../broker/core/snapshot/rows.ts'
import { compressBatch, encodeBatch, packFrame, wireLimits } from '../../../../wire/index.ts'
import { produce } from '../../../../wire/kafka/messages/records.ts'
import { batchesOf, head, writeArchive } from '../../../support/broker/core/snapshot/archives.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { sideOf } from '../../../support/broker/kafka/side-of.ts'
import { batchOf } from '../../../support/kafka/batches.ts'
import { codecs } from '../../../support/kafka/codecs.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'
import { brokerAndClient, expectFold, fill, rowsOf, type Started } from './changelog.ts'

async function snapshotOf({ running }: Started): Promise<string> {
  return (await connected(running.url, to => createSnapshot(to, temporaryDirectory()))).path
}

const restore = ({ running }: Started, path: string, options?: RestoreOptions) =>
  connected(running.url, to => restoreSnapshot(to, path, options))

const storedRows = ({ running }: Started): number => running.broker.machineOf(tableState).total.rows

describe('a restored table', () => {
  it('has the rows and revisions of a compacted one with batches of both formats', async () => {
    const source = await brokerAndClient({ logCleanerTailBytes: 0 })
    const { client, running } = source
    await client.admin().createTable('t', { config: { 'min.cleanable.dirty.ratio': '0' } })
    await client.admin().createTable('other')
    // The largest batch grows when compaction removes one record and adds offsets to the others.
    const records = Array.from({ length: 9000 }, (_, i) => ({
      key: `k${i}`,
      value: 'x'.repeat(103),
    }))
    const largest = encodeBatch(records, { now: 1 })
    await client.producer().sendEncoded('t', 0, largest)
    const side = sideOf({ broker: running })
    for (const count of [50, 3, 10]) {
      const partitions = [{ index: 0, records: batchOf({ codec: codecs.gzip, count }) }]
      await side.request(
        produce,
        { transactionalId: null, acks: -1, timeoutMs: 60_000, topics: [{ name: 't', partitions }] },
        9,
      )
    }
    side.close()
    await client.table('t').delete('k0')
    const { revision } = await client.table('t').put('last', 'v')
    const log = running.broker.topicByName('t')?.partitions[0]
    await until(() => (running.broker.enforceRetention(), log?.compaction.to === revision))
    expect(log?.records).toBe(8999 + 50 + 2)
    expect((await running.broker.read(log?.topicId ?? 0, 0, 0, 1)).bytes).toBeGreaterThan(
      wireLimits.batchBytesMax,
    )

    const target = await brokerAndClient()
    await restore(target, await snapshotOf(source), { topics: ['t'], rename: { t: 'copy' } })
    expect(await expectFold(target.client, 'copy')).toEqual(await rowsOf(client, 't'))
    expect(await target.client.admin().listTables()).toHaveLength(1)
    expect(await target.client.table('copy').put('last', 'w', { ifRevision: revision })).toEqual({
      revision: revision + 1,
    })
  })

  it('keeps expiry times, and loses the rows of leases', async () => {
    const [source, target] = [await brokerAndClient(), await brokerAndClient()]
    await source.client.admin().createTable('t')
    const table = source.client.table('t')
    await table.put('leased', 'v', { lease: await source.client.lease({ ttlMs: 600_000 }) })
    await table.put('timed', 'v', { ttlMs: 3_600_000 })
    await restore(target, await snapshotOf(source))
    expect(await rowsOf(target.client, 't')).toEqual(['timed=v@1'])
    expect(await target.client.table('t').get('timed')).toEqual(await table.get('timed'))
    await expectFold(target.client, 't')
  })

  it('stops at tablesBytesMax, and can then be dropped or resumed', async () => {
    const source = await brokerAndClient()
    await source.client.admin().createTable('t')
    // The first request has more records than one command takes.
    await fill(source.client, 't', 0, 10_500)
    await fill(source.client, 't', 0, 10, 'x'.repeat(250_000))
    const path = await snapshotOf(source)
    const data = temporaryDirectory()
    const small = await brokerAndClient({ data, loglet: 'file', tablesBytesMax: 2 << 20 })
    const tooLarge = { code: 'LIMIT_EXCEEDED', message: expect.stringContaining('tablesBytesMax') }
    await expect(restore(small, path)).rejects.toMatchObject(tooLarge)
    expect(storedRows(small)).toBeGreaterThan(0)
    expect(await connected(small.running.url, to => dropRestore(to, path))).toBe(1)
    expect(storedRows(small)).toBe(0)

    await expect(restore(small, path)).rejects.toMatchObject(tooLarge)
    await expect(small.client.table('t').get('k0')).rejects.toMatchObject({
      code: expect.stringMatching(/TOPIC/),
    })
    await small.close()
    const large = await brokerAndClient({ data, loglet: 'file' })
    expect((await restore(large, path)).skippedBytes).toBeGreaterThan(0)
    expect((await rowsOf(large.client, 't')).join()).toBe((await rowsOf(source.client, 't')).join())
  })
})

describe('a crafted archive', () => {
  async function archiveOf(batch: Uint8Array, changes: Partial<TopicRow> = {}): Promise<string> {
    const path = join(temporaryDirectory(), 'crafted.snapshot')
    const row: TopicRow = {
      topic: 't',
      config: tableConfig,
      createdAt: 1,
      epochs: [[1, []]],
      ranges: [[0, 1]],
      ...changes,
    }
    const counts = {
      topics: 1,
      partitions: row.ranges.length,
      batches: 1,
      records: 1,
      batchBytes: batch.length,
    }
    const parts = [
      ['head', packFrame({ ...head })],
      ['topics', packPage([topicRow(row)])],
      ['batches', batchesOf(0, 0, [[0, 1, 2, batch]])],
    ] as const
    await writeArchive(path, parts, { ...emptyTotals(), ...counts })
    return path
  }
  const one = (key: string, value = 'v'): Uint8Array => encodeBatch([{ key, value }], { now: 1 })

  it('is rejected if it breaks a rule of tables, and restored if it is only compressed', async () => {
    const target = await brokerAndClient()
    const cases: readonly (readonly [string, Uint8Array, Partial<TopicRow>?])[] = [
      [
        'INVALID_PARTITIONS',
        one('k'),
        {
          epochs: [[2, []]],
          ranges: [
            [0, 1],
            [0, 0],
          ],
        },
      ],
      ['INVALID_CONFIG', one('k'), { config: { 'logloom.table': 'true' } }],
      ['INVALID_RECORD', one('')],
      ['MESSAGE_TOO_LARGE', one('k'.repeat(2000))],
      ['MESSAGE_TOO_LARGE', await compressBatch(one('k', 'x'.repeat(8 << 20)), 'gzip')],
    ]
    for (const [code, batch, changes] of cases) {
      const path = await archiveOf(batch, changes)
      await expect(restore(target, path)).rejects.toMatchObject({ code })
      await connected(target.running.url, to => dropRestore(to, path))
    }
    expect(storedRows(target)).toBe(0)
    await restore(target, await archiveOf(await compressBatch(one('k', 'x'.repeat(99)), 'gzip')))
    expect(await expectFold(target.client, 't')).toEqual([`k=${'x'.repeat(99)}@0`])
  })
})
