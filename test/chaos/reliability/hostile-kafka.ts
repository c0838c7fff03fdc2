// Runs kafka-attacks.ts against a broker with a 512 MB heap while another client works (see hostile-frames.ts).
//
// Kafka requests can be large: legitimate tools list 100,000 groups or topics in one. So memory may grow by several
// concurrent requests of that size, up to 1.5 times the heap limit.
// Usage: node dist/test/chaos/reliability/hostile-kafka.js [--short] [--seconds N] [--json] [--each]

import { hostile } from './hostile-frames.ts'
import { kafkaAttacks } from './kafka-attacks.ts'
import { suiteMain } from './suite.ts'

export const run = hostile({
  name: 'hostile-kafka',
  attacks: kafkaAttacks,
  rssGrowthMiBMax: 512,
  rssMiBMax: 768,
})

await suiteMain(import.meta.url, run)
