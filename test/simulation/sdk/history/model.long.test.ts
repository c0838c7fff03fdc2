// Areas: client, broker/core/state/history

import { it } from 'vitest'
import { testSeed } from '../../../support/seed.ts'
import { runHistoryModel } from './model.ts'

const seeds = Array.from({ length: 200 }, (_, i) => testSeed + i)

it.each(seeds)('clients keep their guarantees through the recoveries of seed %i', runHistoryModel)
