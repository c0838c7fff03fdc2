// Applying a command blocks the event loop, so retention deletes many batches with many small commands.

import { expect, it } from 'vitest'
import {
  Retention,
  retainBatchesMax,
  retainSinglesMax,
} from '../../../../broker/core/maintenance/retention.ts'
import type { Command } from '../../../../broker/core/state/commands.ts'
import { migrateIndex } from '../../../../broker/core/state/old-formats/index-migration.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import { runUnsliced } from '../../../../wire/async/time-slice.ts'
import { encodeBatch, readBatchHeader } from '../../../../wire/index.ts'
import { ManualMachine } from '../../../support/broker/core/engine/manual-machine.ts'

const batch = encodeBatch([{ value: 'v' }], { now: 1 })
const header = readBatchHeader(batch)

/** The number of batches that each command drops, until all have expired. */
async function dropsOf(
  partitions: number,
  batches: number,
  stage: 'migrating' | 'migrated',
): Promise<readonly number[]> {
  const log = new ManualMachine()
  if (stage === 'migrated') await log.store.commit(runUnsliced(migrateIndex(log.store)))
  log.propose({ type: 'createTopic', topic: 't', partitions, config: {}, ifNotExists: false })
  for (let partition = 0; partition < partitions; partition++)
    for (let i = 0; i < batches; i++)
      log.propose({ type: 'produce', topicId: 1, partition, batch, header })
  log.stamp += 1000
  const { machine } = log
  const drops: number[] = []
  const stopping = new AbortController()
  const propose = async (command: Command) => {
    const { bytes } = machine.topics
    const decision = log.propose(command)
    drops.push((bytes - machine.topics.bytes) / batch.length)
    return decision
  }
  await new Retention({
    machine,
    clock: nodeClock,
    now: () => log.stamp,
    settings: { logRetentionMs: 1, logRetentionBytes: -1, offsetsRetentionMs: 1 },
    intervalMs: 1,
    growthBytes: 1,
    isLeader: () => true,
    propose,
    reporter: {
      succeeded: () => stopping.abort(),
      failed: error => expect.unreachable(error.message),
    },
  }).run(stopping.signal)
  expect(machine.topics.bytes).toBe(0)
  return drops
}

it.each([
  [1, 12_000],
  [40, 300],
  [3000, 1],
])(
  'drops at most its limit with one command, of %i partitions with %i batches',
  async (...sizes) => {
    const drops = await dropsOf(...sizes, 'migrated')
    expect(Math.max(...drops)).toBeLessThanOrEqual(retainBatchesMax)
    expect(drops.length).toBeLessThan(40)
  },
)

it('drops fewer batches per command until the index is migrated', async () => {
  expect(await dropsOf(1, 600, 'migrating')).toEqual([retainSinglesMax, 100])
  expect(await dropsOf(1, 600, 'migrated')).toEqual([600])
})

it('runs again at once if a check is requested during a pass', async () => {
  const log = new ManualMachine()
  const stopping = new AbortController()
  let passes = 0
  const retention = new Retention({
    machine: log.machine,
    clock: nodeClock,
    now: () => log.stamp,
    settings: { logRetentionMs: 1, logRetentionBytes: -1, offsetsRetentionMs: 1 },
    isLeader: () => true,
    intervalMs: 3_600_000,
    growthBytes: Infinity,
    propose: async command => log.propose(command),
    reporter: {
      succeeded: () => (++passes === 1 ? retention.scheduleCheck() : stopping.abort()),
      failed: error => expect.unreachable(error.message),
    },
  })
  retention.scheduleCheck()
  await retention.run(stopping.signal)
  expect(passes).toBe(2)
})
