import { program, type Run } from '../../ci/target.ts'

export const runs: readonly Run[] = [
  {
    name: 'months on three nodes',
    areas: [
      'broker/core/state',
      'broker/core/maintenance',
      'broker/applications',
      'loglets/virtual-log',
    ],
    action: program('simulation/aging/run'),
  },
]
