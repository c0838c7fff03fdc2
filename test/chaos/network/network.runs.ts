import { program, type Run } from '../../ci/target.ts'

export const runs: readonly Run[] = [
  {
    name: 'faults that do not heal',
    areas: ['broker/cluster', 'loglets/native', 'client/connection'],
    load: 'timing',
    action: program('chaos/network/main'),
  },
]
