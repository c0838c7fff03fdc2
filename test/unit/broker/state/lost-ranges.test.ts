// What the index records about the cause of a loss, before and after the feature level is finalized.

import { expect, it } from 'vitest'
import type { Command } from '../../../../broker/state/commands.ts'
import { baseLevel, integrityLevel } from '../../../../broker/state/feature-level.ts'
import { StateMachine } from '../../../../broker/state/state-machine.ts'
import { MemoryStore } from '../../../../broker/state/store/memory-store.ts'
import { isPowerCut } from '../../../../broker/state/topics/lost-ranges.ts'
import type { IndexEntry, PartitionState } from '../../../../broker/state/topics/topics.ts'
import type { Chain } from '../../../../loglets/chain.ts'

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
  expect(isPowerCut(entryOfLoss(integrityLevel, true), trimmed)).toBe(true)
  expect(isPowerCut(entryOfLoss(integrityLevel, false), trimmed)).toBe(false)
})

it('stores what the last release stores until the level is finalized', () => {
  for (const isCut of [true, false]) expect(entryOfLoss(baseLevel, isCut).start).toBe(0)
})
