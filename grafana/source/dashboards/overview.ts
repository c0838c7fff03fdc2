// The dashboard for health, throughput, latency, load and connections.

import { type Dashboard, graph, stat } from '../panels.ts'
import { instance, perInstance, produceSelector, quantile, rate, rateBy } from '../queries.ts'

export const overview: Dashboard = {
  uid: 'logloom-overview',
  title: 'Logloom / Overview',
  description: 'Health, throughput and latency at a glance.',
  variables: [instance],
  rows: [
    {
      title: 'Health',
      panels: [
        stat(
          'Brokers up',
          'Brokers that Prometheus can scrape.',
          'short',
          'count(logloom_build_info)',
        ),
        stat(
          'Log available',
          '0 if any broker cannot append to or read the log.',
          'short',
          'min(logloom_log_available)',
          { redBelow: 1 },
        ),
        stat(
          'Corrupt ranges',
          'Lost or corrupt log ranges. Must be 0.',
          'short',
          'max(logloom_log_damaged_ranges)',
          { redFrom: 1 },
        ),
        stat(
          'Missing replicas',
          'For the open segment. Always 0 on a standalone broker.',
          'short',
          'max(logloom_loglet_replicas{state="open"} - logloom_loglet_replicas_in_sync{state="open"}) or vector(0)',
          { redFrom: 1 },
        ),
        stat(
          'Reconfigurations (1 h)',
          'Log switches, requested or automatic.',
          'short',
          'sum(increase(logloom_reconfigurations_total{outcome="installed"}[1h]))',
        ),
        stat(
          'Produce p99',
          'Time from request to response.',
          's',
          quantile(0.99, 'logloom_request_duration_seconds', '', produceSelector),
        ),
        stat(
          'Disk used',
          'The fullest data directory.',
          'percentunit',
          'max(1 - logloom_storage_disk_free_bytes / logloom_storage_disk_total_bytes)',
          { redFrom: 0.85 },
        ),
        stat(
          'Versions',
          'More than one during a rolling upgrade.',
          'short',
          'count(count by (version) (logloom_build_info))',
        ),
      ],
    },
    {
      title: 'Throughput',
      panels: [
        graph('Records', 'Records produced and consumed per second.', 'ops', [
          { expr: rate('logloom_produce_records_total'), legend: 'in' },
          { expr: rate('logloom_fetch_records_total'), legend: 'out' },
        ]),
        graph('Bytes', 'Batch bytes per second, as stored.', 'Bps', [
          { expr: rate('logloom_produce_bytes_total'), legend: 'in' },
          { expr: rate('logloom_fetch_bytes_total'), legend: 'out' },
        ]),
        graph('Bytes in by topic', 'The 15 busiest topics.', 'Bps', [
          {
            expr: `topk(15, ${rate('logloom_produce_bytes_total', 'topic')})`,
            legend: '{{topic}}',
          },
        ]),
        graph('Requests', 'Completed requests, by API.', 'reqps', [
          rateBy('logloom_requests_total', 'api'),
        ]),
        graph('Kafka requests', 'Completed requests, by Kafka API.', 'reqps', [
          rateBy('logloom_kafka_request_duration_seconds_count', 'api'),
        ]),
        graph('Kafka fetch sessions', 'Evictions mean that the session cache is full.', 'short', [
          perInstance('logloom_kafka_fetch_sessions', 'sessions'),
          perInstance('logloom_kafka_fetch_session_partitions', 'partitions'),
          { expr: rate('logloom_kafka_fetch_session_evictions_total'), legend: 'evictions/s' },
        ]),
        graph('Request errors', 'By error code; see docs/errors.md.', 'reqps', [
          rateBy('logloom_requests_total', 'code', ', code!="ok"'),
        ]),
        graph('Records per batch', 'Small batches have the highest cost per record.', 'short', [
          { expr: quantile(0.5, 'logloom_produce_batch_records'), legend: 'p50' },
          { expr: quantile(0.95, 'logloom_produce_batch_records'), legend: 'p95' },
        ]),
        graph('Batch size', 'As stored, after producer compression.', 'bytes', [
          { expr: quantile(0.5, 'logloom_produce_batch_bytes'), legend: 'p50' },
          { expr: quantile(0.95, 'logloom_produce_batch_bytes'), legend: 'p95' },
        ]),
      ],
    },
    {
      title: 'Latency',
      panels: [
        graph('Produce latency', 'Time from request to response.', 's', [
          {
            expr: quantile(0.5, 'logloom_request_duration_seconds', '', produceSelector),
            legend: 'p50',
          },
          {
            expr: quantile(0.95, 'logloom_request_duration_seconds', '', produceSelector),
            legend: 'p95',
          },
          {
            expr: quantile(0.99, 'logloom_request_duration_seconds', '', produceSelector),
            legend: 'p99',
          },
        ]),
        graph('Produce stages p99', 'Latency of each stage; see docs/metrics.md.', 's', [
          {
            expr: quantile(0.99, 'logloom_request_stage_duration_seconds', 'stage'),
            legend: '{{stage}}',
          },
        ]),
        graph('Fetch p99', 'Excludes long-poll waits.', 's', [
          {
            expr: quantile(0.99, 'logloom_request_duration_seconds', '', ', api="fetch"'),
            legend: 'p99',
          },
        ]),
        graph('fsync latency', 'Duration of fdatasync calls.', 's', [
          {
            expr: quantile(0.5, 'logloom_fsync_duration_seconds', 'loglet_kind'),
            legend: '{{loglet_kind}} p50',
          },
          {
            expr: quantile(0.99, 'logloom_fsync_duration_seconds', 'loglet_kind'),
            legend: '{{loglet_kind}} p99',
          },
        ]),
        graph('Canary latency', 'Time to write a canary record and read it back.', 's', [
          {
            expr: quantile(0.99, 'logloom_canary_roundtrip_seconds', 'instance'),
            legend: '{{instance}} p99',
          },
        ]),
        graph('Canary errors', 'Canary records that were lost (must be 0) or failed.', 'ops', [
          { expr: rate('logloom_canary_lost_total', 'instance'), legend: '{{instance}} lost' },
          { expr: rate('logloom_canary_failed_total', 'instance'), legend: '{{instance}} failed' },
        ]),
      ],
    },
    {
      title: 'Load',
      panels: [
        graph(
          'Client memory',
          'Memory for requests and responses. Writes are throttled above 75% of the budget.',
          'bytes',
          [
            {
              expr: 'sum by (kind) (logloom_held_bytes{instance=~"$instance"})',
              legend: '{{kind}}',
            },
            {
              expr: 'sum(logloom_memory_budget_bytes{instance=~"$instance"})',
              legend: 'budget',
            },
          ],
        ),
        graph('Subscriptions', 'Open subscriptions and their limit.', 'short', [
          perInstance('logloom_subscriptions'),
          perInstance('logloom_subscriptions_limit', 'limit'),
        ]),
        graph(
          'In-flight writes',
          'The window is how much the broker can complete within queueTimeTargetMs.',
          'bytes',
          [
            perInstance('logloom_writes_under_way_bytes'),
            perInstance('logloom_write_window_bytes', 'window'),
          ],
        ),
        graph(
          'Throttled writes',
          'Rejected with THROTTLED before anything was written; clients retry.',
          'ops',
          [rateBy('logloom_shed_total', 'reason')],
        ),
        graph('Quota throttle time', 'Seconds of throttling per second.', 'short', [
          rateBy('logloom_quota_throttle_seconds_total', 'kind'),
        ]),
      ],
    },
    {
      title: 'Connections',
      panels: [
        graph('Connections', 'Open connections, by broker.', 'short', [
          perInstance('logloom_ws_connections'),
        ]),
        graph('Connection churn', 'For close codes, see docs/protocol.md 1.2.', 'ops', [
          { expr: rate('logloom_ws_opened_total'), legend: 'opened' },
          { expr: rate('logloom_ws_closed_total', 'code'), legend: 'closed {{code}}' },
        ]),
        graph('Send buffer bytes', 'Grows when clients read too slowly.', 'bytes', [
          perInstance('logloom_ws_buffered_bytes'),
        ]),
        graph(
          'Paused connections',
          'Paused by backpressure: too many requests in flight, or unread responses.',
          'short',
          [perInstance('logloom_ws_paused_connections')],
        ),
        graph('Rejected connections', 'By rejection reason.', 'ops', [
          rateBy('logloom_ws_rejected_total', 'reason'),
        ]),
        graph(
          'Pending handshakes',
          'A high count suggests a reconnect storm or an attack.',
          'short',
          [perInstance('logloom_ws_strangers')],
        ),
        graph('Authorization failures', 'By missing permission. Check the ACLs.', 'ops', [
          rateBy('logloom_authorization_denied_total', 'operation, resource'),
        ]),
        graph(
          'Authentication failures',
          'By mechanism. The broker log has addresses and reasons.',
          'ops',
          [rateBy('logloom_auth_failures_total', 'mechanism')],
        ),
        graph(
          'Resumed subscriptions',
          'By outcome: resumed, or the offset was already trimmed.',
          'ops',
          [rateBy('logloom_ws_resumes_total', 'outcome')],
        ),
      ],
    },
  ],
}
