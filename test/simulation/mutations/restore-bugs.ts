// Planted bugs in the restores that the broker runs; see bugs.ts.

import type { PlantedBug } from './bugs.ts'

export const restoreBugs: readonly PlantedBug[] = [
  {
    name: 'restores: batches are indexed in a range that a trim has reserved',
    file: 'broker/core/engine/undo/trim-guard.ts',
    find: '    const { machine, isShared } = this.options\n',
    replace:
      '    if (range.length > 0) return true\n    const { machine, isShared } = this.options\n',
    scenario: 'restores',
    test: 'test/simulation/undo/regressions.test.ts',
  },
  {
    name: 'restores: the cleaner does not start again from the revived batches',
    file: 'broker/core/engine/read/live-batches.ts',
    find: 'if (lsn <= this.lowestFound.lsn) this.lowestFound',
    replace: 'if (lsn < 0) this.lowestFound',
    scenario: 'restores',
  },
  {
    name: 'restores: the restored topic does not take over the lanes',
    file: 'broker/core/state/undo/reveal-topics.ts',
    find: 'isSuccessor && lanesOf !== undefined && { lanesOf }',
    replace: 'false',
    scenario: 'restores',
  },
  {
    name: 'restores: a former leader continues its attempt',
    file: 'broker/core/state/undo/operation-machine.ts',
    find: '...(command.claims && { session }),',
    replace: '',
    scenario: 'restores',
    test: 'test/simulation/undo/regressions.test.ts',
  },
  {
    name: 'restores: aborted batches are indexed again',
    file: 'broker/service/undo/batch-indexer.ts',
    find: 'return entries.filter(entry => !aborted.has(entry))',
    replace: 'return entries',
    scenario: 'restores',
    failure: 'aborted transaction',
  },
  {
    name: 'restores: appended records get offsets that the newer topic has issued',
    file: 'broker/service/undo/replace-topic.ts',
    find: 'if (limit > next) await',
    replace: 'if (limit < 0) await',
    scenario: 'restores',
  },
  {
    name: 'restores: a group skips the appended records that it has not read',
    file: 'broker/service/undo/offset-map.ts',
    find: 'if (offset !== undefined) first =',
    replace: 'if (offset === -1) first =',
    scenario: 'restores',
    failure: 'has missed',
  },
  {
    name: 'restores: the undo of a statement brings back rows that were deleted since',
    file: 'broker/applications/tables/undo/undo-rows.ts',
    find: "return isChanged || (now?.revision ?? null) !== revision ? 'changed' : 'pending'",
    replace: "return (now?.revision ?? null) === revision ? 'pending' : 'changed'",
    scenario: 'restores',
    failure: 'the rows of',
  },
]
