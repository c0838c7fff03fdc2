// Areas: client/connection, client/commit, client/producer

import { describe, it } from 'vitest'
import { testSeed } from '../../../support/seed.ts'
import { conditionNames } from './conditions.ts'
import { runLockModel } from './lock-model.ts'
import { callNames, runCallModel } from './model.ts'

const seeds = (length: number): number[] => Array.from({ length }, (_, i) => testSeed + i)

describe.each(conditionNames)('%s', condition => {
  describe.each(callNames)('%s', name => {
    it.each(seeds(2))('keeps its guarantees with seed %i', seed =>
      runCallModel(name, condition, seed),
    )
  })

  it.each(seeds(12))('a lock has one holder with seed %i', seed => runLockModel(condition, seed))
})
