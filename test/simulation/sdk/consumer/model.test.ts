import { it } from 'vitest'
import { runConsumerModel } from './model.ts'

it.each([
  ['a backlog', 2],
  ['synchronous handlers', 5],
  ['a revocation during a backoff', 6],
  ['an outage during a dead letter', 8],
])('consumer.run is safe and makes progress with %s (seed %i)', (_, seed) => runConsumerModel(seed))
