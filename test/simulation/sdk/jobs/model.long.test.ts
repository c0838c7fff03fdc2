// The model test of queues and jobs. Each value of LOGLOOM_TEST_SEED selects another range of seeds.
//
// Areas: client/jobs, broker/applications/jobs

import { it } from 'vitest'
import { testSeed } from '../../../support/seed.ts'
import { runSeed } from './scenario.ts'

const length = 150
const seeds = Array.from({ length }, (_, i) => (testSeed - 1) * length + i + 1)

it.each(seeds)('queues and jobs are safe and make progress, seed %i', seed => runSeed(seed))
