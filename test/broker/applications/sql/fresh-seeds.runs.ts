// Longer runs of the generated tests, with other inputs for each commit.

import { freshSeed, program, type Run } from '../../../ci/target.ts'

/** The tests multiply their seed, and the result must fit 32 bits. */
const seed = 2 + (freshSeed() % 4000)
const env = {
  LOGLOOM_TEST_SEED: String(seed),
  LOGLOOM_TEST_STATEMENTS: '20000',
  LOGLOOM_TEST_SEQUENCES: '200',
  LOGLOOM_TEST_ROUNDS: '100',
}

export const runs: readonly Run[] = [
  // A query takes about 80 ms of CPU time.
  ...[0, 1].map(
    (half): Run => ({
      name: `12,500 queries, ${half + 1} of 2`,
      when: 'full',
      action: program('broker/applications/sql/differential/run', '12500', String(2 * seed + half)),
    }),
  ),
  ...['differential/round-trip', 'postgres/differential', 'write-model'].map(
    (name): Run => ({
      name,
      when: 'full',
      action: { kind: 'vitest', paths: [`test/broker/applications/sql/${name}.long.test.ts`], env },
    }),
  ),
]
