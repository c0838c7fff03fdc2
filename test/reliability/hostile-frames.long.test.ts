// The short run of hostile-frames.ts: each attack once, and the quick ones twice.

import { expect, it } from 'vitest'
import { run } from './hostile-frames.ts'
import { run as runKafka } from './hostile-kafka.ts'

it('a broker with a 512 MB heap survives each attack and keeps serving other clients', async () => {
  const result = await run({ form: 'short', seed: 1 })
  expect(result).toMatchObject({ passed: true, counts: { failed: 0, othersRefused: 0 } })
  expect(result.counts['othersPings']).toBeGreaterThan(0)
}, 180_000)

it('it also survives the Kafka protocol attacks', async () => {
  const result = await runKafka({ form: 'short', seed: 1 })
  expect(result).toMatchObject({ passed: true, counts: { failed: 0, othersRefused: 0 } })
  expect(result.counts['othersPings']).toBeGreaterThan(0)
}, 600_000)
