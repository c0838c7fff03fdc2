// The model test of queues and jobs, on a few short seeds. model.long.test.ts has many more.

import { it } from 'vitest'
import { runSeed } from './scenario.ts'

it.each([2, 5, 7, 10, 13])('queues and jobs are safe and make progress, seed %i', seed =>
  runSeed(seed),
)
