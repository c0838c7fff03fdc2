// Topic metrics: partitions, offsets and sizes. As with groups, only one broker per cluster exports them, because all
// brokers have the same state.

import type { TopicState } from '../core/state/topics/topics.ts'
import { cappedSeries, type Series } from '../core/stats/metric-registry.ts'
import type { Families, MetricSources } from './families.ts'
import { exportedTopics } from './scans.ts'

export function topicMetrics(families: Families, options: MetricSources): void {
  const { broker, perPartition } = options
  const { topicsMax } = options.gateway
  const topics = (): Iterable<TopicState> => (broker.isLeader ? broker.topics() : [])
  const sums = (pick: (topic: TopicState) => number): Series<'topic'> =>
    cappedSeries('topic', topics(), topicsMax, pick)
  families.scalarGauge('logloom_topics', 'Number of topics', () =>
    broker.isLeader ? countOf(broker.topics()) : undefined,
  )
  families.scalarGauge(
    'logloom_metrics_overflow_topics',
    'Topics without series of their own, because metricsTopicsMax was reached',
    () => (broker.isLeader ? Math.max(0, countOf(broker.topics()) - topicsMax) : undefined),
  )
  families.gauge('logloom_topic_partitions', 'Number of partitions', ['topic'], () =>
    sums(topic => topic.partitions.length),
  )
  families.gauge('logloom_topic_size_bytes', 'Stored size of the topic', ['topic'], () =>
    sums(topic => topic.partitions.reduce((sum, { bytes }) => sum + bytes, 0)),
  )
  const partitionGauge = (name: string, help: string, pick: 'start' | 'next' | 'bytes'): void =>
    families.gauge(name, help, ['topic', 'partition'], function* () {
      if (!perPartition) return
      for (const { name: topic, partitions } of exportedTopics(options)) {
        for (const state of partitions) {
          yield [{ topic, partition: String(state.partition) }, state[pick]]
          yield
        }
      }
    })
  partitionGauge('logloom_partition_start_offset', 'First readable offset', 'start')
  partitionGauge('logloom_partition_end_offset', 'Offset of the next record', 'next')
  partitionGauge('logloom_partition_size_bytes', 'Stored size of the partition', 'bytes')
}

function countOf(items: Iterable<unknown>): number {
  let count = 0
  for (const _ of items) count++
  return count
}
