// The broker's side of an import (protocol.md 13.4), without Kafka.

import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import { packNumbers } from '../../../../broker/core/snapshot/rows.ts'
import type { RunningBroker, StartBrokerOptions } from '../../../../broker/index.ts'
import type { Connection } from '../../../../client/connection/connection.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import type { Frame } from '../../../../wire/frames/frame.ts'
import { dump } from '../../../support/broker/core/snapshot/dump.ts'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import {
  describeImport,
  hiddenBatches,
  visibleRecords,
} from '../../../support/broker/core/snapshot/import-reads.ts'
import {
  batchesRequest,
  commitRequest,
  importRequest,
  type Span,
} from '../../../support/broker/core/snapshot/imports.ts'

const scene = useSnapshotFixture()
const topic = 't'
const finish = { restore: topic, topics: 1 }
const forever = { config: { 'retention.ms': '-1' } }

async function start(
  options: StartBrokerOptions = { loglet: 'memory' },
): Promise<{ running: RunningBroker; connection: Connection }> {
  const running = await scene.broker(options)
  const connection = await openConnection(running.url, {})
  scene.open.push(connection)
  return { running, connection }
}

/** Partition 0 starts inside a batch and has holes, 1 starts after its last batch, and 2 has no batch. */
async function fill(connection: Connection, config: Record<string, string>): Promise<void> {
  await connection.call(
    'importTopic',
    importRequest(
      topic,
      [
        [0, 0],
        [0, 0],
      ],
      { config },
    ),
  )
  for (const partition of [0, 1])
    await connection.call(
      'restoreBatches',
      batchesRequest(topic, partition, 0, [
        [2, 4],
        [4, 7],
        [9, 11],
      ]),
    )
  await connection.call(
    'importTopic',
    importRequest(
      topic,
      [
        [5, 13],
        [20, 22],
        [7, 7],
      ],
      { config },
    ),
  )
  await connection.call('restoreState', commitRequest(topic, 'g', [13, 20, 7]))
}

