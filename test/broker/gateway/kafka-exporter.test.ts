import { expect, it, onTestFinished } from 'vitest'
import { GatewayStats } from '../../../broker/core/stats/stats.ts'
import { LogStats } from '../../../broker/metrics/log-stats.ts'
import { createMetrics } from '../../../broker/metrics/metrics.ts'
import { startBroker } from '../../../broker/start/start-broker.ts'

it("reports the open segment's replicas under kafka_exporter's names", async () => {
  const running = await startBroker({ loglet: 'memory', port: 0 })
  onTestFinished(() => running.close())
  const { broker } = running
  await broker.propose({
    type: 'createTopic',
    topic: 't',
    partitions: 1,
    config: {},
    ifNotExists: false,
  })
  const metrics = createMetrics({
    version: '0',
    commit: 'c',
    nodeId: 'n',
    role: 'broker',
    perPartition: false,
    broker,
    gateway: new GatewayStats(10),
    log: new LogStats(),
    replication: {
      counts: () => [
        { spec: 'native', state: 'sealed', replicas: 5, inSync: 5 },
        { spec: 'native', state: 'open', replicas: 3, inSync: 2 },
      ],
      progress: () => expect.unreachable(),
      stats: () => [],
    },
  })
  const page = await metrics.render('kafka_exporter', () => false)
  const text = Buffer.concat(page?.chunks ?? []).toString()
  expect(text.match(/^kafka_\w+replica\w*\{topic="t".*/gm)).toEqual([
    'kafka_topic_partition_replicas{topic="t",partition="0"} 3',
    'kafka_topic_partition_in_sync_replica{topic="t",partition="0"} 2',
    'kafka_topic_partition_under_replicated_partition{topic="t",partition="0"} 1',
  ])
})
