// Planted bugs in the history window and in the replay of the past; see bugs.ts.

import type { PlantedBug } from './bugs.ts'

export const historyBugs: readonly PlantedBug[] = [
  {
    name: 'history: a restore point ignores the live batches below its position',
    file: 'broker/core/engine/undo/history-window.ts',
    find: '{ ...stored, floor, unused, measures }',
    replace: '{ ...stored, floor: stored.position, unused, measures }',
    scenario: 'history',
  },
  {
    name: 'history: the window keeps only the points inside it',
    file: 'broker/core/engine/undo/window-plan.ts',
    find: 'points.findLastIndex(({ time }) => time <= start)',
    replace: 'points.findLastIndex(({ time }) => time <= start) + 1',
    scenario: 'history',
  },
  {
    name: 'history: the replay stops one command late',
    file: 'broker/core/engine/undo/rebuild-past.ts',
    find: '      stop = moment\n',
    replace: '      stop = moment\n      if (follower === undefined) return false\n',
    scenario: 'history',
  },
  {
    name: 'history: a moment before the oldest base gets the state of that base',
    file: 'broker/core/engine/undo/rebuild-past.ts',
    find: '  for (const base of bases) {\n',
    replace:
      '  const oldest = bases.at(-1)?.position ?? 0\n' +
      "  if ('position' in target && target.position < oldest) target = { position: oldest, index: 0 }\n" +
      '  for (const base of bases) {\n',
    scenario: 'history',
  },
  {
    name: 'history: tiering deletes a segment that the window needs',
    file: 'broker/core/engine/undo/history-window.ts',
    find: 'return oldest === undefined || usesRange(oldest, from, to)',
    replace: 'return oldest === undefined',
    scenario: 'history',
  },
  {
    name: 'history: erasure waits for the window',
    file: 'broker/core/maintenance/cleaner/erasure.ts',
    find: 'await window.cut(before)',
    replace: '',
    scenario: 'history',
    failure: 'erasure',
  },
  {
    name: 'history: a lack of space does not shorten the window',
    file: 'broker/core/engine/undo/history-window.ts',
    find: 'if (lacking > 0) {',
    replace: 'if (lacking === Infinity) {',
    scenario: 'history-disk',
  },
]
