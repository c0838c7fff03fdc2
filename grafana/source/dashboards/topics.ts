// The dashboard for throughput and size per topic and partition.

import { RowBuilder } from '@grafana/grafana-foundation-sdk/dashboard'
import type { PanelBuilder } from '@grafana/grafana-foundation-sdk/timeseries'
import { baseDashboard, topicFilter } from '../base-dashboard.ts'
import {
  collapsedRow,
  graph,
  healthStat,
  redFrom,
  stackedGraph,
  stat,
  table,
  type Unit,
} from '../presets.ts'
import { aggregate, ofBrokers, ofCluster, rateFromZero } from '../queries.ts'

const noTopics = 'No topics reported'
const selected = 'topic=~"$topic"'
const traffic = (metric: string): string => rateFromZero(ofBrokers(metric, selected), 'topic')
/** Two brokers may report replicated state during a failover, so it is not summed. */
const state = (metric: string, by = 'topic'): string =>
  aggregate('max', ofCluster(metric, selected), by)
const ofPartitions = (metric: string): string => state(metric, 'topic, partition')

export const topics = baseDashboard('logloom-topic', 'Topics', 'Throughput and size per topic.')
  .withVariable(topicFilter())
  .withRow(new RowBuilder('All topics'))
  .withPanel(
    stat('Topic count', 'Number of topics.', 'locale', `max(${ofCluster('logloom_topics')})`).span(
      12,
    ),
  )
  .withPanel(
    healthStat(
      'Topics without their own metrics',
      'Topics beyond metricsTopicsMax, aggregated as _other.',
      'locale',
      `max(${ofCluster('logloom_metrics_overflow_topics')})`,
      redFrom(1),
    ).span(12),
  )
  .withPanel(
    table('Topics', 'Partitions, stored bytes and throughput.', { topic: 'Topic' }, [
      { header: 'Partitions', unit: 'locale', expr: state('logloom_topic_partitions') },
      { header: 'Size', unit: 'bytes', expr: state('logloom_topic_size_bytes') },
      { header: 'Records in', unit: 'recps', expr: traffic('logloom_produce_records_total') },
      { header: 'Records out', unit: 'recps', expr: traffic('logloom_fetch_records_total') },
    ]).height(7),
  )

  .withRow(new RowBuilder('Selected topics ("/" stands for all streams)'))
  .withPanel(
    graph('Records in', 'Accepted from producers.', 'recps', {
      '{{topic}}': traffic('logloom_produce_records_total'),
    }).noValue(noTopics),
  )
  .withPanel(
    graph('Records out', 'Sent to consumers.', 'recps', {
      '{{topic}}': traffic('logloom_fetch_records_total'),
    }).noValue(noTopics),
  )
  .withPanel(
    graph('Bytes in', 'Batch bytes per second, as stored.', 'Bps', {
      '{{topic}}': traffic('logloom_produce_bytes_total'),
    }).noValue(noTopics),
  )
  .withPanel(
    graph('Bytes out', 'Batch bytes per second, as stored.', 'Bps', {
      '{{topic}}': traffic('logloom_fetch_bytes_total'),
    }).noValue(noTopics),
  )
  .withPanel(
    stackedGraph('Topic size', 'Stored batch bytes.', 'bytes', {
      '{{topic}}': state('logloom_topic_size_bytes'),
    }).noValue(noTopics),
  )
  .withPanel(
    graph('Consumer lag (records)', 'Uncommitted records, summed over all groups.', 'short', {
      '{{topic}}': `sum by (topic) (${state('logloom_consumer_group_lag_records', 'topic, group')})`,
    }).noValue('No consumer groups reported'),
  )

  .withRow(
    collapsedRow('Partitions (requires --metrics-per-partition)')
      .withPanel(
        partitionGraph(
          'End offsets',
          'Next offset of each partition.',
          'short',
          ofPartitions('logloom_partition_end_offset'),
        ),
      )
      .withPanel(
        partitionGraph(
          'Retained records',
          'End offset minus start offset; includes compacted records.',
          'short',
          `${ofPartitions('logloom_partition_end_offset')} - ${ofPartitions('logloom_partition_start_offset')}`,
        ),
      )
      .withPanel(
        partitionGraph(
          'Partition size',
          'Stored batch bytes.',
          'bytes',
          ofPartitions('logloom_partition_size_bytes'),
        ),
      ),
  )

function partitionGraph(
  title: string,
  description: string,
  unit: Unit,
  expr: string,
): PanelBuilder {
  const panel = graph(title, description, unit, { '{{topic}}-{{partition}}': expr })
  return panel.fillOpacity(0).noValue('Requires --metrics-per-partition')
}
