# Generated from grafana/source/rules.ts. Edit that file, then run `npm run grafana`.
groups:
  - name: logloom-recording
    rules:
      - record: logloom:produce_records:rate1m
        expr: 'sum by (job, topic) (rate(logloom_produce_records_total[1m]))'
      - record: logloom:fetch_records:rate1m
        expr: 'sum by (job, topic) (rate(logloom_fetch_records_total[1m]))'
      - record: logloom:produce_duration_seconds:p99_5m
        expr: 'histogram_quantile(0.99, sum by (job, instance, le) (rate(logloom_request_duration_seconds_bucket{api="produce"}[5m])))'
      - record: logloom:append_duration_seconds:p99_5m
        expr: 'histogram_quantile(0.99, sum by (job, loglet_kind, le) (rate(logloom_append_duration_seconds_bucket[5m])))'
      - record: logloom:request_errors:ratio5m
        expr: 'sum by (job, instance) (rate(logloom_requests_total{code!="ok"}[5m])) / sum by (job, instance) (rate(logloom_requests_total[5m]))'
  - name: logloom-alerts
    rules:
      - alert: LogloomBrokerDown
        expr: '(up{job="logloom"} or (up and on (job, instance) present_over_time(logloom_build_info[7d]))) == 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} cannot be scraped'
          runbook_url: docs/operate/alerts.md#logloombrokerdown
      - alert: LogloomLogUnavailable
        expr: 'logloom_log_available == 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} cannot append to or read the log'
          runbook_url: docs/operate/alerts.md#logloomlogunavailable
      - alert: LogloomHealthFinding
        expr: 'logloom_health_finding{level!="note"} > 0'
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} is {{ $labels.level }}: {{ $labels.code }}'
          runbook_url: 'docs/reference/health.md#{{ $labels.code | toLower }}'
      - alert: LogloomClockJumped
        expr: 'logloom_health_finding{code="CLOCK_JUMP_WAIT"} > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} was off or its clock has jumped: check the clock within a day'
          runbook_url: docs/operate/alerts.md#logloomclockjumped
      - alert: LogloomHistoryShortened
        expr: 'max by (job) (logloom_health_finding{code="HISTORY_SHORTENED"}) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Less of the past can be restored than the history window asks for'
          runbook_url: docs/operate/alerts.md#logloomhistoryshortened
      - alert: LogloomLogDamaged
        expr: 'logloom_log_damaged_ranges > 0'
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} found {{ $value }} lost or corrupt log ranges'
          runbook_url: docs/operate/alerts.md#logloomlogdamaged
      - alert: LogloomUnderReplicated
        expr: 'logloom_loglet_replicas - logloom_loglet_replicas_in_sync > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} replicas of {{ $labels.state }} {{ $labels.loglet_kind }} segments are not in sync'
          runbook_url: docs/operate/alerts.md#logloomunderreplicated
      - alert: LogloomUnderMinReplicas
        expr: 'logloom_loglet_replicas_in_sync{state="open"} / logloom_loglet_replicas{state="open"} <= 0.5'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'the open {{ $labels.loglet_kind }} segment has no quorum in sync'
          runbook_url: docs/operate/alerts.md#logloomunderminreplicas
      - alert: LogloomFsyncSlow
        expr: 'histogram_quantile(0.99, sum by (job, instance, le) (rate(logloom_fsync_duration_seconds_bucket[5m]))) > 0.5'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'p99 fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}'
          runbook_url: docs/operate/alerts.md#logloomfsyncslow
      - alert: LogloomReconfigurationLoop
        expr: 'round(max by (job) (sum by (job, instance) (increase(logloom_log_unplanned_segments_total[10m])))) - 3 * sum by (job) (changes(process_start_time_seconds[10m]) and on (job, instance) present_over_time(logloom_log_open_segment_index[10m])) > 5'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'the log failed over or moved {{ $value }} times in 10 minutes, excluding restarts'
          runbook_url: docs/operate/alerts.md#logloomreconfigurationloop
      - alert: LogloomRequestErrors
        expr: 'sum by (job, instance) (rate(logloom_requests_total{code=~"INTERNAL|LOG_UNAVAILABLE|LOG_LOST|STORAGE_FULL"}[5m])) > 0'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} is failing {{ $value }} requests per second'
          runbook_url: docs/operate/alerts.md#logloomrequesterrors
      - alert: LogloomDiskFull
        expr: '(logloom_log_dir_free_bytes or on (job, instance) logloom_storage_disk_free_bytes) < 1.5e9'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ with $labels.path }}the disk of {{ . }} on node {{ $labels.node }}{{ else }}the data disk on {{ $labels.instance }}{{ end }} has {{ $value | humanize1024 }}B free'
          runbook_url: docs/operate/alerts.md#logloomdiskfull
      - alert: LogloomDiskWillFill
        expr: '(predict_linear(logloom_log_dir_free_bytes[1h], 4 * 3600) or on (job, instance) predict_linear(logloom_storage_disk_free_bytes[1h], 4 * 3600)) < 0'
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ with $labels.path }}the disk of {{ . }} on node {{ $labels.node }}{{ else }}the data disk on {{ $labels.instance }}{{ end }} will be full within four hours'
          runbook_url: docs/operate/alerts.md#logloomdiskwillfill
      - alert: LogloomLogDirOffline
        expr: 'logloom_log_dir_online == 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'the log directory {{ $labels.path }} on node {{ $labels.node }} is offline'
          runbook_url: docs/operate/alerts.md#logloomlogdiroffline
      - alert: LogloomDiskHung
        expr: 'logloom_log_dir_io_pending_seconds > 10'
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'I/O in {{ $labels.path }} on node {{ $labels.node }} has been pending for {{ $value | humanizeDuration }}'
          runbook_url: docs/operate/alerts.md#logloomdiskhung
      - alert: LogloomDiskErrors
        expr: 'increase(logloom_log_dir_io_errors_total[5m]) > 0'
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'I/O in {{ $labels.path }} on node {{ $labels.node }} is failing'
          runbook_url: docs/operate/alerts.md#logloomdiskerrors
      - alert: LogloomCertExpiring
        expr: 'logloom_tls_cert_expiry_timestamp_seconds - time() < 7 * 86400'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'the certificate for {{ $labels.listener }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
          runbook_url: docs/operate/alerts.md#logloomcertexpiring
      - alert: LogloomBackgroundJobFailing
        expr: 'increase(logloom_background_job_failures_total[15m]) > 0'
        for: 20m
        labels:
          severity: warning
        annotations:
          summary: 'the maintenance task {{ $labels.name }} keeps failing on {{ $labels.instance }}'
          runbook_url: docs/operate/alerts.md#logloombackgroundjobfailing
      - alert: LogloomEngineSilent
        expr: 'logloom_engine_silent_seconds > 10'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.engine }} has not responded to {{ $labels.instance }} for {{ $value | humanizeDuration }}'
          runbook_url: docs/operate/alerts.md#logloomenginesilent
      - alert: LogloomMirrorLagHigh
        expr: 'max by (job) (logloom_mirror_lag_seconds) > 60 unless on (job) max by (job, state) (logloom_mirror_state{state=~"paused|diverged"}) == 1'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'the mirror is {{ $value | humanizeDuration }} behind'
          runbook_url: docs/operate/alerts.md#logloommirrorlaghigh
      - alert: LogloomMirrorFailing
        expr: 'max by (job) (logloom_mirror_failing) == 1 unless on (job) max by (job, state) (logloom_mirror_state{state=~"paused|diverged"}) == 1'
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: 'the mirror cannot be written'
          runbook_url: docs/operate/alerts.md#logloommirrorfailing
      - alert: LogloomMirrorStopped
        expr: 'max by (job, state) (logloom_mirror_state{state=~"paused|diverged"}) == 1'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'new writes are not copied to the mirror ({{ $labels.state }})'
          runbook_url: docs/operate/alerts.md#logloommirrorstopped
      - alert: LogloomMirrorNotSynchronous
        expr: 'max by (job) (logloom_mirror_state{acks="both", state="synchronous"}) == 0'
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: 'the mirror has acks=both, but may lack acknowledged writes'
          runbook_url: docs/operate/alerts.md#logloommirrornotsynchronous
      - alert: LogloomEventLoopBlocked
        expr: '(nodejs_eventloop_lag_p99_seconds and on (job, instance) logloom_build_info) > 0.5'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'p99 event loop delay on {{ $labels.instance }} is {{ $value | humanizeDuration }}'
          runbook_url: docs/operate/alerts.md#logloomeventloopblocked
      - alert: LogloomShedding
        expr: 'sum by (job, instance, reason) (rate(logloom_shed_total[5m])) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} is overloaded and rejects {{ $value }} writes per second ({{ $labels.reason }})'
          runbook_url: docs/operate/alerts.md#logloomshedding
      - alert: LogloomStateNearLimit
        expr: 'max by (job) (sum without (kind) (logloom_state_heap_bytes) / logloom_state_heap_limit_bytes) > 0.8'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'the state takes {{ $value | humanizePercentage }} of the heap that it may use'
          runbook_url: docs/operate/alerts.md#logloomstatenearlimit
      - alert: LogloomCanaryLost
        expr: 'increase(logloom_canary_lost_total[10m]) > 0'
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} could not read back an acked canary record'
          runbook_url: docs/operate/alerts.md#logloomcanarylost
      - alert: LogloomJobsFailed
        expr: 'max by (job, topic) (logloom_jobs{state="failed"}) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'job queue {{ $labels.topic }} has {{ $value }} failed jobs'
          runbook_url: docs/operate/alerts.md#logloomjobsfailed
      - alert: LogloomJobsNotRunning
        expr: 'max by (job, topic) (logloom_jobs{state="waiting", topic!="_other"}) > 0 unless on (job, topic) (max by (job, topic) (logloom_jobs{state="running"}) > 0 or label_replace(increase(logloom_share_group_delivered_total{group=~".+[.]workers"}[5m]), "topic", "$1", "group", "(.+)[.]workers") > 0 or logloom_jobs_paused > 0)'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} jobs are waiting in {{ $labels.topic }}, but none is running'
          runbook_url: docs/operate/alerts.md#logloomjobsnotrunning
      - alert: LogloomJobsOverdue
        expr: 'max by (job) (logloom_jobs_overdue_seconds) > 60'
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: 'a scheduled job was due {{ $value | humanizeDuration }} ago and is not in its queue'
          runbook_url: docs/operate/alerts.md#logloomjobsoverdue
      - alert: LogloomJobsNearLimit
        expr: 'max by (job) (logloom_jobs_usage_ratio) > 0.9'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'jobs use {{ $value | humanizePercentage }} of jobsBytesMax'
          runbook_url: docs/operate/alerts.md#logloomjobsnearlimit
      - alert: LogloomJobsDenied
        expr: 'sum by (job) (increase(logloom_jobs_skipped_total{reason="denied"}[1h])) > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'a repeating job was skipped, because its owner may not write to the topic'
          runbook_url: docs/operate/alerts.md#logloomjobsdenied
      - alert: LogloomLagSecondsHigh
        expr: 'max by (job, group, topic) (logloom_consumer_group_lag_seconds) > 300'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'group {{ $labels.group }} is {{ $value | humanizeDuration }} behind on {{ $labels.topic }}'
          runbook_url: docs/operate/alerts.md#logloomlagsecondshigh
      - alert: LogloomLagKeepsIncreasing
        expr: 'min by (job, group, topic) (min_over_time(deriv(logloom_consumer_group_lag_records[5m])[10m:15s])) > 0'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'the lag of group {{ $labels.group }} on {{ $labels.topic }} is growing by {{ $value }} records per second'
          runbook_url: docs/operate/alerts.md#logloomlagkeepsincreasing
      - alert: LogloomStalledMember
        expr: 'logloom_consumer_group_stalled_members > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} members of group {{ $labels.group }} are stalled'
          runbook_url: docs/operate/alerts.md#logloomstalledmember
      - alert: LogloomHandlerFailing
        expr: 'sum by (job, group) (rate(logloom_group_failures_total{kind="retried"}[2m])) > 0.1'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'the handlers of {{ $labels.group }} fail {{ printf "%.1f" $value }} times per second'
          runbook_url: docs/operate/alerts.md#logloomhandlerfailing
      - alert: LogloomHandlerHung
        expr: 'sum by (job, group) ((logloom_group_failures_total{kind=~"hung", type="consumer"} unless logloom_group_failures_total{kind=~"hung", type="consumer"} offset 10m) and on (job, instance) (logloom_build_info offset 10m or time() - process_start_time_seconds < 600) or increase(logloom_group_failures_total{kind=~"hung", type="consumer"}[10m])) >= 10 or sum by (job, group) ((logloom_group_failures_total{kind=~"hung", type="share"} unless logloom_group_failures_total{kind=~"hung", type="share"} offset 10m) and on (job, instance) (logloom_build_info offset 10m or time() - process_start_time_seconds < 600) or increase(logloom_group_failures_total{kind=~"hung", type="share"}[10m])) > 0 or sum by (job, group) ((logloom_group_failures_total{kind=~"reassigned"} unless logloom_group_failures_total{kind=~"reassigned"} offset 10m) and on (job, instance) (logloom_build_info offset 10m or time() - process_start_time_seconds < 600) or increase(logloom_group_failures_total{kind=~"reassigned"}[10m])) > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'a handler or a process of {{ $labels.group }} has stopped responding'
          runbook_url: docs/operate/alerts.md#logloomhandlerhung
      - alert: LogloomConsumerStopped
        expr: 'sum by (job, group) ((logloom_group_failures_total{kind=~"stopped|crashed"} unless logloom_group_failures_total{kind=~"stopped|crashed"} offset 10m) and on (job, instance) (logloom_build_info offset 10m or time() - process_start_time_seconds < 600) or increase(logloom_group_failures_total{kind=~"stopped|crashed"}[10m])) > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'a record stops or crashes the members of {{ $labels.group }}'
          runbook_url: docs/operate/alerts.md#logloomconsumerstopped
      - alert: LogloomConsumerPaused
        expr: 'sum by (job, group) (rate(logloom_group_failures_total{kind="paused"}[5m])) > 0'
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.group }} has been paused for 30 minutes while records wait'
          runbook_url: docs/operate/alerts.md#logloomconsumerpaused
      - alert: LogloomGroupDeadLetters
        expr: 'sum by (job, group) ((logloom_group_failures_total{kind=~"dead-lettered", type="consumer"} unless logloom_group_failures_total{kind=~"dead-lettered", type="consumer"} offset 10m) and on (job, instance) (logloom_build_info offset 10m or time() - process_start_time_seconds < 600) or increase(logloom_group_failures_total{kind=~"dead-lettered", type="consumer"}[10m])) > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'group {{ $labels.group }} dead-lettered {{ printf "%.0f" $value }} records'
          runbook_url: docs/operate/alerts.md#logloomgroupdeadletters
      - alert: LogloomGroupRecordsExpired
        expr: 'max by (job, group) (logloom_consumer_group_expired_records) > 0 or sum by (job, group) ((logloom_group_failures_total{kind=~"expired", type="consumer"} unless logloom_group_failures_total{kind=~"expired", type="consumer"} offset 10m) and on (job, instance) (logloom_build_info offset 10m or time() - process_start_time_seconds < 600) or increase(logloom_group_failures_total{kind=~"expired", type="consumer"}[10m])) > 0'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'retention removed {{ printf "%.0f" $value }} unread records of group {{ $labels.group }}'
          runbook_url: docs/operate/alerts.md#logloomgrouprecordsexpired
      - alert: LogloomConsumedTopicDeleted
        expr: 'sum by (job, group) ((logloom_group_failures_total{kind=~"topic-deleted"} unless logloom_group_failures_total{kind=~"topic-deleted"} offset 10m) and on (job, instance) (logloom_build_info offset 10m or time() - process_start_time_seconds < 600) or increase(logloom_group_failures_total{kind=~"topic-deleted"}[10m])) > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'a topic that {{ $labels.group }} was reading has been deleted'
          runbook_url: docs/operate/alerts.md#logloomconsumedtopicdeleted
      - alert: LogloomQueueGivesUp
        expr: 'sum by (job, group) ((logloom_share_group_archived_total unless logloom_share_group_archived_total offset 10m) and on (job, instance) logloom_transactions_open offset 10m or increase(logloom_share_group_archived_total[10m])) > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'queue {{ $labels.group }} dropped {{ $value }} records without a dead letter'
          runbook_url: docs/operate/alerts.md#logloomqueuegivesup
      - alert: LogloomQueueDeadLetters
        expr: 'sum by (job, group) ((logloom_share_group_dead_lettered_total unless logloom_share_group_dead_lettered_total offset 10m) and on (job, instance) logloom_transactions_open offset 10m or increase(logloom_share_group_dead_lettered_total[10m])) > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'queue {{ $labels.group }} dead-lettered {{ $value }} records'
          runbook_url: docs/operate/alerts.md#logloomqueuedeadletters
      - alert: LogloomQueueRecordsExpired
        expr: 'sum by (job, group) ((logloom_share_group_expired_total unless logloom_share_group_expired_total offset 10m) and on (job, instance) logloom_transactions_open offset 10m or increase(logloom_share_group_expired_total[10m])) > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'retention removed {{ $value }} unfinished records of queue {{ $labels.group }}'
          runbook_url: docs/operate/alerts.md#logloomqueuerecordsexpired
