// Lag across lost ranges and trimmed records.

import { describe, expect, it } from 'vitest'
import { lagRecords, oldestUnread } from '../../../../broker/core/engine/group-lag.ts'
import type { Command } from '../../../../broker/core/state/commands.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import type { PartitionState } from '../../../../broker/core/state/topics/topics.ts'
import { lostOffsets } from '../../../../broker/core/state/topics/topics.ts'
import { encodeBatch, readBatchHeader } from '../../../../wire/batches/batch.ts'

describe('lag', () => {
  it('excludes lost and trimmed records, and takes its age from the first readable one', () => {
    const machine = new StateMachine(new MemoryStore())
    let time = 1000
    let session = 0
    let sequence = 0
    const open = (): void => {
      session = machine.applied
      sequence = 0
      const command = { type: 'open', node: 'n', incarnation: 'i' } as const
      const header = { session: -1, sequence: 0, stamp: time }
      machine.apply(session, {
        header,
        bytes: 0,
        head: [],
        commands: [{ command, batchStarts: [] }],
      })
    }
    const run = (command: Command): void => {
      const header = { session, sequence: sequence++, stamp: time }
      machine.apply(machine.applied, {
        header,
        bytes: 0,
        head: [],
        commands: [{ command, batchStarts: [0] }],
      })
    }
    const produce = (): void => {
      const batch = encodeBatch([{ value: 'v' }], { now: 0 })
      const header = readBatchHeader(batch)
      run({ type: 'produce', topicId: 1, partition: 0, batch, header })
    }
    open()
    run({ type: 'createTopic', topic: 't', partitions: 1, config: {}, ifNotExists: false })
    const partition = machine.topics.partition(1, 0) as PartitionState
    const lag = (offset: number): unknown => ({
      records: lagRecords(machine.topics, partition, offset),
      appendedAt: oldestUnread(machine.topics, partition, offset),
    })
    for (let i = 0; i < 3; i++) produce()
    expect(lag(1)).toEqual({ records: 2, appendedAt: 1000 })
    machine.lose(machine.applied, machine.applied + 3)
    time += 5000
    open()
    produce()
    expect(lag(1)).toEqual({ records: 3, appendedAt: 1000 })
    expect(lag(3)).toEqual({ records: 1, appendedAt: 6000 })
    run({ type: 'deleteRecords', topicId: 1, partition: 0, before: lostOffsets + 3 })
    expect(lag(1)).toEqual({ records: 1, appendedAt: 6000 })
    expect(lag(lostOffsets + 4)).toEqual({ records: 0, appendedAt: undefined })
  })
})
