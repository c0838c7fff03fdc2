import { expect, it } from 'vitest'
import { levelOf } from '../../../../broker/core/state/command-levels.ts'
import type { Command } from '../../../../broker/core/state/commands.ts'

it.each([
  [34, { type: 'publish', batches: [], expect: [] }],
  [34, { type: 'retain', partitions: [[1, 0]] }],
  [35, { type: 'retain', partitions: [[1, 0, 0]] }],
  [35, { type: 'retain', partitions: [], chosen: {} }],
  [34, { type: 'joinGroup' }],
  [35, { type: 'joinGroup', start: {} }],
  [35, { type: 'openShareGroup', subscription: [] }],
  [34, { type: 'restoreState', groups: [{}], shares: [{}] }],
  [35, { type: 'restoreState', groups: [{}, { history: {} }] }],
  [35, { type: 'restoreState', shares: [{ subscribed: [] }] }],
  [35, { type: 'finishRestore', jumps: 2 }],
  [35, { type: 'finishRestore', isPartial: true }],
])('returns %i, the highest level of the fields of %j', (level, command) => {
  expect(levelOf(command as Command)).toBe(level)
})
