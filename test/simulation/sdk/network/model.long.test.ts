// Areas: client/connection

import { describe, it } from 'vitest'
import { testSeed } from '../../../support/seed.ts'
import { runNetworkModel, workloadNames } from './model.ts'

const seeds = (count: number): number[] => Array.from({ length: count }, (_, i) => testSeed + 1 + i)

describe.each(workloadNames)('%s', name => {
  it.each(seeds(5))('needs no reconnect on a slow link with seed %i', seed =>
    runNetworkModel(name, seed, false),
  )

  it.each([testSeed, ...seeds(15)])('recovers from stalls and outages with seed %i', seed =>
    runNetworkModel(name, seed, true),
  )
})
