// Random migrations from an in-memory Kafka to a real broker. `LOGLOOM_TEST_SEED` is the first seed, and
// `LOGLOOM_TEST_SEQUENCES` the number of seeds.
//
// Areas: broker/core/state/restore, loglets/kafka

import { afterAll, beforeAll, expect, it } from 'vitest'
// The broker would import it during the first request, which can then time out.
import '../../../../broker/kafka/adapter.ts'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import { connect } from '../../../../client/index.ts'
import { connectKafka } from '../../../../loglets/kafka/connection.ts'
import { testSeed } from '../../../support/seed.ts'
import { makeRepeatable } from './repeatable.ts'
import { type Fixture, Scenario } from './scenario.ts'
import { activities } from './workload.ts'

const sequencesDefault = 30
const sequences = Number(process.env['LOGLOOM_TEST_SEQUENCES'] ?? sequencesDefault)
const reached = new Set<string>()

let broker: RunningBroker
let fixture: Fixture

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  const endpoint = { hosts: [], tls: false, sasl: undefined }
  fixture = {
    consumer: connectKafka(`127.0.0.1:${broker.port}`, endpoint, {}, { Fetch: 12 }),
    client: await connect(broker.url),
    connection: await openConnection(broker.url, {}),
    reach: state => reached.add(state),
  }
})

afterAll(async () => {
  fixture.consumer.close()
  await Promise.all([fixture.client.close(), fixture.connection.close()])
  await broker.close()
})

it.each(Array.from({ length: sequences }, (_, i) => testSeed + i))(
  'imports what Kafka has committed, or reports why it cannot (seed %i)',
  seed => {
    makeRepeatable()
    return new Scenario(seed, fixture).run()
  },
)

// Not a test of its own, which would be skipped with other seeds.
afterAll(() => {
  if (testSeed !== 1 || sequences < sequencesDefault) return
  const expected = [
    'stale metadata',
    'fenced leader epoch',
    'no leader',
    'connection error',
    'throttled fetch',
    'incomplete batch',
    'offset out of range',
    'aborted batch',
    'empty batch',
    'sparse batch',
    'delete horizon',
    'start inside a batch',
    'deletion past the copy',
    'added partition',
    'new topic',
    'batches of another importer',
    'killed at restoreBatches',
    'killed at restoreState',
    'killed at finishRestore',
    'truncated in Kafka to',
    'was recreated',
    'cutover',
    'cutover with a follower',
    'copy up to an open transaction',
    ...activities.map(activity => `refused for ${activity}`),
  ]
  expect(expected.filter(state => !reached.has(state))).toEqual([])
})
