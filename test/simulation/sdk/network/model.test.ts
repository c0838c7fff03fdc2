// model.long.test.ts has more seeds, and adds stalls and outages.

import { it } from 'vitest'
import { runNetworkModel, workloadNames } from './model.ts'

it.each(workloadNames)('%s needs no reconnect on a slow link', name =>
  runNetworkModel(name, 1, false),
)
