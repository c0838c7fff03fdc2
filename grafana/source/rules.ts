// Prometheus recording and alerting rules. An alert's value and condition are separate, so that a test can evaluate the
// value on a healthy cluster. Each cluster has its own scrape job, so each aggregation and each match keeps `job`.

import { newSeries, onlyBrokers, recentBrokers, stateReporter } from './queries.ts'

export interface Alert {
  readonly name: string
  readonly value: string
  readonly condition: string
  /** How long the condition must hold. */
  readonly for: string
  readonly severity: 'critical' | 'warning'
  readonly summary: string
  /** A template for `runbook_url`. Default: the alert's section in the guide. */
  readonly runbook?: string
}

export interface Recording {
  readonly record: string
  readonly expr: string
}

const p99 = (metric: string, by: string, selector = ''): string =>
  `histogram_quantile(0.99, sum by (job, ${by}, le) (rate(${metric}_bucket${selector}[5m])))`

const openSegmentIndex = 'logloom_log_open_segment_index'
/** Each broker counts those of the whole cluster. Switches and maintenance are not among them. */
const unplannedSegments =
  'sum by (job, instance) (increase(logloom_log_unplanned_segments_total[10m]))'
const restarts = onlyBrokers(
  'changes(process_start_time_seconds[10m])',
  `present_over_time(${openSegmentIndex}[10m])`,
)
const disk =
  '{{ with $labels.path }}the disk of {{ . }} on node {{ $labels.node }}' +
  '{{ else }}the data disk on {{ $labels.instance }}{{ end }}'

/** The increase of a queue's counter in 10 minutes, including its first sample. */
function queueIncrease(counter: string): string {
  return `sum by (job, group) (${newSeries(counter, '10m', stateReporter)} or increase(${counter}[10m]))`
}

/**
 * The increase of a group's failures in 10 minutes. A series appears with its first failure, so a new one counts in
 * full, unless Prometheus has only begun to scrape a broker that was already running.
 */
function failures(kinds: string, type?: 'consumer' | 'share'): string {
  const series = `logloom_group_failures_total{kind=~"${kinds}"${type === undefined ? '' : `, type="${type}"`}}`
  const wasWatched = '(logloom_build_info offset 10m or time() - process_start_time_seconds < 600)'
  const first = `(${series} unless ${series} offset 10m) and on (job, instance) ${wasWatched}`
  return `sum by (job, group) (${first} or increase(${series}[10m]))`
}

const jobsIn = (state: string, matchers = ''): string =>
  `max by (job, topic) (logloom_jobs{state="${state}"${matchers}})`
/** Quick jobs can start and finish between two scrapes, so deliveries to the workers also count as activity. */
const jobDeliveries =
  'label_replace(increase(logloom_share_group_delivered_total{group=~".+[.]workers"}[5m]), ' +
  '"topic", "$1", "group", "(.+)[.]workers")'
const activeOrPaused = `(${jobsIn('running')} > 0 or ${jobDeliveries} > 0 or logloom_jobs_paused > 0)`

const stoppedMirror = 'max by (job, state) (logloom_mirror_state{state=~"paused|diverged"})'

/** Applies `of` to the free space of each directory. Older brokers report only their data directory. */
function perDisk(of: (freeBytes: string) => string): string {
  return `(${of('logloom_log_dir_free_bytes')} or on (job, instance) ${of('logloom_storage_disk_free_bytes')})`
}

export const recordings: readonly Recording[] = [
  {
    record: 'logloom:produce_records:rate1m',
    expr: 'sum by (job, topic) (rate(logloom_produce_records_total[1m]))',
  },
  {
    record: 'logloom:fetch_records:rate1m',
    expr: 'sum by (job, topic) (rate(logloom_fetch_records_total[1m]))',
  },
  {
    record: 'logloom:produce_duration_seconds:p99_5m',
    expr: p99('logloom_request_duration_seconds', 'instance', '{api="produce"}'),
  },
  {
    record: 'logloom:append_duration_seconds:p99_5m',
    expr: p99('logloom_append_duration_seconds', 'loglet_kind'),
  },
  {
    record: 'logloom:request_errors:ratio5m',
    expr:
      'sum by (job, instance) (rate(logloom_requests_total{code!="ok"}[5m])) / ' +
      'sum by (job, instance) (rate(logloom_requests_total[5m]))',
  },
]

