// Areas: client/connection, client/commit, client/producer

import { describe, it } from 'vitest'
import { testSeed } from '../../../support/seed.ts'
import { loadNames, runOvertakingModel } from './overtaking.ts'

describe.each(loadNames)('renewals and acks overtake %s', name => {
  it.each(Array.from({ length: 12 }, (_, i) => testSeed + i))('with seed %i', seed =>
    runOvertakingModel(name, seed),
  )
})
