// Exports topic and group metrics under kafka_exporter's names, for dashboards and autoscalers built for it
// (docs/reference/metrics.md). Only one broker per cluster exports them, because those dashboards sum over all targets.

import { memberCount } from '../core/state/groups/classic.ts'
import { committed } from '../core/state/groups/group.ts'
import type { Steps } from '../core/state/steps.ts'
import { labelCap, overflowLabel } from '../core/stats/metric-registry.ts'
import type { MetricSources } from './families.ts'
import { groupLabel } from './group-label.ts'
import type { LogSources } from './log-metrics.ts'
import { bothExist, exportedGroups, exportedTopics, groupTopics, positions } from './scans.ts'
import { formatLabels, TextWriter } from './text-format.ts'

/** Each family has its own text, so that one pass reads the values of a partition at the same moment. */
class Gauge {
  readonly writer = new TextWriter()
  private readonly name: string

  constructor(name: string, help: string) {
    this.name = name
    this.writer.header(name, 'gauge', help)
  }

  add(labels: string, value: number): void {
    this.writer.sample(this.name, labels, value)
  }
}

export function* kafkaExporterPage(
  sources: MetricSources & LogSources,
): Steps<readonly Uint8Array[]> {
  const { broker } = sources
  if (!broker.isLeader) return [Buffer.from('\n')]
  const brokers = new Gauge('kafka_brokers', 'Number of brokers')
  brokers.add('', broker.liveSessions)
  // Committed offsets are read before end offsets, so that a query that subtracts them gets no negative lag.
  const groups = yield* groupGauges(sources)
  const topics = yield* topicGauges(sources)
  return [brokers, ...topics, ...groups].flatMap(({ writer }) => writer.finish())
}

function* topicGauges(sources: MetricSources & LogSources): Steps<readonly Gauge[]> {
  const counts = new Gauge('kafka_topic_partitions', 'Number of partitions')
  const ends = new Gauge('kafka_topic_partition_current_offset', 'Offset of the next record')
  const starts = new Gauge('kafka_topic_partition_oldest_offset', 'First readable offset')
  const leaders = new Gauge(
    'kafka_topic_partition_leader',
    'Always 0: every broker accepts records for every partition',
  )
  const replicas = new Gauge('kafka_topic_partition_replicas', 'Replication factor for new records')
  const inSync = new Gauge(
    'kafka_topic_partition_in_sync_replica',
    'Replicas whose log server is up',
  )
  const underReplicated = new Gauge(
    'kafka_topic_partition_under_replicated_partition',
    '1 if a replica is missing',
  )
  // All partitions share one log, so their replicas are those of the open segment.
  const segments = sources.replication?.counts() ?? []
  const open = segments.find(({ state }) => state === 'open') ?? { replicas: 1, inSync: 1 }
  for (const { name: topic, partitions } of exportedTopics(sources)) {
    for (const { partition, start, next } of partitions) {
      const labels = formatLabels({ topic, partition })
      ends.add(labels, next)
      starts.add(labels, start)
      leaders.add(labels, 0)
      replicas.add(labels, open.replicas)
      inSync.add(labels, open.inSync)
      underReplicated.add(labels, Number(open.inSync < open.replicas))
      yield
    }
    counts.add(formatLabels({ topic }), partitions.length)
  }
  return [counts, ends, starts, leaders, replicas, inSync, underReplicated]
}

function* groupGauges(sources: MetricSources): Steps<readonly Gauge[]> {
  const { broker } = sources
  const offsets = new Gauge('kafka_consumergroup_current_offset', 'Committed offset')
  const lags = new Gauge('kafka_consumergroup_lag', 'Consumer lag in records')
  const sums = new Gauge('kafka_consumergroup_lag_sum', 'Consumer lag summed over partitions')
  const members = new Gauge('kafka_consumergroup_members', 'Group members')
  const topicLabel = labelCap(sources.gateway.topicsMax)
  for (const group of exportedGroups(sources)) {
    const consumergroup = groupLabel(group.name)
    members.add(formatLabels({ consumergroup }), memberCount(group))
    let others: number | undefined
    for (const [{ id, name }, partitions] of groupTopics(broker, group)) {
      const topic = topicLabel(name)
      let sum: number | undefined
      for (const [partition, { offset }] of positions(broker, group, id, partitions)) {
        const lag = broker.lagRecords(id, partition, offset)
        if (topic !== overflowLabel) {
          const labels = formatLabels({ consumergroup, topic, partition })
          if (committed(group, id, partition) !== undefined) offsets.add(labels, offset)
          lags.add(labels, lag)
        }
        sum = (sum ?? 0) + lag
        yield
      }
      if (sum === undefined || !bothExist(broker, group, id)) continue
      if (topic === overflowLabel) others = (others ?? 0) + sum
      else sums.add(formatLabels({ consumergroup, topic }), sum)
    }
    if (others !== undefined)
      sums.add(formatLabels({ consumergroup, topic: overflowLabel }), others)
    yield
  }
  return [offsets, lags, sums, members]
}
