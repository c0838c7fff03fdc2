// Runs generated sequences on Logloom and Kafka, compares each response, and shrinks each kind of difference.
//
//   node dist/test/compatibility/kafka/generated/run.js TOOLS [--from SEED] [--seeds COUNT] [--concurrency COUNT]
//   node dist/test/compatibility/kafka/generated/run.js TOOLS --replay STEPS     the JSON that a failure prints
//   node dist/test/compatibility/kafka/generated/run.js TOOLS --planted          finds and shrinks planted faults
//
// TOOLS is the directory that setup.sh has filled. `--kafka HOST:PORT` uses a running Kafka instead, and reduces its
// threads. It must be a single node with the id 1 and `group.initial.rebalance.delay.ms=0`.

import { parseArgs } from 'node:util'
import { startBrokerProcess } from '../../../support/broker-process.ts'
import { withDirectory } from '../../../support/temp-directory.ts'
import { startRealKafka } from '../real-kafka.ts'
import { kafkaSettings } from './barriers.ts'
import { findPlantedFaults, replay, runSeeds } from './modes.ts'
import type { Step } from './step.ts'

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    kafka: { type: 'string' },
    from: { type: 'string', default: process.env['LOGLOOM_TEST_SEED'] ?? '1' },
    seeds: { type: 'string', default: '20' },
    concurrency: { type: 'string', default: '8' },
    replay: { type: 'string' },
    planted: { type: 'boolean' },
  },
})
const [tools] = positionals
const range = {
  from: Number(values.from),
  count: Number(values.seeds),
  concurrency: Number(values.concurrency),
}
if (tools === undefined || !Object.values(range).every(n => Number.isSafeInteger(n) && n > 0)) {
  console.error(
    'usage: run.js TOOLS [--kafka HOST:PORT] [--from SEED] [--seeds COUNT] [--concurrency COUNT] ' +
      '[--replay STEPS] [--planted]',
  )
  process.exit(2)
}

const own = values.kafka === undefined ? await startRealKafka(tools, kafkaSettings) : undefined
try {
  await withDirectory(async data => {
    const args = ['--log-level', 'error', '--group-initial-rebalance-delay-ms', '0']
    const broker = await startBrokerProcess({ data, args })
    const brokers = {
      kafka: { address: own?.bootstrap ?? values.kafka ?? '' },
      logloom: { address: new URL(broker.url).host },
    }
    try {
      let hasPassed: boolean
      if (values.replay !== undefined)
        hasPassed = await replay(brokers, JSON.parse(values.replay) as Step[])
      else if (values.planted === true) hasPassed = await findPlantedFaults(brokers, range)
      else hasPassed = await runSeeds(brokers, range)
      process.exitCode = hasPassed ? 0 : 1
    } finally {
      await broker.stop()
      process.stderr.write(broker.stderr())
    }
  })
} finally {
  await own?.stop()
}
