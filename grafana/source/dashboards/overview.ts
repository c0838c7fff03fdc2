// The first screen answers four questions: is it healthy, how much load, how fast, and what did the last switch gain?
// The other rows are collapsed.

import { RowBuilder } from '@grafana/grafana-foundation-sdk/dashboard'
import { baseDashboard } from '../base-dashboard.ts'
import {
  collapsedRow,
  eventGraph,
  graph,
  healthStat,
  redBelow,
  redFrom,
  stackedGraph,
  stat,
  usageGraph,
} from '../presets.ts'
import {
  brokerUp,
  mean,
  ofBrokers,
  ofCluster,
  produceLatency,
  quantile,
  rate,
  rateFromZero,
  reconfigurations,
  zeroIfNone,
} from '../queries.ts'
import { directoryDiskUsed, directoryOnline, diskUsedMax } from './log-dirs.ts'
import { lastGain, lastP50, lastP99, lastSwitch, lastThroughput, lastVerdict } from './switches.ts'

const buildInfo = ofCluster('logloom_build_info')
const dataDiskUsed = `1 - ${ofCluster('logloom_storage_disk_free_bytes')} / ${ofCluster('logloom_storage_disk_total_bytes')}`
const recordsIn = rateFromZero(ofBrokers('logloom_produce_records_total'))
const recordsOut = rateFromZero(ofBrokers('logloom_fetch_records_total'))
const bytesIn = rateFromZero(ofBrokers('logloom_produce_bytes_total'))
/** A cluster without topics has no series of traffic. */
const traffic = (expr: string): string => zeroIfNone(expr, rate(ofBrokers('logloom_build_info')))
const needsCanary = 'Requires --canary-interval-ms'

