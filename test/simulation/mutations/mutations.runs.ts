// One run for each folder with planted bugs, so that a change there shows that they are still found.

import { dirname } from 'node:path'
import { program, type Run } from '../../ci/target.ts'
import { plantedBugs } from './bugs.ts'

export const runs: readonly Run[] = [...new Set(plantedBugs.map(({ file }) => dirname(file)))].map(
  folder => ({
    name: `planted bugs in ${folder}`,
    areas: [
      ...new Set(plantedBugs.map(({ file }) => file).filter(file => dirname(file) === folder)),
    ],
    action: program('simulation/mutations/run', '--folder', folder, '--jobs', '1'),
  }),
)
