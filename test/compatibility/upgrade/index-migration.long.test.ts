// A directory of the last release with many small batches is migrated while the broker serves clients and is killed.
//
// Areas: broker/core/state/index, broker/core/state/store

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { isIndexMigrated } from '../../../broker/core/state/old-formats/index-migration.ts'
import { migrationKey, prefixRange } from '../../../broker/core/state/store/keys.ts'
import { openLmdbStore } from '../../../broker/core/state/store/lmdb-store.ts'
import { connect } from '../../../client/index.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { connectToAnyRelease } from './connect-any-release.ts'
import type { Release } from './release.ts'
import { withRelease } from './releases.ts'

const partitions = 500
const rounds = 200

/** Writes one batch to each partition. */
async function writeRounds(
  { connect: open }: Pick<Release['client'], 'connect'>,
  url: string,
  from: number,
  to: number,
): Promise<void> {
  const client = await open(url)
  await client.admin().createTopic('t', { partitions, ifNotExists: true })
  const producer = client.producer()
  for (let round = from; round < to; round++)
    await producer.sendBatch(
      Array.from({ length: partitions }, (_, partition) => ({
        topic: 't',
        partition,
        value: `${partition}/${round}`,
      })),
    )
  await client.close()
}

async function expectRounds(url: string, count: number): Promise<void> {
  const client = await connectToAnyRelease(url)
  const wrong: unknown[] = []
  let records = 0
  for await (const record of client.read('t', { from: 'beginning', until: 'end' })) {
    records++
    if (record.value !== `${record.partition}/${record.offset}`) wrong.push(record)
  }
  await client.close()
  expect([records, wrong]).toEqual([count * partitions, []])
}

async function inspect(data: string) {
  const store = await openLmdbStore(join(data, 'state/store'))
  const rows = [...store.range(prefixRange(4)), ...store.range(prefixRange(10))]
  const started = store.get(migrationKey) === undefined ? 'waiting' : 'running'
  const phase = isIndexMigrated(store) ? 'finished' : started
  await store.close()
  return { phase, bytes: rows.reduce((sum, [key, value]) => sum + key.length + value.length, 0) }
}

it('migrates the batch index across kills, and keeps each record', () =>
  withRelease('0.3.0', release =>
    withDirectory(async data => {
      const old = await startBrokerProcess({ data, cli: release.cli })
      await writeRounds(release.client, old.url, 0, rounds)
      await old.kill('SIGTERM')
      const before = await inspect(data)
      expect(before.bytes / (rounds * partitions)).toBeGreaterThan(90)

      let written = rounds
      const phases: string[] = []
      for (let delayMs = 0; phases.at(-1) !== 'finished'; delayMs += 100) {
        const broker = await startBrokerProcess({ data })
        try {
          await writeRounds({ connect }, broker.url, written, ++written)
          await sleep(delayMs)
        } finally {
          await broker.kill('SIGKILL')
        }
        phases.push((await inspect(data)).phase)
      }
      expect(phases).toContain('running')
      expect((await inspect(data)).bytes / (written * partitions)).toBeLessThan(15)

      const broker = await startBrokerProcess({ data })
      try {
        await expectRounds(broker.url, written)
      } finally {
        await broker.kill('SIGKILL')
      }
    }),
  ))
