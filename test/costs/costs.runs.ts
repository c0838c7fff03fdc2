import { program, type Run } from '../ci/target.ts'

export const runs: readonly Run[] = [
  { name: 'since the last release', when: 'gate', action: program('costs/main') },
]