export const alerts: readonly Alert[] = [
  {
    name: 'LogloomBrokerDown',
    // In a job named `logloom`, a target counts even if it has never responded.
    value: `(up{job="logloom"} or ${onlyBrokers('up', recentBrokers())})`,
    condition: '== 0',
    for: '1m',
    severity: 'critical',
    summary: '{{ $labels.instance }} cannot be scraped',
  },
  {
    name: 'LogloomLogUnavailable',
    value: 'logloom_log_available',
    condition: '== 0',
    for: '1m',
    severity: 'critical',
    summary: '{{ $labels.instance }} cannot append to or read the log',
  },
  {
    name: 'LogloomHealthFinding',
    value: 'logloom_health_finding{level!="note"}',
    condition: '> 0',
    // This outlasts the restart of a node. LogloomLogUnavailable is the critical alert for an unavailable broker.
    for: '2m',
    severity: 'warning',
    summary: '{{ $labels.instance }} is {{ $labels.level }}: {{ $labels.code }}',
    runbook: 'docs/reference/health.md#{{ $labels.code | toLower }}',
  },
  {
    name: 'LogloomClockJumped',
    value: 'logloom_health_finding{code="CLOCK_JUMP_WAIT"}',
    condition: '> 0',
    for: '0m',
    severity: 'warning',
    summary: '{{ $labels.instance }} was off or its clock has jumped: check the clock within a day',
  },
  {
    name: 'LogloomHistoryShortened',
    value: 'max by (job) (logloom_health_finding{code="HISTORY_SHORTENED"})',
    condition: '> 0',
    for: '5m',
    severity: 'warning',
    summary: 'Less of the past can be restored than the history window asks for',
  },
  {
    name: 'LogloomLogDamaged',
    value: 'logloom_log_damaged_ranges',
    condition: '> 0',
    for: '0m',
    severity: 'critical',
    summary: '{{ $labels.instance }} found {{ $value }} lost or corrupt log ranges',
  },
  {
    name: 'LogloomUnderReplicated',
    value: 'logloom_loglet_replicas - logloom_loglet_replicas_in_sync',
    condition: '> 0',
    for: '5m',
    severity: 'warning',
    summary:
      '{{ $value }} replicas of {{ $labels.state }} {{ $labels.loglet_kind }} segments are not in sync',
  },
  {
    name: 'LogloomUnderMinReplicas',
    value: 'logloom_loglet_replicas_in_sync{state="open"} / logloom_loglet_replicas{state="open"}',
    condition: '<= 0.5',
    for: '1m',
    severity: 'critical',
    summary: 'the open {{ $labels.loglet_kind }} segment has no quorum in sync',
  },
  {
    name: 'LogloomFsyncSlow',
    value: p99('logloom_fsync_duration_seconds', 'instance'),
    condition: '> 0.5',
    for: '10m',
    severity: 'warning',
    summary: 'p99 fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}',
  },
  {
    name: 'LogloomReconfigurationLoop',
    // Each node restart causes up to three reconfigurations.
    value: `round(max by (job) (${unplannedSegments})) - 3 * sum by (job) ${restarts}`,
    condition: '> 5',
    for: '0m',
    severity: 'warning',
    summary: 'the log failed over or moved {{ $value }} times in 10 minutes, excluding restarts',
  },
  {
    name: 'LogloomRequestErrors',
    value:
      'sum by (job, instance) (rate(logloom_requests_total{code=~"INTERNAL|LOG_UNAVAILABLE|LOG_LOST|STORAGE_FULL"}[5m]))',
    condition: '> 0',
    for: '2m',
    severity: 'critical',
    summary: '{{ $labels.instance }} is failing {{ $value }} requests per second',
  },
  {
    name: 'LogloomDiskFull',
    value: perDisk(free => free),
    condition: '< 1.5e9',
    for: '1m',
    severity: 'critical',
    summary: `${disk} has {{ $value | humanize1024 }}B free`,
  },
  {
    name: 'LogloomDiskWillFill',
    value: perDisk(free => `predict_linear(${free}[1h], 4 * 3600)`),
    condition: '< 0',
    for: '15m',
    severity: 'warning',
    summary: `${disk} will be full within four hours`,
  },
  {
    name: 'LogloomLogDirOffline',
    value: 'logloom_log_dir_online',
    condition: '== 0',
    for: '1m',
    severity: 'critical',
    summary: 'the log directory {{ $labels.path }} on node {{ $labels.node }} is offline',
  },
  {
    name: 'LogloomDiskHung',
    value: 'logloom_log_dir_io_pending_seconds',
    condition: '> 10',
    for: '0m',
    severity: 'critical',
    summary:
      'I/O in {{ $labels.path }} on node {{ $labels.node }} has been pending for {{ $value | humanizeDuration }}',
  },
  {
    name: 'LogloomDiskErrors',
    value: 'increase(logloom_log_dir_io_errors_total[5m])',
    condition: '> 0',
    for: '0m',
    severity: 'critical',
    summary: 'I/O in {{ $labels.path }} on node {{ $labels.node }} is failing',
  },
  {
    name: 'LogloomCertExpiring',
    value: 'logloom_tls_cert_expiry_timestamp_seconds - time()',
    condition: '< 7 * 86400',
    for: '10m',
    severity: 'warning',
    summary:
      'the certificate for {{ $labels.listener }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}',
  },
  {
    name: 'LogloomBackgroundJobFailing',
    value: 'increase(logloom_background_job_failures_total[15m])',
    condition: '> 0',
    for: '20m',
    severity: 'warning',
    summary: 'the maintenance task {{ $labels.name }} keeps failing on {{ $labels.instance }}',
  },
  {
    name: 'LogloomEngineSilent',
    value: 'logloom_engine_silent_seconds',
    condition: '> 10',
    for: '1m',
    severity: 'critical',
    summary:
      '{{ $labels.engine }} has not responded to {{ $labels.instance }} for {{ $value | humanizeDuration }}',
  },
  {
    name: 'LogloomMirrorLagHigh',
    value: 'max by (job) (logloom_mirror_lag_seconds)',
    condition: `> 60 unless on (job) ${stoppedMirror} == 1`,
    for: '5m',
    severity: 'warning',
    summary: 'the mirror is {{ $value | humanizeDuration }} behind',
  },
  {
    name: 'LogloomMirrorFailing',
    value: 'max by (job) (logloom_mirror_failing)',
    condition: `== 1 unless on (job) ${stoppedMirror} == 1`,
    for: '2m',
    severity: 'warning',
    summary: 'the mirror cannot be written',
  },
  {
    name: 'LogloomMirrorStopped',
    value: stoppedMirror,
    condition: '== 1',
    for: '5m',
    severity: 'warning',
    summary: 'new writes are not copied to the mirror ({{ $labels.state }})',
  },
  {
    name: 'LogloomMirrorNotSynchronous',
    value: 'max by (job) (logloom_mirror_state{acks="both", state="synchronous"})',
    condition: '== 0',
    for: '15m',
    severity: 'critical',
    summary: 'the mirror has acks=both, but may lack acknowledged writes',
  },
  {
    name: 'LogloomEventLoopBlocked',
    value: onlyBrokers('nodejs_eventloop_lag_p99_seconds', 'logloom_build_info'),
    condition: '> 0.5',
    for: '5m',
    severity: 'warning',
    summary: 'p99 event loop delay on {{ $labels.instance }} is {{ $value | humanizeDuration }}',
  },
  {
    name: 'LogloomShedding',
    value: 'sum by (job, instance, reason) (rate(logloom_shed_total[5m]))',
    condition: '> 0',
    for: '5m',
    severity: 'warning',
    summary:
      '{{ $labels.instance }} is overloaded and rejects {{ $value }} writes per second ({{ $labels.reason }})',
  },
  {
    name: 'LogloomStateNearLimit',
    value:
      'max by (job) (sum without (kind) (logloom_state_heap_bytes) / logloom_state_heap_limit_bytes)',
    condition: '> 0.8',
    for: '5m',
    severity: 'warning',
    summary: 'the state takes {{ $value | humanizePercentage }} of the heap that it may use',
  },
  {
    name: 'LogloomCanaryLost',
    value: 'increase(logloom_canary_lost_total[10m])',
    condition: '> 0',
    for: '0m',
    severity: 'critical',
    summary: '{{ $labels.instance }} could not read back an acked canary record',
  },
  {
    name: 'LogloomJobsFailed',
    value: jobsIn('failed'),
    condition: '> 0',
    for: '5m',
    severity: 'warning',
    summary: 'job queue {{ $labels.topic }} has {{ $value }} failed jobs',
  },
  {
    name: 'LogloomJobsNotRunning',
    value: jobsIn('waiting', ', topic!="_other"'),
    condition: `> 0 unless on (job, topic) ${activeOrPaused}`,
    for: '10m',
    severity: 'warning',
    summary: '{{ $value }} jobs are waiting in {{ $labels.topic }}, but none is running',
  },
  {
    name: 'LogloomJobsOverdue',
    value: 'max by (job) (logloom_jobs_overdue_seconds)',
    condition: '> 60',
    for: '2m',
    severity: 'warning',
    summary: 'a scheduled job was due {{ $value | humanizeDuration }} ago and is not in its queue',
  },
  {
    name: 'LogloomJobsNearLimit',
    value: 'max by (job) (logloom_jobs_usage_ratio)',
    condition: '> 0.9',
    for: '5m',
    severity: 'warning',
    summary: 'jobs use {{ $value | humanizePercentage }} of jobsBytesMax',
  },
  {
    name: 'LogloomJobsDenied',
    value: 'sum by (job) (increase(logloom_jobs_skipped_total{reason="denied"}[1h]))',
    condition: '> 0',
    for: '0m',
    severity: 'warning',
    summary: 'a repeating job was skipped, because its owner may not write to the topic',
  },
  {
    name: 'LogloomLagSecondsHigh',
    value: 'max by (job, group, topic) (logloom_consumer_group_lag_seconds)',
    condition: '> 300',
    for: '5m',
    severity: 'warning',
    summary:
      'group {{ $labels.group }} is {{ $value | humanizeDuration }} behind on {{ $labels.topic }}',
  },
  {
    name: 'LogloomLagKeepsIncreasing',
    value:
      'min by (job, group, topic) (min_over_time(deriv(logloom_consumer_group_lag_records[5m])[10m:15s]))',
    condition: '> 0',
    for: '10m',
    severity: 'warning',
    summary:
      'the lag of group {{ $labels.group }} on {{ $labels.topic }} is growing by {{ $value }} records per second',
  },
  {
    name: 'LogloomStalledMember',
    value: 'logloom_consumer_group_stalled_members',
    condition: '> 0',
    for: '5m',
    severity: 'warning',
    summary: '{{ $value }} members of group {{ $labels.group }} are stalled',
  },
  {
    name: 'LogloomHandlerFailing',
    value: 'sum by (job, group) (rate(logloom_group_failures_total{kind="retried"}[2m]))',
    condition: '> 0.1',
    for: '5m',
    severity: 'warning',
    summary: 'the handlers of {{ $labels.group }} fail {{ printf "%.1f" $value }} times per second',
  },
  {
    name: 'LogloomHandlerHung',
    // A consumer counts a hang every 30 s, and a queue once, after 5 minutes.
    value: `${failures('hung', 'consumer')} >= 10 or ${failures('hung', 'share')} > 0 or ${failures('reassigned')}`,
    condition: '> 0',
    for: '0m',
    severity: 'warning',
    summary: 'a handler or a process of {{ $labels.group }} has stopped responding',
  },
  {
    name: 'LogloomConsumerStopped',
    value: failures('stopped|crashed'),
    condition: '> 0',
    for: '0m',
    severity: 'warning',
    summary: 'a record stops or crashes the members of {{ $labels.group }}',
  },
  {
    name: 'LogloomConsumerPaused',
    value: 'sum by (job, group) (rate(logloom_group_failures_total{kind="paused"}[5m]))',
    condition: '> 0',
    for: '30m',
    severity: 'warning',
    summary: '{{ $labels.group }} has been paused for 30 minutes while records wait',
  },
  {
    name: 'LogloomGroupDeadLetters',
    value: failures('dead-lettered', 'consumer'),
    condition: '> 0',
    for: '0m',
    severity: 'warning',
    summary: 'group {{ $labels.group }} dead-lettered {{ printf "%.0f" $value }} records',
  },
  {
    name: 'LogloomGroupRecordsExpired',
    value: `max by (job, group) (logloom_consumer_group_expired_records) > 0 or ${failures('expired', 'consumer')}`,
    condition: '> 0',
    for: '1m',
    severity: 'warning',
    summary:
      'retention removed {{ printf "%.0f" $value }} unread records of group {{ $labels.group }}',
  },
  {
    name: 'LogloomConsumedTopicDeleted',
    value: failures('topic-deleted'),
    condition: '> 0',
    for: '0m',
    severity: 'warning',
    summary: 'a topic that {{ $labels.group }} was reading has been deleted',
  },
  {
    name: 'LogloomQueueGivesUp',
    value: queueIncrease('logloom_share_group_archived_total'),
    condition: '> 0',
    for: '0m',
    severity: 'warning',
    summary: 'queue {{ $labels.group }} dropped {{ $value }} records without a dead letter',
  },
  {
    name: 'LogloomQueueDeadLetters',
    value: queueIncrease('logloom_share_group_dead_lettered_total'),
    condition: '> 0',
    for: '0m',
    severity: 'warning',
    summary: 'queue {{ $labels.group }} dead-lettered {{ $value }} records',
  },
  {
    name: 'LogloomQueueRecordsExpired',
    value: queueIncrease('logloom_share_group_expired_total'),
    condition: '> 0',
    for: '0m',
    severity: 'warning',
    summary: 'retention removed {{ $value }} unfinished records of queue {{ $labels.group }}',
  },
]

/** The runbook's path in the package and the repository. */
const runbooks = 'docs/operate/alerts.md'

/** Renders the Prometheus rule file. */
export function rulesYaml(): string {
  const recording = recordings.map(
    ({ record, expr }) => `      - record: ${record}\n        expr: ${quoted(expr)}\n`,
  )
  const alerting = alerts.map(
    ({ name, value, condition, for: forTime, severity, summary, runbook }) =>
      `      - alert: ${name}
        expr: ${quoted(`${value} ${condition}`)}
        for: ${forTime}
        labels:
          severity: ${severity}
        annotations:
          summary: ${quoted(summary)}
          runbook_url: ${runbook === undefined ? `${runbooks}#${name.toLowerCase()}` : quoted(runbook)}
`,
  )
  return `# Generated from grafana/source/rules.ts. Edit that file, then run \`npm run grafana\`.
groups:
  - name: logloom-recording
    rules:
${recording.join('')}  - name: logloom-alerts
    rules:
${alerting.join('')}`
}

function quoted(text: string): string {
  return `'${text.replaceAll("'", "''")}'`
}