describe('an import', () => {
  it('rejects invalid rows and batches, and stays unchanged', async () => {
    const { connection } = await start()
    const row = importRequest(topic, [[1, 1]])
    await connection.call('importTopic', row)
    await connection.call('restoreBatches', batchesRequest(topic, 0, 0, [[1, 3]]))
    const before = await describeImport(connection, topic)
    const { page } = importRequest('other', [[0, 0]])
    const requests: [string, Frame, string][] = [
      ['importTopic', { ...row, page }, 'INVALID_REQUEST'],
      ['restoreTopic', { restore: topic, index: 0, page }, 'INVALID_REQUEST'],
      ['restoreTopic', { restore: topic, index: 0, page: row['page'] }, 'TOPIC_EXISTS'],
      ['importTopic', { ...row, sourceId: 'other' }, 'TOPIC_EXISTS'],
      ['importTopic', { ...row, sourceId: '' }, 'INVALID_REQUEST'],
      ['importTopic', { ...row, leaderEpochs: packNumbers([1, 1]) }, 'INVALID_REQUEST'],
      ['importTopic', { ...row, leaderEpochs: packNumbers([2 ** 32]) }, 'INVALID_REQUEST'],
      ['importTopic', importRequest(topic, [[0, 2 ** 52 + 1]]), 'INVALID_REQUEST'],
      ['importTopic', importRequest(topic, [[2, 1]]), 'INVALID_REQUEST'],
      [
        'importTopic',
        importRequest(topic, [[1, 1]], {
          config: { 'logloom.table': 'true', 'cleanup.policy': 'compact' },
        }),
        'INVALID_REQUEST',
      ],
      ['restoreBatches', batchesRequest(topic, 0, 3, [[2 ** 52, 2 ** 52 + 1]]), 'INVALID_REQUEST'],
      ['restoreBatches', batchesRequest(topic, 0, 0, [[2, 5]]), 'INVALID_REQUEST'],
      ['restoreBatches', batchesRequest(topic, 1, 0, [[0, 1]]), 'UNKNOWN_PARTITION'],
      ['readImport', { restore: topic, partition: 1, from: 0, to: 1 }, 'UNKNOWN_PARTITION'],
    ]
    for (const [i, [op, fields, code]] of requests.entries())
      await expect(connection.call(op, fields), `${i}: ${op}`).rejects.toMatchObject({ code })
    expect(await describeImport(connection, topic)).toEqual(before)
  })

  it("neither takes over nor reads the topic of a snapshot's restore", async () => {
    const { connection } = await start()
    const row = importRequest(topic, [[0, 0]])
    await connection.call('restoreTopic', { restore: topic, index: 0, page: row['page'] })
    const invalid = { code: 'INVALID_REQUEST' }
    await expect(connection.call('importTopic', row)).rejects.toMatchObject({
      code: 'TOPIC_EXISTS',
    })
    const other = { ...importRequest('other', [[0, 0]]), restore: topic }
    await expect(connection.call('importTopic', other)).rejects.toMatchObject(invalid)
    await expect(hiddenBatches(connection, topic, 0)).rejects.toMatchObject(invalid)
  })

  it('keeps append times in order when the importers have different clocks', async () => {
    const { connection } = await start()
    await connection.call('importTopic', importRequest(topic, [[0, 0]]))
    for (const [at, timestamp] of [2000, 1000, 3000].entries())
      await connection.call(
        'restoreBatches',
        batchesRequest(topic, 0, at, [[at, at + 1]], { timestamp }),
      )
    const batches = await hiddenBatches(connection, topic, 0)
    expect(batches.map(({ timestamp }) => timestamp)).toEqual([2000, 2000, 3000])
  })

  it('is not listed, measured or expired while hidden, and expires once finished', async () => {
    const { running, connection } = await start({ loglet: 'memory', retentionCheckIntervalMs: 10 })
    await fill(connection, { 'retention.ms': '1' })
    await connection.call('createTopic', { topic: 'visible', config: { 'retention.ms': '1ms' } })
    await connection.call('publish', { records: [{ topic: 'visible', partition: 0, value: '0' }] })
    await expect.poll(() => visibleRecords(connection, 'visible', 0)).toMatchObject({ start: 1 })
    expect(await hiddenBatches(connection, topic, 0)).toMatchObject([{ offset: 4 }, { offset: 9 }])
    expect(await hiddenBatches(connection, topic, 1)).toEqual([])
    expect(await dump(connection)).toMatchObject({ groups: {} })
    expect(JSON.stringify(await connection.call('describeGroup', { group: 'g' }))).not.toContain(
      '"t"',
    )
    const metrics = await (await fetch(`${running.url.replace('ws', 'http')}/metrics`)).text()
    expect(metrics).toContain('topic="visible"')
    expect(metrics).not.toMatch(/topic="(t|undefined|)"/)
    await connection.call('finishRestore', finish)
    await expect
      .poll(() => visibleRecords(connection, topic, 0))
      .toMatchObject({ end: 13, offsets: [] })
  })

  it('is compacted once finished', async () => {
    const { connection } = await start({
      loglet: 'memory',
      logCleanerBackoffMs: 10,
      logCleanerTailBytes: 0,
    })
    await fill(connection, { 'cleanup.policy': 'compact' })
    await connection.call('finishRestore', finish)
    // The newest batch is not compacted.
    await connection.call('publish', {
      records: [{ topic, partition: 0, key: 'new', value: '13' }],
    })
    await expect
      .poll(() => visibleRecords(connection, topic, 0))
      .toEqual({ start: 5, end: 14, offsets: [10, 13] })
  })

  it('blocks a trim of the log, and cannot be finished after a forced one', async () => {
    const { running, connection } = await start()
    await fill(connection, forever.config)
    await expect(
      connection.call('trimLog', { lsn: running.broker.describeLog().tail }),
    ).rejects.toMatchObject({
      code: 'TRIM_BLOCKED',
    })
    await connection.call('trimLog', { lsn: running.broker.describeLog().tail, force: true })
    await expect(connection.call('finishRestore', finish)).rejects.toMatchObject({
      code: 'RESTORE_INCOMPLETE',
    })
  })

  it('is in snapshots once finished, and continues at its ends', async () => {
    const [{ connection }, target] = [await start(), await start()]
    await fill(connection, forever.config)
    await connection.call('finishRestore', finish)
    await createSnapshot(connection, scene.snapshot)
    await restoreSnapshot(target.connection, scene.snapshot)
    expect(await dump(target.connection)).toEqual(await dump(connection))
    for (const each of [connection, target.connection]) {
      const records = [13, 22, 7].map((end, partition) => ({
        topic,
        partition,
        value: String(end),
      }))
      await each.call('publish', { records })
      expect(await Promise.all([0, 1, 2].map(i => visibleRecords(each, topic, i)))).toEqual([
        { start: 5, end: 14, offsets: [5, 6, 9, 10, 13] },
        { start: 20, end: 23, offsets: [22] },
        { start: 7, end: 8, offsets: [7] },
      ])
    }
  })

  it('grows to 10,000 partitions, and survives a restart', async () => {
    const options = { data: join(scene.directory, 'data'), partitionsPerTopicMax: 10_000 }
    const first = await start(options)
    const ranges = Array.from({ length: 10_000 }, (_, i): Span => [i * 2 ** 38, i * 2 ** 38 + 2])
    const last = ranges.at(-1) as Span
    await first.connection.call('importTopic', importRequest(topic, ranges.slice(0, 10), forever))
    await first.connection.call('importTopic', importRequest(topic, ranges, forever))
    await first.connection.call('restoreBatches', batchesRequest(topic, 9999, 0, [last]))
    for (const each of scene.open.splice(0).reverse()) await each.close()
    const { connection } = await start(options)
    expect(await describeImport(connection, topic)).toMatchObject({ ranges: ranges.flat() })
    await connection.call('finishRestore', finish)
    expect(await visibleRecords(connection, topic, 9999)).toMatchObject({
      offsets: [last[0], last[0] + 1],
    })
  })
})
