import { it } from 'vitest'
import { runConsumerModel } from './model.ts'

it.each([
  ['a backlog', 2],
  ['synchronous handlers', 5],
  ['a revocation during a backoff', 6],
  ['an outage during a dead letter', 8],
])('consumer.run is safe and makes progress with %s (seed %i)', (_, seed) =>
  runConsumerModel(seed, 'none'),
)

it.each([
  ['a dead letter', 13],
  ['only slow partitions', 21],
])('consumer.run makes progress at subscriptionsMax with %s (seed %i)', (_, seed) =>
  runConsumerModel(seed, 'subscriptions'),
)

it('consumer.run makes progress with a small outputBytesMax', () => runConsumerModel(38, 'output'))
