// The short run of hostile-frames.ts: each attack once, and the quick ones twice.
//
// Areas: wire, broker/gateway, broker/kafka
// CI: timing

import { expect, it } from 'vitest'
import { run } from './hostile-frames.ts'
import { run as runKafka } from './hostile-kafka.ts'

const protocols = [
  { name: 'WebSocket and HTTP', run },
  { name: 'Kafka', run: runKafka },
]

it.each(protocols)(
  'a broker with a 512 MB heap survives each attack over $name and keeps serving other clients',
  async protocol => {
    const result = await protocol.run({ form: 'short', seed: 1 })
    expect(result).toMatchObject({ passed: true, counts: { failed: 0, othersRefused: 0 } })
    expect(result.counts['othersPings']).toBeGreaterThan(0)
  },
)
