// Assignment pushes and the join response, in any order.

import { expect, it } from 'vitest'
import { AssignmentSequencer } from '../../../client/consumer/assignment-sequencer.ts'

function listening() {
  const applied: unknown[] = []
  const sequencer = new AssignmentSequencer(({ name }) => applied.push(name))
  return { told: sequencer, heard: applied }
}

it('deltas that arrive before the response are applied after it', () => {
  const { told: sequencer, heard: applied } = listening()
  sequencer.push({ name: 'second', revision: 7, after: 5 })
  sequencer.push({ name: 'third', revision: 8, after: 7 })
  expect(applied).toEqual([])
  sequencer.onResponse({ name: 'first', revision: 5 })
  sequencer.push({ name: 'fourth', revision: 9, after: 8 })
  expect(applied).toEqual(['first', 'second', 'third', 'fourth'])
})

it('a delta from an earlier join is ignored', () => {
  const { told: sequencer, heard: applied } = listening()
  sequencer.push({ name: 'of before', revision: 4, after: 3 })
  sequencer.onResponse({ name: 'first', revision: 5 })
  sequencer.push({ name: 'of before, late', revision: 5, after: 4 })
  sequencer.push({ name: 'second', revision: 6, after: 5 })
  expect(applied).toEqual(['first', 'second'])
})

it('the newer of a full assignment and the response wins', () => {
  const newer = listening()
  newer.told.push({ name: 'pushed', revision: 6 })
  newer.told.onResponse({ name: 'reply', revision: 5 })
  expect(newer.heard).toEqual(['pushed'])
  const older = listening()
  older.told.push({ name: 'pushed', revision: 4 })
  older.told.onResponse({ name: 'reply', revision: 5 })
  older.told.push({ name: 'step', revision: 6, after: 5 })
  expect(older.heard).toEqual(['pushed', 'reply', 'step'])
})

it('full assignments from a broker without deltas are newer than the response', () => {
  const { told: sequencer, heard: applied } = listening()
  sequencer.push({ name: 'pushed' })
  sequencer.onResponse({ name: 'reply' })
  sequencer.push({ name: 'next' })
  expect(applied).toEqual(['pushed', 'next'])
})

it('bounds the deltas buffered before the response', () => {
  const { told: sequencer } = listening()
  const push = (): void => {
    for (let i = 0; i < 2000; i++) sequencer.push({ revision: i + 1, after: i })
  }
  expect(push).toThrow(expect.objectContaining({ code: 'BAD_FRAME' }))
})
