// The dashboard for throughput and size per topic and partition, and for tables and SQL.

import { RowBuilder } from '@grafana/grafana-foundation-sdk/dashboard'
import type { PanelBuilder } from '@grafana/grafana-foundation-sdk/timeseries'
import { baseDashboard, topicFilter } from '../base-dashboard.ts'
import {
  eventGraph,
  graph,
  healthStat,
  redFrom,
  stackedGraph,
  stat,
  table,
  type Unit,
  usageGraph,
} from '../presets.ts'
import { aggregate, ofBrokers, ofCluster, rate, rateFromZero } from '../queries.ts'

const selected = 'topic=~"$topic"'
const traffic = (metric: string): string => rateFromZero(ofBrokers(metric, selected), 'topic')
/** Two brokers may report replicated state during a failover, so it is not summed. */
const state = (metric: string, by = 'topic'): string =>
  aggregate('max', ofCluster(metric, selected), by)
const ofPartitions = (metric: string): string => state(metric, 'topic, partition')
const ofTables = (metric: string): string =>
  aggregate('max', ofCluster(metric, 'table=~"$topic"'), 'table')

export const topics = baseDashboard('logloom-topic', 'Topics', 'Throughput and size per topic.')
  .withVariable(topicFilter())
  .withRow(new RowBuilder('All topics'))
  .withPanel(
    table('Topics', 'Partitions, stored bytes and throughput.', { topic: 'Topic' }, [
      { header: 'Partitions', unit: 'locale', expr: state('logloom_topic_partitions') },
      { header: 'Size', unit: 'bytes', expr: state('logloom_topic_size_bytes') },
      { header: 'Records in', unit: 'ops', expr: traffic('logloom_produce_records_total') },
      { header: 'Records out', unit: 'ops', expr: traffic('logloom_fetch_records_total') },
    ]),
  )
  .withPanel(
    stat('Topic count', 'Number of topics.', 'locale', `max(${ofCluster('logloom_topics')})`),
  )
  .withPanel(
    healthStat(
      'Overflow topics',
      'Topics beyond metricsTopicsMax, aggregated as _other.',
      'locale',
      `max(${ofCluster('logloom_metrics_overflow_topics')})`,
      redFrom(1),
    ),
  )

  .withRow(new RowBuilder('$topic'))
  .withPanel(
    graph('Records in', 'Accepted from producers.', 'ops', {
      '{{topic}}': traffic('logloom_produce_records_total'),
    }),
  )
  .withPanel(
    graph('Records out', 'Sent to consumers.', 'ops', {
      '{{topic}}': traffic('logloom_fetch_records_total'),
    }),
  )
  .withPanel(
    graph('Bytes in', 'Batch bytes per second, as stored.', 'Bps', {
      '{{topic}}': traffic('logloom_produce_bytes_total'),
    }),
  )
  .withPanel(
    graph('Bytes out', 'Batch bytes per second, as stored.', 'Bps', {
      '{{topic}}': traffic('logloom_fetch_bytes_total'),
    }),
  )
  .withPanel(
    stackedGraph('Topic size', 'Stored batch bytes.', 'bytes', {
      '{{topic}}': state('logloom_topic_size_bytes'),
    }),
  )
  .withPanel(
    graph('Consumer lag', 'Uncommitted records, summed over all groups.', 'short', {
      '{{topic}}': `sum by (topic) (${state('logloom_consumer_group_lag_records', 'topic, group')})`,
    }).noValue('No consumer groups'),
  )

  .withRow(new RowBuilder('Verifiable topics'))
  .withPanel(
    graph('Hashing lag', 'Records that no signed checkpoint covers yet.', 'short', {
      '{{topic}}': state('logloom_verifiable_lag_records'),
    }).noValue('No verifiable topics'),
  )
  .withPanel(
    graph('Hashed records', 'Records added to the Merkle trees.', 'ops', {
      hashed: rate(ofBrokers('logloom_verifiable_hashed_records_total')),
    }),
  )

  .withRow(new RowBuilder('Tables and leases'))
  .withPanel(
    graph('Rows', 'Rows in each table.', 'short', {
      '{{table}}': ofTables('logloom_table_rows'),
    }).noValue('No tables'),
  )
  .withPanel(
    stackedGraph('Table size', 'Keys and values; each broker stores a copy.', 'bytes', {
      '{{table}}': ofTables('logloom_table_size_bytes'),
    }).noValue('No tables'),
  )
  .withPanel(
    usageGraph('Table capacity', 'All tables as a fraction of tablesBytesMax.', 0.9, {
      '{{instance}}': ofBrokers('logloom_tables_usage_ratio'),
    }),
  )
  .withPanel(
    graph('Table operations', 'Successful requests. Concurrent puts share a commit.', 'reqps', {
      '{{op}}': rate(ofBrokers('logloom_operations_total', 'code="ok"'), 'op'),
    }),
  )
  .withPanel(
    eventGraph('Conflicts and errors', 'Failed table, lease and SQL requests.', 'reqps', {
      '{{op}} {{code}}': rateFromZero(
        ofBrokers('logloom_operations_total', 'code!="ok"'),
        'op, code',
      ),
    }),
  )
  .withPanel(
    graph('Expired rows', 'Deleted because their TTL or lease had ended.', 'ops', {
      expired: rate(ofBrokers('logloom_table_expired_rows_total')),
    }),
  )
  .withPanel(
    graph('Watchers and leases', 'Open watches, and live leases in the cluster.', 'short', {
      watchers: `sum(${ofBrokers('logloom_table_watchers')})`,
      leases: `max(${ofCluster('logloom_leases')})`,
    }),
  )
  .withPanel(
    graph(
      'Unstored rows',
      'Not yet in the state store. Writes are throttled from 64 MiB.',
      'bytes',
      {
        '{{instance}}': ofBrokers('logloom_unstored_row_bytes'),
      },
    ),
  )

  .withRow(new RowBuilder('Streams'))
  .withPanel(
    graph('Streams', 'Open or closed. Their traffic is that of the topic "/".', 'short', {
      streams: `max(${ofCluster('logloom_streams')})`,
    }),
  )
  .withPanel(
    graph('Expired streams', 'Deleted because they were idle or past their expiry time.', 'ops', {
      expired: rate(ofBrokers('logloom_streams_expired_total')),
    }),
  )

  .withRow(new RowBuilder('SQL (requires --sql)'))
  .withPanel(
    graph('SQL executions', 'Runs of statements in an engine, by result.', 'ops', {
      '{{result}}': rate(ofBrokers('logloom_sql_executions_total'), 'result'),
    }),
  )
  .withPanel(
    graph('SQL engines', 'Each broker has up to 4 processes; further statements queue.', 'short', {
      '{{state}}': aggregate('sum', ofBrokers('logloom_sql_engines'), 'state'),
      queued: `sum(${ofBrokers('logloom_sql_queued')})`,
    }),
  )

  .withRow(
    new RowBuilder('ZooKeeper (requires --zookeeper-port)')
      .collapsed(true)
      .withPanel(
        graph('ZooKeeper requests', 'Completed requests, and watch events sent.', 'reqps', {
          '{{op}}': rate(ofBrokers('logloom_zookeeper_requests_total'), 'op'),
          events: rate(ofBrokers('logloom_zookeeper_watch_events_total')),
        }),
      )
      .withPanel(
        graph('ZooKeeper latency', 'Mean time from arrival to response.', 's', {
          mean: `${rate(ofBrokers('logloom_zookeeper_request_seconds_total'))} / ${rate(ofBrokers('logloom_zookeeper_requests_total'))}`,
        }),
      )
      .withPanel(
        eventGraph('ZooKeeper errors', 'NoNode and NodeExists are often normal.', 'reqps', {
          '{{code}}': rate(ofBrokers('logloom_zookeeper_errors_total'), 'code'),
        }),
      )
      .withPanel(
        graph(
          'Sessions and watches',
          'A session without a connection is moving or will expire.',
          'short',
          {
            sessions: `max(${ofBrokers('logloom_zookeeper_sessions')})`,
            connections: `sum(${ofBrokers('logloom_zookeeper_connections')})`,
            watches: `sum(${ofBrokers('logloom_zookeeper_watches')})`,
          },
        ),
      )
      .withPanel(
        graph('ZooKeeper nodes', 'Each broker stores a copy.', 'short', {
          all: `max(${ofBrokers('logloom_zookeeper_nodes')})`,
          ephemeral: `max(${ofBrokers('logloom_zookeeper_ephemeral_nodes')})`,
        }),
      )
      .withPanel(
        usageGraph('ZooKeeper capacity', 'All nodes as a fraction of zookeeperBytesMax.', 0.9, {
          '{{instance}}': ofBrokers('logloom_zookeeper_usage_ratio'),
        }),
      ),
  )

  .withRow(
    new RowBuilder('Partitions (requires --metrics-per-partition)')
      .collapsed(true)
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
          'Records',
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
  return panel.noValue('Requires --metrics-per-partition')
}
