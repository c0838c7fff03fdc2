// Areas: client/consumer, client/queue

import { it } from 'vitest'
import { testSeed } from '../../../support/seed.ts'
import { runConsumerModel } from './model.ts'

const seeds = Array.from({ length: 60 }, (_, i) => testSeed + i)

it.each(seeds)('consumer.run is safe and makes progress with seed %i', seed =>
  runConsumerModel(seed),
)
