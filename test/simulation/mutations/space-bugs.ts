// Planted bugs in the space that is kept for the state; see bugs.ts.

import type { PlantedBug } from './bugs.ts'

export const spaceBugs: readonly PlantedBug[] = [
  {
    name: 'full disk: the next checkpoint is assumed to need no space',
    file: 'broker/core/state/checkpoints/incremental.ts',
    find: 'const stateBytes = file?.size().usedBytes ?? 0',
    replace: 'const stateBytes = 0',
    scenario: 'watermark',
  },
  {
    name: 'full disk: a trim waits for a checkpoint that needs the space of that trim',
    file: 'broker/core/engine/checkpoints/log-trimmer.ts',
    find: 'this.ensureCheckpoint(safe, isUrgent)',
    replace: 'this.ensureCheckpoint(safe)',
    scenario: 'watermark',
  },
]
