// The dashboard for switches, loglets, log directories, the segment chain, cleaning, tiered storage and the mirror.

import { BigValueTextMode, VisibilityMode } from '@grafana/grafana-foundation-sdk/common'
import {
  FieldColorBuilder,
  FieldColorModeId,
  RowBuilder,
} from '@grafana/grafana-foundation-sdk/dashboard'
import { PanelBuilder as TimelineBuilder } from '@grafana/grafana-foundation-sdk/statetimeline'
import { baseDashboard } from '../base-dashboard.ts'
import {
  collapsedRow,
  datasource,
  eventGraph,
  graph,
  queries,
  type Series,
  stackedGraph,
  stat,
  table,
} from '../presets.ts'
import {
  aggregate,
  mean,
  ofBrokers,
  ofCluster,
  produceLatency,
  quantile,
  rate,
  rateFromZero,
  reconfigurations,
} from '../queries.ts'
import { linksRow } from './links.ts'
import {
  directoryTable,
  directoryUsage,
  directoryWrites,
  sortBacklog,
  sortOutcomes,
  sortWrites,
} from './log-dirs.ts'
import {
  lastBytes,
  lastGain,
  lastP50,
  lastP99,
  lastSaturated,
  lastSwitch,
  lastThroughput,
  lastVerdict,
  switchTable,
} from './switches.ts'

const needsBackend = 'Requires a log on a storage backend'
const needsTiering = 'Requires --tier-to'
const needsMirror = 'Requires a mirror: logloom log mirror'

/** Each broker reports the counters of all log servers. */
const serverRate = (metric: string): string =>
  `max by (server) (${rate(ofCluster(metric), 'instance, server')})`

/** All brokers report the log's state, so it is not summed. */
const max = (metric: string, by = ''): string => aggregate('max', ofCluster(metric), by)

/** A bar for each series, while it exists. */
const timeline = (title: string, description: string, series: Series): TimelineBuilder =>
  new TimelineBuilder()
    .title(title)
    .description(description)
    .datasource(datasource)
    .targets(queries(series))
    .colorScheme(new FieldColorBuilder().mode(FieldColorModeId.PaletteClassic))
    .showValue(VisibilityMode.Never)
    .span(24)
    .height(5)

const openSegment = timeline('Open segment', 'The loglet that receives appends.', {
  '{{loglet_kind}}': `max by (loglet_kind) (${ofCluster('logloom_log_segments', 'state="open"')})`,
})

const bottleneck = stat(
  'Bottleneck',
  'What has limited throughput in the last 10 seconds. `logloom log advise` says whether a switch would help.',
  'short',
  { '{{resource}} {{node}} {{path}}': max('logloom_log_bottleneck', 'resource, node, path') },
)
  .textMode(BigValueTextMode.Name)
  .noValue('Not measured')
  .span(8)
  .height(5)

const pastBottlenecks = timeline('Bottleneck over time', 'The resource that limited throughput.', {
  '{{resource}}': max('logloom_log_bottleneck', 'resource'),
}).span(16)

