// A restored topic has a new id, but its batches are in the runs of the old one.

import { expect, it, onTestFinished, vi } from 'vitest'
import { connect } from '../../../../client/index.ts'
import { LogRunReads } from '../../../../loglets/virtual-log/run-reads.ts'
import { storedBroker } from '../../../support/broker/data-copies.ts'
import { undoLatest, valuesOf } from '../../../support/broker/service/undo/undo-scene.ts'
import { untilSorted } from '../../../support/broker/until-sorted.ts'
import { lowerKnobs } from '../../../support/lower-knobs.ts'

it('a topic that was undeleted twice is read from runs, also after a restart', async () => {
  lowerKnobs({ 'sort.pollMs': 20, 'sort.idleMs': 200 })
  const options = { loglet: 'file,segment.bytes=200000', settings: { tailCacheBytes: 0 } }
  const first = await storedBroker(options)
  await using writer = await connect(first.url)
  const [admin, producer] = [writer.admin(), writer.producer()]
  const [partitions, rounds, value] = [[0, 1, 2, 3, 4, 5, 6, 7], 100, 'x'.repeat(200)]
  await admin.createTopic('t', { partitions: partitions.length })
  for (let deletions = 0; deletions < 2; deletions++) {
    for (let round = 0; round < rounds; round++)
      await Promise.all(partitions.map(partition => producer.send('t', { value }, { partition })))
    await admin.deleteTopic('t')
    await undoLatest(admin)
  }
  await untilSorted(first, 2)
  await writer.close()
  await first.close()

  await using reader = await connect((await storedBroker({ ...options, data: first.data })).url)
  const readRuns = vi.spyOn(LogRunReads.prototype, 'readRuns')
  onTestFinished(() => readRuns.mockRestore())
  expect(await valuesOf(reader, 't')).toHaveLength(2 * rounds * partitions.length)
  const results = await Promise.all(readRuns.mock.results.map(result => result.value))
  const found = results.flatMap(({ offsets }) => [...offsets]).filter(offset => offset >= 0)
  expect(found.length).toBeGreaterThan(rounds * partitions.length)
})
