// The dashboard for the applications on the log: tables, streams, verifiable topics, SQL and ZooKeeper's protocol.

import { RowBuilder } from '@grafana/grafana-foundation-sdk/dashboard'
import { baseDashboard, topicFilter } from '../base-dashboard.ts'
import { collapsedRow, eventGraph, graph, stackedGraph, usageGraph } from '../presets.ts'
import { aggregate, ofBrokers, ofCluster, rate, rateFromZero } from '../queries.ts'

/** Two brokers may report replicated state during a failover, so it is not summed. */
const state = (metric: string, label = 'topic'): string =>
  aggregate('max', ofCluster(metric, `${label}=~"$topic"`), label)
const ofTables = (metric: string): string => state(metric, 'table')
const needsZooKeeper = 'Requires --zookeeper-port'

export const applications = baseDashboard(
  'logloom-applications',
  'Applications',
  "Tables, streams, verifiable topics, SQL and ZooKeeper's protocol.",
)
  .withVariable(topicFilter())
  .withRow(new RowBuilder('Tables and leases'))
  .withPanel(
    graph('Rows', 'Rows in each table.', 'short', {
      '{{table}}': ofTables('logloom_table_rows'),
    })
      .noValue('No tables reported')
      .span(6),
  )
  .withPanel(
    stackedGraph('Table size', 'Keys and values; each broker stores a copy.', 'bytes', {
      '{{table}}': ofTables('logloom_table_size_bytes'),
    })
      .noValue('No tables reported')
      .span(6),
  )
  .withPanel(
    usageGraph('Table capacity used', 'All tables as a fraction of tablesBytesMax.', 0.9, {
      '{{instance}}': ofBrokers('logloom_tables_usage_ratio'),
    }).span(6),
  )
  .withPanel(
    graph('Operations', 'Successful table, lease, job, stream and SQL requests.', 'reqps', {
      '{{op}}': `${rate(ofBrokers('logloom_operations_total', 'code="ok"'), 'op')} > 0`,
    })
      .noValue('No table, job, stream or SQL requests reported')
      .span(6),
  )
  .withPanel(
    eventGraph(
      'Conflicts and errors',
      'Failed table, lease, job, stream and SQL requests.',
      'reqps',
      {
        '{{op}} {{code}}': rateFromZero(
          ofBrokers('logloom_operations_total', 'code!="ok"'),
          'op, code',
        ),
      },
    ).span(6),
  )
  .withPanel(
    graph('Expired rows', 'Deleted because their TTL or lease had ended.', 'ops', {
      expired: rate(ofBrokers('logloom_table_expired_rows_total')),
    }).span(6),
  )
  .withPanel(
    graph('Watchers and leases', 'Open watches, and live leases in the cluster.', 'locale', {
      watchers: `sum(${ofBrokers('logloom_table_watchers')})`,
      leases: `max(${ofCluster('logloom_leases')})`,
    }).span(6),
  )
  .withPanel(
    graph(
      'Unstored rows',
      'Not yet in the state store. Writes are throttled from 64 MiB.',
      'bytes',
      {
        '{{instance}}': ofBrokers('logloom_unstored_row_bytes'),
      },
    ).span(6),
  )

  .withRow(
    collapsedRow('Streams')
      .withPanel(
        graph('Streams', 'Open or closed. Their traffic is that of the topic "/".', 'locale', {
          streams: `max(${ofCluster('logloom_streams')})`,
        }).span(12),
      )
      .withPanel(
        graph(
          'Expired streams',
          'Deleted because they were idle or past their expiry time.',
          'ops',
          {
            expired: rate(ofBrokers('logloom_streams_expired_total')),
          },
        ).span(12),
      ),
  )

  .withRow(
    collapsedRow('Verifiable topics')
      .withPanel(
        graph('Hashing lag (records)', 'Records that no signed checkpoint covers yet.', 'short', {
          '{{topic}}': state('logloom_verifiable_lag_records'),
        })
          .span(12)
          .noValue('No verifiable topics reported'),
      )
      .withPanel(
        graph('Hashed records', 'Records added to the Merkle trees.', 'recps', {
          hashed: rate(ofBrokers('logloom_verifiable_hashed_records_total')),
        }).span(12),
      ),
  )

  .withRow(
    collapsedRow('SQL (requires --sql)')
      .withPanel(
        graph('SQL executions', 'Runs of statements in an engine, by result.', 'ops', {
          '{{result}}': rate(ofBrokers('logloom_sql_executions_total'), 'result'),
        }).span(12),
      )
      .withPanel(
        graph(
          'SQL engines',
          'Each broker has up to 4 processes; further statements queue.',
          'locale',
          {
            '{{state}}': aggregate('sum', ofBrokers('logloom_sql_engines'), 'state'),
            queued: `sum(${ofBrokers('logloom_sql_queued')})`,
          },
        ).span(12),
      ),
  )

  .withRow(
    collapsedRow('ZooKeeper (requires --zookeeper-port)')
      .withPanel(
        graph('ZooKeeper requests', 'Completed requests, and watch events sent.', 'reqps', {
          '{{op}}': `${rate(ofBrokers('logloom_zookeeper_requests_total'), 'op')} > 0`,
          events: rate(ofBrokers('logloom_zookeeper_watch_events_total')),
        }).noValue(needsZooKeeper),
      )
      .withPanel(
        graph('ZooKeeper latency', 'Mean time from arrival to response.', 's', {
          mean: `${rate(ofBrokers('logloom_zookeeper_request_seconds_total'))} / ${rate(ofBrokers('logloom_zookeeper_requests_total'))}`,
        }).noValue(needsZooKeeper),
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
          'locale',
          {
            sessions: `max(${ofBrokers('logloom_zookeeper_sessions')})`,
            connections: `sum(${ofBrokers('logloom_zookeeper_connections')})`,
            watches: `sum(${ofBrokers('logloom_zookeeper_watches')})`,
          },
        ).noValue(needsZooKeeper),
      )
      .withPanel(
        graph('Znodes', 'Each broker stores a copy.', 'short', {
          all: `max(${ofBrokers('logloom_zookeeper_nodes')})`,
          ephemeral: `max(${ofBrokers('logloom_zookeeper_ephemeral_nodes')})`,
        }).noValue(needsZooKeeper),
      )
      .withPanel(
        usageGraph(
          'ZooKeeper capacity used',
          'All znodes as a fraction of zookeeperBytesMax.',
          0.9,
          {
            '{{instance}}': ofBrokers('logloom_zookeeper_usage_ratio'),
          },
        ).noValue(needsZooKeeper),
      ),
  )
