// Two of the seeds of model.long.test.ts.

import { it } from 'vitest'
import { runHistoryModel } from './model.ts'

it.each([
  ['a transaction whose output topic is lost', 8],
  ['a copy, a power cut, a wipe and a rollback', 68],
])('clients keep their guarantees with %s (seed %i)', (_, seed) => runHistoryModel(seed))
