// The model test of queues and jobs, on two short seeds. model.long.test.ts has many more.

import { it } from 'vitest'
import { runSeed } from './scenario.ts'

it.each([2, 16])('queues and jobs are safe and make progress, seed %i', seed => runSeed(seed))