export const log = baseDashboard(
  'logloom-log',
  'Log',
  'The segment chain, and the effect of switching loglets.',
)
  .withRow(new RowBuilder('What limits throughput'))
  .withPanel(bottleneck)
  .withPanel(pastBottlenecks)
  .withRow(new RowBuilder('Before and after a switch'))
  .withPanel(lastVerdict().span(20))
  .withPanel(lastBytes().height(3))
  .withPanel(lastSwitch().span(6))
  .withPanel(lastGain())
  .withPanel(lastThroughput())
  .withPanel(lastP50().span(3))
  .withPanel(lastP99().span(3))
  .withPanel(lastSaturated())
  .withPanel(
    stackedGraph(
      'Bytes appended by loglet',
      'Purple lines mark switches, and red ones failovers.',
      'Bps',
      {
        '{{loglet_kind}}': rateFromZero(ofBrokers('logloom_append_bytes_total'), 'loglet_kind'),
      },
    )
      .span(12)
      .height(6),
  )
  .withPanel(
    graph('Append p99 by loglet', 'Time until an entry is durable.', 's', {
      '{{loglet_kind}}': quantile(0.99, 'logloom_append_duration_seconds', 'loglet_kind'),
    })
      .span(12)
      .height(6),
  )
  .withPanel(switchTable)

  .withRow(
    collapsedRow('Performance by loglet')
      .withPanel(
        stackedGraph(
          'Records appended by loglet',
          "Includes the broker's own records, and those that apply rejects.",
          'recps',
          {
            '{{loglet_kind}}': rateFromZero(
              ofBrokers('logloom_append_records_total'),
              'loglet_kind',
            ),
          },
        ),
      )
      .withPanel(
        graph('Produce latency', 'Time from request to response.', 's', {
          p50: produceLatency(0.5),
          p99: produceLatency(0.99),
        }),
      )
      .withPanel(
        graph('Replication and fsync p99', 'Both are part of the append latency.', 's', {
          '{{loglet_kind}} quorum': quantile(
            0.99,
            'logloom_replication_duration_seconds',
            'loglet_kind',
          ),
          '{{loglet_kind}} fdatasync': quantile(
            0.99,
            'logloom_fsync_duration_seconds',
            'loglet_kind',
          ),
        }),
      ),
  )

  .withRow(
    collapsedRow('Log directories')
      .withPanel(directoryWrites.span(12))
      .withPanel(directoryUsage.span(12))
      .withPanel(sortBacklog.span(8))
      .withPanel(sortWrites.span(8))
      .withPanel(sortOutcomes.span(8))
      .withPanel(directoryTable),
  )

  .withRow(
    collapsedRow('Segment chain')
      .withPanel(openSegment)
      .withPanel(
        eventGraph(
          'Reconfigurations',
          'New segments of the log: switches, failovers and maintenance.',
          'short',
          {
            reconfigurations: reconfigurations('$__interval'),
          },
        )
          .decimals(0)
          .interval('10s'),
      )
      .withPanel(
        table(
          'Reconfigurations by reason',
          'Since each broker started. lost-race means that a concurrent reconfiguration won.',
          { reason: 'Reason', from_kind: 'From', to_kind: 'To', outcome: 'Outcome' },
          [
            {
              header: 'Count',
              unit: 'locale',
              expr: `sum by (reason, from_kind, to_kind, outcome) (${ofCluster('logloom_reconfigurations_total')})`,
            },
          ],
        )
          .noValue('None reported')
          .span(16),
      )
      .withPanel(
        stackedGraph('Segments', 'By loglet and state.', 'locale', {
          '{{loglet_kind}} {{state}}': max('logloom_log_segments', 'loglet_kind, state'),
        }).span(6),
      )
      .withPanel(
        graph('Reconfiguration duration', 'Mean total time, and mean time to seal.', 's', {
          reconfiguration: mean('logloom_reconfiguration_duration_seconds'),
          seal: mean('logloom_seal_duration_seconds'),
        })
          .showPoints(VisibilityMode.Always)
          .span(6),
      )
      .withPanel(
        graph('Replicas', 'Replication factor and in-sync replicas.', 'locale', {
          '{{loglet_kind}} {{state}}': max('logloom_loglet_replicas', 'loglet_kind, state'),
          '{{loglet_kind}} {{state}} in sync': `min by (loglet_kind, state) (${ofCluster('logloom_loglet_replicas_in_sync')})`,
        })
          .fillOpacity(0)
          .noValue('Requires a cluster')
          .span(6),
      )
      .withPanel(
        eventGraph(
          'Metastore writes',
          'Compare-and-swap outcomes; mismatch means a lost race.',
          'ops',
          {
            '{{outcome}}': rate(ofBrokers('logloom_metastore_cas_total'), 'outcome'),
          },
        ).span(6),
      )
      .withPanel(
        graph('Repair backlog', 'Bytes that replicas have yet to fetch.', 'bytes', {
          pending: `max(${ofCluster('logloom_repair_pending_bytes')})`,
          'pending while blocked': `max(${ofCluster('logloom_repair_pending_bytes')} * ${ofCluster('logloom_repair_blocked')})`,
        })
          .noValue('Requires a cluster')
          .span(8),
      )
      .withPanel(
        graph('Repair and scrub', 'Bytes that each log server fetches and scrubs.', 'Bps', {
          '{{server}} repair': serverRate('logloom_repair_copied_bytes_total'),
          '{{server}} scrub': serverRate('logloom_scrub_read_bytes_total'),
        })
          .noValue('Requires a cluster')
          .span(8),
      )
      .withPanel(
        graph(
          'Scrub results',
          'Passes and corrupt replicas since each log server started.',
          'locale',
          {
            '{{server}} passes': max('logloom_scrub_passes_total', 'server'),
            '{{server}} corrupt': max('logloom_replica_corruptions_total', 'server'),
          },
        )
          .noValue('Requires a cluster')
          .span(8),
      ),
  )

  .withRow(linksRow)

  .withRow(
    collapsedRow('Positions and size')
      .withPanel(
        graph(
          'Append rate',
          'Log positions per second. On stripes, a large entry takes up to 16.',
          'ops',
          {
            positions: `max(rate(${ofCluster('logloom_log_tail_position')}[$__rate_interval]))`,
          },
        ),
      )
      .withPanel(
        graph('Apply lag (entries)', 'Log tail minus the applied position.', 'locale', {
          '{{instance}}': `${ofBrokers('logloom_log_tail_position')} - ${ofBrokers('logloom_log_applied_position')}`,
        }),
      )
      .withPanel(
        graph('Trim position', 'First untrimmed position.', 'short', {
          '{{instance}}': ofBrokers('logloom_log_trim_position'),
        }),
      )
      .withPanel(
        graph('Log size', 'Total size and live data.', 'bytes', {
          log: max('logloom_log_bytes'),
          live: max('logloom_log_live_bytes'),
        }),
      )
      .withPanel(
        graph('Relocated bytes', 'Live data that the cleaner moved to the tail.', 'Bps', {
          '{{instance}}': rate(ofBrokers('logloom_relocated_bytes_total'), 'instance'),
        }),
      )
      .withPanel(
        graph(
          'Cleaner activity',
          'Relocated batches, compaction passes and removed records.',
          'ops',
          {
            'batches relocated': rate(ofCluster('logloom_relocated_batches_total')),
            passes: rate(ofCluster('logloom_compaction_runs_total')),
            'records removed': rate(ofCluster('logloom_compaction_removed_records_total')),
          },
        ),
      )
      .withPanel(
        graph('Key index size', 'For the topics with logloom.key.index.', 'bytes', {
          '{{instance}}': `${ofBrokers('logloom_key_index_bytes')} > 0`,
        })
          .span(12)
          .noValue('No topic has logloom.key.index'),
      )
      .withPanel(
        graph(
          'Key index lag (records)',
          'Records that a read of one key may have to scan.',
          'short',
          {
            '{{instance}}': ofBrokers('logloom_key_index_lag_records'),
          },
        ).span(12),
      ),
  )

  .withRow(
    collapsedRow('Storage backends (S3, Kafka, ZooKeeper, etcd)')
      .withPanel(
        graph('Size by loglet', 'Untrimmed segment bytes.', 'bytes', {
          '{{loglet_kind}}': max('logloom_log_segment_bytes', 'loglet_kind'),
        }),
      )
      .withPanel(
        graph('Backend unresponsive time', '`logloom health` names the servers.', 's', {
          '{{engine}}': max('logloom_engine_silent_seconds', 'engine'),
        }),
      )
      .withPanel(
        graph(
          'S3 requests',
          'Includes retries. A PUT or LIST costs far more than a GET.',
          'reqps',
          {
            '{{kind}}': rate(ofCluster('logloom_s3_requests_total'), 'kind'),
            errors: rate(ofCluster('logloom_s3_requests_total', 'outcome="error"')),
          },
        ),
      )
      .withPanel(
        graph('S3 traffic', 'Request and response bodies.', 'Bps', {
          '{{direction}}': rate(ofCluster('logloom_s3_bytes_total'), 'direction'),
        }),
      )
      .withPanel(
        graph('Checkpoint lag', 'What a new broker replays. Grows if uploads fail.', 'bytes', {
          lag: max('logloom_checkpoint_lag_bytes'),
        }).noValue(needsBackend),
      )
      .withPanel(
        graph('Checkpoint uploads', 'Checkpoint files sent to the storage backend.', 'Bps', {
          uploaded: rate(ofCluster('logloom_checkpoint_uploaded_bytes_total')),
        }).noValue(needsBackend),
      ),
  )

  .withRow(
    collapsedRow('Tiered storage (requires --tier-to)')
      .withPanel(
        graph('Tiering throughput', 'Bytes moved to tiered storage (`tierTo`).', 'Bps', {
          moved: rate(ofCluster('logloom_tier_moved_bytes_total')),
        })
          .noValue(needsTiering)
          .span(6),
      )
      .withPanel(
        graph('Tiering backlog', 'Grows if tiered storage is down or too slow.', 'bytes', {
          waiting: max('logloom_tier_waiting_bytes'),
        })
          .noValue(needsTiering)
          .span(6),
      )
      .withPanel(
        graph('Tiering lag', 'How long the oldest segment has been overdue.', 's', {
          wait: max('logloom_tier_oldest_wait_seconds'),
        })
          .noValue(needsTiering)
          .span(6),
      )
      .withPanel(
        graph('Tiering failures', 'They are retried; `logloom health` shows the cause.', 'ops', {
          failures: rate(ofCluster('logloom_tier_failures_total')),
        })
          .noValue(needsTiering)
          .span(6),
      ),
  )

  .withRow(
    collapsedRow('History window (see logloom history set)')
      .withPanel(
        graph(
          'Restorable history',
          'How far back `logloom restore` reaches. Only the default window may be shorter than its length.',
          's',
          {
            '{{place}}': aggregate('min', ofCluster('logloom_history_restorable_seconds'), 'place'),
            '{{place}} window': aggregate(
              'max',
              ofCluster('logloom_history_window_seconds'),
              'place',
            ),
          },
        ).span(12),
      )
      .withPanel(
        graph('Size of the history', 'Log bytes that only the history window keeps.', 'bytes', {
          '{{place}}': aggregate('max', ofCluster('logloom_history_bytes'), 'place'),
          'limit of the default': aggregate('min', ofCluster('logloom_history_limit_bytes')),
        }).span(12),
      ),
  )

  .withRow(
    collapsedRow('Mirror (requires logloom log mirror)')
      .withPanel(
        graph('Mirror lag', 'Age of the oldest write that a promotion would lose.', 's', {
          lag: max('logloom_mirror_lag_seconds'),
        })
          .span(12)
          .noValue(needsMirror),
      )
      .withPanel(
        graph('Mirror backlog', 'Log bytes that are not in the bucket yet.', 'bytes', {
          lag: max('logloom_mirror_lag_bytes'),
        })
          .span(12)
          .noValue(needsMirror),
      ),
  )