export const overview = baseDashboard(
  'logloom-overview',
  'Overview',
  'Health, load, latency and the last switch at a glance.',
)
  .withRow(new RowBuilder('Health'))
  .withPanel(
    healthStat(
      'Log available',
      'No if a broker cannot append to or read the log, and unknown if none can be scraped.',
      'bool_yes_no',
      `min(${ofCluster('logloom_log_available')})`,
      redBelow(1),
    ).span(3),
  )
  .withPanel(
    healthStat(
      'Problems',
      'Finding codes that make a broker degraded or unavailable. The row "Health findings" lists them.',
      'short',
      `sum(max by (code) (${ofCluster('logloom_health_finding', 'level!="note"')}))`,
      redFrom(1),
    ).span(2),
  )
  .withPanel(
    healthStat(
      'Brokers up',
      'Brokers that Prometheus can scrape.',
      'short',
      `sum(${brokerUp})`,
      redBelow(1),
    ).span(3),
  )
  .withPanel(
    healthStat(
      'Brokers down',
      'Brokers that Prometheus cannot scrape.',
      'short',
      `sum(1 - ${brokerUp})`,
      redFrom(1),
    ).span(3),
  )
  .withPanel(
    healthStat(
      'Missing replicas',
      'Replicas that are down or behind, in the worst segment or stripe. Always 0 on a standalone broker.',
      'short',
      zeroIfNone(
        `max(${ofCluster('logloom_loglet_replicas')} - ${ofCluster('logloom_loglet_replicas_in_sync')})`,
        buildInfo,
      ),
      redFrom(1),
    ).span(3),
  )
  .withPanel(
    healthStat(
      'Corrupt ranges',
      'Lost or corrupt log ranges. Must be 0.',
      'short',
      `max(${ofCluster('logloom_log_damaged_ranges')})`,
      redFrom(1),
    ).span(3),
  )
  .withPanel(
    healthStat(
      'Log dirs offline',
      'Log directories that are missing or have failed.',
      'short',
      zeroIfNone(`sum(1 - ${directoryOnline})`, buildInfo),
      redFrom(1),
    ).span(3),
  )
  .withPanel(
    healthStat(
      'Disk used',
      'The fullest disk with a data or log directory.',
      'percentunit',
      `max(${directoryDiskUsed} or ${dataDiskUsed})`,
      redFrom(diskUsedMax),
    ).span(2),
  )
  .withPanel(
    stat(
      'Versions',
      'More than one during a rolling upgrade.',
      'short',
      `count(count by (version) (${buildInfo}))`,
    ).span(2),
  )

  .withRow(new RowBuilder('Load and latency'))
  .withPanel(stat('Records in', 'Accepted from producers.', 'recps', traffic(recordsIn)))
  .withPanel(stat('Records out', 'Sent to consumers.', 'recps', traffic(recordsOut)))
  .withPanel(stat('Bytes in', 'Batch bytes per second, as stored.', 'Bps', traffic(bytesIn)))
  .withPanel(
    stat(
      'Produce p50',
      'Time from request to response.',
      's',
      `${produceLatency(0.5)} >= 0`,
    ).noValue('No writes reported'),
  )
  .withPanel(
    stat(
      'Produce p99',
      'Time from request to response.',
      's',
      `${produceLatency(0.99)} >= 0`,
    ).noValue('No writes reported'),
  )
  .withPanel(
    stat(
      'Highest lag',
      'The age of the oldest record that a group has not committed.',
      's',
      `max(${ofCluster('logloom_consumer_group_lag_seconds')})`,
    ).noValue('No groups reported'),
  )
  .withPanel(
    graph('Records', 'Records produced and consumed per second.', 'recps', {
      in: recordsIn,
      out: recordsOut,
    }).height(7),
  )
  .withPanel(
    graph('Bytes', 'Batch bytes per second, as stored.', 'Bps', {
      in: bytesIn,
      out: rateFromZero(ofBrokers('logloom_fetch_bytes_total')),
    }).height(7),
  )
  .withPanel(
    graph('Produce latency', 'Time from request to response.', 's', {
      p50: produceLatency(0.5),
      p95: produceLatency(0.95),
      p99: produceLatency(0.99),
    }).height(7),
  )

  .withRow(new RowBuilder('Last switch of the log'))
  .withPanel(lastVerdict())
  .withPanel(lastSwitch().span(6))
  .withPanel(lastGain())
  .withPanel(lastThroughput())
  .withPanel(lastP50().span(3))
  .withPanel(lastP99().span(3))
  .withPanel(
    stat(
      'Reconfigurations (1 h)',
      'New segments of the log: switches, failovers and maintenance.',
      'short',
      reconfigurations('1h'),
    ).height(4),
  )

  .withRow(
    collapsedRow('Health findings').withPanel(
      eventGraph(
        'Health findings',
        'Each code has a runbook in docs/reference/health.md.',
        'locale',
        {
          '{{code}} ({{level}}) on {{instance}}': ofBrokers('logloom_health_finding'),
        },
      ).span(24),
    ),
  )

  .withRow(
    collapsedRow('Requests and batches')
      .withPanel(
        graph('Bytes in by topic', 'The 15 busiest topics.', 'Bps', {
          '{{topic}}': `topk(15, ${rateFromZero(ofBrokers('logloom_produce_bytes_total'), 'topic')})`,
        }).span(6),
      )
      .withPanel(
        graph('Requests', 'Completed requests, by API.', 'reqps', {
          '{{api}}': rateFromZero(ofBrokers('logloom_requests_total'), 'api'),
        }).span(6),
      )
      .withPanel(
        graph('Kafka requests', 'Completed requests, by Kafka API.', 'reqps', {
          '{{api}}': rateFromZero(ofBrokers('logloom_kafka_request_duration_seconds_count'), 'api'),
        })
          .span(6)
          .noValue('No Kafka clients reported'),
      )
      .withPanel(
        graph('Kafka fetch sessions', 'Evictions mean that the session cache is full.', 'short', {
          '{{instance}} sessions': ofBrokers('logloom_kafka_fetch_sessions'),
          '{{instance}} partitions': ofBrokers('logloom_kafka_fetch_session_partitions'),
          'evictions/s': rate(ofBrokers('logloom_kafka_fetch_session_evictions_total')),
        }).span(6),
      )
      .withPanel(
        eventGraph('Request errors', 'By error code; see docs/reference/errors.md.', 'reqps', {
          '{{code}}': rateFromZero(ofBrokers('logloom_requests_total', 'code!="ok"'), 'code'),
        }),
      )
      .withPanel(
        graph('Records per batch', 'Small batches have the highest cost per record.', 'short', {
          mean: mean('logloom_produce_batch_records', ofBrokers),
        }),
      )
      .withPanel(
        graph('Batch size', 'As stored, after producer compression.', 'bytes', {
          mean: mean('logloom_produce_batch_bytes', ofBrokers),
        }),
      ),
  )

  .withRow(
    collapsedRow('Latency in detail')
      .withPanel(
        graph('Produce stages p99', 'Latency of each stage; see docs/reference/metrics.md.', 's', {
          '{{stage}}': quantile(0.99, 'logloom_request_stage_duration_seconds', 'stage'),
        }),
      )
      .withPanel(
        graph(
          'Fetch request p99',
          'Kafka, HTTP and queue fetches, without long-poll waits. SDK readers and consumers subscribe instead.',
          's',
          { p99: `${quantile(0.99, 'logloom_request_duration_seconds', '', 'api="fetch"')} >= 0` },
        ).noValue('No fetches: the broker pushes records to SDK consumers'),
      )
      .withPanel(
        graph('fsync latency', 'Duration of fdatasync calls.', 's', {
          '{{loglet_kind}} p50': quantile(0.5, 'logloom_fsync_duration_seconds', 'loglet_kind'),
          '{{loglet_kind}} p99': quantile(0.99, 'logloom_fsync_duration_seconds', 'loglet_kind'),
        }),
      )
      .withPanel(
        graph('Canary latency', 'Time to write a canary record and read it back.', 's', {
          '{{instance}} p99': quantile(0.99, 'logloom_canary_roundtrip_seconds', 'instance'),
        })
          .span(12)
          .noValue(needsCanary),
      )
      .withPanel(
        graph('Canary errors', 'Canary records that were lost (must be 0) or failed.', 'ops', {
          '{{instance}} lost': rate(ofBrokers('logloom_canary_lost_total'), 'instance'),
          '{{instance}} failed': rate(ofBrokers('logloom_canary_failed_total'), 'instance'),
        })
          .span(12)
          .noValue(needsCanary),
      ),
  )

  .withRow(
    collapsedRow('Memory and backpressure')
      .withPanel(
        usageGraph(
          'Client memory (% of budget)',
          'Memory for requests and responses. Reads wait from 50% of the budget, and writes are throttled from 75%.',
          0.75,
          {
            '{{instance}}': `sum without (kind) (${ofBrokers('logloom_held_bytes', 'kind!~".*_cache"')}) / ${ofBrokers('logloom_memory_budget_bytes')}`,
          },
        ),
      )
      .withPanel(
        stackedGraph('Memory by holder', 'For the kinds, see docs/reference/metrics.md.', 'bytes', {
          '{{kind}}': `sum by (kind) (${ofBrokers('logloom_held_bytes')})`,
        }),
      )
      .withPanel(
        graph(
          'Waiting for memory',
          'Requests that wait to be received or responded to.',
          'locale',
          {
            '{{instance}}': ofBrokers('logloom_memory_waiting_requests'),
          },
        ),
      )
      .withPanel(
        eventGraph(
          'Disconnected clients and exceptions',
          'Stalled clients that were closed to free memory, and exceptions in requests, which are bugs.',
          'ops',
          {
            '{{instance}} stalled': rate(ofBrokers('logloom_memory_evictions_total'), 'instance'),
            '{{instance}} exceptions': rate(ofBrokers('logloom_internal_errors_total'), 'instance'),
          },
        ),
      )
      .withPanel(
        usageGraph(
          'State memory (% of limit)',
          'Estimated heap of the state. At 100%, new topics and groups are rejected.',
          0.8,
          {
            '{{instance}}': `sum without (kind) (${ofBrokers('logloom_state_heap_bytes')}) / ${ofBrokers('logloom_state_heap_limit_bytes')}`,
          },
        ),
      )
      .withPanel(
        stackedGraph('State memory by kind', 'Each broker has the whole state.', 'bytes', {
          '{{kind}}': `max by (kind) (${ofBrokers('logloom_state_heap_bytes')})`,
        }),
      )
      .withPanel(
        usageGraph(
          'Subscriptions (% of limit)',
          'Open subscriptions, as a percentage of their limit.',
          0.9,
          {
            '{{instance}}': `${ofBrokers('logloom_subscriptions')} / ${ofBrokers('logloom_subscriptions_limit')}`,
          },
        ).span(6),
      )
      .withPanel(
        usageGraph(
          'In-flight writes (% of limit)',
          '100% is what the broker can complete within queueTimeTargetMs.',
          1,
          {
            '{{instance}}': `${ofBrokers('logloom_writes_under_way_bytes')} / ${ofBrokers('logloom_write_window_bytes')}`,
          },
        ).span(6),
      )
      .withPanel(
        eventGraph(
          'Throttled writes',
          'Rejected with THROTTLED before anything was written; clients retry.',
          'ops',
          {
            '{{reason}}': rate(ofBrokers('logloom_shed_total'), 'reason'),
          },
        ).span(6),
      )
      .withPanel(
        eventGraph('Quota throttle time', 'Seconds of throttling per second.', 'short', {
          '{{kind}}': rate(ofBrokers('logloom_quota_throttle_seconds_total'), 'kind'),
        }).span(6),
      ),
  )

  .withRow(
    collapsedRow('Connections')
      .withPanel(
        graph('Connections', 'Open connections, by broker.', 'locale', {
          '{{instance}}': ofBrokers('logloom_ws_connections'),
        }),
      )
      .withPanel(
        eventGraph(
          'Connection churn',
          'For close codes, see docs/internals/protocol.md 1.2.',
          'ops',
          {
            opened: rate(ofBrokers('logloom_ws_opened_total')),
            'closed {{code}}': rateFromZero(ofBrokers('logloom_ws_closed_total'), 'code'),
          },
        ),
      )
      .withPanel(
        graph('Send buffer bytes', 'Grows when clients read too slowly.', 'bytes', {
          '{{instance}}': ofBrokers('logloom_ws_buffered_bytes'),
        }),
      )
      .withPanel(
        graph(
          'Paused connections',
          'Paused by backpressure: too many requests in flight, or unread responses.',
          'locale',
          {
            '{{instance}}': ofBrokers('logloom_ws_paused_connections'),
          },
        ),
      )
      .withPanel(
        eventGraph('Rejected connections', 'By rejection reason.', 'ops', {
          '{{reason}}': rateFromZero(ofBrokers('logloom_ws_rejected_total'), 'reason'),
        }),
      )
      .withPanel(
        graph(
          'Pending handshakes',
          'Includes the scrape itself. Many suggest a reconnect storm or an attack.',
          'locale',
          {
            '{{instance}}': ofBrokers('logloom_ws_strangers'),
          },
        ),
      )
      .withPanel(
        eventGraph('Authorization failures', 'By missing permission. Check the ACLs.', 'ops', {
          '{{operation}} {{resource}}': rate(
            ofBrokers('logloom_authorization_denied_total'),
            'operation, resource',
          ),
        }),
      )
      .withPanel(
        eventGraph(
          'Authentication failures',
          'By mechanism. The broker log has addresses and reasons.',
          'ops',
          {
            '{{mechanism}}': rate(ofBrokers('logloom_auth_failures_total'), 'mechanism'),
          },
        ),
      )
      .withPanel(
        eventGraph(
          'Resumed subscriptions',
          'By outcome: resumed, or the offset was already trimmed.',
          'ops',
          {
            '{{outcome}}': rate(ofBrokers('logloom_ws_resumes_total'), 'outcome'),
          },
        ),
      ),
  )
