// The topic's row implies its unused partitions, so a new topic with ten thousand partitions costs one row.

import { expect, it } from 'vitest'
import type { Command } from '../../../../broker/core/state/commands.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { encodeBatch, readBatchHeader } from '../../../../wire/index.ts'

it('unused partitions are not stored individually, and exist after a restart', async () => {
  const store = new MemoryStore()
  const machine = new StateMachine(store)
  let sequence = 0
  const apply = (session: number, command: Command): void => {
    const header = { session, sequence: session < 0 ? 0 : sequence++, stamp: 1000 }
    machine.apply(machine.applied, {
      header,
      bytes: 0,
      head: [],
      commands: [{ command, batchStarts: [0] }],
    })
  }
  apply(-1, { type: 'open', node: 'n', incarnation: 'i' })
  apply(0, { type: 'createTopic', topic: 't', partitions: 500, config: {}, ifNotExists: false })
  const batch = encodeBatch([{ value: 'x' }], { now: 0 })
  const header = readBatchHeader(batch)
  apply(0, { type: 'produce', topicId: 1, partition: 3, batch, header })
  apply(0, { type: 'addPartitions', topicId: 1, partitions: 1000, config: {} })
  const changes = machine.takeChanges()
  expect(changes.ops.length).toBeLessThan(20)
  await store.commit(changes.ops)
  changes.done()
  const started = new StateMachine(store)
  const partitions = (of: StateMachine) => of.topics.byId.get(1)?.partitions
  expect(partitions(started)).toHaveLength(1000)
  expect(partitions(started)).toEqual(partitions(machine))
})
