import type { Run } from '../ci/target.ts'

export const runs: readonly Run[] = [
  {
    name: 'npm run check',
    when: 'gate',
    action: { kind: 'program', command: ['npm', 'run', '--silent', 'check'] },
  },
]
