// Planted bugs in feature levels and in the handling of a full disk; see bugs.ts.

import type { PlantedBug } from './bugs.ts'

export const engineBugs: readonly PlantedBug[] = [
  {
    name: 'levels: a command is admitted before its level is finalized',
    file: 'broker/core/engine/level-gate.ts',
    find: 'this.require(command.type, levelOf(command))',
    replace: 'void levelOf',
    scenario: 'upgrade',
  },
  {
    name: 'levels: a member without a session does not delay finalization',
    file: 'broker/core/engine/level-gate.ts',
    find: 'isNew ? this.running() : this.others()',
    replace: 'this.options.sessions()',
    scenario: 'upgrade',
  },
  {
    name: 'levels: a new field does not raise the level of a command',
    file: 'broker/core/state/command-levels.ts',
    find: '[command.chosen, ...command.partitions.map(([, , unfinishedFrom]) => unfinishedFrom)]',
    replace: '[command.chosen]',
    scenario: 'upgrade',
  },
  {
    name: 'levels: a restart forgets the finalized level',
    file: 'broker/core/state/state-machine.ts',
    find: 'this.setLevel(level)\n',
    replace: 'this.setLevel(baseLevel)\n',
    scenario: 'upgrade',
  },
  {
    name: 'full disk: a refused sequence is left as a hole',
    file: 'broker/core/engine/proposer.ts',
    find: 'void this.fillHoles(holes)',
    replace: 'this.settling = false',
    scenario: 'full-disk',
  },
  {
    name: 'full disk: a refused entry is appended to fill its hole',
    file: 'broker/core/engine/proposer.ts',
    find: "entry.encoded = this.encode(entry.sequence, [{ type: 'void' }])",
    replace: 'rejectRefused(entry)',
    scenario: 'full-disk',
  },
  {
    name: 'full disk: the cleaner copies more than the headroom before it trims',
    file: 'broker/core/maintenance/cleaner/relocation.ts',
    find: 'if (isTrimDue || isStep) await this.trim(signal)',
    replace: 'if (isTrimDue) await this.trim(signal)',
    scenario: 'watermark',
  },
  {
    name: 'full disk: offset commits are rejected like producers',
    file: 'broker/core/engine/space/space-gate.ts',
    find: 'if (addsRecords(command)) {',
    replace: 'if (command.type.length > 0) {',
    scenario: 'watermark',
  },
  {
    name: 'full disk: a write fails with INTERNAL',
    file: 'broker/core/engine/proposer.ts',
    find: "new LogloomError('STORAGE_FULL', cause.message",
    replace: "new LogloomError('INTERNAL', cause.message",
    scenario: 'full-disk',
  },
]
