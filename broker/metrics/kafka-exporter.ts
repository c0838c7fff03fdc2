// Exports topic and group metrics under kafka_exporter's names, for dashboards and autoscalers built for it
// (docs/reference/metrics.md). Only one broker per cluster exports them, because those dashboards sum over all targets.

import type { ReplicaCount } from '../cluster/segment-replicas.ts'
import type { BrokerCore } from '../core/api.ts'
import { memberCount } from '../state/groups/classic.ts'
import { committed, partitionsIn } from '../state/groups/group.ts'
import type { PartitionState } from '../state/topics/topics.ts'
import type { MetricSources } from './families.ts'
import { groupLabel } from './group-label.ts'
import type { LogSources } from './log-metrics.ts'

type Labels = Readonly<Record<string, string | number>>

class Page {
  private readonly lines: string[] = []

  family(name: string, help: string, rows: Iterable<readonly [Labels, number]>): void {
    this.lines.push(`# HELP ${name} ${help}`, `# TYPE ${name} gauge`)
    for (const [labels, value] of rows) {
      const text = Object.entries(labels)
        .map(([key, label]) => `${key}="${escape(String(label))}"`)
        .join(',')
      this.lines.push(text === '' ? `${name} ${value}` : `${name}{${text}} ${value}`)
    }
  }

  toString(): string {
    return `${this.lines.join('\n')}\n`
  }
}

export function kafkaExporterPage(sources: MetricSources & LogSources): string {
  const { broker, gateway, replication } = sources
  const page = new Page()
  if (!broker.isOldest) return page.toString()
  page.family('kafka_brokers', 'Number of brokers', [[{}, broker.liveSessions]])
  topics(page, broker, gateway.topicsMax, replication?.counts() ?? [])
  groups(page, broker, gateway.topicsMax)
  return page.toString()
}

function topics(
  page: Page,
  broker: BrokerCore,
  max: number,
  replicas: readonly ReplicaCount[],
): void {
  const exported = [...broker.topics()].slice(0, max)
  const gauge = (name: string, help: string, value: (p: PartitionState) => number): void => {
    const rows = exported.flatMap(({ name: topic, partitions }) =>
      partitions.map(p => [{ topic, partition: p.partition }, value(p)] as const),
    )
    page.family(name, help, rows)
  }
  // All partitions share one log, so their replicas are those of the open segment.
  const open = replicas.find(({ state }) => state === 'open')
  const replicationFactor = open?.replicas ?? 1
  const inSync = open?.inSync ?? 1
  page.family(
    'kafka_topic_partitions',
    'Number of partitions',
    exported.map(({ name, partitions }) => [{ topic: name }, partitions.length]),
  )
  gauge('kafka_topic_partition_current_offset', 'Offset of the next record', p => p.next)
  gauge('kafka_topic_partition_oldest_offset', 'First readable offset', p => p.start)
  gauge(
    'kafka_topic_partition_leader',
    'Always 0: every broker accepts records for every partition',
    () => 0,
  )
  gauge(
    'kafka_topic_partition_replicas',
    'Replication factor for new records',
    () => replicationFactor,
  )
  gauge('kafka_topic_partition_in_sync_replica', 'Replicas whose log server is up', () => inSync)
  gauge('kafka_topic_partition_under_replicated_partition', '1 if a replica is missing', () =>
    Number(inSync < replicationFactor),
  )
}

function groups(page: Page, broker: BrokerCore, max: number): void {
  const offsets: (readonly [Labels, number])[] = []
  const lags: (readonly [Labels, number])[] = []
  const sums: (readonly [Labels, number])[] = []
  const members: (readonly [Labels, number])[] = []
  for (const group of [...broker.groups()].slice(0, max)) {
    const consumergroup = groupLabel(group.name)
    members.push([{ consumergroup }, memberCount(group)])
    const byTopic = new Map<string, number>()
    for (const [topicId, partition] of partitionsIn(group)) {
      const topic = broker.topicById(topicId)?.name
      const offset = committed(group, topicId, partition)?.offset
      if (topic === undefined || offset === undefined) continue
      const lag = broker.lagRecords(topicId, partition, offset)
      offsets.push([{ consumergroup, topic, partition }, offset])
      lags.push([{ consumergroup, topic, partition }, lag])
      byTopic.set(topic, (byTopic.get(topic) ?? 0) + lag)
    }
    for (const [topic, lag] of byTopic) sums.push([{ consumergroup, topic }, lag])
  }
  page.family('kafka_consumergroup_current_offset', 'Committed offset', offsets)
  page.family('kafka_consumergroup_lag', 'Consumer lag in records', lags)
  page.family('kafka_consumergroup_lag_sum', 'Consumer lag summed over partitions', sums)
  page.family('kafka_consumergroup_members', 'Group members', members)
}

function escape(text: string): string {
  return text.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n')
}
