// Imports from earlier releases open intact, and can be finished. write-import-fixtures.ts wrote the fixtures.

import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { packNumbers } from '../../../broker/core/snapshot/rows.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { useSnapshotFixture } from '../../support/broker/core/snapshot/fixture.ts'
import {
  describeImport,
  hiddenBatches,
  visibleRecords,
} from '../../support/broker/core/snapshot/import-reads.ts'
import { batchesRequest, importRequest } from '../../support/broker/core/snapshot/imports.ts'
import { afterDowntime } from './fixture-clock.ts'

const fixtures = fileURLToPath(new URL('../../fixtures/', import.meta.url))
const pathOf = (format: string): string => join(fixtures, format, 'imports.tar.gz')
const formats = readdirSync(fixtures).filter(name => existsSync(pathOf(name)))
const scene = useSnapshotFixture()
const far = 2 ** 40

describe.each(formats)('imports of %s', format => {
  it.each(['with', 'without'])('open %s the state store, and finish', async store => {
    const data = join(scene.directory, 'data')
    mkdirSync(data)
    execFileSync('tar', ['-xzf', pathOf(format), '-C', data])
    if (store === 'without') rmSync(join(data, 'state/store'), { recursive: true })
    const { url } = await scene.broker({ data, ...afterDowntime })
    await connected(url, async connection => {
      const topic = 'unfinished'
      expect((await connection.call('listTopics'))['topics']).toMatchObject([{ topic: 'finished' }])
      expect(await describeImport(connection, 'finished')).toEqual({
        done: true,
        next: [20],
        ranges: [13, 20],
        leaderEpochs: [3],
        copiedAt: 1000,
      })
      expect(await visibleRecords(connection, 'finished', 0)).toEqual({
        start: 13,
        end: 20,
        offsets: [13, 14, 17, 18],
      })
      expect(await describeImport(connection, topic)).toEqual({
        done: false,
        next: [19, far + 2],
        ranges: [13, 20, far, far],
        leaderEpochs: [3, 7],
        copiedAt: 2000,
      })
      expect(await hiddenBatches(connection, topic, 0)).toMatchObject([
        { offset: 12 },
        { offset: 17 },
      ])

      const row = importRequest(topic, [[14, 14]], { config: { 'retention.ms': '-1' } })
      const other = { ...row, sourceId: 'other', leaderEpochs: packNumbers([9]) }
      await expect(connection.call('importTopic', other)).rejects.toMatchObject({
        code: 'TOPIC_EXISTS',
      })
      await connection.call('importTopic', row)
      await connection.call(
        'restoreBatches',
        batchesRequest(topic, 0, 15, [
          [17, 19],
          [20, 22],
        ]),
      )
      await connection.call('finishRestore', { restore: topic, topics: 1 })
      expect(await visibleRecords(connection, topic, 0)).toEqual({
        start: 14,
        end: 22,
        offsets: [14, 17, 18, 20, 21],
      })
      expect(await visibleRecords(connection, topic, 1)).toEqual({
        start: far,
        end: far + 2,
        offsets: [far, far + 1],
      })
      expect(
        (await connection.call('fetchOffsets', { group: 'readers' }))['offsets'],
      ).toMatchObject([
        { topic: 'finished', offset: 18 },
        { topic, offset: 18 },
      ])
    })
  })
})
