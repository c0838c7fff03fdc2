// The type checks of the guard (guard.ts).

import { program, type Run } from '../../../ci/target.ts'

export const runs: readonly Run[] = [
  {
    name: 'types of the last release',
    areas: [
      'client',
      'wire',
      'broker/gateway',
      'broker/service',
      'broker/cli',
      'broker/applications',
    ],
    when: 'gate',
    action: program('compatibility/upgrade/programs/main'),
  },
]
