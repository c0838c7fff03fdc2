// What the index records about the cause of a loss, before and after the feature level is finalized.

import { expect, it } from 'vitest'
import { applyFlagLevels, baseLevel } from '../../../../broker/core/state/apply-flags.ts'
import type { Command, Decision } from '../../../../broker/core/state/commands.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { isPowerCut } from '../../../../broker/core/state/topics/lost-ranges.ts'
import type { IndexEntry, PartitionState } from '../../../../broker/core/state/topics/topics.ts'
import type { Chain } from '../../../../loglets/chain.ts'

/** That of release 0.15.0. */
const levelBeforeTimelines = 28

/** A chain from which the segment with the loss was trimmed. */
const trimmed = { version: 1, segments: [{ index: 1, start: 100 }] } as unknown as Chain

function entryOfLoss(level: number, isCut: boolean): IndexEntry {
  const machine = new StateMachine(new MemoryStore())
  const run = (session: number, commands: readonly Command[]): unknown =>
    machine.apply(machine.applied, {
      header: { session, sequence: 0, stamp: 1 },
      bytes: 0,
      head: [],
      commands: commands.map(command => ({ command, batchStarts: [] })),
    })
  run(-1, [{ type: 'open', node: 'n', incarnation: 'i', level }])
  run(0, [
    ...(level > baseLevel ? [{ type: 'finalizeLevel', level } as const] : []),
    { type: 'createTopic', topic: 't', partitions: 1, config: {}, ifNotExists: false },
  ])
  machine.lose(2, 10, isCut)
  return machine.topics.at(machine.topics.partition(1, 0) as PartitionState, 0) as IndexEntry
}

it('knows the cause after the log was trimmed', () => {
  expect(isPowerCut(entryOfLoss(applyFlagLevels.marksUnexpectedLosses, true), trimmed)).toBe(true)
  expect(isPowerCut(entryOfLoss(applyFlagLevels.marksUnexpectedLosses, false), trimmed)).toBe(false)
})

it('stores what the last release stores until the level is finalized', () => {
  for (const isCut of [true, false]) expect(entryOfLoss(baseLevel, isCut).start).toBe(0)
})

it('lets an unfinished import only be dropped', () => {
  const machine = new StateMachine(new MemoryStore())
  const run = (session: number, sequence: number, ...commands: readonly Command[]): unknown[] => {
    const decisions: readonly Decision[] = machine
      .apply(machine.applied, {
        header: { session, sequence, stamp: 1 },
        bytes: 0,
        head: [],
        commands: commands.map(command => ({ command, batchStarts: [0] })),
      })
      .applied.flatMap(entry => entry.decisions)
    return decisions.map(decision => decision.ok || decision.code)
  }
  const open = { type: 'open', node: 'n', incarnation: 'i', level: levelBeforeTimelines } as const
  const row: Command = {
    type: 'restoreTopic',
    restore: 'r',
    index: 0,
    topic: 't',
    config: {},
    createdAt: 1,
    epochs: [[1, []]],
    ranges: new Uint8Array(16),
    source: { id: 's', leaderEpochs: new Uint8Array(8), copiedAt: 0 },
  }
  const finish: Command = { type: 'finishRestore', restore: 'r', topics: 1 }
  const items = [
    { offset: 0, next: 1, timestamp: 1, batch: new Uint8Array(), removed: true as const },
  ]
  const batches: Command = { type: 'restoreBatches', topicId: 1, partition: 0, after: 0, items }
  run(-1, 0, open)
  run(0, 0, { type: 'finalizeLevel', level: levelBeforeTimelines }, row)
  machine.lose(2, 10, true)
  run(-1, 0, open)
  expect(run(10, 0, row, batches, finish)).toEqual(Array(3).fill('RESTORE_INCOMPLETE'))
  expect(run(10, 1, { type: 'dropRestore', restore: 'r' }, row, finish)).toEqual([true, true, true])
})
